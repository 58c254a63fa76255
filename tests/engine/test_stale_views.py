"""A tick is repeated if its views are stale, or if a rule has failed in a way that a second attempt may avoid. Bugs of the engine surface."""

from __future__ import annotations

from array import array
from functools import cache
from typing import Any

import pytest

from bloompy import exec_source
from bloompy.engine.incremental.fast_path import FastPath
from bloompy.engine.rows.relation import Relation, RowsBefore
from bloompy.engine.rows.stale_views import StaleViews
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.engine.rule_codegen.single_rule_runner import RuleRunner
from bloompy.engine.views.counting import CountedView
from bloompy.engine.views.recursion import RecursiveViews
from bloompy.errors import InvariantViolation
from bloompy.program import machine_of

SOURCE = """
from bloompy import Bloom, agg, aggregate, invariant, lattice, rule, scratch, table

class lonce(lattice.Lattice):
    bottom = None

    @staticmethod
    def merge(a, b):
        if None not in (a, b) and a != b:
            raise ValueError("written twice")
        return b if a is None else a

class Vector:
    def __init__(self, length):
        self.length = length

    def __eq__(self, other):
        raise ValueError("the truth value is ambiguous, as for the arrays of numpy")

@aggregate
def total_length(vectors):
    return sum(vector.length for vector in vectors)

class P(Bloom):
    item = table("k -> v")
    register = table("k -> v: lonce")
    view = scratch({columns!r})
    other = scratch("k, v")

    @rule
    def derive(self):
        {rules}

    @invariant
    def no_negative_keys(self):
        return (i for i in self.item if i.k < 0)
"""

SHIFTED = "self.view <= ((i.k, i.v + HIDDEN[0]) for i in self.item)"
TOP_THREE = "self.other <= ((i.k, agg.rank(i.v + HIDDEN[0])) for i in self.item); self.view <= (o for o in self.other if o.v < 3)"
RECURSIVE = "self.view <= self.item; self.view <= ((i.k, w.v) for i in self.item for w in self.view if w.k == i.v)"
NEGATED = "self.view <= (i for i in self.item if i.v + 1 not in self.item)"

HIDDEN = array("i", [0])
"""The evaluator cannot see changes of an array."""

both_paths = pytest.mark.parametrize("fast", [False, True], ids=["general path", "fast path"])


@cache
def names_of(rules: str, columns: str = "k, v") -> dict[str, Any]:
    """Return the globals of a module whose class P has these rules."""
    return exec_source(SOURCE.format(rules=rules, columns=columns), {"__name__": "user", "HIDDEN": HIDDEN, "WATCHED": 0})


def started(rules: str, columns: str = "k, v", fast: bool = False, evaluator: str = "codegen") -> Any:
    """Return a program after its first tick. It has enough items for incremental updates, and for a large group."""
    HIDDEN[0] = 0
    program = names_of(rules, columns)["P"](evaluator=evaluator)
    program.item.insert(*((number, number) for number in range(40)))
    program.tick()
    if fast:
        evaluator_of(program).skip_warm_up()
    return program


def evaluator_of(program: Any) -> Any:
    return machine_of(program).evaluator


# -- stale views

STALE = {
    "a row": (SHIFTED, "k, v", 100),
    "a row in an index": (SHIFTED, "k -> v", 100),
    "a value of a small group": ("self.view <= ((i.k % 4, agg.sum(i.v + HIDDEN[0])) for i in self.item)", "k, v", 100),
    "a value of a large group": ("self.view <= ((0, agg.sum(i.v + HIDDEN[0])) for i in self.item)", "k, v", 100),
    "a whole group": ("self.view <= ((i.v + HIDDEN[0], agg.count()) for i in self.item)", "k, v", 100),
    "an entry inside a ranking": (TOP_THREE, "k, v", 2),
    "an entry beyond the end of a ranking": (TOP_THREE, "k, v", 100),
    "a value that cannot be compared": ("self.view <= ((0, total_length(Vector(i.v))) for i in self.item)", "k, v", 0),
}
"""What an update fails to find, with the rules, the columns of the view, and the new hidden value."""


