"""A report blames a lost message for a missing row only if that message would have made a difference."""

import pytest

from bloompy import Bloom, channel, interface, param, rule, table
from bloompy.inspection.failures.missed_messages import with_missed_messages
from bloompy.sim import Simulation
from bloompy.sim.provenance import cluster_of


class Registry(Bloom):
    renews = param(False)
    say = interface.input("who")
    look = interface.input("who")
    hello = channel("@to, who")
    seen = table("who", ttl_s=10.0)
    unknown = table("who")

    @rule
    def register(self):
        self.hello <~ (("b", s.who) for s in self.say)
        self.seen <+ (h.who for h in self.hello if self.renews or h.who not in self.seen)
        self.unknown <= (l.who for l in self.look if l.who not in self.seen)


@pytest.mark.parametrize(
    ("renews", "first_arrives", "is_blamed"), [(False, True, False), (True, True, True), (False, False, True), (True, False, True)]
)
def test_a_message_that_would_have_changed_nothing_is_not_blamed(renews, first_arrives, is_blamed):
    sim = Simulation()
    a, b = (sim.add(Registry, name, renews=renews) for name in "ab")
    for drop in (0.0 if first_arrives else 1.0, 1.0):
        sim.link("a", "b").drop = drop
        a.say.insert("ann")
        sim.run(for_s=6)
    b.look.insert("ann")
    sim.run(for_s=1)
    why = with_missed_messages(cluster_of(sim), sim.why("b", "unknown", ("ann",)))
    assert ("was lost at" in str(why)) == is_blamed
