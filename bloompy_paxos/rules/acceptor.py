"""The acceptor of MultiPaxos, which promises ballots and votes for proposals. Safety depends on this file.

After an acceptor has promised a ballot, it rejects all lower ballots. With the promise, it reports the votes that it has cast before.
Promises and votes are durable: bloompy fsyncs them before it sends any message of the same tick. So an acceptor never forgets a promise or
vote that it has sent, even if it crashes.

This is the requirement P1a of Lamport, "Paxos Made Simple" (2001), section 2.2, with one promise for all slots (section 3).
`messages.py` declares the messages and the shared tables.
"""

from bloompy import agg, invariant, row, rule, scratch, table
from bloompy_paxos.quorums import LOWEST
from bloompy_paxos.rules.messages import Messages


def vote_for_proposals(self: Acceptor) -> None:
    """Add the rules of phase 2b to a rule method. A subclass may call this under a condition, because not voting is always safe."""
    # Vote only for proposals in the highest ballot, so that no vote breaks a promise. The answer `p2b` is sent only after the vote is
    # fsynced.
    self.vote <+- (row(m) for m in self.p2a(ballot=self.floor.ballot))
    self.p2b <~ (row(m, acceptor=self.me) for m in self.p2a(ballot=self.floor.ballot))


class Acceptor(Messages):
    """Answers requests for promises (phase 1b) and requests for votes (phase 2b)."""

    # The highest ballot that this acceptor has promised. The promise covers all slots.
    promised = table("-> ballot: tuple", durable=True, default=LOWEST)
    # The latest vote of this acceptor in a slot: it has accepted `value` in `ballot`.
    vote = table("slot: int -> ballot: tuple, value: tuple", durable=True)

    # A heartbeat that has arrived in this tick from this node's own group.
    hail = scratch("leader, ballot, no, slot, sent")
    # A request for a promise (`p1a`) from this node's own group. With leases, requests from other candidates are left out while the
    # leader's lease lasts.
    asked = scratch("leader, ballot, first")
    # A ballot that this node has seen in this tick, and the node that sent it.
    heard = scratch("leader, ballot")
    # The highest of the ballots in `heard` and `promised`. The acceptor obeys only this ballot. If `heard` is empty, so is `floor`.
    floor = scratch("-> ballot")
    # For one request in `asked`, the (slot, ballot) of each vote that the promise must list.
    votes = scratch("leader, first -> votes", default=())

    @rule
    def promise_the_highest(self) -> None:
        # Ignore the messages of other groups.
        self.hail <= (row(m) for m in self.heartbeat if self.is_own(m.group, self.founded.time))
        # A lease is a promise to help no other candidate for `lease_s` seconds. So ignore other candidates until the current leader's lease
        # has run out. `following` is empty in the first tick after a start, so the node promises nothing in that tick.
        # From the second tick, it assumes that an unknown leader holds a lease (see `Learner.begin`).
        self.asked <= (row(m) for m in self.p1a for f in self.following if self.is_own(m.group, self.founded.time)
                       and (f.leader == m.leader or self.lease_s <= 0 or f.heard + self.lease_s <= self.now))

        # Collect the ballots of this tick. The acceptor promises the ballot of a heartbeat too, as if the heartbeat were a request for a
        # promise.
        self.heard <= (row(m) for m in self.asked)
        self.heard <= (row(m) for m in self.hail)
        # A proposal never raises the promise: `p2a` names no group, so an unknown higher ballot may belong to another group.
        self.heard <= (row(m) for m in self.p2a if m.ballot <= self.promised.ballot)
        # A node promises its own new ballot first. The promise is durable, so even after a crash the node never begins that ballot again.
        self.heard <= (row(b, leader=self.me) for b in self.begins)

        # Promise the highest ballot. `promised` changes only in the next tick. So the rules that send answers use `floor`, which is already
        # up to date.
        self.floor <= (agg.max(max(h.ballot, self.promised.ballot)) for h in self.heard)
        self.promised <+- (f for f in self.floor if f.ballot != self.promised.ballot)
        # Tell the sender of each lower ballot that a higher ballot has been promised.
        self.nack <~ (row(h, acceptor=self.me, promised=f.ballot) for f in self.floor for h in self.heard
                      if h.ballot < f.ballot and h.leader != self.me)

    @rule
    def phase_1b(self) -> None:
        # Answer only the requests in the highest ballot. The promise `p1b` lists all votes for the requested slot and later slots.
        # The new leader needs these votes, because their values may already be decided.
        self.votes <= (row(m, votes=agg.collect((v.slot, v.ballot))) for m in self.asked for v in self.vote if v.slot >= m.first)
        obeyed = (row(m) for m in self.asked(ballot=self.floor.ballot))
        self.p1b <~ (row(m, acceptor=self.me, applied=a.slot, votes=self.votes[m].votes) for m in obeyed for a in self.applied)
        # The values may be large, so each one travels in a row of its own. The leader waits until it has every value that the promise
        # lists.
        self.report <~ (row(v, leader=m.leader, acceptor=self.me) for m in obeyed for v in self.vote if v.slot >= m.first)

    @rule
    def phase_2b(self) -> None:
        vote_for_proposals(self)

    @invariant
    def votes_keep_promises(self) -> None:
        """An acceptor has no vote in a ballot above the ballot that it has promised."""
        ((v.slot, v.ballot) for v in self.vote if v.ballot > self.promised.ballot)

    @invariant(scope="cluster")
    def one_value_a_ballot(self) -> None:
        """All votes in the same slot and ballot have the same value.

        The reason is that a ballot has only one proposer, which proposes once per slot.
        """
        ((one.slot, one.ballot, one.at_node, other.at_node) for one in self.vote for other in self.vote(slot=one.slot, ballot=one.ballot)
         if one.value != other.value)
