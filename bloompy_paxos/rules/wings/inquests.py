"""Finds out whether an earlier leader may have acknowledged an entry that fails at this one. Safety depends on this file.

During a deploy, the replicas run different *editions* of the user's code (`subclassing/editions.py`). An earlier leader may have applied
an entry without an error, answered the client, and crashed. That entry must not be amended.

A leader can have applied only what a quorum has voted for in its ballot. So an election quorum knows all such ballots, and their editions.
The new leader asks for them. It may amend the slot if no member has learned it, and if one of these holds for each ballot:

- The entry is known to fail in the ballot's edition. That is the usual case, since the new leader has the same edition.
- The ballot's leader answers, and was *careful*: it has fsynced each entry's effects before the reply. So no crash made it forget one.
- The edition is unknown, because the ballot is from release 0.3.0 or earlier, and all members answer.
  That does not hold if only a later tick would fail. Such a release did not look ahead, so it has acknowledged the entry.

Otherwise the log waits at this slot, until a replica leads that can apply the entry or has the missing edition.
"""

from typing import Any

from bloompy import agg, channel, param, row, rule, scratch, table
from bloompy_paxos.rules.wings.amendments import Amendments
from bloompy_paxos.subclassing.editions import edition_in

CAREFUL_S = 600.0
"""For this long after an amendment, more bad requests are likely. So one may well be in flight when a deploy stops the leader."""


