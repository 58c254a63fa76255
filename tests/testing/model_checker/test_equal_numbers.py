# ruff: noqa: B015
# fmt: off
"""A search keeps apart equal numbers that a rule can tell apart, such as 2 and 2.0, wherever they are and whichever is declared first.

In each model, either of two equal values can reach a rule that records its `repr`. So the oracle needs no forms: the search must find
exactly the two texts that Python itself gives.
"""

from __future__ import annotations

from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction
from itertools import product

import numpy
import pytest

from bloompy import Bloom, channel, interface, invariant, loopback, param, rule, scratch, table
from bloompy.errors import UsageError
from bloompy.lattices import lmax, lset  # noqa: F401
from bloompy.testing.fault_search.random_clients import Ask
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.search import model_search
from bloompy.testing.model_checker.semantics.row_forms import RowForms
from bloompy.values.frozen_mappings import frozendict


@dataclass(frozen=True)
class Record:
    number: object


class Plain:
    def __init__(self, number):
        self.number = number

    def __eq__(self, other):
        return isinstance(other, Plain) and self.number == other.number

    def __hash__(self):
        return hash(self.number)

    def __repr__(self):
        return f"Plain({self.number!r})"


ORDERED_PAIRS = [(2, 2.0), (1, True), (0.0, False), (0.0, -0.0), (2, Decimal(2)), (Decimal("2.0"), Decimal("2.00"))]
PAIRS = [*ORDERED_PAIRS, (0.5, Fraction(1, 2)), (Decimal(2), Fraction(2)), (0j, -0j), (numpy.int64(0), numpy.float64(0))]

WRAPPERS = {
    "tuple": lambda number: ("x", (number,)),
    "set": lambda number: frozenset([number]),
    "key": lambda number: frozendict({number: "x"}),
    "value": lambda number: frozendict({"x": number}),
    "record": Record,
    "object": Plain,
}


class Carrier(Bloom):
    """Takes a value to the place that `way` names, and records what it finds there."""

    way = param("kept")
    give = interface.input("value")
    look = interface.input("no")
    seen = interface.output("no -> value")
    letter = channel("@to, value")
    memo = loopback("value")
    later = scratch("value")
    viewed = scratch("value")
    kept = table("value")
    cell = table("-> value")
    stored = table("value", durable=True)
    members = lset()
    by_name = table("name -> best: lmax")
    saw = table("text")

    @rule
    def carry(self):
        self.letter <~ (("b", g.value) for g in self.give if self.way == "letter")
        self.memo <~ ((g.value,) for g in self.give if self.way == "memo")
        self.later <+ ((g.value,) for g in self.give if self.way == "later")
        self.kept <= ((g.value,) for g in self.give if self.way == "kept")
        self.cell <+- ((g.value,) for g in self.give if self.way == "cell")
        self.stored <= ((g.value,) for g in self.give if self.way == "stored")
        self.members <= (frozenset([g.value]) for g in self.give if self.way == "members")
        self.by_name <= (("x", g.value) for g in self.give if self.way == "by_name")
        self.viewed <= ((c.value,) for c in self.cell)

    @rule
    def record(self):
        self.seen <= ((asked.no, k.value) for asked in self.look for k in self.kept)
        for arrived in (self.letter, self.memo, self.later):
            self.saw <= (repr(row.value) for row in arrived)
        for held in (self.kept, self.viewed, self.stored):
            self.saw <= (repr(row.value) for _ in self.look for row in held)
        self.saw <= (repr(member) for _ in self.look for member in self.members.value)
        self.saw <= (repr(row.best) for _ in self.look for row in self.by_name)


class OneByOne(Carrier):
    __batch__ = "message"


def carrying(way, values, program=Carrier, network="bag", senders="a"):
    """The inputs have no limit, so that no counter tells the states apart."""
    model = Model(network, allow=["batch", "unused input", "refused values"])
    model.add(program, "b", way=way)
    for address in senders:
        model.add(program, address, way=way)
        model.input(address, "look", 0, times=None)
        for value in values:
            model.input(address, "give", (value,), times=None)
    model.within("one letter", lambda view: len(view.sent("letter")) < 2)
    model.within("nothing seen", lambda view: not view.all("saw"))
    return model


def texts_in(model, **options):
    found = model.explore(**options)
    assert found.complete
    assert found.counterexample is None
    return {row.text for view in found.views() for _, row in view.all("saw")}


def in_both_orders(pairs):
    return [order for pair in pairs for order in (pair, pair[::-1])]


def wrapped(name):
    return [tuple(map(WRAPPERS[name], pair)) for pair in [(2, 2.0), (1, True), (0.0, -0.0), (2, Decimal(2))]]


WAYS = ("letter", "memo", "later", "kept", "cell", "stored", "members")
CASES = {
    ("by_name", "number"): ORDERED_PAIRS,
    **{(way, "number"): PAIRS for way in WAYS},
    **{(way, name): wrapped(name) for way in WAYS for name in WRAPPERS},
}


def test_a_table_can_have_either_number():
    assert texts_in(carrying("kept", (2, 2.0))) == {"2", "2.0"}


@pytest.mark.slow
@pytest.mark.parametrize(("way", "wrapper"), CASES)
def test_a_rule_sees_each_of_two_equal_values(way, wrapper):
    for values in in_both_orders(CASES[way, wrapper]):
        assert values[0] == values[1]
        assert texts_in(carrying(way, values)) == set(map(repr, values))


