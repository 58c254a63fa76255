"""Lets a `replicated` group add an address that it has had before, with another store. Safety depends on this file.

Paxos knows an acceptor only by its address. So a ballot must never count a promise of the former store for the new member.
These rules ensure that a ballot outlives the addition of a member only if its own leader has checked which store answers there.
`bloompy_paxos/replication/admission.py` does that check, and explains the whole protocol.
"""

from bloompy import interface, row, rule, scratch, table
from bloompy_paxos.rules.multipaxos import MultiPaxos


class Admissions(MultiPaxos):
    """Holds an addition back until the replica has cleared the new member. Ends each ballot that may have promises of a former store."""

    # Has a row in the first tick after a start, if this node's store was made to join a running group.
    joining = interface.input("created: float")
    # The leader of `ballot` has checked the store of `node`. No message of another store at that address can follow in this ballot.
    clear = interface.input("ballot: tuple, node: str")
    # A leader or candidate has written from `node`, with a store that this replica does not know. So this replica may lag.
    stranger = interface.input("node: str")

    # The leader of `ballot` may add `node`.
    cleared = table("ballot: tuple, node: str")
    # The entry that this node applies in this tick adds `node`, which has not been a member.
    newcomer = scratch("node -> slot, value")

    def is_founding_member(self) -> bool:
        """Return False for a store that joins, even at the address of a founding member."""
        return bool(self.members) and not self.joining

    @rule
    def clearing(self) -> None:
        self.barred <= (address for r in self.reconfiguring for kind, address in [r.change] for b in self.ballot
                        if kind == "add" and address not in self.config.coming and (b.ballot, address) not in self.cleared)
        # The former store may have promised this ballot. The leader asks the new store for its own promise at the next pulse.
        self.promise <- (p for c in self.clear for p in self.promise(ballot=c.ballot, acceptor=c.node))
        self.cleared <+ self.clear
        self.cleared <- (c for n in self.newcomer for c in self.cleared(node=n.node))

    @rule
    def doubting_promises(self) -> None:
        self.newcomer <= (row(t, node=e.change[1]) for f in self.forced for e in self.entry for t in self.turn(e.slot)
                          if e.change[0] == "add" and e.change[1] not in self.config.members)
        # Another ballot has proposed the addition, so this one may still have a promise of the former store.
        self.deposed <= (row(b) for n in self.newcomer for b in self.ballot
                         if not ((b.ballot, n.node) in self.cleared and self.vote(n.slot, ballot=b.ballot, value=n.value)))
        # A snapshot may skip both the removal and the addition. The members then look the same, but they have another `since`.
        self.deposed <= (row(b) for x in self.complete for s in self.arriving(x.stamp) for b in self.ballot
                         if s.config[2] != self.config.since)

    @rule
    def following_strangers(self) -> None:
        # The replica drops the stranger's heartbeats. Without the entry that admits the stranger's store, it would do so for ever.
        self.ahead <= ((s.node, self.applied.slot + 1) for s in self.stranger)
