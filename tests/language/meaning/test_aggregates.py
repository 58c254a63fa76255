"""Aggregates: values without an order, wrong arguments, and that no order of the values matters. `queries.txt` has what they give."""

from __future__ import annotations

import copy
import itertools
import math
from functools import cache
from inspect import isfunction
from pathlib import Path
from types import ModuleType

import pytest
from attrs import frozen

from bloompy import Bloom, agg, aggregate, exec_source, interface, rule, scratch, table
from bloompy.errors import UnorderableValues, UsageError
from bloompy.language.compiler.aggregate_call_compiler import ARGUMENTS
from bloompy.values.aggregates import AGGREGATES, ranks
from tests.random.compare import lowered


@cache
def asking(query):
    """A program with a query over people."""
    return exec_source(f"""
from bloompy import *
class P(Bloom):
    person = table("name -> team, pay")
    out = scratch("a, b")
    @rule
    def rules(self):
        self.out <= {query}
""")["P"]


def ask(evaluator, query, *pay):
    """The rows of a query over people of one team with some pay."""
    p = asking(query)(evaluator=evaluator)
    p.person.insert(*((name, "dev", one) for name, one in enumerate(pay)))
    p.tick()
    return p.out.rows()


ORDERING = ["min(p.pay)", "max(p.pay)", "choose(p.pay)", "collect(p.pay)", "argmin(p.name, p.pay)", "percentile(p.pay, 50)", "top(p.name, p.pay, 2)"]


@pytest.mark.parametrize("call", [*ORDERING, "rank(p.pay, per=p.team)"])
@pytest.mark.parametrize("values", [(1, "x"), (None, 2), (1.0, math.nan), (math.nan,), (frozenset({1}), frozenset({2}))], ids=repr)
def test_values_that_cannot_be_ordered_raise_an_error_that_names_rule_group_and_values(evaluator, call, values):
    with pytest.raises(UnorderableValues, match=r"P\.rules.*dev.*cannot order") as caught:
        ask(evaluator, f"((p.team, agg.{call}) for p in self.person)", *values)
    assert repr(values[0]) in str(caught.value)
    assert ("is not None" in (caught.value.hint or "")) == (None in values)


@pytest.mark.parametrize("call", ["sum(p.pay)", "avg(p.pay)", "approx_percentile(p.pay, 50)"])
@pytest.mark.parametrize("values", [(None, 2), (2.5, None), (None, None), (None,)], ids=repr)
def test_no_number_is_made_of_none(evaluator, call, values):
    with pytest.raises(UnorderableValues, match=r"P\.rules.*dev.*None") as caught:
        ask(evaluator, f"((p.team, agg.{call}) for p in self.person)", *values)
    assert "if x.v is not None" in (caught.value.hint or "")


@frozen(order=False)
class Colour:
    """Equal to others of its name, before or after none."""

    name: str


UNORDERED = (None, Colour("red"), (1, None), (Colour("red"), 2), frozenset({1, 2}), 1j)


class Votes(Bloom):
    """Whatever needs an order where values differ."""

    vote = table("who -> team, value")
    least = scratch("team -> least, greatest, chosen, middle, all")
    first = scratch("team -> earliest, latest, of_least, of_greatest")
    place = scratch("who -> place")

    @rule
    def rules(self):
        self.least <= ((v.team, agg.min(v.value), agg.max(v.value), agg.choose(v.value), agg.percentile(v.value, 50), agg.collect(v.value))
                       for v in self.vote)
        self.first <= ((v.team, agg.argmin(v.value, v.who), agg.argmax(v.value, v.who), agg.argmin(v.who, v.value), agg.argmax(v.who, v.value))
                       for v in self.vote)
        self.place <= ((v.who, agg.rank(v.value, per=v.team)) for v in self.vote)