@pytest.mark.slow
@pytest.mark.parametrize("other_rows", [0, 63, 64, 1000])
@pytest.mark.parametrize("values", in_both_orders(PAIRS), ids=repr)
def test_one_value_sets_a_table_of_any_size_apart(values, other_rows):
    forms = RowForms()
    others = [(f"row {number}", 0.5) for number in range(other_rows)]
    first, second, first_again = (forms.of(["kept"], [frozenset([*others, ("x", values[index])])]) for index in (0, 1, 0))
    assert first == first_again != second
    assert forms.is_mixed()


@pytest.mark.slow
@pytest.mark.parametrize("way", ["letter", "memo", "later", "kept"])
@pytest.mark.parametrize("search", ["fifo", "set", "numpy", "symmetry", "one by one"])
def test_each_kind_of_search_finds_and_replays_each_value(way, search, monkeypatch):
    if search == "numpy":
        monkeypatch.setattr(model_search, "NUMPY_FROM_STATES", 0)
    for values, text in product(in_both_orders([(2, 2.0)]), ["2", "2.0"]):
        program = OneByOne if search == "one by one" else Carrier
        model = carrying(way, values, program, search if search in ("fifo", "set") else "bag", "ac" if search == "symmetry" else "a")
        if search == "symmetry":
            model.interchangeable("a", "c")
        model.always("not this text", lambda view, text=text: not any(text in node.saw for node in view))
        assert model.replay(model.explore().counterexample.token).failed


@pytest.mark.slow
@pytest.mark.parametrize("values", in_both_orders([(2, 2.0), (1, True)]), ids=repr)
def test_properties_histories_and_cluster_invariants_see_the_second_value(values):
    second = repr(values[1])

    class Watched(Carrier):
        @invariant(scope="cluster")
        def not_the_second(self):
            (k for k in self.kept if repr(k.value) == second)

    assert carrying("kept", values, Watched).explore().counterexample
    model = carrying("kept", values)
    model.always("not the second", lambda view: all(repr(k.value) != second for k in view["a"].kept))
    assert model.explore().counterexample
    model = carrying("kept", values)
    model.client("a", [("read", None)], lambda *_: Ask("look", (1,), "seen", lambda row: row.value))
    model.every_history("not the second", lambda history: second not in [repr(event.value) for event in history.events])
    assert model.explore().counterexample


class Halver(Bloom):
    """Computes 2 or 2.0 from inputs that have only integers."""

    whole = interface.input("n")
    exact = interface.input("n")
    half = table("value")
    saw = table("text")

    @rule
    def halve(self):
        self.half <= (w.n // 2 for w in self.whole)
        self.half <= (e.n / 2 for e in self.exact)
        self.saw <= (repr(h.value) for h in self.half)


@pytest.mark.slow
@pytest.mark.parametrize("names", in_both_orders([("whole", "exact")]), ids=repr)
def test_a_search_tries_both_orders_of_equal_rows(names):
    model = Model(allow="batch")
    model.add(Halver, "a")
    for name in names:
        model.input("a", name, (4,))
    assert {row.text for view in model.explore().ended() for row in view["a"].saw} == {"2", "2.0"}


class Switch(Bloom):
    """A view computes 2 or 2.0 from a table that has only integers."""

    look = interface.input("no")
    mode = table("-> exact")
    half = scratch("value")
    saw = table("exact, text")

    @rule
    def halve(self):
        self.half <= (4 / 2 if m.exact else 4 // 2 for m in self.mode)
        self.saw <= ((m.exact, repr(h.value)) for _ in self.look for h in self.half for m in self.mode)


class HiddenSwitch(Switch):
    """The same with the result of an aggregate, which no property can read."""

    @rule
    def halve(self):
        self.saw <= ((m.exact, repr(max(4 / 2 if o.exact else 4 // 2 for o in self.mode))) for _ in self.look for m in self.mode)


@pytest.mark.slow
@pytest.mark.parametrize("program", [Switch, HiddenSwitch])
@pytest.mark.parametrize("modes", in_both_orders([(0, 1)]), ids=repr)
def test_a_view_keeps_no_number_of_another_state(program, modes):
    model = Model(allow="batch")
    model.add(program, "a")
    for no in range(3):
        model.input("a", "look", no)
    for mode in modes:
        model.input("a", "mode", (mode,), when=lambda node: not node.mode)
    assert {tuple(row) for view in model.explore().views() for row in view["a"].saw} == {(0, "2"), (1, "2.0")}


class Counter(Bloom):
    __batch__ = "all"

    give = interface.input("value")
    saw = table("text")

    @rule
    def record(self):
        self.saw <= (repr(g.value) for g in self.give)


@pytest.mark.slow
@pytest.mark.parametrize("values", in_both_orders([(2, 2.0)]), ids=repr)
def test_either_of_two_equal_rows_can_be_first_in_a_batch(values):
    model = Model(batch=2)
    model.add(Counter, "a")
    for value in values:
        model.input("a", "give", (value,))
    ends = {frozenset(row.text for row in view["a"].saw) for view in model.explore().ended()}
    assert ends == {frozenset(["2"]), frozenset(["2.0"]), frozenset(["2", "2.0"])}


@pytest.mark.slow
@pytest.mark.parametrize("values", in_both_orders([(2, 2.0)]), ids=repr)
def test_nodes_with_equal_inputs_of_different_types_are_not_interchangeable(values):
    model = Model(allow="batch")
    for address, value in zip("ab", values, strict=True):
        model.add(Carrier, address)
        model.input(address, "give", (value,))
    model.interchangeable("a", "b")
    with pytest.raises(UsageError, match=r"not interchangeable: a has the input give \(2"):
        model.explore()
