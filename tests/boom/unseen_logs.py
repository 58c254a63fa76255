"""Ten wrong logs, each with one mistake that a student might make. A model wrote them without sight of the checker.

Each is meant to work without faults. The runs in the docstrings have three members, A, B and C. They were reasoned out, not executed.
"""

from bloompy import bootstrap, row, rule
from bloompy_paxos.boom import BoomPaxos
from docs.examples.raft import Raft


class KeepsItsFirstVote(BoomPaxos):
    """Safety: an acceptor acknowledges every proposal, but takes a second one for a slot as a repeat, and does not store it.

    A is cut off, and votes alone for x in slot 1. B wins with C, and proposes y there. Only A and B get that proposal, so B applies y.
    B crashes, and its announcements are lost. C wins with A, hears only of x, and applies x in slot 1.
    """

    @rule(override=True)
    def cast_votes(self):
        self.vote <+ (row(a) for a in self.accept(ballot=self.followed.ballot) if not self.vote(slot=a.slot))
        for a in self.accept(ballot=self.followed.ballot):
            self.accepted <~ row(a, to=a.ballot[1], acceptor=self.me)


class DropsVotesTooEarly(BoomPaxos):
    """Safety: to save space, a member deletes its vote when the slot is decided. It should wait until it has applied the slot.

    C is cut off. A and B decide slots 1 and 2, and A applies both. B learns only of slot 2, so it deletes that vote and applies nothing.
    A crashes, and C returns. C wins with B, hears of no vote in slot 2, and decides another command there.
    """

    @rule
    def drop_needless_votes(self):
        self.vote <- (v for v in self.vote if self.decided(slot=v.slot))


class ResumesItsBallot(BoomPaxos):
    """Durability: a restarted member runs its last ballot again, although it has forgotten what it proposed in that ballot.

    A proposes x in slot 1, and crashes before it votes. Only C votes, and its answer is late. A restarts, wins the same ballot with B,
    and proposes y in slot 1. Its own vote and C's late answer make it apply y. A is cut off, and B and C decide x in slot 1.
    """

    @bootstrap
    def resume_the_campaign(self):
        self.campaign <= (p for p in self.promised if p.ballot[1] == self.me)


class ReadsAtOnceWhenIdle(BoomPaxos):
    """Reads: a leader that has applied all of its proposals believes that it is up to date, and answers reads without a slot.

    A is cut off while it has nothing in flight. B wins with C, and applies x. Then A answers a new read, which does not see x.
    """

    @rule(override=True)
    def give_each_request_a_slot(self):
        for free in self.next_slot(ballot=self.leading.ballot):
            self.requested <= (row(entry=("command", p.session, p.number, p.command, self.now)) for p in self.propose)
            if free.slot == self.applied.slot + 1:
                self.readable <= self.read
            else:
                self.requested <= (row(entry=("read", free.ballot, r.id)) for r in self.read)
            if self.requested:
                self.new_proposal <= (row(free, slot=free.slot + place, entry=r.entry) for place, r in enumerate(self.requested))
                self.next_slot <+- row(free, slot=free.slot + len(self.requested))


class LeavesGapsOpen(BoomPaxos):
    """Progress: a new leader proposes the entries that it inherits, but no no-ops between them.

    A proposes slots 1 and 2, and crashes. B and C get only slot 2. B wins, and never proposes anything in slot 1.
    So nobody applies anything while B leads, even after all faults have ended.
    """

    @rule(override=True)
    def take_office(self):
        for e in self.elected:
            last_slot = max((i.slot for i in self.inherited), default=self.applied.slot)
            self.new_proposal <= (row(e, slot=i.slot, entry=i.entry) for i in self.inherited)
            self.next_slot <+ row(e, slot=last_slot + 1)


class CountsVotesOfAllTerms(Raft):
    """Safety: a candidate counts everybody who has voted for it since it started, in whatever term.

    A wins term 1, and later follows B in term 2. A is cut off, and B and C apply x. A stands for term 3, and wins with its old votes.
    When the partition ends, A overwrites x in the other logs, and applies its own entry in that slot.
    """

    @rule(override=True)
    def win_the_election(self):
        self.supporter <= (row(v) for v in self.vote)
        for c in self.campaign(term=self.current.term):
            if len({s.voter for s in self.supporter}) >= self.majority and not self.leader and not self.standing:
                self.winner <+- row(c, address=self.me)
                self.sent <+- (row(follower=member, slot=self.last.slot) for member in self.others)
                self.requested <= row(content=("no-op",))


class TrimsAfterEveryAppend(Raft):
    """Safety: a follower deletes the uncommitted entries beyond the end of the leader's message, even if there is no conflict.

    B acknowledges x, which C lacks, and A applies x. A late copy of an earlier heartbeat makes B delete x.
    A crashes. B and C elect a leader, and put another entry into the slot of x.
    """

    @rule
    def trim_the_leftovers(self):
        if self.fitting:
            end = max((f.last_slot for f in self.fitting), default=0)
            self.entry <- (e for slot in range(end + 1, self.last.slot + 1) for e in self.entry(slot=slot)
                           if slot > self.committed.slot and slot > self.applied.slot)


class TrustsItsDiskAfterRestart(Raft):
    """Durability: a restarted member replays its whole log, as if everything on its disk were committed.

    A appends x, and crashes before anybody else has it. B and C commit another entry in that slot. A restarts, and applies x.
    """

    @bootstrap
    def recover_what_is_committed(self):
        self.committed <= row(slot=len(self.entry))


class ReadsBeforeItsFirstCommit(Raft):
    """Reads: a new leader answers reads at once until it commits its no-op, because a majority has only just confirmed it.

    A applies x, which B has stored, and crashes before B hears that x is committed. B wins the next term.
    A read arrives before B has committed its no-op. B answers it, although it has not applied x.
    """

    @rule(override=True)
    def take_requests(self):
        if self.leading:
            self.requested <= (row(content=("command", p.session, p.number, p.command, self.now)) for p in self.propose)
            if self.entry[self.committed.slot].term < self.current.term:
                self.readable <= self.read
            else:
                self.requested <= (row(content=("read", r.id)) for r in self.read)


class NeverStepsBackOverAConflict(Raft):
    """Progress: a follower that rejects entries asks for those after `prev_slot` again, unless its log is shorter. It is off by one.

    A is cut off, and appends x. B wins, and commits other entries in that slot and beyond. When the partition ends, A asks for the
    entries after x, rejects them because x has the wrong term, and asks for the same ones again. A never catches up.
    """

    @rule(override=True)
    def check_that_entries_fit(self):
        for a in self.append(term=self.current.term):
            if self.entry[a.prev_slot].term == a.prev_term:
                self.fitting <= row(a, last_slot=a.prev_slot + len(a.entries))
            else:
                self.appended <~ row(a, to=a.leader, follower=self.me, ok=False, slot=min(a.prev_slot, self.last.slot))


UNSEEN = [
    KeepsItsFirstVote, DropsVotesTooEarly, ResumesItsBallot, ReadsAtOnceWhenIdle, LeavesGapsOpen,
    CountsVotesOfAllTerms, TrimsAfterEveryAppend, TrustsItsDiskAfterRestart, ReadsBeforeItsFirstCommit, NeverStepsBackOverAConflict,
]
