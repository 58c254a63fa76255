"""Zones: a subclass of the NameNode says on which DataNodes the chunks of a file may lie.

The rules that choose DataNodes respect three scratches, which only this module fills: `barred_from_chain`, `barred_from_copy` and
`without_target`. `NameNode` does not inherit this module, so it pays nothing for it.

A replica outside its zone is treated like one on a DataNode that is being decommissioned. It can be read, but does not count, so the usual
repair copies the chunk into the zone.
"""

from bloompy import row, rule, scratch
from bloompy_fs.rules.namenode import NameNode


class ZonedNameNode(NameNode):
    """A NameNode whose subclass steers where chunks go. Writes, appends, repairs and the balancer all respect that.

    A *zone* is a set of DataNodes, with any value as its name. Your rules fill two scratches from tables and views, not from requests:

    - `zone(name, node)`: this DataNode belongs to this zone. `located(node, host, rack)` has the live DataNodes.
    - `confined(fid, zone)`: the chunks of this file, or of all files below this directory, must lie in this zone.

    A file in several zones needs DataNodes that belong to all of them. A file in no zone may use any DataNode.
    When either scratch changes, the NameNode moves the replicas. It deletes those outside only when the zone has as many as the file
    asks for. A file whose zone is too small stays under-replicated. A writer whose zone has no live DataNode with room gets a timeout.

    A DataNode in a third scratch, `barred_node(node)`, gets no new data of any file. Its replicas stay, and still count.

    Example:
        from bloompy import rule
        from bloompy_fs import ZonedNameNode

        class European(ZonedNameNode):
            @rule
            def stay_in_europe(self):
                self.zone <= (("europe", d.node) for d in self.located if d.rack.startswith("/eu/"))
                self.confined <= ((p.fid, "europe") for p in self.fqpath if p.path == "/customers")
    """

    # This DataNode belongs to the zone with this name. A subclass fills this scratch.
    zone = scratch("name, node")
    # The chunks of this file, or of all files below this directory, must lie in this zone. A subclass fills this scratch.
    confined = scratch("fid, zone")
    # This DataNode gets no new data, but keeps its replicas. A subclass fills this scratch.
    barred_node = scratch("node")

    # The rows of `confined`, and those that files and directories inherit from the directories above them.
    effective_zone = scratch("fid, zone")
    # A good replica that lies outside a zone of its file.
    outside_zone = scratch("chunk, node")
    # An under-replicated chunk that a DataNode could take in this round, in spite of zones and bars.
    with_target = scratch("chunk")

    @rule
    def inherit_zones(self) -> None:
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
        self.barred_from_copy <= ((x.chunk, d.node) for x in self.weighed for o in self.owner(x) for z in self.effective_zone(fid=o.fid)
                                  for d in self.datanode if (z.zone, d.node) not in self.zone)
        # A chunk whose zone is too small stays under-replicated. It must not take the turn of other chunks in each round.
        waiting = (row(o) for t in self.acting for s in self.short for o in self.owner(s)
                   if self.barred_node or self.effective_zone(fid=o.fid))
        self.with_target <= (row(w) for w in waiting for d in self.roomy if (d.node, w.chunk) not in self.hb_chunk
                             and d.node not in self.barred_node
                             and all((z.zone, d.node) in self.zone for z in self.effective_zone(fid=w.fid)))
        self.without_target <= (row(w) for w in waiting if w not in self.with_target)

    @rule
    def move_into_zones(self) -> None:
        self.outside_zone <= (row(h) for z in self.effective_zone for c in self.fchunk(fid=z.fid) for h in self.hold(chunk=c.chunk)
                              if (z.zone, h.node) not in self.zone)
        self.leaving_replica <= self.outside_zone
        # Delete such a replica once the zone has enough. As for any surplus replica, the count must be certain: the chunk does not grow,
        # no replica is only claimed, and no other partition may still be deleting one.
        self.doomed <= (row(x) for t in self.condemning for x in self.outside_zone if x not in self.short
                        and x not in self.being_written and not self.claim(chunk=x.chunk) and x not in self.unsettled)
