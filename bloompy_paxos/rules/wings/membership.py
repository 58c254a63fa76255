"""Membership changes, which the group decides through its own log. Safety depends on this file.

A change adds or removes one member, and only one change can be in progress. A change that is decided in slot i takes effect in slot
i + `window`. No leader proposes more than `window` slots ahead, so a leader always knows which members decide the slots that it proposes.
A new member first gets the whole state. It counts toward majorities only once the change takes effect.

The table `config` holds the membership: `members` decide the slots before `since`, and `coming` decide all other slots.

Sources: Lamport, "Paxos Made Simple" (2001), section 3; Lamport, Malkhi and Zhou, "Reconfiguring a state machine" (2010), section 3.
"""

from bloompy import agg, interface, invariant, row, rule, scratch
from bloompy.runtime.transports.value_codec import encoded
from bloompy_paxos.common.timeouts_and_size_limits import LATELY, UNDERTAKING_S
from bloompy_paxos.quorums import changed, is_majority
from bloompy_paxos.rules.wings.abstention import Abstention


class MemberChanges(Abstention):
    """Adds and removes members.

    Inputs:
        reconfigure: asks the leader for a change. `change` is ("add" or "remove", address). The log decides `command` together with the
            change, so that the state machine learns of the change. Only one request can wait at the leader, and a newer request replaces
            it. So the caller must retry until its request is decided.

    Outputs:
        declined: the leader has given up a change, because the new member did not catch up, or because no majority responded.
    """

    # The program asks for a membership change. `session` and `number` identify the request.
    reconfigure = interface.input("session: str, number: int, change: tuple, command")
    # The leader gives up this request in this tick. `code` is the name of the error.
    declined = interface.output("session: str, number: int -> command, code: str")

    # The (session, number) of the one request that the leader takes in this tick.
    first = scratch("-> request")
    # While a change waits, the set of nodes that have recently answered a heartbeat.
    there = scratch("-> nodes")
    # An address that the leader must not add or remove now. A subclass may fill this collection.
    barred = scratch("node")
    # The waiting change, if the leader has not been able to propose it within `UNDERTAKING_S`.
    late = scratch("session, number, change, command, since")

    @rule
    def proposing_changes(self) -> None:
        # The leader keeps one request in `reconfiguring` until the change can be proposed. A new request replaces the waiting one.
        # A retry of the waiting request changes nothing, so the request's timeout keeps running.
        self.first <= (agg.min((r.session, r.number)) for r in self.reconfigure if self.leads)
        self.reconfiguring <+- (row(r, since=self.now) for r in self.reconfigure if (r.session, r.number) == self.first.request
                                and not self.reconfiguring(session=r.session, number=r.number))
        # While a change waits, every heartbeat asks for an answer (`urgent`), so the leader knows which nodes are running.
        self.there <= (agg.collect_set(p.node) for p in self.peer
                       if self.reconfiguring and 0 <= self.now - p.heard <= LATELY * self.election_s)
        self.urgent <= (r.number for r in self.reconfiguring)

        # Hand the change to the proposer when three conditions hold. First, no other change is in progress.
        # Second, a majority of the new members responds. Third, any node that is being added responds, has the state, and is at most
        # `window` slots behind. Without the last two conditions, the change could leave the group unable to decide anything.
        self.change <= ((r.change, ((r.session, r.number, encoded(r.command)),)) for r in self.reconfiguring for kind, address in [r.change]
                        if address not in self.barred
                        for c in self.config if c.members == c.coming and is_majority(self.there.nodes, changed(c.members, r.change))
                        and (kind == "remove" or address in self.there.nodes
                             and self.peer[address].applied >= max(0, self.applied.slot - self.window)))

        # Give up a change that has waited for too long, and tell the program.
        self.late <= (r for p in self.pulse for r in self.reconfiguring if not 0 <= p.time - r.since <= UNDERTAKING_S and not self.change)
        self.declined <= (row(r, code="EAGAIN") for r in self.late)
        # Delete the waiting request in three cases: the leader gives it up, this node stops leading, or the request gets a slot (`batch`).
        self.reconfiguring <- (r for r in self.reconfiguring if self.late or self.deposed or self.change and self.batch)

    @rule
    def changing(self) -> None:
        # Every replica runs these rules as it applies a log `entry`, so all replicas reach the same membership at the same slot.
        # Carry out the entry's change, unless another change is still in progress, or no member would be left.
        self.forced <= ((changed(c.members, e.change), e.slot + self.window) for e in self.entry for c in self.config
                        if e.change and c.members == c.coming and changed(c.members, e.change))
        self.config <+- ((c.coming, f.members, f.since) for f in self.forced for c in self.config)
        # When the slot before `since` is applied, the coming members become the members.
        self.config <+- (row(c, members=c.coming) for e in self.entry for c in self.config
                         if c.members != c.coming and e.slot + 1 >= c.since)
        # A removed member gives up its ballot, and so stops sending heartbeats.
        self.deposed <= (row(b) for b in self.ballot for c in self.config if self.me not in (*c.members, *c.coming))

    @invariant(scope="cluster")
    def one_configuration_a_slot(self) -> None:
        """Two nodes of a group agree on the members if their memberships begin at the same slot."""
        ((one.since, one.at_node, other.at_node) for one in self.config for other in self.config(since=one.since)
         if other.at_node in one.coming and one.coming != other.coming)
