"""A tick does not repeat work in users' rules. The tests count calls of a function, and compare the rows with the naive evaluator."""

from __future__ import annotations

import random
from collections import defaultdict
from contextlib import suppress
from typing import Any

import pytest

from bloompy import Bloom, agg, invariant, rule, scratch, table
from bloompy.engine.evaluator_protocols import tally_of
from bloompy.engine.planning.equal_subqueries import with_shared_subqueries
from bloompy.engine.planning.query_planner import layouts_of
from bloompy.engine.planning.rule_lowering import lower
from bloompy.errors import InvariantViolation, MisleadingRule
from bloompy.language.compiler import support_functions
from bloompy.program import machine_of
from tests.engine.text_programs import after

CALLS: list[str] = []
BAD = -999
"""A value for which a rule raises."""


def seen(label: str, value: Any) -> Any:
    CALLS.append(label)
    if value == BAD:
        raise ValueError("a bad value")
    return value


class Shapes(Bloom):
    limit, place, other = table("-> n: int", default=100), table("-> at: int"), table("-> n: int", default=0)
    item, barred = table("k: int -> v: int", default=0), table("k: int")

    defaulted, scanned, tested, shown, shared, over, odd = (scratch("n") for _ in range(7))
    size, both, odd_size = scratch("-> n: int"), scratch("-> items, odd"), scratch("-> n")

    @rule
    def without_loops(self):
        self.defaulted <= (seen("defaulted", self.limit.n),)
        self.scanned <= (seen("scanned", p.at) + self.limit.n for p in self.place)
        if seen("tested", self.item[self.limit.n].v) >= 0:
            self.tested <= (self.limit.n,)
        self.shown <= (seen("shown", self.item[1].v),)
        self.shared <= (seen("shared", self.limit.n),)
        self.shared <= (self.other.n,)

    @rule
    def with_loops(self):
        self.over <= (i.k for i in self.item if seen("over", i.v - self.limit.n) > 0 and i.k not in self.barred)
        self.odd <= (i.k for i in self.item if i.v % 2)

    @rule
    def sizes(self):
        self.size <= (agg.count() for _ in self.item)
        self.odd_size <= (agg.count() for _ in self.odd)
        self.both <= (len(self.item), len(self.odd))

    @invariant
    def bounded(self):
        (i for i in self.item if seen("invariant", i.v > 10 * self.limit.n))


def calls_for(change: str) -> list[str]:
    program = after(Shapes(), "item.insert(*((k, k) for k in range(20))); place.insert(1)", "")
    CALLS.clear()
    after(program, change)
    return CALLS


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "label", "calls"),
    [
        ("limit.upsert((200,))", "defaulted", 1),
        ("limit.upsert((200,))", "scanned", 1),
        ("place.upsert((2,))", "scanned", 1),
        ("limit.upsert((200,))", "tested", 1),
        ("item.upsert((5, 6))", "tested", 1),
        # Recomputing these two views would call a function that the change does not concern.
        ("item.upsert((5, 6))", "shown", 0),
        ("other.upsert((1,))", "shared", 0),
        # Empty views do not look at the old state.
        ("limit.upsert((200,))", "over", 20),
        ("limit.upsert((200,))", "invariant", 20),
        ("item.upsert((5, 6))", "over", 1),
        ("item.delete(5)", "invariant", 0),
    ],
)
def test_a_change_calls_a_function_no_more_often_than_needed(change: str, label: str, calls: int) -> None:
    assert calls_for(change).count(label) == calls


def test_the_size_of_a_table_needs_no_aggregate() -> None:
    assert "taken from the size of the collection" in str(Shapes().explain("size"))


def outcome(program: Bloom, changes: str) -> object:
    try:
        after(program, changes)
    except (ValueError, InvariantViolation):
        return "failed"
    return {one.name: set(getattr(program, one.name)) for one in Shapes.program_ir.collections if one.kind == "scratch"}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_the_views_equal_those_of_the_naive_evaluator_also_after_failed_ticks(seed: int) -> None:
    draw = random.Random(seed)
    programs = [Shapes(), Shapes(evaluator="naive")]
    for _ in range(100):
        key, value = draw.randrange(6), draw.choice([*range(8), 25, BAD])
        choices = [f"item.upsert(({key}, {value}))", f"item.delete({draw.randrange(6)})", f"limit.upsert(({draw.randrange(1, 9)},))"]
        choices += [f"place.upsert(({value},))", f"other.upsert(({key},))", f"barred.{draw.choice(['insert', 'delete'])}({key})"]
        changes = "; ".join(draw.sample(choices, draw.randint(1, 3)))
        fast, naive = (outcome(program, changes) for program in programs)
        assert fast == naive, changes


def emptied(values: list[int]) -> int:
    count = len(values)
    values.clear()
    return count


