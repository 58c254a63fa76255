"""Skipping states changes no outcome, even for nodes that notice the order of simultaneous inputs."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.sim import Simulation
from bloompy.testing.fault_search.lineage.fault_enumeration import FaultSetEnumerator, FaultSetFrontier
from bloompy.testing.fault_search.lineage.fault_formulas import FaultBounds

pytestmark = pytest.mark.slow


class Gossip(Bloom):
    """Passes on the first rumor that it hears, and remembers the last. Both depend on the order of its inputs."""

    peer = table("address")
    start = interface.input("text")
    beat = periodic(0.1)
    rumor = channel("@to, sender, text")
    last = table("-> sender, text")

    @rule
    def gossip(self):
        for s in self.start:
            self.rumor <~ ((p.address, self.me, s.text) for p in self.peer)  # fmt: skip
            self.last <+- [("the test", s.text)]  # fmt: skip
        for r in self.rumor:
            if not self.last:
                self.rumor <~ ((p.address, self.me, r.text) for p in self.peer)  # fmt: skip
            self.last <+- [(r.sender, r.text)]  # fmt: skip
        self.rumor <~ ((p.address, self.me, x.text) for b in self.beat if b.no == 1 for x in self.last for p in self.peer)  # fmt: skip


def outcomes(seed: int, *, skips_states: bool) -> tuple[set, int]:
    """Return the final states of a random network under all losses, and the number of runs."""
    ends = set()

    def test(sim: Simulation) -> None:
        random = Random(seed)
        names = random.sample("abcd", 4)
        links = random.sample([(source, target) for source in names for target in names if source != target], 5)
        for name in names:
            sim.add(Gossip, name).peer.insert(*[(target,) for source, target in links if source == name])
        for name in random.sample(names, 2):
            sim.at(random.choice((0.05, 0.05, 0.1)), lambda name=name: sim[name].start.insert((name,)))
        sim.run(until=0.15)
        ends.add(tuple(tuple(sim[name].last) for name in sorted(names)))

    frontier = FaultSetFrontier(FaultBounds(0.12, 0, True), len)
    enumerator = FaultSetEnumerator(test, frontier, 0, {}, Counter())
    if not skips_states:
        frontier.give_up_states("this test")
    runs = 0
    while frontier.waiting:
        assert enumerator.run(frontier.pop()) is None
        runs += 1
    assert (frontier.moments is not None) == skips_states, frontier.incomparable_reason
    return ends, runs


@pytest.mark.campaign(size=8)
def test_the_search_reaches_the_outcomes_of_all_ordinary_runs(seeds):
    skipped_runs = 0
    for seed in seeds:
        expected, all_runs = outcomes(seed, skips_states=False)
        reached, runs = outcomes(seed, skips_states=True)
        assert reached == expected, f"seed {seed}"
        skipped_runs += all_runs - runs
    assert skipped_runs or not seeds.are_fixed
