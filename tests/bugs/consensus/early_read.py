"""A new Raft leader serves reads at its commit index before it has committed an entry of its own term. That index may lag.

Needs: the leader is out or deposed after it has acknowledged a write, but before the followers have its new commit index. Then a read
reaches the next leader just after the election.
The repair: a leader rejects reads until it has committed an entry of its term.
Source: etcd issue 7331, https://github.com/etcd-io/etcd/issues/7331
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def rank(log):
    """Raft compares logs by the term of their last entry, and then by their length."""
    return log[-1][0], len(log)


def items(log, size):
    return tuple(item for _, item in log[:size] if item is not None)


class Buggy(Bloom):
    __batch__ = "all"

    election_s = param(0.6)
    put = interface.input("item: int")  # a client writes an item
    get = interface.input("no: int")  # a client reads all items
    acked = interface.output("item: int")  # the write is committed
    answer = interface.output("no: int, items: tuple")  # the result of a read
    ask = channel("@to, term: int, rank: tuple")  # a candidate asks for a vote
    vote = channel("@to, term: int")  # the candidate gets one, which makes a majority
    append = channel("@to, term: int, log: tuple, commit: int, sent: float")  # the heartbeat, with the leader's whole log
    appended = channel("@to, term: int, size: int, sent: float")  # a follower has the log of the heartbeat that was sent then
    beat = periodic(0.2)
    current = table("-> term: int", default=0, durable=True)  # only "abc"[term % 3] may lead a term
    stored = table("-> log: tuple", default=((0, None),), durable=True)  # entries (term, item); a term begins with an empty one
    commit = table("-> size: int", default=1, durable=True)  # so many entries are known to be committed
    heard = table("-> at: float")  # when the election timer was last reset
    reading = table("no: int -> term: int, size: int, since: float")  # a read waits until a follower confirms the leader
    seen = scratch("term: int")  # a term that this tick knows of
    newest = scratch("-> term: int")  # the greatest of them; the node ignores messages of all others
    leading = scratch("term: int")  # this node leads the newest term
    admitted = scratch("no: int")  # the leader takes this read

    @bootstrap
    def start(self):
        self.heard <+ (self.now,)

    @rule
    def follow_terms(self):
        self.seen <= (self.current.term,)
        self.seen <= (a.term for a in self.ask)
        self.seen <= (a.term for a in self.append)
        self.seen <= (self.current.term + 1 for _ in self.beat if self.now - self.heard.at > self.election_s)
        self.newest <= (agg.max(s.term) for s in self.seen)
        self.current <+- (n for n in self.newest if n.term > self.current.term)
        self.heard <+- (self.now for n in self.newest if n.term > self.current.term)
        self.heard <+- (self.now for a in self.append if a.term == self.newest.term)
        self.heard <+- (self.now for a in self.appended if a.term == self.newest.term)

    @rule
    def elect(self):
        log = self.stored.log
        own = (n.term for n in self.newest if self.me == "abc"[n.term % 3])
        self.leading <= (o.term for o in own if rank(log)[0] == o.term)
        self.ask <~ ((to, o.term, rank(log)) for _ in self.beat for o in own for to in "abc" if to != self.me and not self.leading)
        self.vote <~ (("abc"[a.term % 3], a.term) for a in self.ask if a.term == self.newest.term and a.rank >= rank(log))
        self.stored <+- ((log + ((v.term, None),),) for v in self.vote if v.term == self.newest.term and not self.leading)

    @rule
    def replicate(self):
        log = self.stored.log
        self.stored <+- ((log + tuple((l.term, item) for item in sorted(p.item for p in self.put)),) for l in self.leading if self.put)
        self.append <~ ((to, l.term, log, self.commit.size, self.now)
                        for _ in self.beat for l in self.leading for to in "abc" if to != self.me)
        valid = (a for a in self.append if a.term == self.newest.term)
        self.stored <+- ((agg.max(a.log),) for a in valid if rank(a.log) > rank(log))
        self.commit <+- (agg.max(a.commit) for a in valid if a.commit > self.commit.size)
        self.appended <~ (("abc"[a.term % 3], a.term, len(a.log), a.sent) for a in valid)
        ahead = (a for a in self.appended if a.term in self.leading and a.size > self.commit.size)
        self.commit <+- (agg.max(a.size) for a in ahead)
        self.acked <= (item for a in ahead for item in items(log, a.size))

    @rule
    def read(self):
        self.reading <+ ((a.no, l.term, self.commit.size, self.now) for a in self.admitted for l in self.leading)
        confirmed = (r for a in self.appended for r in self.reading(term=a.term) if a.sent >= r.since and a.term in self.leading)
        self.answer <= ((r.no, items(self.stored.log, r.size)) for r in confirmed)
        self.reading <- confirmed

    @rule
    def admit(self):
        self.admitted <= self.get


class Repaired(Buggy):
    @rule
    def admit(self):
        self.admitted <= (g.no for g in self.get for l in self.leading if self.stored.log[self.commit.size - 1][0] == l.term)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = "bloompy1:eNqLNjTSiY5WKkgsLU5V0olWSlLSMYjViTbUM9Ax1DONBTKVUooSy4FSRiaxOoaxsbEAXAANsA"


def scenario(sim, program):
    acked = set()
    expected = {}  # for each read, the writes that were acknowledged before it began
    missed = []

    def watch(node):
        node.acked.on_insert(lambda row: acked.add(row.item))
        node.answer.on_insert(lambda row: missed.extend(expected[row.no] - set(row.items)))

    for name in "abc":
        sim.add(program, name, setup=watch)
    sim.always(lambda: not missed, name="a read sees all acknowledged writes")
    for number in spread(sim, 30, 6):
        writes = sim.chance(0.5)
        expected[number] = set(acked)
        for node in sim.up:  # each request goes to all; only a leader takes it
            (node.program.put if writes else node.program.get).insert(number)
    sim.run(for_s=0.5)
