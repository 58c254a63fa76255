"""Nodes hold in the end what random rules over all their rows give in one place."""

from __future__ import annotations

from collections import Counter

import pytest

from tests.campaigns.seeds import Seeds
from tests.random.nodes import HEADER, Change, wrong
from tests.random.places import case, failure


@pytest.mark.slow
@pytest.mark.campaign(size=4)
def test_nodes_end_as_in_one_place(seeds: Seeds) -> None:
    counts: Counter[str] = Counter()
    for seed in seeds:
        one = case(seed)
        found = failure(one)
        assert not found or found.startswith("refused"), f"seed {seed}\n{one}\n{found}"
        counts[found] += 1
    if seeds.are_fixed:
        assert counts[""] >= 1


def test_a_difference_is_told() -> None:
    rules = '    t = table("@node, to")\n    v = scratch("@node, to")\n    @rule\n    def r(self):\n        self.v <= ((here("b"), t.to) for t in self.t)\n'
    assert wrong(HEADER + rules, [Change("a", "t", ("a", 1))]) == "v has ('a', 1) at a too many, and lacks ('b', 1) at b"
