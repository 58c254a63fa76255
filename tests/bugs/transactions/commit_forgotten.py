"""Two-phase commit with presumed abort. The coordinator sends its decision to commit without having stored it.

Needs: the coordinator crashes when one participant has the decision and the other has not.
"""

from bloompy import Bloom, channel, interface, invariant, param, periodic, rule, scratch, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def protocol(durable):
    class Node(Bloom):
        timeout_s = param(0.8)
        begin = interface.input("tx: int")
        alive = channel("@to, sender")
        prepare = channel("@to, tx: int")
        vote = channel("@to, sender, tx: int")
        decision = channel("@to, tx: int, commit: bool")
        beat = periodic(0.2)
        running = table("tx: int -> since: float")
        votes = table("tx: int, sender")
        committed = table("tx: int", durable=durable)
        complete = scratch("tx: int")
        prepared = table("tx: int", durable=True)
        outcome = table("tx: int, commit: bool", durable=True)

        @rule
        def coordinate(self):
            self.running <+ ((b.tx, self.now) for b in self.begin)
            self.prepare <~ ((p, b.tx) for b in self.begin for p in "ab")
            self.votes <= ((v.tx, v.sender) for v in self.vote if v.tx in self.running)
            self.complete <= (r.tx for r in self.running if len(self.votes(tx=r.tx)) == 2)
            self.committed <= self.complete
            self.decision <~ ((p, c.tx, True) for c in self.complete for p in "ab")
            self.running <- (r for r in self.running if r.tx in self.complete)
            self.running <- (r for _ in self.beat for r in self.running if self.now - r.since > self.timeout_s)
            self.decision <~ ((v.sender, v.tx, v.tx in self.committed) for v in self.vote if v.tx not in self.running)

        @rule
        def take_part(self):
            self.alive <~ (("c", self.me) for _ in self.beat if self.me != "c")
            self.prepared <= (p.tx for p in self.prepare)
            self.vote <~ (("c", self.me, p.tx) for p in self.prepare)
            self.vote <~ (("c", self.me, p.tx) for _ in self.beat for p in self.prepared if not self.outcome(tx=p.tx))
            self.outcome <= ((d.tx, d.commit) for d in self.decision if self.me != "c")

        @invariant(scope="cluster")
        def all_decide_the_same(self):
            (x.tx for x in self.outcome for y in self.outcome(tx=x.tx) if x.commit and not y.commit and x.at_node != y.at_node)

    return Node


BUGGY, REPAIRED, FAULTS = protocol(False), protocol(True), Faults.mix()


def scenario(sim, program):
    coordinator = sim.add(program, "c")
    for name in "ab":
        sim.add(program, name)
    for number in spread(sim, 6, 8):
        if coordinator.up:
            coordinator.program.begin.insert(number)
    sim.run(for_s=1)
