"""What the NameNode knows of the DataNodes, in the paper's relations `datanode` and `hb_chunk` (BOOM Analytics, sections 3.1 and 3.2).

No table here is durable, because the DataNodes can tell it all again. A DataNode reports only what has changed since its *registration*.
When it gets a new registration, it reports all its chunks. The paper has no registrations.
"""

from bloompy import param, periodic, row, rule, table
from bloompy_fs.protocol import Reporting

NO_BALLOT = ()
"""A ballot lets DataNodes ignore a deposed leader. We need none, because all orders of `repair.py` are safe even if they come from one."""


class Heartbeats(Reporting):
    """Registers DataNodes, records their reports, and forgets those that do not respond."""

    # Each tick takes one message, and sees the effects of all earlier ones.
    __batch__ = "message"

    # The name of this file system. A DataNode remembers the first name that it hears.
    cluster_id = param("boom")
    # A DataNode is dead after this time without a heartbeat.
    retention_s = param(15.0)
    # How often the NameNode looks for dead DataNodes, and for chunks to copy or delete.
    sweep_s = param(1.0)
    # The timer for that work.
    sweep = periodic(sweep_s)

    # This DataNode is alive. It takes messages at `address`, and the bytes of chunks at `data`. `incarnation` grows when it restarts.
    datanode = table("node -> incarnation, registration, address, data, host")
    # The last heartbeat of this DataNode arrived at `time`, and told the free and used bytes of its disk.
    last_heartbeat = table("node -> time, free, used")
    # In its report number `no`, this DataNode said that its replica of the chunk is "ok", "corrupt" or "gone".
    hb_chunk = table("node, chunk -> registration, no, length, state")

    @rule
    def answer_heartbeats(self) -> None:
        for h in self.heartbeat:
            known = self.datanode.get(h.node)
            if h.cluster not in ("", self.cluster_id):
                # An empty registration turns away a DataNode of another file system, whose chunks we would take for ours.
                registration = ""
            elif known is None or known.incarnation < h.incarnation:
                # The time makes the registration new even if only the NameNode has restarted.
                registration = f"{h.incarnation} at {self.now}"
            else:
                registration = known.registration
            self.heartbeat_ack <~ row(h, registration=registration, cluster=self.cluster_id, ballot=NO_BALLOT)
            # A delayed heartbeat of an earlier incarnation must not bring back its old addresses.
            if registration and (known is None or known.incarnation <= h.incarnation):
                self.datanode <+- row(h, registration=registration)
                self.last_heartbeat <+- row(h, time=self.now)

    @rule
    def record_reports(self) -> None:
        for r in self.report:
            # Reports can overtake each other. So the row of a replica that is gone stays, or a late "ok" would revive it.
            is_latest = all(recorded.no <= r.no for recorded in self.hb_chunk(node=r.node, chunk=r.chunk))
            if is_latest and self.datanode(node=r.node, registration=r.registration):
                self.hb_chunk <+- row(r)
                self.report_ack <~ row(r)

    @rule
    def forget_dead_datanodes(self) -> None:
        if self.sweep:
            self.datanode <- (d for d in self.datanode if self.now - self.last_heartbeat[d.node].time > self.retention_s)

    @rule
    def forget_outdated_reports(self) -> None:
        self.hb_chunk <- (h for h in self.hb_chunk if not self.datanode(node=h.node, registration=h.registration))

    def sites_with_room(self) -> tuple[tuple[str, str], ...]:
        """Return the name and the data address of each DataNode that can store a chunk."""
        return tuple(sorted((d.node, d.data) for d in self.datanode if self.last_heartbeat[d.node].free > 0))
