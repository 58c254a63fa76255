"""If a rule over tables lacks a row, the input that causes it fails. Without such an input, the server reports the rule and keeps running."""

import pytest

from bloompy import Bloom, Node, agg, interface, migration, rule, scratch, table
from bloompy.errors import MissingRow
from bloompy.sim import Simulation


class Prices(Bloom):
    add = interface.input("item")
    cart = table("item", durable=True)
    price = table("item -> cents", durable=True)

    @rule
    def shop(self):
        self.cart <+ self.add


class Totals(Prices):
    total = scratch("-> cents", default=0)

    @rule
    def add_up(self):
        self.total <= ((agg.sum(self.price[c.item].cents),) for c in self.cart)


def letters(shop):
    return [(letter.channel, letter.error.partition(",")[0]) for letter in sorted(shop.dead_letter)]


def lacks(item):
    return f"MissingRow: [BLM308] price has no row with the key {item!r}"


def check_recovery(shop, settle):
    """The cart has tea, gold and silver, and only tea has a price."""
    settle()
    assert letters(shop) == [("rule", lacks("gold"))]
    for item, total in (("gold", 8), ("silver", 13)):
        shop.price.insert((item, 5))
        settle()
        assert shop.total.cents == total
    shop.add.insert("soap")
    settle()
    assert letters(shop) == [("rule", lacks("gold")), ("add", lacks("soap"))]
    assert "soap" not in shop.cart


def in_a_group(program, shape):
    from bloompy_paxos import replicated

    return replicated(program) if shape == "replicated" else program


SHAPES = ["single", pytest.param("replicated", marks=pytest.mark.slow)]


@pytest.mark.parametrize("shape", SHAPES)
def test_the_input_that_causes_a_miss_is_rejected(shape):
    sim = Simulation(dead_letters="allow")
    shop = sim.add(in_a_group(Totals, shape), "shop")
    for change in (
        lambda: shop.price.insert(("tea", 3)),
        lambda: shop.add.insert("tea"),
        lambda: shop.add.insert("gold"),
        lambda: shop.price.delete("tea"),
    ):
        change()
        sim.run(for_s=2)
    assert letters(shop) == [("add", lacks("gold")), ("price", lacks("tea"))]
    assert (shop.cart.rows(), shop.total.cents) == ({("tea",)}, 3)


@pytest.mark.slow
@pytest.mark.parametrize(("shape", "evaluator"), [("single", "naive"), ("single", "codegen"), ("replicated", "codegen")])
def test_a_new_view_of_old_rows_is_reported_until_they_are_complete(shape, evaluator):
    sim = Simulation(dead_letters="allow")
    shop = sim.add(in_a_group(Prices, shape), "shop", evaluator=evaluator)
    shop.price.insert(("tea", 3))
    shop.cart.insert("tea", "gold", "silver")
    sim.run(for_s=2)
    shop.restart(in_a_group(Totals, shape))
    check_recovery(shop, lambda: sim.run(for_s=5))


@pytest.mark.slow
def test_each_new_leader_reports_the_view_and_accepts_a_repair():
    from bloompy_paxos import replicated

    sim = Simulation(dead_letters="allow")
    shop = sim.add(replicated(Prices), "shop")
    shop.price.insert(("tea", 3))
    shop.cart.insert("tea", "gold", "silver")
    sim.run(for_s=2)
    shop.restart(replicated(Totals))
    sim.run(for_s=5)
    shop.leader.crash()
    sim.run(for_s=5)
    shop.price.insert(("gold", 5))
    sim.run(for_s=5)
    assert letters(shop) == [("rule", lacks("gold"))] * 2
    assert shop.total.cents == 8


@pytest.mark.slow
def test_a_store_opens_although_a_view_lacks_a_row_and_a_migration_is_due(tmp_path):
    class Migrated(Totals):
        @migration
        def give_tea_a_price(self):
            self.price <+ ("tea", 3)

    with Node(Prices(), store=tmp_path / "shop.db") as node:
        node.program.cart.insert("tea", "gold")
    with Node(Migrated(), store=tmp_path / "shop.db") as node:
        node.program.price.insert(("gold", 5))
    assert node.program.total.cents == 8
    assert [channel for channel, _ in letters(node.program)] == ["rule"]


