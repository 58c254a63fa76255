"""No statement loses a binding silently, whatever triggers it, wherever it has the lookup, and whichever collection lacks the row.

A cart has tea and gold, and only tea has a price. The oracle is the same query as plain Python over dicts, which raises `KeyError`.
So the class must be refused, or a tick must fail, or the result must appear once gold has a price, without having been wrong until then.
"""

from __future__ import annotations

from itertools import product
from textwrap import indent
from types import SimpleNamespace

import pytest

from bloompy import exec_source
from bloompy.errors import InvariantViolation, MisleadingRule, MissingRow
from bloompy.sim import Simulation

pytestmark = pytest.mark.slow

CART = [("tea", 1), ("gold", 2)]
PRICES = {"tea": 3, "gold": 5}

PROGRAM = """
from bloompy import *
{imports}
RIGHT = {right}

class Shop({base}):
    cart = {cart}
    listed = {listed}
    price = {price}
    out = {out}
    {declaration}

    @rule
    def prices(self):
        {prices}

    {decorator}
    def handle(self):
{handler}
"""

COLLECTIONS = {
    "table": ('table("item -> cents")', "self.price <= self.listed"),
    "view": ('scratch("item -> cents")', "self.price <= self.listed"),
    "aggregated view": ('scratch("item -> cents")', "self.price <= ((p.item, agg.max(p.cents)) for p in self.listed)"),
    "output": ('interface.output("item -> cents")', "self.price <= self.listed"),
}
"""The declaration of the collection that lacks the row, and the statement that fills it."""

PLACES = {
    "head": "((c.item, self.price[c.item].cents) for c in self.cart)",
    "source": "((c.item, n) for c in self.cart for n in range(self.price[c.item].cents))",
    "aggregate": '(("all", agg.sum(self.price[c.item].cents)) for c in self.cart)',
    "group": "((self.price[c.item].cents, agg.count()) for c in self.cart)",
    "subquery": "((d.item, sum(self.price[c.item].cents for c in self.cart)) for d in self.cart)",
    "subquery in a condition": "((d.item, 1) for d in self.cart if sum(self.price[c.item].cents for c in self.cart) < 5)",
    "source of a subquery": "((d.item, len([n for c in self.cart for n in range(self.price[c.item].cents)])) for d in self.cart)",
    "subquery in a subquery's condition": (
        "((d.item, len([e for e in self.cart if sum(self.price[c.item].cents for c in self.cart) < 5])) for d in self.cart)"
    ),
    "subquery in any": "((d.item, 1) for d in self.cart if any(sum(self.price[c.item].cents for c in self.cart) < 4 * e.n for e in self.cart(n=1)))",
    "not any": "((d.item, 1) for d in self.cart if not any(self.price[c.item].cents > 4 for c in self.cart))",
    "any as a value": "((d.item, int(any(self.price[c.item].cents > 4 for c in self.cart))) for d in self.cart)",
    "all": "((d.item, 1) for d in self.cart if all(self.price[c.item].cents < 4 for c in self.cart))",
    "negated condition": "((c.item, 1) for c in self.cart if not self.price[c.item].cents < 4)",
    "condition": "((c.item, 1) for c in self.cart if self.price[c.item].cents > 0)",
}

TRIGGERS = {
    "request": ("@rule", 'go = interface.input("n")', "if self.go:\n    self.out <+ {}"),
    "timer": ("@rule", "go = periodic(0.5)", "if self.go:\n    self.out <+ {}"),
    "expiry": ("@rule", 'lease = table("n", ttl_s=0.5); go = expired(lease)', "if self.go:\n    self.out <+ {}"),
    "row left by <+": (
        "@rule",
        'go = interface.input("n"); later = scratch("n")',
        "self.later <+ self.go\nif self.later:\n    self.out <+ {}",
    ),
    "timer, through a temporary": ("@rule", "go = periodic(0.5)", "found = {}\nif self.go:\n    self.out <+ found"),
    "migration": ("@migration", "", "self.out <= {}"),
    "bootstrap": ("@bootstrap", "", "self.out <= {}"),
    "view": ("@rule", "", "self.out <= {}"),
    "tables alone": ("@rule", "", "self.out <+ {}"),
    "tables alone, used up": ("@rule", "", "self.out <+ {}\nself.cart <- self.cart"),
    "invariant": ("@invariant", "", "found = {}\n(x for x in found if tuple(x) not in RIGHT)"),
    "cluster invariant": ('@invariant(scope="cluster")', "", "found = {}\n(x for x in found if tuple(x) not in RIGHT)"),
    "flow": ("@rule", "", "self.out <= {}"),
}
"""The decorator of the method, the further collections, and the statements around the query."""

WITH_A_SECOND_CHANCE = {"view", "tables alone", "timer", "timer, through a temporary"}
WITHOUT_A_SECOND_CHANCE = {"request", "expiry", "row left by <+", "bootstrap", "tables alone, used up", "flow"}


