"""The searches of System R and Cascades against trying all orders."""

from __future__ import annotations

import random
from fractions import Fraction
from itertools import permutations
from math import prod
from typing import Any

import pytest

from bloompy import Bloom, exec_source, rule, scratch, table
from bloompy.errors import UsageError
from bloompy.stages import staged
from bloompy.std import Cascades, Chord, SystemR, join_orders
from tests.campaigns.seeds import Seeds

TABLES, COLUMNS = ("t0", "t1", "t2", "t3"), ("a", "b")


class Query:
    """A random join, and its costs in plain Python."""

    def __init__(self, draw: random.Random, rows: dict[str, int], values: dict[tuple[str, str], int]) -> None:
        self.rows, self.values = rows, values
        self.tables = [draw.choice(TABLES) for _ in range(draw.randint(2, 5))]
        places = [(i, column) for i in range(len(self.tables)) for column in COLUMNS]
        self.equal = sorted({tuple(sorted(draw.sample(places, 2))) for _ in range(draw.randint(0, 5))})
        self.fixed = draw.sample(places, draw.randint(0, 2))

    def __str__(self) -> str:
        loops = " ".join(f"for x{i} in self.{name}" for i, name in enumerate(self.tables))
        tests = [f"if x{i}.{c} == x{j}.{d}" for (i, c), (j, d) in self.equal] + [f"if x{i}.{c} == 7" for i, c in self.fixed]
        return f"self.out <= ((x0.a,) {loops} {' '.join(tests)})"

    def variety(self, atom: int, column: str) -> int:
        return self.values.get((self.tables[atom], column), 10)

    def size(self, some: tuple[int, ...]) -> Fraction:
        joins = prod(max(self.variety(*one), self.variety(*other)) for one, other in self.equal if {one[0], other[0]} <= set(some))
        return Fraction(prod(self.rows[self.tables[i]] for i in some), joins * prod(self.variety(*one) for one in self.fixed if one[0] in some))

    def cost(self, order: tuple[int, ...]) -> Fraction:
        return sum((self.size(order[: i + 1]) for i in range(len(order))), Fraction())

    def postpones_products(self, order: tuple[int, ...]) -> bool:
        for i, atom in enumerate(order):
            joined = {b[0] for pair in self.equal for a, b in (pair, pair[::-1]) if a[0] in order[:i]} - set(order[:i])
            if joined and atom not in joined:
                return False
        return True


@pytest.mark.slow
@pytest.mark.campaign(size=1)
@pytest.mark.parametrize("products", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_it_finds_the_cheapest_of_all_orders(products: bool, seeds: Seeds) -> None:
    for seed in seeds:
        check_random_queries(random.Random(seed), products)


def check_random_queries(draw: random.Random, products: bool) -> None:
    rows = {name: draw.choice([1, 3, 40, 1000]) for name in TABLES}
    values = {(name, column): draw.randint(1, rows[name]) for name in TABLES for column in COLUMNS if draw.random() < 0.8}
    queries = [Query(draw, rows, values) for _ in range(12)]
    lines = [*(f"{name} = table('a, b')" for name in TABLES), "out = scratch('a')", "@rule", "def join(self):", *(f" {one}" for one in queries)]
    made = exec_source("from bloompy import Bloom, rule, scratch, table\nclass Joins(Bloom):\n " + "\n ".join(lines))["Joins"]
    statistics: dict[str, Any] = {"rows": frozenset(rows.items()), "values": frozenset((*at, count) for at, count in values.items())}
    search = SystemR(described=made.program_ir, products=products, **statistics)
    search.tick()
    top_down = Cascades(described=made.program_ir, products=products, **statistics)
    top_down.tick()
    for number, query in enumerate(queries):
        orders = [one for one in permutations(range(len(query.tables))) if products or query.postpones_products(one)]
        cost, order = min((query.cost(one), one) for one in orders)
        assert search.best[number] == top_down.best[number] == (number, order, cost), str(query)
    # A search costs one plan for each step that extends a planned subset.
    all_plans = {(step.rule, step.after, step.atom) for step in search.move if (step.rule, step.before) in search.plan}
    pruned_plans = {(step.rule, step.atoms, step.atom) for step in top_down.branch}
    assert pruned_plans < all_plans
    assert top_down.size.rows() <= search.size.rows()
    print(f"Cascades costs {len(pruned_plans)} plans, and System R {len(all_plans)}")


@pytest.mark.slow
def test_both_searches_agree_on_a_real_program() -> None:
    rows = frozenset((collection.name, len(collection.name) ** 2) for collection in Chord.program_ir.collections)
    bottom_up, top_down = (search(described=Chord.program_ir, rows=rows) for search in (SystemR, Cascades))
    bottom_up.tick()
    top_down.tick()
    assert any(len(best.order) > 1 for best in bottom_up.best)
    assert top_down.best == bottom_up.best


class Orders(Bloom):
    customer = table("name -> city")
    order = table("no -> customer, item")
    recalled = table("item")
    calm = table("name")
    warn = scratch("city, no")

    @rule
    def find(self) -> None:
        self.warn <= ((c.city, o.no) for c in self.customer if c.name not in self.calm for o in self.order for (item,) in self.recalled
                      if o.customer == c.name and o.item == item)
        self.calm <+ ((c.name,) for c in self.customer if c.city < 0)


@pytest.mark.parametrize("evaluator", ["codegen", pytest.param("naive", marks=pytest.mark.slow)])
def test_its_order_stands_beside_the_planners(evaluator: str) -> None:
    shop = Orders(evaluator=evaluator)
    shop.customer.insert(*((i, i % 5) for i in range(100)))
    shop.order.insert(*((i, i % 100, i % 50) for i in range(500)))
    shop.recalled.insert((7,))
    shop.tick()
    (found,) = join_orders(shop)
    costs = {"item o c": 1 + 10 + 10, "o item c": 500 + 10 + 10, "o c item": 500 + 500 + 10, "c o item": 100 + 500 + 10}
    costs |= {"item c o": 1 + 100 + 10, "c item o": 100 + 100 + 10}
    assert (found.system_r, found.system_r_cost) == (("item in recalled", "o in order", "c in customer"), 21)
    assert found.planner_cost == costs[" ".join(one.split()[0] for one in found.planner)]
    assert str(found).splitlines()[:2] == ["Orders.find", "  System R  item in recalled, o in order, c in customer  (cost 21)"]


@pytest.mark.parametrize("search", [SystemR, Cascades])
def test_as_a_stage_it_changes_nothing(search: Any) -> None:
    assert staged(Orders, search).program_ir.rules == Orders.program_ir.rules


def test_statistics_need_an_instance() -> None:
    with pytest.raises(UsageError, match="not an instance"):
        join_orders(Orders)  # type: ignore[arg-type]