@pytest.mark.slow
@pytest.mark.parametrize("place", ["head", "condition"])
def test_a_migration_that_lacks_a_row_leaves_the_store_as_it_was(tmp_path, place):
    class Priced(Bloom):
        old_cart = table("item", durable=True, was="cart")
        cart = table("item -> cents", durable=True)
        price = table("item -> cents", durable=True)

        if place == "head":

            @migration
            def add_prices(self):
                self.cart <= ((c.item, self.price[c.item].cents) for c in self.old_cart)
                self.old_cart <- self.old_cart

        else:

            @migration
            def add_prices(self):
                self.cart <= ((c.item, 1) for c in self.old_cart if self.price[c.item].cents > 0)
                self.old_cart <- self.old_cart

    store = tmp_path / "shop.db"
    with Node(Prices(), store=store) as node:
        node.program.cart.insert("tea", "gold")
        node.program.price.insert(("tea", 3))
    with pytest.raises(MissingRow, match="'gold'"), Node(Priced(), store=store):
        pass
    with Node(Prices(), store=store) as node:
        node.program.price.insert(("gold", 5))
    with Node(Priced(), store=store) as node:
        pass
    assert {line.item for line in node.program.cart} == {"tea", "gold"}


def totalling_store():
    from bloompy_paxos import ExtensibleStore

    class Shop(ExtensibleStore, state=("cart", "price", "receipt")):
        cart = table("item", durable=True)
        price = table("item -> cents", durable=True)
        receipt = table("item -> cents", durable=True)
        offer = scratch("item -> cents")
        total = scratch("-> cents", default=0)

        @rule
        def shop(self):
            self.offer <= self.price
            self.total <= ((agg.sum(self.price[c.item].cents),) for c in self.cart)
            for p in self.to_put:
                if p.value == "receipt":
                    self.receipt <+- (p.key, self.offer[p.key].cents)
                elif p.value == "add":
                    self.cart <+ (p.key,)
                else:
                    self.price <+- (p.key, p.value)

    return Shop


@pytest.mark.slow
def test_a_log_keeps_the_results_of_0_8_0_until_all_replicas_require_more_rows():
    from bloompy_paxos import RequestRefused, SimulatedGroup
    from bloompy_paxos.common.class_features import ALL_REQUIRED_ROWS

    group = SimulatedGroup(totalling_store(), sim=Simulation(dead_letters="allow"))
    *others, last = group.replicas

    def greet(features_of_last):
        for replica in group.replicas:
            replica.adoption.greeting.upsert(*[(other.address, other.log_features) for other in others], (last.address, features_of_last))
        group.sim.run(for_s=2)

    greet(tuple(feature for feature in last.log_features if feature != ALL_REQUIRED_ROWS))
    group.put("ann", "gold", "add")
    group.put("ann", "gold", "receipt")
    greet(last.log_features)
    assert all(ALL_REQUIRED_ROWS in replica.adoption.adopted for replica in group.replicas)
    with pytest.raises(RequestRefused, match="offer has no row"):
        group.put("ann", "gold", "receipt")
    group.put("ann", "gold", 5)
    with pytest.raises(RequestRefused, match="price has no row"):
        group.put("ann", "soap", "add")
    group.sim.run(for_s=1)
    assert [(replica.total.cents, replica.cart.rows()) for replica in group.replicas] == [(5, {("gold",)})] * 3


@pytest.mark.slow
def test_a_replica_takes_a_snapshot_in_which_a_view_lacks_a_row():
    from bloompy_paxos import SimulatedGroup
    from bloompy_paxos.common.class_features import ALL_REQUIRED_ROWS

    group = SimulatedGroup(totalling_store(), sim=Simulation(dead_letters="allow"), keep=2)
    *others, last = group.replicas
    for replica in others:
        replica.adoption.greeting.upsert(
            *[(other.address, other.log_features) for other in others],
            (last.address, tuple(feature for feature in last.log_features if feature != ALL_REQUIRED_ROWS)),
        )
    group.sim.run(for_s=2)
    last.crash()
    group.put("ann", "gold", "add")
    for cents in range(20):
        group.put("ann", "tea", cents)
    last.restart()
    group.sim.run(for_s=5)
    assert last.cart.rows() == {("gold",)}
    assert letters(last) == [("rule", lacks("gold"))]
