"""Availability: several NameNodes take the same turns, in the order of a log (BOOM Analytics, section 4).

All replicas begin with the same durable tables, and a write depends only on these and on its turn. So the tables stay the same.
Heartbeats do not go through the log: each DataNode reports to every replica.

Unlike in the paper, reads go through the log, too. So a deposed leader cannot answer from its outdated tables.
"""

from bloompy import module, param, row, rule, scratch, table
from bloompy_fs.common.boom.shared_tables import SharedTables
from bloompy_fs.rules.boom.requests import Requests
from bloompy_paxos.rules.boom import BoomPaxos


class BoomReplicas(Requests, SharedTables):
    """A mixin that replicates a `BoomNameNode`. For another `Log` than `BoomPaxos`, write `log = module(MyLog)` in your class.

    The replicas share all durable tables, also those of a subclass. Each has its own rows in the other tables, so these must not decide
    a write. A simulation fails if the replicas differ. A rule that raises an error for a request stops all replicas.

    Params:
        members: the addresses of all replicas. The server sets it.
    """

    # The addresses of all replicas.
    members: tuple[str, ...] = param(())
    # Puts the requests into one order for all replicas.
    log = module(BoomPaxos, members=members)

    # The log has decided this request as its entry `index`. It waits for its turn, because a log may decide several in one tick.
    backlog = table("index -> session, reqid, client, acked, op, path, args, sites, time", durable=True)
    # This entry of the backlog has its turn now.
    current_entry = scratch("-> index")

    def is_leader(self) -> bool:
        """Return whether this replica leads the log."""
        return bool(self.log.leading)

    @rule
    def propose_requests(self) -> None:
        # If a proposal gets lost, the client resends its request. If it is decided twice, `skip_duplicates` notices.
        for r in self.arrived:
            if self.is_leader():
                self.log.propose <= row(session=r.session, number=r.reqid, command=(r.op, r.path, r.args, r.sites, r.client, r.acked))
            else:
                self.request <~ (row(r, nn=leader.address) for leader in self.log.leader if leader.address != self.me)

    @rule
    def queue_decided_requests(self) -> None:
        # The time comes with the entry, so it is the same at all replicas.
        for entry in self.log.decree:
            op, path, args, sites, client, acked = entry.command
            self.backlog <+ row(entry, reqid=entry.number, op=op, path=path, args=args, sites=sites, client=client, acked=acked)

    @rule(override=True)
    def take_turns(self) -> None:
        # A snapshot replaces all durable tables, and the backlog with them. A turn in that tick would mix old rows into the new ones.
        if not self.log.restoring:
            self.current_entry <= row(index=min(waiting.index for waiting in self.backlog))
        for entry in self.current_entry:
            self.turn <= row(self.backlog[entry.index])
            self.backlog <- row(entry)

    @rule(override=True)
    def tell_role(self) -> None:
        for question in self.status_request:
            role = "leader" if self.is_leader() else "follower"
            leader = self.log.leader.address if self.log.leader else ""
            self.status <~ row(question, role=role, leader=leader, members=self.members, ballot=(), decided=0, applied=0, first=0, peers=())
