"""A leader takes no writes while it transfers its leadership. If it is deposed while the next node catches up, the transfer never ends.

Nothing shows until the node leads again. Then it sends heartbeats, but rejects all writes and transfers.

Needs: a leader is paused or cut off during a transfer, and learns of a newer term before the next node answers or the transfer times out.
It does not restart, and later becomes the leader again.
The repair ends the transfer whenever the leader steps down.
Source: hashicorp/raft, "Deadlock / cluster stall after Leadership Transfer", https://github.com/hashicorp/raft/issues/696.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Buggy(Bloom):
    election_s = param(0.6)
    put = interface.input("item: int")  # a client's write
    transfer = interface.input("no: int")  # an operator asks the leader to hand over to the next node
    append = channel("@to, term: int, items: tuple")  # a heartbeat, with the writes that are not committed
    appended = channel("@to, sender, term: int, items: tuple")  # the follower's term, and the writes that it has taken
    take_over = channel("@to, term: int")  # the receiver must begin this term at once
    beat = periodic(0.2)
    current = table("-> term: int", default=0, durable=True)  # the newest term that the node knows; "abc"[term % 3] leads it
    wanted = table("item: int", durable=True)  # a client waits for this write
    stored = table("item: int", durable=True)  # the node has this write in its log
    committed = table("item: int", durable=True)  # a majority has this write
    heard = table("-> at: float")  # when the election timer began
    transferring = table("term: int -> since: float")  # a transfer began in this term, and has not ended
    told = table("term: int")  # the next node has caught up in this term's transfer, and the leader has told it to take over
    leading = scratch("term: int")  # the node leads this term, and knows no newer one
    newer = scratch("term: int")  # a term after the current one

    @bootstrap
    def start(self):
        self.heard <+ (self.now,)

    @rule
    def elect(self):
        term = self.current.term
        self.newer <= (term + 1 for _ in self.beat
                       if self.me != "abc"[term % 3] and not self.append and self.now - self.heard.at > self.election_s)
        self.newer <= (a.term for a in self.append if a.term > term)
        self.newer <= (a.term for a in self.appended if a.term > term)
        self.newer <= (t.term for t in self.take_over if t.term > term)
        self.leading <= (term for name in "abc" if name == self.me and name == "abc"[term % 3] and not self.newer)
        self.current <+- (agg.max(n.term) for n in self.newer)
        self.heard <+- (self.now for _ in self.newer)
        self.heard <+- (self.now for a in self.append if a.term == term)

    @rule
    def replicate(self):
        term = self.current.term
        self.wanted <= self.put
        self.stored <= (w for w in self.wanted if self.leading and not self.transferring)
        self.append <~ ((to, l.term, tuple(sorted(s.item for s in self.stored if s not in self.committed)))
                        for _ in self.beat for l in self.leading for to in "abc" if to != self.me)
        self.stored <= (item for a in self.append if a.term >= term for item in a.items)
        self.appended <~ (("abc"[a.term % 3], self.me, max(term, a.term), a.items if a.term >= term else ()) for a in self.append)
        self.committed <= (item for a in self.appended if a.term in self.leading for item in a.items)

    @rule
    def hand_over(self):
        self.transferring <+ ((l.term, self.now) for _ in self.transfer for l in self.leading if not self.transferring)
        active = (t for t in self.transferring if t.term in self.leading)
        caught_up = (t for t in active if self.appended(sender="abc"[(t.term + 1) % 3], term=t.term))
        self.take_over <~ (("abc"[(t.term + 1) % 3], t.term + 1) for t in caught_up)
        self.told <+ (t.term for t in caught_up)
        self.told <- (t for t in self.told if t not in self.transferring)
        self.transferring <- (t for _ in self.beat for t in active if self.now - t.since > self.election_s)

    @rule
    def step_down(self):
        self.transferring <- (t for t in self.transferring if t.term not in self.leading and t.term in self.told)


class Repaired(Buggy):
    @rule
    def step_down(self):
        self.transferring <- (t for t in self.transferring if t.term not in self.leading)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpdj0EOwyAMBP_isxVhl8TkLcgHpPZeNar6_W5uCzfGXmahF-1d3uN7vUS7DNGS2ssWapsnjvL8jB9WluoH8SPVGnEFE-6pleOR2nh_Ir6zvsz"
    "3DRCFByiswYOl8dZF5QHS56RAaWOFL6UOMFa4LwE8IvjXjtKJoTfu9HYbMv-9TmR1"
)


def scenario(sim, program):
    nodes = [sim.add(program, name) for name in "abc"]
    for number in spread(sim, 14, 8):
        is_transfer = sim.chance(0.4)
        for node in sim.up:  # each request goes to all; only a leader acts on it
            (node.transfer if is_transfer else node.put).insert(number)
    sim.calm()
    for node in nodes:
        node.put.insert(99)
    sim.must(lambda: any(99 in node.committed for node in nodes), within_s=15, name="a write commits")
