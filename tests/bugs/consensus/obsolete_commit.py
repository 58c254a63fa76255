"""A Raft follower commits up to the leader's commit index, also beyond the part of its log that the request has matched.

Needs: a leader appends an entry that reaches nobody, and stays cut off until the next leader has committed another entry there.
The new leader's first request is an empty probe. It matches the common prefix, and the old leader commits its own entry.
The repair commits no further than to the end of the request.
Source: Copycat, issue 265, "Followers may commit inconsistent entries" (https://github.com/atomix/copycat/issues/265).
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread

MEMBERS = "abc"  # only MEMBERS[term % 3] may lead a term, so nobody has to remember a vote


def term_before(entries, position):
    """The term of the entry before a position."""
    return entries[position - 1][0] if position else 0


def rank(entries):
    """Of two logs, the one with the greater rank is more up to date."""
    return term_before(entries, len(entries)), len(entries)


def merge(entries, start, new):
    """The log after a request. It is cut only if it differs from the new entries."""
    return entries if entries[start:start + len(new)] == new else entries[:start] + new


class Repaired(Bloom):
    election_s = param(0.5)
    put = interface.input("item")  # a client's request; only a leader takes it
    ask = channel("@to, term: int, rank: tuple")  # a candidate asks for a vote
    vote = channel("@to, term: int")  # one vote and the candidate's own are a majority
    append = channel("@to, term: int, start: int, before: int, entries: tuple, commit: int")  # `before` is the term before `start`
    reply = channel("@to, term: int, follower, matches: bool, size: int")  # the logs match up to `size`, or the leader must probe there
    beat = periodic(0.2)
    stored = table("-> term: int", default=0, durable=True)  # the newest term before this tick
    log = table("-> entries: tuple", default=(), durable=True)  # pairs of a term and an item
    committed = table("position: int, entry: tuple", durable=True)  # this node has committed that entry
    elected = table("-> term: int", default=-1)  # the last term that this node has won
    progress = table("follower -> matches: bool, size: int")  # the last reply of a follower
    deadline = table("-> at: float")  # this node stands for election after that time
    announced = scratch("term: int")  # a term that this tick knows of
    current = scratch("-> term: int")  # the newest of them
    accepted = scratch("-> end: int, commit: int, entries: tuple")  # the request that this tick takes, with the log after it

    @bootstrap
    def start(self):
        self.deadline <+ (self.now + self.election_s * (1 + self.rand),)

    @rule
    def keep_term(self):
        self.announced <= (self.stored.term,)
        self.announced <= (a.term for a in self.ask)
        self.announced <= (a.term for a in self.append)
        self.announced <= (r.term for r in self.reply)
        self.announced <= (term for _ in self.beat for term in range(self.stored.term + 1, self.stored.term + 4)
                           if MEMBERS[term % 3] == self.me and self.now > self.deadline.at and self.elected.term != self.stored.term)
        self.current <= (agg.max(a.term) for a in self.announced)
        self.stored <+- (c for c in self.current if c.term > self.stored.term)
        self.deadline <+- (self.now + self.election_s * (1 + self.rand) for c in self.current
                           if c.term > self.stored.term or self.append(term=c.term))

    @rule
    def elect(self):
        term = self.current.term
        self.ask <~ ((to, term, rank(self.log.entries)) for to in MEMBERS
                     if to != self.me and term > self.stored.term and MEMBERS[term % 3] == self.me)
        self.vote <~ ((MEMBERS[term % 3], term) for a in self.ask if a.term == term and a.rank >= rank(self.log.entries))
        won = (v for v in self.vote if v.term == term and self.elected.term != term)
        self.elected <+- (w.term for w in won)
        self.progress <+- ((name, False, len(self.log.entries)) for _ in won for name in MEMBERS if name != self.me)

    @rule
    def lead(self):
        term = self.current.term
        leading = self.elected.term == self.current.term
        self.log <+- ((self.log.entries + tuple(sorted((term, o.item) for o in self.put)),) for _ in self.put if leading)
        self.append <~ ((p.follower, term, p.size, term_before(self.log.entries, p.size),
                         self.log.entries[p.size:] if p.matches else (), len(self.committed))
                        for _ in self.beat for p in self.progress if leading)
        replies = (r for r in self.reply if r.term == term and leading)
        self.progress <+- ((r.follower, r.matches, r.size) for r in replies
                           if not any((o.matches, o.size) > (r.matches, r.size) for o in replies if o.follower == r.follower))
        self.committed <+ ((position, entry) for r in replies if r.matches and term_before(self.log.entries, r.size) == term
                           for position, entry in enumerate(self.log.entries[:r.size]))

    @rule
    def follow(self):
        term = self.current.term
        size = len(self.log.entries)
        fitting = (a for a in self.append if a.term == term and a.start <= size and term_before(self.log.entries, a.start) == a.before)
        self.accepted <= ((a.start + len(a.entries), a.commit, merge(self.log.entries, a.start, a.entries)) for a in fitting
                          if not any((o.commit, o.start, o.entries) > (a.commit, a.start, a.entries) for o in fitting))
        self.log <+- ((a.entries,) for a in self.accepted)
        self.reply <~ ((MEMBERS[term % 3], term, self.me, True, a.end) for a in self.accepted)
        self.reply <~ ((MEMBERS[term % 3], term, self.me, False, min(a.start - 1, size)) for a in self.append
                       if a.term == term and not self.accepted)
        self.reply <~ ((MEMBERS[a.term % 3], term, self.me, False, 0) for a in self.append if a.term < term)

    @rule
    def commit(self):
        self.committed <+ ((position, entry) for a in self.accepted for position, entry in enumerate(a.entries[:min(a.commit, a.end)]))

    @invariant(scope="cluster")
    def one_entry_in_each_position(self):
        (x.position for x in self.committed for y in self.committed(position=x.position) if x.entry != y.entry)


class Buggy(Repaired):
    @rule
    def commit(self):
        self.committed <+ ((position, entry) for a in self.accepted for position, entry in enumerate(a.entries[:a.commit]))


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNtSJjlYqSCwqySzJzM9T0ok2iNWJNtYz0DEF4milJCUdpWQloJBSIpBMS8wpTo0FAgDBTxAJ"


def scenario(sim, program):
    for name in MEMBERS:
        sim.add(program, name)
    for number in spread(sim, 14, 7):
        for node in sim.up:  # each request goes to all, since clients do not know the leader
            node.put.insert(f"{node.address}{number}")
    sim.run(for_s=1)