class Lists(Bloom):
    item, middle, counts = table("k: int -> v"), scratch("n"), scratch("before, after")
    place, matched = table("-> at: int", default=1), scratch("v")

    @rule
    def use(self):
        values = [i.v for i in self.item]
        if len(values) > 1 and min(values) >= 0:
            self.middle <= (sorted(values)[len(values) // 2],)
            self.counts <= (emptied(values), len(values))

    @rule
    def take_apart(self):
        for i in self.item(k=self.place.at):
            match (i.k, i.v) if i.v else ():
                case (_, value):
                    self.matched <= (value,)


def test_the_list_of_a_query_is_sorted_once_and_each_use_gets_a_copy(monkeypatch: pytest.MonkeyPatch) -> None:
    sorts: list[object] = []
    monkeypatch.setattr(support_functions, "sorted_if_possible", lambda keys: sorts.append(keys) or sorted(keys))
    program = after(Lists(), "item.insert((1, 5), (2, 3), (3, 4))")
    assert (set(program.middle), set(program.counts), len(sorts)) == ({(4,)}, {(3, 3)}, 1)


def test_equal_sets_do_not_share_their_items() -> None:
    assert [repr(support_functions.items_of(frozenset({(0, value)}))) for value in (1, 1.0, True)] == ["[1]", "[1.0]", "[True]"]


def test_a_pattern_does_not_keep_a_small_view_from_being_recomputed() -> None:
    assert "recomputed after every change" in str(Lists().explain("matched"))


def test_a_function_with_the_name_of_one_of_ours_keeps_its_guard() -> None:
    def numbered(members):
        return tuple(members)

    class Namesake(Bloom):
        group, listed = table("members"), scratch("members")

        @rule
        def list_members(self):
            self.listed <= ((numbered(g.members),) for g in self.group)

    with pytest.raises(MisleadingRule, match="depends on the order of the set"):
        after(Namesake(), "group.insert((frozenset('ab'),))")


class Twins(Bloom):
    item, limit = table("k: int -> v: int"), table("-> n: int", default=3)
    first, second = scratch("size, top, low"), scratch("size, top, low")
    third, unlike = scratch("k, same"), scratch("k, same")

    @rule
    def one(self):
        self.first <= (len(self.item), max((i.v for i in self.item), default=0), len([i for i in self.item if i.v < self.limit.n]))
        self.third <= ((o.k, len(self.item(v=o.v))) for o in self.item)

    @rule
    def two(self):
        self.second <= (len(self.item), max((i.v for i in self.item), default=-1), len([i for i in self.item if i.v < self.limit.n]))
        self.unlike <= ((o.k, len(self.item(v=o.k)) + sum(10 // i.v for i in self.item)) for o in self.item)


def twins_in(program: Bloom) -> int:
    lowered = lower(program.program_ir, frozenset(), False)
    shared = with_shared_subqueries(lowered, layouts_of(lowered, {}))
    return len(lowered.components) - len(shared.components)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_shared_subqueries_give_the_rows_and_counts_of_separate_ones(seed: int) -> None:
    draw = random.Random(seed)
    programs = [Twins(), Twins(evaluator="naive")]
    assert twins_in(programs[0]) >= 3
    tally = tally_of(machine_of(programs[0]).evaluator)
    for _ in range(100):
        choices = [f"item.upsert(({draw.randrange(12)}, {draw.randrange(8)}))", f"item.delete({draw.randrange(12)})"]
        changes = draw.choice([*choices, choices[0], f"limit.upsert(({draw.randrange(8)},))"])
        results = []
        for program in programs:
            with suppress(ZeroDivisionError):
                after(program, changes)
            results.append([*map(set, (program.first, program.second, program.third, program.unlike))])
        assert results[0] == results[1], changes
    counts: defaultdict[str, set[int]] = defaultdict(set)
    for one, count in zip(Twins.program_ir.rules, tally.totals, strict=False):
        counts[repr(one.query)].add(count)
    assert all(len(equal) == 1 and 0 not in equal for equal in counts.values())


def test_provenance_explains_a_row_that_reads_a_shared_subquery() -> None:
    fast, naive = (after(Twins(provenance=True, **options), "item.insert((1, 5), (2, 2))") for options in ({}, {"evaluator": "naive"}))
    assert str(fast.why("second", (2, 5, 1))) == str(naive.why("second", (2, 5, 1)))


def test_subqueries_that_call_different_functions_of_one_name_stay_separate() -> None:
    def base_with(weigh):
        class Base(Bloom):
            item, totals = table("v"), scratch("total")

            @rule
            def inherited(self):
                self.totals <= (sum(weigh(i.v) for i in self.item),)

        return Base

    weigh = abs

    class Derived(base_with(lambda value: 2 * value)):
        @rule
        def own(self):
            self.totals <= (sum(weigh(i.v) for i in self.item),)

    assert set(after(Derived(), "item.insert(-3)").totals) == {(-6,), (3,)}
