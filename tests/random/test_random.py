"""Random programs on random input mean the same to both evaluators."""

from __future__ import annotations

from collections import Counter

import pytest

from tests.campaigns.seeds import Seeds
from tests.random.campaign import run_block

SIZES = {"programs": 10, "views": 6, "growing": 8, "changing": 5, "shapes": 6, "named": 8}
"""How many programs of each family CI compares."""
REGRESSIONS = {"changing": [951033078], "growing": [251019812]}


@pytest.mark.parametrize("family", [pytest.param(family, marks=pytest.mark.campaign(size=size, regressions=REGRESSIONS.get(family, []))) for family, size in SIZES.items()])
def test_evaluators_agree(family: str, seeds: Seeds) -> None:
    """On rules of every kind, views under small changes, lattices, names that change, conditions on time, ranks, and names for values."""
    counts = Counter[str]()
    for seed in seeds:
        block = run_block(seed, family)
        assert not block.differences, block.differences[0]
        counts += block.counts
    if seeds.are_fixed:
        assert counts["changed"] > 0.6 * counts["ticks"] > 2 * seeds.size
        assert sum(count for name, count in counts.items() if name.startswith("rejected")) <= 0.15 * seeds.size
