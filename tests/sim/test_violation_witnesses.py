"""The rows behind violated invariants, and the names of their columns."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy import Bloom, agg, channel, interface, invariant, rule, table
from bloompy.errors import InvariantViolation
from bloompy.sim import Decision, Schedule, Simulation
from bloompy.sim.provenance import cluster_of
from bloompy.sim.traces.lost_message_blame import undelivered_message_for
from bloompy.sim.violation_witnesses import witnesses_of


class Stock(Bloom):
    order = interface.input("item, count: int")
    sold = channel("@to, item, count: int")
    shelf = table("item -> count: int")
    given = table("item, step: int -> count: int")

    @rule
    def sell(self) -> None:
        self.sold <~ ((self.me, o.item, o.count) for o in self.order)
        self.given <= ((s.item, self.step, s.count) for s in self.sold)


class Enough(Stock):
    @invariant
    def enough(self) -> None:
        taken = ((g.item, agg.sum(g.count)) for g in self.given)
        ((s.item, s.count, t[1]) for s in self.shelf for t in taken if t[0] == s.item if t[1] > s.count)


class Alike(Stock):
    @invariant(scope="cluster")
    def alike(self) -> None:
        ((a.item, a.count, b.count) for a in self.shelf for b in self.shelf(item=a.item) if a.count < b.count)


def violation(sim: Simulation) -> InvariantViolation:
    with pytest.raises(InvariantViolation) as caught:
        sim.run(for_s=1)
    return caught.value


def test_rows_of_a_node_are_found_also_through_temporaries() -> None:
    sim = Simulation()
    sim.add(Enough, "b").shelf.insert(("pen", 1))
    node = sim.add(Enough, "a", setup=lambda node: node.shelf.insert(("lamp", 3), ("pen", 9)))
    sim.run(for_s=0.1)
    node.order.insert(("lamp", 2))
    sim.run(for_s=0.1)
    node.order.insert(("lamp", 2), ("pen", 1))
    found = witnesses_of(sim, violation(sim))
    assert [(one.node, one.collection, one.row[0], one.row[-1]) for one in found] == [
        ("a", "shelf", "lamp", 3),
        ("a", "given", "lamp", 2),
        ("a", "given", "lamp", 2),
    ]
    assert [one.tick for one in found] == sorted(one.tick for one in found)


def test_rows_of_the_cluster_are_found_at_their_nodes_with_the_names_of_their_columns() -> None:
    sim = Simulation()
    for name, count in (("a", 3), ("b", 4)):
        sim.add(Alike, name, setup=lambda node, count=count: node.shelf.insert(("lamp", count)))
    error = violation(sim)
    assert "Row(item='lamp', a_count=3, b_count=4)" in error.message
    [row] = error.rows
    assert (row.a_count, row.b_count) == (row._1, row._2) == (3, 4), "by their place, as programs may have it"  # type: ignore[attr-defined]
    assert [(one.node, one.collection, one.row, one.tick) for one in witnesses_of(sim, error)] == [
        ("a", "shelf", ("lamp", 3), 1),
        ("b", "shelf", ("lamp", 4), 1),
    ]


class Priced(Bloom):
    price = table("item -> count: int")
    shelf = table("item -> count: int")

    @invariant
    def none_is_worth_more(self) -> None:
        ((s.item, s.count, self.price[s.item].count) for s in self.shelf if s in self.price and s.count < self.price[s.item].count)


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_columns_of_rows_that_are_looked_up_are_named_by_their_collection(evaluator: str) -> None:
    shop = Priced(evaluator=evaluator)
    shop.shelf.insert(("lamp", 1))
    shop.price.insert(("lamp", 9))
    with pytest.raises(InvariantViolation, match=r"Row\(item='lamp', s_count=1, price_count=9\)"):
        shop.tick()


class Waiting(Bloom):
    ask = interface.input("to, word")
    say = channel("@to, word")
    heard = table("word")
    silent = table("word")
    check = interface.input("word")

    @rule
    def listen(self) -> None:
        self.say <~ ((a.to, a.word) for a in self.ask)
        self.heard <= ((s.word,) for s in self.say)
        self.silent <= ((c.word,) for c in self.check if c.word not in self.heard)


def test_the_lost_message_that_would_have_brought_a_row_is_found() -> None:
    sim = Simulation(schedule=Schedule((Decision("drop", ("a", "b", 2), True),)))
    a, b = sim.add(Waiting, "a"), sim.add(Waiting, "b")
    for word in ("one", "two"):
        a.ask.insert(("b", word))
        sim.run(for_s=0.1)
    b.check.insert("two", "three")
    sim.run(for_s=0.1)
    cluster = cluster_of(sim)

    def absent(word: str) -> Any:
        [absence] = sim.why("b", "silent", (word,)).derivations[sim.why("b", "silent", (word,)).root][0].absences
        return undelivered_message_for(cluster, absence)

    found = absent("two")
    assert (found.channel, found.row, found.fate, found.frame.sent.node) == ("say", ("b", "two"), "lost", "a")
    assert absent("three") is None
