"""Zones: a subclass of the NameNode says on which DataNodes the chunks of a file may lie.

The rules that choose DataNodes respect two scratches, which only this module fills: `barred_from_chain` and `barred_from_copy`.
`NameNode` does not inherit this module, so it pays nothing for it.

A replica outside its zone is treated like one on a DataNode that is being decommissioned. It can be read, but does not count, so the usual
repair copies the chunk into the zone.
"""

from bloompy import row, rule, scratch, table
from bloompy_fs.rules.namenode import NameNode


class ZonedNameNode(NameNode):
    """A NameNode whose subclass steers where chunks go. Writes, appends, repairs and the balancer all respect that.

    A *zone* is a set of DataNodes, with any value as its name. Your rules fill two scratches from tables and views, not from requests:

    - `zone(name, node)`: this DataNode belongs to this zone. `located(node, host, rack)` has the live DataNodes.
    - `confined(fid, zone)`: the chunks of this file, or of all files below this directory, must lie in this zone.

    A file in several zones needs DataNodes that belong to all of them. A file in no zone may use any DataNode.
    When either scratch changes, the NameNode moves the replicas. It deletes those outside only when the zone has as many as the file
    asks for. A file whose zone is too small stays under-replicated. A writer whose zone has no live DataNode with room gets a timeout.

    A DataNode in a third scratch, `barred_node(node)`, gets no new data of any file. Its replicas stay, and count while it lives.
    Once it is dead, the NameNode replaces them, unless your rules fill `needed_replicas`.

    Example:
        from bloompy import rule
        from bloompy_fs import ZonedNameNode

        class European(ZonedNameNode):
            @rule
            def stay_in_europe(self):
                self.zone <= (("europe", d.node) for d in self.located if d.rack.startswith("/eu/"))
                self.confined <= ((p.fid, "europe") for p in self.fqpath if p.path == "/customers")
    """

    __promised__ = "zone confined barred_node roomy"  # for `help`

    # This DataNode belongs to the zone with this name. A subclass fills this scratch.
    zone = scratch("name, node")
    # The chunks of this file, or of all files below this directory, must lie in this zone. A subclass fills this scratch.
    confined = scratch("fid, zone")
    # This DataNode gets no new data, but keeps its replicas. A subclass fills this scratch.
    barred_node = scratch("node")

    # The rows of `confined`, and those that files and directories inherit from the directories above them.
    effective_zone = scratch("fid, zone")
    # A chunk in `weighed` belongs to this file. `SharingNameNode` adds the other files of a shared chunk.
    file_of_weighed_chunk = scratch("chunk, fid")
    # A good replica that lies outside a zone of its file.
    outside_zone = scratch("chunk, node")
    # A good replica whose file is confined to this zone.
    confined_replica = scratch("zone, node, chunk")
    # A DataNode that is being purged belonged to this zone.
    zone_before_purge = table("name, node")
    # The rows of `zone` and of `zone_before_purge`.
    zone_of_replicas = scratch("name, node")

    @rule
    def inherit_zones(self) -> None:
        # A subclass may leave these two unfilled. They would then count as inputs, and each tick would count all replicas anew.
        self.zone <= (("", "") for never in range(0))
        self.confined <= ((0, "") for never in range(0))
        self.effective_zone <= self.confined
        self.effective_zone <= ((i.fid, z.zone) for z in self.effective_zone for i in self.inode(parent=z.fid))

    @rule
    def avoid_barred_nodes(self) -> None:
        self.barred_from_chain <= (row(f, node=b.node) for f in self.unprepared for b in self.barred_node)
        self.barred_from_copy <= ((x.chunk, b.node) for x in self.weighed for b in self.barred_node)

    @rule
    def write_within_zones(self) -> None:
        for f in self.unprepared:
            self.barred_from_chain <= (row(f, node=d.node) for g in self.grows(f) for z in self.effective_zone(fid=g.fid)
                                       for d in self.datanode if (z.zone, d.node) not in self.zone)
            # The entry that creates the file may still wait in the log, so its zones are unknown. Without a chain, the writer retries.
            if f in self.ahead and f not in self.grows:
                self.barred_from_chain <= (row(f, node=d.node) for d in self.datanode)

    @rule
    def copy_within_zones(self) -> None:
        self.file_of_weighed_chunk <= (row(o) for x in self.weighed for o in self.owner(x))
        self.barred_from_copy <= ((x.chunk, d.node) for x in self.file_of_weighed_chunk for z in self.effective_zone(fid=x.fid)
                                  for d in self.datanode if (z.zone, d.node) not in self.zone)
        # A chunk whose zone is too small is parked. It gets another try when a zone grows, or a bar is lifted.
        targets = (row(d) for t in self.acting for d in self.roomy if d not in self.barred_node)
        self.target_offer <= (row(d, kind=("not barred",)) for d in targets)
        self.target_offer <= (row(d, kind=("zone", z.name)) for d in targets for z in self.zone(node=d.node))

    @rule
    def move_into_zones(self) -> None:
        # A DataNode that dies usually leaves its zones. That must not move all its replicas outside in one tick.
        self.zone_before_purge <+ (z for t in self.purge_turn for z in self.zone(node=t.node))
        self.zone_before_purge <- (z for z in self.zone_before_purge if z not in self.purging_node)
        self.zone_of_replicas <= self.zone
        self.zone_of_replicas <= self.zone_before_purge
        self.confined_replica <= (row(z, h) for z in self.effective_zone for c in self.fchunk(fid=z.fid) for h in self.hold(chunk=c.chunk))
        self.outside_zone <= (row(h) for h in self.confined_replica if (h.zone, h.node) not in self.zone_of_replicas)
        self.leaving_replica <= self.outside_zone
        # Delete such a replica once the zone has enough. As for any surplus replica, the count must be certain: the chunk does not grow,
        # no replica is only claimed, and no other partition may still be deleting one.
        self.untidy_chunk <= (row(x) for x in self.outside_zone if x not in self.short)
        self.doomed <= (row(x) for t in self.tidied_chunk for x in self.outside_zone(chunk=t.chunk) if x not in self.short
                        and x not in self.being_written and not self.claim(chunk=x.chunk) and x not in self.unsettled)
