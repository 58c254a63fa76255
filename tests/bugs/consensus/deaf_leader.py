"""A leader stops replicating to followers that are silent, but goes on sending them heartbeats, so they never replace it.

Needs: the leader hears neither follower for a while, although they hear it. The repair: a leader without followers steps down.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Buggy(Bloom):
    election_s = param(0.5)
    evict_s = param(0.8)
    put = interface.input("item: int")
    heartbeat = channel("@to, term: int")
    here = channel("@to, sender, term: int")
    append = channel("@to, term: int, item: int")
    appended = channel("@to, item: int")
    beat = periodic(0.2)
    current = table("-> term: int", default=0, durable=True)  # the leader of a term is "abc"[term % 3]
    wanted = table("item: int", durable=True)
    done = table("item: int", durable=True)
    heard = table("peer -> at: float")
    evicted = table("term: int, peer")
    newer = scratch("term: int")
    leading = scratch("yes")
    beating = scratch("yes")

    @bootstrap
    def start(self):
        self.heard <+ ((name, self.now) for name in "abc")

    @rule
    def elect(self):
        term = self.current.term
        self.leading <= (name for name in "abc" if name == self.me and name == "abc"[term % 3])
        self.heartbeat <~ ((to, term) for _ in self.beat for to in "abc" if to != self.me and self.beating)
        self.here <~ (("abc"[h.term % 3], self.me, max(term, h.term)) for h in self.heartbeat)
        self.newer <= (term + 1 for _ in self.beat if not self.leading and self.now - self.heard["abc"[term % 3]].at > self.election_s)
        self.newer <= (h.term for h in self.heartbeat if h.term > term)
        self.newer <= (h.term for h in self.here if h.term > term)
        self.current <+- (agg.max(n.term) for n in self.newer)
        self.heard <+- ((name, self.now) for _ in self.newer for name in "abc")
        self.heard <+- (("abc"[term % 3], self.now) for h in self.heartbeat if h.term == term)
        self.heard <+- ((h.sender, self.now) for h in self.here if h.term == term)

    @rule
    def replicate(self):
        term = self.current.term
        self.wanted <= self.put
        self.evicted <+ ((term, h.peer) for _ in self.beat for h in self.heard
                         if self.leading and h.peer != self.me and self.now - h.at > self.evict_s)
        self.evicted <- ((term, h.sender) for h in self.here if len(self.evicted(term=term)) < 2)  # a majority must agree to its return
        self.append <~ ((to, term, w.item) for _ in self.beat for w in self.wanted for to in "abc"
                        if self.leading and to != self.me and w.item not in self.done and (term, to) not in self.evicted)
        self.appended <~ (("abc"[a.term % 3], a.item) for a in self.append if a.term >= term)
        self.done <= (a.item for a in self.appended)

    @rule
    def keep_office(self):
        self.beating <= self.leading


class Repaired(Buggy):
    @rule
    def keep_office(self):
        self.beating <= (l for l in self.leading if len(self.evicted(term=self.current.term)) < 2)
        # Silence alone is not enough: all three nodes could be silent leaders, each in a term of its own.
        self.newer <= (self.current.term + 1 for _ in self.leading if not self.beating)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()


def scenario(sim, program):
    nodes = [sim.add(program, name) for name in "abc"]
    for number in spread(sim, 4, 6):
        for node in sim.up:
            node.put.insert(number)
    sim.calm()
    for node in nodes:
        node.put.insert(99)
    sim.must(lambda: any(99 in node.done for node in nodes), within_s=6, name="a write commits")