@pytest.mark.slow
@both_paths
@pytest.mark.parametrize("missing", STALE)
def test_stale_views_are_recomputed_and_report_their_whole_change(missing: str, fast: bool) -> None:
    rules, columns, hidden = STALE[missing]
    program = started(rules, columns, fast)
    reference = started(rules, columns, evaluator="naive")
    if missing == "a row in an index":
        assert evaluator_of(program).indexed("view", (1,))
    old_rows = set(program.view.rows())
    HIDDEN[0] = hidden
    for instance in (reference, program):
        instance.item.delete((1, 1))
        instance.item.insert((41, -41))
        tick = instance.tick()
    new_rows = set(reference.view.rows())
    assert program.view.rows() == new_rows
    assert set(tick.deleted["view"]) == old_rows - new_rows
    assert set(tick.inserted["view"]) == new_rows - old_rows
    assert evaluator_of(program).stale_view_retries == 1
    assert evaluator_of(program).fallbacks == fast


def test_a_follower_recomputes_its_stale_views() -> None:
    evaluator = evaluator_of(started(SHIFTED))
    HIDDEN[0] = 100
    evaluator.follow({"item": {0: None}}, TickBatch(2, 0.0, 0.0))
    assert set(evaluator.read("view")) == {(number, number + 100) for number in range(1, 40)}


def test_an_unseen_change_is_mended_in_the_tick_that_sees_another_change() -> None:
    rules = f"{SHIFTED}; self.other <= ((i.k, WATCHED) for i in self.item)"
    program = started(rules)
    HIDDEN[0] = 100
    names_of(rules, "k, v")["WATCHED"] += 1
    program.item.delete((0, 0))
    program.tick()
    assert program.view.rows() == {(number, number + 100) for number in range(1, 40)}


@both_paths
def test_a_row_can_be_replaced_after_its_hash_has_changed(fast: bool) -> None:
    class Box:
        content = 0

        def __hash__(self) -> int:
            return self.content

    program = started("self.view <= self.item", fast=fast)
    box = Box()
    program.item.upsert((0, box))
    program.tick()
    assert evaluator_of(program).indexed("item", (1,))
    box.content = 1
    program.item.upsert((0, 0))
    program.tick()
    assert program.view.rows() == {(number, number) for number in range(40)}


@both_paths
def test_an_upsert_can_replace_a_lattice_value_that_refuses_to_merge(fast: bool) -> None:
    program = started("self.view <= ((r.k, 0) for r in self.register)", fast=fast)
    program.register.insert(*((number, "old") for number in range(9)))
    program.tick()
    program.register.upsert((0, "new"))
    assert program.tick().inserted == {"register": [(0, "new")]}


def test_an_error_of_a_merge_names_its_rule() -> None:
    program = started("self.view <= ((i.v, i.k) for i in self.item)", "k -> v: lonce")
    program.item.upsert((0, 1))
    with pytest.raises(ValueError, match=r"written twice\nin rule P\.derive"):
        program.tick()


# -- bugs


def plant_bug(monkeypatch: pytest.MonkeyPatch, owner: type, method: str, error: type[Exception]) -> None:
    """Make the next call of a method raise, as if from the engine's own source. Later calls work, so a second attempt would hide the bug."""
    original = getattr(owner, method)
    names = {"__name__": owner.__module__, "error": error, "repair": lambda: setattr(owner, method, original)}
    exec("def broken(*arguments):\n    repair()\n    raise error('planted')", names)
    monkeypatch.setattr(owner, method, names["broken"])


PLACES = {
    "counting derivations": (SHIFTED, CountedView, "_apply"),
    "deleting a row": (SHIFTED, Relation, "delete_all"),
    "deleting in a recursion": (RECURSIVE, RecursiveViews, "_doom"),
    "reading the old state for a rule": (NEGATED, RowsBefore, "get"),
}


SLIPS = [KeyError, IndexError, AttributeError, NameError]


