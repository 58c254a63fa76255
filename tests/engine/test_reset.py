"""An evaluator that was used and emptied is as good as a new one."""

from __future__ import annotations

from collections import Counter

import pytest

from bloompy import BloomError
from bloompy.engine.incremental import evaluator as incremental_evaluator
from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.program import machine_of
from tests.campaigns.seeds import Seeds
from tests.engine.text_programs import after, written
from tests.random.campaign import case
from tests.random.compare import Side
from tests.random.compiling import compiled

SIZES = {"programs": 6, "views": 2, "growing": 5}
"""How many programs of each family CI tries."""


@pytest.mark.slow
@pytest.mark.parametrize("warm_up_ticks", [2, incremental_evaluator.WARM])  # with 2, most evaluators are reset from the fast path
@pytest.mark.parametrize("family", [pytest.param(family, marks=pytest.mark.campaign(size=size)) for family, size in SIZES.items()])
def test_a_reset_evaluator_runs_as_a_new_one(family: str, warm_up_ticks: int, seeds: Seeds, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(incremental_evaluator, "WARM", warm_up_ticks)
    counts: Counter[str] = Counter()
    for seed in seeds:
        source, stream = case(seed, family)
        try:
            program = compiled(source.text)
        except BloomError:
            continue
        used = Side(program, "codegen")
        for given in stream[: 1 + seed % len(stream)]:  # stopped anywhere, also after a tick that failed
            used.tick(given)
        evaluator = used.machine.evaluator
        assert isinstance(evaluator, IncrementalEvaluator)
        if not evaluator.reset():
            counts["not reset"] += 1
            continue
        new, again = Side(program, "codegen"), Side(program, "codegen")
        again.machine.evaluator_slot.make_with(lambda make, ir, environment, evaluator=evaluator: evaluator)  # type: ignore[misc]
        for number, given in enumerate(stream):
            assert again.tick(given) == new.tick(given), f"seed {seed}, tick {number}"
            counts["ticks"] += 1
    if seeds.are_fixed:
        assert counts["ticks"] > 30
        assert counts["not reset"] < counts["ticks"] / 10


def test_reads_made_before_stay_as_they_are_and_what_was_staged_into_a_view_is_made_anew() -> None:
    program = written("t, s = table('a: int'), scratch('a: int')\nself.s <= ((x.a + 1,) for x in self.t)")()
    program.t.insert(1, 2)
    tick = program.tick()
    assert machine_of(program).evaluator.reset()
    assert tick.inserted == {"t": [(1,), (2,)], "s": [(2,), (3,)]}
    assert len(program.t) == len(program.s) == 0
    program.s.insert(7)
    program.tick()
    assert not machine_of(program).evaluator.reset()
    assert len(program.s) == 1


@pytest.mark.parametrize(
    "rules",
    [
        "self.out <= ((x.g, agg.sum(x.v)) for x in self.t)",
        "self.kept <= ((x.g, agg.sum(x.v)) for x in self.t)",
        "self.most <= ((x.g, x.v) for x in self.t)",
        "self.place <= ((x.v, agg.rank(x.v)) for x in self.t)\nself.out <= ((p.v, p.rank) for p in self.place if p.rank < 2)",
    ],
    ids=["an aggregate", "an aggregate in a table", "a lattice", "the top rows"],
)
def test_a_view_remembers_no_row_from_before_a_reset(rules: str) -> None:
    declared = "t, kept, out, most, place = table('g, v'), table('g, v'), scratch('g, v'), scratch('g -> v: lmax'), scratch('v -> rank')"
    program = written(f"{declared}\n{rules}")
    used, new = after(program(), "t.insert(*((v % 2, v) for v in range(40)))"), program()
    assert machine_of(used).evaluator.reset()
    assert not any(len(getattr(used, name)) for name in ("kept", "out", "most", "place"))
    for change in ("", "t.insert(*((0, v) for v in range(10, 30)))", "t.delete((0, 10), (0, 29))"):
        rows = [[getattr(each, name).rows() for name in ("kept", "out", "most", "place")] for each in (after(used, change), after(new, change))]
        assert rows[0] == rows[1]