class Inquests(Amendments):
    """Remembers under which editions this acceptor has voted, and tells a leader that wants to amend a slot.

    Params:
        code_edition: the edition of the program around this log.
    """

    code_edition = param("")

    # The leader of `ballot` says that `edition` fails on a value of `slot`. `stamp` is the value's time and number of commands.
    inquest = channel("@member: str, leader: str, ballot: tuple, slot: int, stamp: tuple, edition: str")
    # A member has not learned the slot. `suspects` has the (leader, edition) of its earlier votes there, but for editions that fail.
    inquest_answer = channel("@leader: str, member: str, ballot: tuple, slot: int, suspects: frozenset, is_careful: bool")

    # The leader of the promised ballot has this edition.
    leader_edition = table("ballot: tuple -> edition: str", durable=True, default="")
    # This acceptor has voted in an earlier ballot for a slot that it has not applied.
    earlier_vote = table("slot: int, ballot: tuple -> edition: str", durable=True)
    # This node has amended a slot at the time `since`. It rewrites the row for each slot that it applies, which forces an fsync.
    careful_since = table("-> since: float, slot: int", durable=True)
    # A leader with this edition has failed on this value.
    failing_edition = table("slot: int, stamp: tuple, edition: str")
    # An `inquest_answer` that this leader has received.
    inquest_record = table("ballot: tuple, slot: int, member: str, suspects: frozenset, is_careful: bool")
    # The entry of this slot fails here only because a view or an invariant cannot bear its rows. `verdicts.py` fills it.
    unbearable_slot = table("slot: int")

    # A leader that did not look ahead may have acknowledged this row of `unbearable_slot`.
    acknowledged_slot = scratch("slot")
    # The leader of `ballot` wants to amend this tentative value. `verdicts.py` fills it.
    to_amend = scratch("ballot, slot -> value")
    # The members that have answered the inquest about that slot.
    inquest_members = scratch("ballot, slot -> members")
    # This earlier leader may have applied that slot.
    suspect_leader = scratch("node")
    # The row of `to_amend`, once it is certain that no replica has applied the value.
    amendable = scratch("ballot, slot -> value")

    def group(self, founded: float) -> tuple[Any, ...]:
        """Return the column `group`, with this replica's edition at its end."""
        return *super().group(founded), self.code_edition

    @rule
    def remembering_earlier_votes(self) -> None:
        for f in self.floor:
            # These rows reach the disk together with the new promise, before a new vote can replace an old one.
            if f.ballot > self.promised.ballot:
                self.earlier_vote <+ ((v.slot, v.ballot[:2], self.leader_edition[v.ballot[:2]].edition) for v in self.vote
                                      if v.slot > self.applied.slot and (v.slot, v.ballot[:2]) not in self.earlier_vote)
                self.leader_edition <- (e for e in self.leader_edition)
        self.earlier_vote <- (v for p in self.pulse for v in self.earlier_vote if v.slot <= self.applied.slot)

    @rule
    def remembering_editions(self) -> None:
        for f in self.floor:
            if f.ballot not in self.leader_edition:
                self.leader_edition <+ ((f.ballot, self.code_edition) for b in self.begins(ballot=f.ballot))
                self.leader_edition <+ ((f.ballot, edition_in(m.group)) for m in self.p1a(ballot=f.ballot))
                self.leader_edition <+ ((f.ballot, edition_in(m.group)) for m in self.heartbeat(ballot=f.ballot))

    @rule
    def being_careful(self) -> None:
        # Either change forces the fsync. So while the row exists, the store has each tentative value whose result has left this node.
        for c in self.careful_since:
            if self.turn and not self.next_decided:
                if 0 <= self.now - c.since < CAREFUL_S:
                    self.careful_since <+- (c.since, self.applied.slot + 1)
                else:
                    self.careful_since <- c
        self.careful_since <+- ((self.now, self.applied.slot) for a in self.amendment)

    @rule
    def answering_inquests(self) -> None:
        self.failing_edition <+ (row(m) for m in self.inquest)
        self.failing_edition <- (f for p in self.pulse for f in self.failing_edition if f.slot <= self.applied.slot)
        # After its promise, this member applies no tentative value of its own. If it has learned the slot, it stays silent.
        self.inquest_answer <~ (row(m, member=self.me, is_careful=bool(self.careful_since),
                                    suspects=frozenset({(v.ballot[1], v.edition) for v in self.earlier_vote(slot=m.slot)
                                                        if v.edition != m.edition
                                                        and (m.slot, m.stamp, v.edition) not in self.failing_edition}))
                                for m in self.inquest(ballot=self.promised.ballot)
                                if m.slot > self.applied.slot and m.slot not in self.decided)

    @rule
    def holding_inquests(self) -> None:
        # If the promises have reported no vote for the slot, no earlier ballot has chosen a value there.
        self.amendable <= (a for a in self.to_amend if a.slot > self.top.slot)
        self.inquest <~ (row(a, member=n.node, leader=self.me, stamp=(a.value[0], a.value[2]), edition=self.code_edition)
                         for p in self.pulse for a in self.to_amend if a not in self.amendable for n in self.audience)
        self.inquest_record <+ (row(m) for m in self.inquest_answer)
        self.inquest_record <- (r for p in self.pulse for r in self.inquest_record if (r.ballot, r.slot) not in self.to_amend)

        self.inquest_members <= (row(a, members=agg.collect_set(r.member)) for a in self.to_amend
                                 for r in self.inquest_record(ballot=a.ballot, slot=a.slot))
        self.suspect_leader <= (leader for i in self.inquest_members for r in self.inquest_record(ballot=i.ballot, slot=i.slot)
                                for leader, edition in r.suspects
                                if not self.inquest_record(ballot=i.ballot, slot=i.slot, member=leader, is_careful=True)
                                and (edition or not i.members.issuperset(self.config.members)))
        # Another member may just have missed the ballot's edition. A leader lacks its own only if it had none.
        self.acknowledged_slot <= (u for u in self.unbearable_slot for r in self.inquest_record(slot=u.slot)
                                   if (r.member, "") in r.suspects)
        self.amendable <= (a for a in self.to_amend for i in self.inquest_members(a) for c in self.config
                           if self.is_elected_by(i.members, c.members, c.coming) and not (self.suspect_leader or self.acknowledged_slot))
