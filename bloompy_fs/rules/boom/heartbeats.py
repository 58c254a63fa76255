"""What the NameNode knows of the DataNodes, in the paper's relations `datanode` and `hb_chunk` (BOOM Analytics, sections 3.1 and 3.2).

No table here is durable, because the DataNodes can tell it all again. A DataNode reports only what has changed since its *registration*.
When it gets a new registration, it reports all its chunks. The paper has no registrations.
"""

from typing import Any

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

    def registration_for(self, heartbeat: Any) -> str:
        """Return the registration of the DataNode that has sent a heartbeat. "" turns it away."""
        if heartbeat.cluster not in ("", self.cluster_id):
            # It belongs to another file system, and we would take its chunks for ours.
            return ""
        known = self.datanode.get(heartbeat.node)
        if known is None or known.incarnation < heartbeat.incarnation:
            # The time makes the registration new even if only the NameNode has restarted.
            return f"{heartbeat.incarnation} at {self.now}"
        return str(known.registration)

    @rule
    def answer_heartbeats(self) -> None:
        for h in self.heartbeat:
            registration = self.registration_for(h)
            self.heartbeat_ack <~ row(h, registration=registration, cluster=self.cluster_id, ballot=NO_BALLOT)
            # A delayed heartbeat of an earlier incarnation must not bring back its old addresses.
            if registration and all(known.incarnation <= h.incarnation for known in self.datanode(h.node)):
                self.datanode <+- row(h, registration=registration)
                self.last_heartbeat <+- row(h, time=self.now)

    def is_overtaken(self, report: Any) -> bool:
        """Return whether a later report about the same replica has arrived first. To notice that, we keep even the rows that say "gone"."""
        return any(recorded.no > report.no for recorded in self.hb_chunk(node=report.node, chunk=report.chunk))

    @rule
    def record_reports(self) -> None:
        for r in self.report:
            if self.datanode(node=r.node, registration=r.registration) and not self.is_overtaken(r):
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
