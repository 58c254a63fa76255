"""Before it answers a read, a leader waits for a follower to confirm that it still leads. It also accepts answers to earlier heartbeats.

The register holds the greatest number that was written. A follower's answer carries its own number, which brings a new leader up to date.

Needs: an answer to a heartbeat waits, because the leader pauses or the answer is delayed. Meanwhile a new leader commits a write, and a
read reaches the old leader. The old leader handles that answer before it steps down.
The repair counts only answers to heartbeats that the leader sent after the read began.
Source: a known kind of mistake. etcd had one like it: "Stale reads caused by process pausing",
https://github.com/etcd-io/etcd/issues/20418, and "Don't reuse same ReadIndex in retries", https://github.com/etcd-io/etcd/pull/21399.
"""

from bloompy import Bloom, agg, bootstrap, channel, interface, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


class Buggy(Bloom):
    __batch__ = "all"

    election_s = param(0.6)
    write = interface.input("value: int")  # a client writes this number
    read = interface.input("no: int")  # a client reads; later reads have greater numbers
    written = interface.output("value: int")  # this write is committed
    result = interface.output("no: int, value: int")  # the answer to a read
    heartbeat = channel("@to, term: int, value: int, read: int")  # the leader's register, and its newest waiting read
    answer = channel("@to, term: int, value: int, read: int")  # the follower's term and register; `read` is that of the heartbeat
    beat = periodic(0.2)
    current = table("-> term: int", default=0, durable=True)  # the newest term that the node knows; "abc"[term % 3] leads it
    register = table("-> value: int", default=-1, durable=True)  # the greatest number that the node has stored
    heard = table("-> at: float")  # when the election timer began
    writing = table("value: int")  # this write waits for a follower
    reading = table("no: int")  # this read waits for a follower
    leading = scratch("term: int")  # the node leads this term
    newer = scratch("term: int")  # a term after the current one
    known = scratch("value: int")  # a number that the register must reach
    confirmed = scratch("no: int, value: int")  # a follower with this register has confirmed this read

    @bootstrap
    def start(self):
        self.heard <+ (self.now,)

    @rule
    def elect(self):
        term = self.current.term
        self.leading <= (term for name in "abc" if name == self.me and name == "abc"[term % 3])
        self.newer <= (term + 1 for _ in self.beat
                       if not self.leading and not self.heartbeat and self.now - self.heard.at > self.election_s)
        self.newer <= (h.term for h in self.heartbeat if h.term > term)
        self.newer <= (a.term for a in self.answer if a.term > term)
        self.current <+- (agg.max(n.term) for n in self.newer)
        self.heard <+- (self.now for _ in self.newer)
        self.heard <+- (self.now for h in self.heartbeat if h.term == term)

    @rule
    def replicate(self):
        term = self.current.term
        self.known <= (self.register.value,)
        self.known <= (w.value for w in self.write if self.leading)
        self.known <= (h.value for h in self.heartbeat if h.term >= term)
        self.known <= (a.value for a in self.answer if a.term in self.leading)
        value = max(k.value for k in self.known)
        self.register <+- (k for k in self.known if k.value == value and value > self.register.value)
        self.heartbeat <~ ((to, l.term, value, max((r.no for r in self.reading), default=-1)) for l in self.leading for to in "abc"
                           if to != self.me and (self.beat or self.write or self.read))
        self.answer <~ (("abc"[h.term % 3], max(term, h.term), value, h.read) for h in self.heartbeat)

    @rule
    def serve(self):
        self.writing <+ (w for w in self.write if self.leading)
        replicated = (w for w in self.writing for a in self.answer if a.term in self.leading and a.value >= w.value)
        self.written <= replicated
        self.writing <- (w for w in self.writing if w in replicated or not self.leading)
        self.reading <= (r for r in self.read if self.leading)
        self.result <= ((c.no, agg.max(max(c.value, self.register.value))) for c in self.confirmed)
        self.reading <- (r for r in self.reading if self.confirmed(no=r.no) or not self.leading)

    @rule
    def confirm(self):
        self.confirmed <= ((r.no, a.value) for r in self.reading for a in self.answer if a.term in self.leading)


class Repaired(Buggy):
    @rule
    def confirm(self):
        self.confirmed <= ((r.no, a.value) for r in self.reading for a in self.answer if a.term in self.leading and a.read >= r.no)


BUGGY, REPAIRED, FAULTS = Buggy, Repaired, Faults.mix()
WITNESS = (
    "bloompy1:eNpdjTsOwkAMRO_iehTZsIs3Z7GmWCn0KBHK9WM6h_LNNxQR8pnf4y0ImQIlwhZV7bBlMEm2fZ7pGvF4FX4SNgq35IKdaDXuxKj-mvFe5_XetwT"
    "XKuRh8yr8Pf7mvFUh0-ttIk-Hk7wAYetE-A"
)


def scenario(sim, program):
    committed, results = [-1], []
    at_least = {}  # for each read, the greatest number that was committed when it began

    def watch(node):
        node.written.on_insert(lambda row: committed.append(row.value))
        node.result.on_insert(results.append)

    for name in "abc":
        sim.add(program, name, setup=watch)
    sim.always(lambda: [row for row in results if row.value < at_least[row.no]], name="a read sees all earlier writes")
    for number in spread(sim, 18, 5.5):
        is_write = sim.chance(0.5)
        at_least[number] = max(committed)
        for node in sim.up:  # each request goes to all; only a leader takes it
            (node.write if is_write else node.read).insert(number)
    sim.run(for_s=0.5)
