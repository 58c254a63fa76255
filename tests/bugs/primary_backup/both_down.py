"""Two replicas acknowledge a write when both have it, without an fsync: one that restarts gets it back from the other.

Needs: both crash within a second of a write, the second before the first has caught up.
"""

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def protocol(durable):
    class Node(Bloom):
        put = interface.input("item: int")
        acked = interface.output("item: int")
        copy = channel("@to, item: int")
        copied = channel("@to, item: int")
        digest = channel("@to, items: tuple")
        beat = periodic(0.2)
        data = table("item: int", durable=durable)

        @rule
        def replicate(self):
            other = "b" if self.me == "a" else "a"
            self.data <= self.put
            self.copy <~ ((other, p.item) for p in self.put)
            self.data <= (c.item for c in self.copy)
            self.copied <~ ((other, c.item) for c in self.copy)
            self.acked <= (c.item for c in self.copied if c.item in self.data)

        @rule
        def catch_up(self):
            other = "b" if self.me == "a" else "a"
            self.digest <~ ((other, tuple(sorted(d.item for d in self.data))) for _ in self.beat)
            self.copy <~ ((other, d.item) for g in self.digest for d in self.data if d.item not in g.items)

    return Node


BUGGY, REPAIRED, FAULTS = protocol("delayed"), protocol(True), Faults.mix(crashes=2)


def scenario(sim, program):
    acked = set()
    nodes = [sim.add(program, name, setup=lambda node: node.acked.on_insert(lambda row: acked.add(row.item))) for name in "ab"]
    for number in spread(sim, 5, 10):
        node = sim.choose(nodes)
        if node.up:
            node.put.insert(number)
    sim.must(lambda: all(item in node.data for item in acked for node in nodes), within_s=3, name="both have all that was acknowledged")
