"""Random programs, and programs from the books under random edits, find faults that are planted in the engine: so they do what it can get wrong."""

from __future__ import annotations

import inspect
import textwrap
from typing import Any

import pytest

from bloompy.engine.incremental import tick_delta
from bloompy.engine.names.change_detection import NameWatch
from bloompy.engine.planning import rule_lowering, set_memberships, unused_loops
from bloompy.engine.rows.deadlines import Deadlines
from bloompy.engine.rows.relation import Relation, RowsBefore
from bloompy.engine.rows.scan_progress import ScanProgress
from bloompy.engine.rule_codegen import rule_function, tick_function
from bloompy.engine.rule_codegen.expressions import ExpressionWriter
from bloompy.engine.rule_codegen.resumed_scans import ScanResumer
from bloompy.engine.views import rule_delta
from bloompy.engine.views.aggregation import AggregateGroups
from bloompy.engine.views.counting import CountedView
from bloompy.engine.views.flipped_keys import FlipFilter
from bloompy.engine.views.lattice_merge import LatticeView
from bloompy.engine.views.recursion import RecursiveViews
from tests.engine.test_incremental import PROGRAMS, check
from tests.random.campaign import run_block

FAULTS: dict[str, tuple[str, Any, str, str, str]] = {
    "a row goes with one of its derivations": ("views", CountedView, "_apply", "others = extra_derivations.get(row, 0)", "others = 0"),
    "a row goes with all of its derivations but one": ("views", CountedView, "_apply", "if others < -change:", "if others <= -change:"),
    "derivations on columns count as one": ("books", CountedView, "follow", "self.uncounted = filled and not self._has_unique_derivations()", "pass"),
    "two changed rows of a join count twice": ("views", rule_delta, "_list_scanned", "skip[position] = set(rows)", "pass"),
    "a row that appears below a negation is overlooked": ("views", rule_delta, "_affected_bindings", "if relation.inserted:", "if False:"),
    "a row that disappears below a negation is overlooked": ("views", rule_delta, "_affected_bindings", "if relation.deleted:", "if False:"),
    "rows support each other in a circle": ("views", RecursiveViews, "_doom", "runner.unsupported(lost, ranks, self.inside)", "runner.unsupported(lost, {}, self.inside)"),
    "what follows from deleted rows stays": ("views", RecursiveViews, "_dependents", "return dependents", "return []"),
    "deleted rows that follow otherwise do not return": ("books", RecursiveViews, "_rederive", "if len(lost) < len(view.deleted):", "if False:"),
    "a group keeps what has left it": ("views", AggregateGroups, "_move", "take_out(container, argument)", "pass"),
    "a group is not as before after a tick that failed": ("books", AggregateGroups, "_move_back", "self._move(group, self._groups.get(group), added, removed)", "pass"),
    "what was deleted and inserted again is told": ("books", Relation, "net", "if back:", "if False:"),
    "a row that came to stand goes with its tick": ("views", Relation, "begin", "if self.base is None or self.base.rows.get(key) != row:", "if True:"),
    "a view stays as what is below it is emptied": ("views", tick_function.TickFunctionWriter, "_may_change", " or {self._table(name)}.deleted)", ")"),
    "a merged value keeps what has gone": ("growing", LatticeView, "_merge_again", "if merged == existing:", "if merged == existing or existing and merged:"),
    "what is put off is forgotten": ("shapes", Deadlines, "pop", "elif time is not None:", "elif False:"),
    "rows of now are taken for those of before": ("views", RowsBefore, "get", "if key in self._changed:", "if False:"),
    "views of rows that last a tick stand": ("programs", rule_lowering._ProgramLowerer, "_can_derive_standing", "(reference.monotone and self.has_standing", "(self.has_standing"),
    "a default that is an instance gets lost": ("classes", ExpressionWriter, "_special", "(constant, value)", "(constant, None)"),
    "a flipped answer is overlooked": ("existence", FlipFilter, "_flipping", "stage.number, rows, True)", "stage.number, rows, False)"),
    "a change deep in a test is overlooked": ("existence", FlipFilter, "_affected_rows", "return [*rows] if stage.test.key", "return [] if stage.test.key"),
    "an upsert that flips a threshold is overlooked": ("existence", FlipFilter, "_without_idle_upserts", "self._runner.answers(position, None, rows, False)", "[0] * len(rows)"),
    "the row that has passed a test counts as rejected": ("existence", ScanResumer, "_resume", "length_hint(positions) - 1", "length_hint(positions)"),
    "a new row of a packed table is never tested": ("existence", ScanProgress, "extend", "is not None:", "is not None and not log.is_partial:"),
    "a rejection outlives a change of another table": ("existence", ScanResumer, "_follow_others", "progress.retest(affected)", "pass"),
    "a new rejection also counts for the old state": ("existence", ScanResumer, "_unrejected_before", "min(start, progress.retest_from.get(value, start))", "start"),
    "cursors stay behind when a log shrinks": ("existence", ScanProgress, "_close_gaps", "bisect_left(old_positions, cursor)", "cursor"),
    "a view of keys ignores the conditions of its loop": ("existence", unused_loops, "_with_key_view", "(*loop, *not_nan)", "(scan, *not_nan)"),
    "the unused loop of a request loses its conditions": ("existence", rule_function, "plan_of_rule", " or names & _names_in([clause]))", ")"),
    "a set's elements are looked up the wrong way round": ("existence", set_memberships, "_reading_elements", '"not" in template', "False"),
    "names that mean something else are overlooked": ("changing", NameWatch, "is_unchanged", "not all(map(is_, map(getitem, *self._bound, strict=True), self._values, strict=True))", "False"),
}
"""Each with the programs that find it, the function that has it, and what is written there in the place of what."""

SECOND_PLACES: dict[str, tuple[Any, str, str, str]] = {
    "what was deleted and inserted again is told": (tick_delta, "_net", "if not in_both:", "if True:"),
}
"""Where the engine does the same work twice, a fault must be in both places. Otherwise the other place hides it."""


def places_of(fault: str) -> list[tuple[Any, str, str, str]]:
    """The places of a fault: the owner of a function, its name, a text in it, and what replaces that text."""
    return [FAULTS[fault][1:], *([SECOND_PLACES[fault]] if fault in SECOND_PLACES else [])]


def source_of(owner: Any, name: str) -> str:
    """The text of a function."""
    return textwrap.dedent(inspect.getsource(getattr(owner, name)))


def test_all_faults_have_their_place() -> None:
    """The README's command plants only the first."""
    assert [fault for fault in FAULTS for owner, name, right, _ in places_of(fault) if source_of(owner, name).count(right) != 1] == []


@pytest.mark.slow
@pytest.mark.parametrize("fault", [pytest.param(one, marks=[pytest.mark.slow] * (number > 0)) for number, one in enumerate(FAULTS)])
def test_a_planted_fault_is_found(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    family = FAULTS[fault][0]
    for owner, name, right, wrong in places_of(fault):
        made = dict[str, Any]()
        exec(f"from __future__ import annotations\n{source_of(owner, name).replace(right, wrong)}", getattr(owner, name).__globals__, made)
        monkeypatch.setattr(owner, name, made[name])
    monkeypatch.setattr("tests.random.campaign.shrunk", lambda source, stream, fails: (source, stream))
    if family != "books":
        assert any(run_block(seed, family).differences for seed in range(40))
        return
    with pytest.raises(AssertionError, match="tick"):
        for seed in range(8):
            for program in PROGRAMS:
                check(program, seed, 8, 12)