@pytest.mark.parametrize("value", UNORDERED, ids=repr)
def test_equal_values_need_no_order(way, value):
    p = Votes(evaluator=way)
    copies = (copy.deepcopy(value) for _ in itertools.count())  # equal ones, not one
    p.vote.insert(*((who, who % 2, next(copies)) for who in range(20)))
    for gone in ([], [2, 4], range(0, 16, 2)):  # a large group, then a small one
        p.vote.delete(*gone)
        with lowered("small groups", "sorted lists"):
            p.tick()
        left = [who for who, team, _ in p.vote if team == 0]
        assert p.least[0] == (0, value, value, value, value, (value,) * len(left))
        assert p.first[0] == (0, value, value, min(left), min(left))
        assert {row.place for row in p.place} == {0}


@pytest.mark.parametrize("value", UNORDERED, ids=repr)
@pytest.mark.parametrize("name", ["min", "max", "choose", "collect", "argmin", "argmax", "percentile", "rank"])
def test_one_value_more_that_has_no_order_with_them_is_still_an_error(name, value):
    values = [value, copy.deepcopy(value), "x"]
    with pytest.raises(UnorderableValues, match="cannot order"):
        if name == "rank":
            ranks(values)
        else:
            AGGREGATES[name]([(each, 50) if name == "percentile" else (0, each) if name.startswith("arg") else each for each in values])


def test_equal_values_without_an_order_stand_where_their_kind_stands():
    """Tuples are ordered by the first items that differ: what is equal in them needs no order."""
    red = [Colour("red") for _ in range(3)]
    values = [(2, red[0]), (1, red[1]), (2, red[2])]
    for order in itertools.permutations(values):
        assert AGGREGATES["collect"](list(order)) == ((1, red[0]), (2, red[0]), (2, red[0]))
        assert [ranks(list(order))[order.index(each)] for each in values] == [1, 0, 1]


def test_an_error_of_a_user_aggregate_tells_the_rule(evaluator):
    @aggregate
    def broken(values):
        raise ValueError("no good")

    class P(Bloom):
        request = interface.input("k")
        out = scratch("k")

        @rule
        def rules(self):
            self.out <= (broken(r.k) for r in self.request)

    p = P(evaluator=evaluator)
    p.request.insert((1,))
    with pytest.raises(ValueError, match="no good") as caught:
        p.tick()
    assert any("P.rules" in note for note in caught.value.__notes__)


@pytest.mark.parametrize(("call", "message"), [
    ("percentile(p.pay, p.pay * 0 - 1)", "percentile with q = -1"),
    ("percentile(p.pay, p.pay * 0 + 101)", "percentile with q = 101"),
    ("approx_percentile(p.pay, p.pay * 9)", "percentile with q"),
    ("top(p.name, p.pay, p.pay)", "top or sample with n = .* in one group"),
    ("top(p.name, p.pay, p.pay - p.pay)", "top or sample with n = 0"),
    ("sample(p.name, [p.name], 2)", "has no stable hash"),
])
def test_a_wrong_argument_is_an_error(evaluator, call, message):
    with pytest.raises(UsageError, match=message) as caught:
        ask(evaluator, f"((p.team, agg.{call}) for p in self.person)", 30, 40)
    assert any("P.rules" in note for note in caught.value.__notes__)


def test_the_best_need_an_order_and_the_others_none():
    top, least = AGGREGATES["top"], AGGREGATES["min"]
    rows = [("a", (3, None)), ("b", (2, "x")), ("c", (1, None)), ("d", (1, "x"))]
    for order in itertools.permutations(rows):
        assert top([(what, by, 2) for what, by in order]) == ("a", "b")
        assert least([(-by[0], by[1]) for _, by in order]) == (-3, None)
        with pytest.raises(UnorderableValues, match="cannot order"):
            top([(what, by, 3) for what, by in order])