def python_result(query, prices):
    """Evaluate a query as plain Python. Raise KeyError if it lacks a price."""

    class Cart(list):
        def __call__(self, n):
            return [line for line in self if line.n == n]

    shop = SimpleNamespace(
        cart=Cart(SimpleNamespace(item=item, n=n) for item, n in CART),
        price={item: SimpleNamespace(cents=cents) for item, cents in prices.items()},
    )
    rows = [*eval(query, {"self": shop, "agg": SimpleNamespace(sum=lambda value: value, count=lambda: 1)})]
    if "agg." not in query:
        return set(rows)
    return {(group, sum(value for other, value in rows if other == group)) for group, _ in rows}


def shop_class(trigger, place, collection):
    decorator, declaration, handler = TRIGGERS[trigger]
    query = PLACES[place]
    is_flow = trigger == "flow"
    price, prices = COLLECTIONS[collection]
    source = PROGRAM.format(
        imports="from bloompy_mr import Flow, files" if is_flow else "",
        right=frozenset(python_result(query, PRICES)),
        base="Flow" if is_flow else "Bloom",
        cart='files("cart.csv", "item -> n: int")' if is_flow else 'table("item -> n")',
        listed='files("prices.csv", "item -> cents: int")' if is_flow else 'table("item -> cents")',
        price=price,
        out='interface.output("a, b")' if is_flow else 'scratch("a, b")' if trigger == "view" else 'table("a, b")',
        declaration=declaration,
        prices=prices,
        decorator=decorator,
        handler=indent(handler.format(query.replace("price[", "price[c.at_node, ") if "cluster" in trigger else query), " " * 8),
    )
    return exec_source(source)["Shop"]


def results(program, trigger, evaluator, prices):
    """Return the rows of `out` after the trigger, and those after all items have got their prices. A flow gets no second chance."""
    if trigger == "flow":
        flow = program(cart=CART, listed=[*prices.items()], evaluator=evaluator)
        flow.tick() if evaluator == "naive" else flow.run()
        return [set(flow.out.rows())] * 2
    if trigger == "cluster invariant":
        sim = Simulation()
        shop = sim.add(program, "shop")
        shop.listed.insert(*prices.items())
        sim.run(for_s=1)
        shop.cart.insert(*CART)
        sim.run(for_s=1)
        return [set(), set()]
    shop = program(evaluator=evaluator)
    shop.cart.insert(*CART)
    shop.listed.insert(*prices.items())
    if trigger == "expiry":
        shop.lease.insert(1)
    shop.tick(now=0)
    if trigger in ("request", "row left by <+"):
        shop.go.insert(1)
    found = []
    for times in ((1, 2, 3), (4, 5, 6)):
        for now in times:
            shop.tick(now=now)
        found.append(set(shop.out.rows()))
        shop.listed.insert(*PRICES.items())
    return found


def outcome(program, trigger, place, evaluator):
    """Say what happens while gold has no price."""
    right = python_result(PLACES[place], PRICES)
    try:
        before, after = results(program, trigger, evaluator, {"tea": 3})
    except MissingRow, InvariantViolation:
        return "fails"
    if "invariant" in trigger or not before <= right:
        return "wrong"
    return "waits" if after == right else "loses"


# The kind of collection is independent of the rest, so only a table meets every pair.
CELLS = [
    (trigger, place, collection)
    for trigger, place, collection in product(TRIGGERS, PLACES, COLLECTIONS)
    if collection == "table" or place == "head" or (place in ("aggregate", "subquery in a condition") and trigger in ("view", "flow"))
]


@pytest.mark.parametrize(("trigger", "place", "collection"), CELLS)
def test_a_missing_row_is_an_error_unless_the_result_comes_later(trigger, place, collection):
    with pytest.raises(KeyError):
        python_result(PLACES[place], {"tea": 3})
    try:
        program = shop_class(trigger, place, collection)
    except MisleadingRule as error:
        assert "finds no row" in error.message
        return
    for evaluator in ("naive", "codegen"):
        right = set() if "invariant" in trigger else python_result(PLACES[place], PRICES)
        assert results(program, trigger, evaluator, PRICES) == [right, right]
        if place == "condition" and trigger in WITHOUT_A_SECOND_CHANCE:
            # By definition, a plain condition also tests that its row exists. So gold isn't chosen.
            assert results(program, trigger, evaluator, {"tea": 3})[0] == {("tea", 1)}
        elif (place in ("head", "source") and trigger in ("view", "tables alone")) or (place == "condition" and trigger in WITH_A_SECOND_CHANCE):
            assert outcome(program, trigger, place, evaluator) == "waits"
        else:
            assert outcome(program, trigger, place, evaluator) == "fails"
