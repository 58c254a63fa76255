"""Random programs on random input mean the same to both evaluators, with and without failed ticks."""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import Any

import pytest

from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import DurableChanges, KeyChange, TickBatch
from bloompy.errors import BloomError
from tests.campaigns.seeds import Seeds
from tests.random.campaign import case, run_block, shown, thresholds
from tests.random.compare import Side, StoreFails, lowered
from tests.random.compiling import compiled

pytestmark = pytest.mark.slow

SIZES = {"programs": 10, "views": 6, "growing": 8, "changing": 5, "shapes": 6, "named": 8, "classes": 8, "existence": 12, "requests": 25}
"""How many programs of each family CI compares."""
REGRESSIONS = {"programs": [649084815], "changing": [951033078, 37978456], "growing": [251019812], "named": [271778156, 624071967, 924698643]}


@pytest.mark.parametrize("family", [pytest.param(family, marks=pytest.mark.campaign(size=size, regressions=REGRESSIONS.get(family, []))) for family, size in SIZES.items()])
def test_evaluators_agree(family: str, seeds: Seeds) -> None:
    """On rules of every kind, views under small changes, lattices, names that change, conditions on time, ranks, named values, classes, existence tests, missing rows."""
    counts = Counter[str]()
    for seed in seeds:
        block = run_block(seed, family)
        assert not block.differences, block.differences[0]
        counts += block.counts
    if seeds.are_fixed:
        failed_requests = counts["raised MissingRow"] if family == "requests" else 0
        assert counts["changed"] + failed_requests > 0.6 * counts["ticks"] > 2 * seeds.size
        assert family != "requests" or 0.02 * counts["ticks"] < failed_requests < counts["changed"]
        assert sum(count for name, count in counts.items() if name.startswith("rejected")) <= 0.15 * seeds.size


def fail_a_tick(machine: Machine, events: dict[str, Any]) -> bool:
    """Run a tick with these events, and let it fail at its commit at the latest. Return whether it came that far."""

    def commit(change: DurableChanges) -> None:
        raise StoreFails

    changes = {"doomed": {0: KeyChange([("insert", (0,))])}}
    try:
        machine.evaluator.tick(TickBatch(machine.step + 1, 0.0, 0.0, changes, events), commit)
    except Exception as error:  # Random rules may raise anything before the commit.
        return isinstance(error, StoreFails)
    pytest.fail("the tick did not write its durable row")


@pytest.mark.campaign(size=8)
@pytest.mark.parametrize("evaluator", ["naive", "codegen"])
def test_a_failed_tick_leaves_no_trace(evaluator: str, seeds: Seeds) -> None:
    """Both evaluators could keep the same trace of a failure. So the judge is an instance that never gets the failing ticks."""
    failed_commits = 0
    for seed in seeds:
        source, stream = case(seed, ("programs", "views", "growing")[seed // 3 % 3])
        try:
            program = compiled(source.text + '\n    doomed = table("n", durable=True)\n')
        except BloomError:
            continue
        random = Random(seed)
        scratches = [one.name for one in program.program_ir.collections if one.kind == "scratch" and ":" not in one.name]
        with lowered(*thresholds(seed)):
            spared, troubled = Side(program, evaluator), Side(program, evaluator)
            for given in stream[:12]:
                events = {name: tuple(troubled.machine.evaluator.read(name).values()) for name in scratches if random.random() < 0.3}
                failed_commits += fail_a_tick(troubled.machine, events)
                seen, expected = troubled.tick(given), spared.tick(given)
                # A tick with several errors may raise any of them.
                assert bool(seen.pop("raised")) == bool(expected.pop("raised"))
                assert seen == expected, shown(source, stream)
    if seeds.are_fixed:
        assert failed_commits > seeds.size