def test_percentiles_are_of_the_nearest_rank():
    percentile = AGGREGATES["percentile"]
    values = [15, 20, 35, 40, 50]
    assert [percentile([(x, q) for x in values]) for q in (0, 5, 30, 40, 50, 100)] == [15, 15, 20, 20, 35, 50]
    assert percentile([(x, 7) for x in range(1, 101)]) == 7  # 7 / 100 * 100 is above 7 in floats


@pytest.mark.parametrize("name", sorted(set(AGGREGATES) - {"argmin", "argmax", "percentile", "approx_percentile", "top", "sample"}))
def test_no_aggregate_depends_on_the_order_of_its_values(name):
    results = {repr(AGGREGATES[name](list(order))) for order in itertools.permutations([1, 1.0, True, 0.1, 1e16, -1e16])}
    if name == "collect_set":
        assert {frozenset(eval(one)) for one in results} == {frozenset({1, 0.1, 1e16, -1e16})}
    else:
        assert len(results) == 1


def test_a_sum_that_overflows_on_the_way_is_still_the_sum():
    for order in itertools.permutations([1e308, 1e308, -1e308, -1e308, 2.5]):
        assert AGGREGATES["sum"](list(order)) == 2.5


@pytest.mark.parametrize("call", ["count()", "sum(1)", "min(1)", "rank(1)", "collect(1)", "argmin(1, 2)", "percentile(1, 2)", "any(True)", "top(1, 2, 3)", "sample(1, 2, 3)", "approx_distinct(1)", "approx_percentile(1, 2)"])
def test_an_aggregate_called_outside_a_rule_raises_with_a_hint(call):
    with pytest.raises(UsageError, match="only in the head of a rule") as caught:
        eval(f"agg.{call}", {"agg": agg})
    assert "@rule" in caught.value.hint


NAMED_IN = {"tests/language/meaning/queries.txt": "agg.{}(", "tests/random/queries.py": "agg.{}(", "docs/cheat-sheet.md": "{}(", "docs/flows.md": "{}"}


def test_every_aggregate_has_all_that_a_new_one_needs() -> None:
    """The steps are in docs/developing/recipes.md."""
    functions = {name for name, value in vars(agg).items() if isfunction(value)}
    assert functions - {"aggregate"} == set(ARGUMENTS) == {*AGGREGATES, "rank"}
    texts = {file: (Path(__file__).parents[3] / file).read_text(encoding="utf-8") for file in NAMED_IN}
    assert not [f"{file} lacks {name}" for name in AGGREGATES for file, form in NAMED_IN.items() if form.format(name) not in texts[file]]


STATS = """
from bloompy import agg, aggregate

total = agg.sum

@aggregate
def spread(values):
    return max(values) - min(values)

class Kinds:
    spread = staticmethod(spread)

def fill(self):
    self.result <= ((s.key, Kinds.spread(s.value)) for s in self.sample)
"""


@pytest.mark.parametrize(
    ("statement", "expected"),
    [
        ("self.result <= ((s.key, stats.spread(s.value)) for s in self.sample)", 5),
        ("self.result <= ((s.key, stats.Kinds.spread(s.value) + agg.count()) for s in self.sample)", 7),
        ("self.result <= ((s.key, stats.total(s.value)) for s in self.sample)", 9),
        ("if self.sample: self.result <= ((s.key, stats.spread(s.value)) for s in self.sample)", 5),
        ("stats.fill(self)", 5),
    ],
)
def test_an_aggregate_may_be_named_with_its_module(statement, expected, evaluator):
    stats = ModuleType("stats")
    vars(stats).update(exec_source(STATS))
    source = f"""
from bloompy import Bloom, agg, rule, scratch, table

class P(Bloom):
    sample = table("key, value")
    result = scratch("key -> value")

    @rule
    def compute(self):
        {statement}
"""
    p = exec_source(source, {"stats": stats})["P"](evaluator=evaluator)
    p.sample.insert(("a", 2), ("a", 7))
    p.tick()
    assert list(p.result) == [("a", expected)]