@pytest.mark.slow
@pytest.mark.parametrize("error", SLIPS)
@pytest.mark.parametrize("place", PLACES)
def test_a_bug_of_the_fast_path_warns_and_loses_nothing(place: str, error: type[Exception], monkeypatch: pytest.MonkeyPatch) -> None:
    rules, owner, method = PLACES[place]
    program = started(rules, fast=True)
    sound = started(rules)
    sound.item.delete((1, 1))
    sound.tick()
    plant_bug(monkeypatch, owner, method, error)
    program.item.delete((1, 1))
    with pytest.warns(RuntimeWarning, match=f"fast path .{error.__name__}"):
        program.tick()
    assert program.view.rows() == sound.view.rows()
    assert evaluator_of(program).stale_view_retries == 0


@pytest.mark.slow
@pytest.mark.parametrize(("error", "fast"), [(AssertionError, True), (AssertionError, False), *((error, False) for error in SLIPS)])
@pytest.mark.parametrize("place", PLACES)
def test_a_bug_of_the_engine_fails_the_tick(place: str, error: type[Exception], fast: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    rules, owner, method = PLACES[place]
    program = started(rules, fast=fast)
    old_rows = set(program.view.rows())
    plant_bug(monkeypatch, owner, method, error)
    program.item.delete((1, 1))
    with pytest.raises(error, match="planted") as raised:
        program.tick()
    assert any(entry.frame.code.raw is FastPath.tick.__code__ for entry in raised.traceback) == fast
    assert program.view.rows() == old_rows
    assert evaluator_of(program).stale_view_retries == 0


@pytest.mark.parametrize("rules", [SHIFTED, RECURSIVE, NEGATED], ids=["counted", "recursive", "negated"])
def test_a_bug_in_compiling_an_incremental_plan_fails_the_tick(rules: str, monkeypatch: pytest.MonkeyPatch) -> None:
    program = started(rules)
    plant_bug(monkeypatch, RuleRunner, "compiled", ValueError)
    program.item.delete((1, 1))
    with pytest.raises(ValueError, match="planted"):
        program.tick()


@both_paths
def test_views_are_recomputed_only_once_in_a_tick(fast: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    attempts = []

    def always_stale(view: CountedView, from_scratch: bool) -> None:
        attempts.append(from_scratch)
        raise StaleViews

    program = started(SHIFTED, fast=fast)
    monkeypatch.setattr(CountedView, "follow", always_stale)
    program.item.delete((1, 1))
    with pytest.raises(StaleViews):
        program.tick()
    assert attempts == [False, True]


def test_an_assertion_in_the_callback_for_violations_is_not_taken_for_stale_views() -> None:
    violations = []

    def fail(violation: InvariantViolation) -> None:
        violations.append(violation)
        raise AssertionError("from the callback")

    program = started(SHIFTED)
    evaluator_of(program).on_violation = fail
    program.item.insert((-1, 0))
    with pytest.raises(AssertionError, match="from the callback"):
        program.tick()
    assert len(violations) == 1


@pytest.mark.parametrize("kind", ["tick", "resume", "follow", "dry run"])
def test_a_failure_while_the_program_is_compiled_again_changes_nothing(kind: str) -> None:
    program = started("self.view <= ((i.k, i.v // (1 - HIDDEN[0])) for i in self.item)")
    evaluator = evaluator_of(program)
    batch = TickBatch(2, 0.0, 0.0, {}, {"view": [(50, 50)]})
    calls = {
        "tick": lambda: evaluator.tick(batch),
        "resume": lambda: evaluator.resume(batch),
        "follow": lambda: evaluator.follow({}, batch),
        "dry run": lambda: evaluator.dry_run(batch, set()),
    }
    HIDDEN[0] = 1
    with pytest.raises(ZeroDivisionError):
        calls[kind]()
    HIDDEN[0] = 0
    assert evaluator.staged_views == set()
    program.item.delete((1, 1))
    tick = program.tick()
    assert tick.deleted == {"item": [(1, 1)], "view": [(1, 1)]}
    assert tick.inserted == {}
