"""A campaign finds the bugs that need several crashes in the middle of broadcasts, and doesn't blame their repairs."""

import pytest

from bloompy import Bloom, channel, interface, param, rule, table
from bloompy.sim import Faults
from bloompy.testing import random_faults, replay
from bloompy.testing.fault_search.campaign import campaign

pytestmark = pytest.mark.slow


class Flood(Bloom):
    """Passes a decision on for so many hops. It takes one hop more than there are crashes to reach all living nodes."""

    nodes = param("")
    hops = param(0)
    begin = interface.input("now")
    decide = channel("@to, hop: int")
    decided = table("yes", durable=True)
    knew = table("yes", durable=True)

    @rule
    def flood(self):
        self.decide <~ ((to, 1) for _ in self.begin for to in self.nodes if to != self.me)
        self.decide <~ ((to, d.hop + 1) for d in self.decide if d.hop < self.hops and not self.knew for to in self.nodes if to != self.me)
        self.decided <= (True for _ in self.decide)
        self.knew <+ self.decided


def flooding(hops, nodes="abcd"):
    @random_faults
    def test(model):
        for name in nodes:
            model.add(Flood, name, nodes=nodes, hops=hops)
        model.input("a", "begin", True)
        model.crash(times=len(nodes), restart=False)
        model.eventually_always("all or none", lambda view: len({bool(view[name].decided) for name in nodes[1:] if view[name].up}) <= 1)

    return test


def test_a_flood_needs_three_hops_to_survive_two_crashes():
    settings = {"faults": Faults(crashes=2, forever=1.0), "shrink_runs": 0, "processes": 1}
    buggy = flooding(hops=2)
    outcome = campaign(buggy, runs=300, **settings).failure.outcome
    assert (outcome.plan.aim.faults[0].start, outcome.counts["crash"]) == ("broadcast", 2)
    assert replay(buggy, outcome.word).kind == outcome.kind
    assert campaign(flooding(hops=3), **settings)
