"""A backup acknowledges writes that it keeps only in memory. The writes begin after the cluster has run for a while.

Needs: one crash of the backup after the first write.
"""

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.sim import Faults
from tests.bugs.workload import spread


def protocol(durable):
    class Node(Bloom):
        put = interface.input("item")
        write = channel("@to, item")
        ack = channel("@to, item")
        alive = channel("@to")
        beat = periodic(0.1)
        wanted = table("item", durable=True)
        acked = table("item", durable=True)
        kept = table("item", durable=durable)

        @rule
        def replicate(self):
            self.alive <~ ((name,) for _ in self.beat for name in "ab" if name != self.me)
            self.wanted <= self.put
            self.write <~ (("b", w.item) for _ in self.beat for w in self.wanted if w.item not in self.acked)
            self.kept <= (w.item for w in self.write)
            self.ack <~ (("a", w.item) for w in self.write)
            self.acked <= (k.item for k in self.ack)

    return Node


BUGGY, REPAIRED, FAULTS = protocol(False), protocol(True), Faults.mix()


def scenario(sim, program):
    a, b = (sim.add(program, name) for name in "ab")
    sim.run(for_s=4)
    for number in spread(sim, 3, 2):
        if a.up:
            a.put.insert(number)
    sim.must(lambda: set(a.wanted) <= set(b.kept), within_s=3, name="the backup has every write")
