"""The simulator rehearses a deploy: other functions and rules, other tables, and a migration that fails."""

from __future__ import annotations

import pytest

from bloompy import Bloom, agg, channel, invariant, migration, row, rule, scratch, table
from bloompy.errors import GroupMismatch, InvariantViolation, UsageError
from bloompy.inspection.ui import save
from bloompy.sim import Faults
from bloompy.testing import random_faults
from tests.groups.replicated_programs import at_each, followers, started
from tests.groups.shared_classes import partitioned, replicated
from tests.pooled_simulations import POOL


class Wire(Bloom):
    buy = channel("@shop, client, no")
    bill = channel("@client, no -> cents")


class Shop(Wire):
    sale = table("no -> cents", durable=True)

    def price(self, no):
        return 100 * no

    @rule
    def selling(self):
        self.sale <+- ((b.no, self.price(b.no)) for b in self.buy)
        self.bill <~ (row(b, cents=self.price(b.no)) for b in self.buy)


class Dearer(Shop):
    def price(self, no):
        return 150 * no


class Taxing(Wire):
    order = table("no -> cents, currency", durable=True, was="sale", added={"currency": "old"})
    tax = table("no -> cents", durable=True)

    @migration
    def taxing(self):
        self.tax <= ((o.no, o.cents // 10) for o in self.order)

    @rule
    def ordering(self):
        self.order <+- ((b.no, 7, "new") for b in self.buy)
        self.bill <~ (row(b, cents=7) for b in self.buy)


class Dividing(Taxing):
    """Its migration fails for the sale number 0."""

    @migration
    def taxing(self):
        self.tax <= ((o.no, 1_000 // o.cents) for o in self.order)


def shop(program, *numbers, **options):
    """Return a simulation, a group that has made these sales, and a function that buys and returns the price."""
    sim, group = started(program, **options)
    client = sim.add(Wire, "client")

    def buy(no):
        answer = client.call("buy", ("g", "client", no), reply="bill", timeout_s=30)
        sim.run_until(answer.done)
        return answer.result().cents

    for no in numbers:
        buy(no)
    sim.run(for_s=1.5)
    return sim, group, buy


SHAPES = {"replicas": replicated, "partitions": partitioned, "both": lambda program: partitioned(replicated(program))}


@pytest.mark.slow
@pytest.mark.parametrize("shape", SHAPES)
def test_two_deploys_keep_the_old_sales_and_the_run_can_be_explained(shape, tmp_path):
    sim, group, buy = shop(SHAPES[shape](Shop), 1)
    sim.run_until(group.deploy(SHAPES[shape](Dearer)).done)
    assert buy(2) == 300
    sim.run_until(group.deploy(SHAPES[shape](Taxing)).done)
    assert buy(3) == 7
    sim.run(for_s=0.5)
    assert set(group.order) == {(1, 100, "old"), (2, 300, "old"), (3, 7, "new")}
    assert set(group.tax) == {(1, 10), (2, 30)}
    assert "Taxing.ordering" in str(sim.why("g", "order", 3))
    assert "Taxing.taxing" in str(sim.why("g", "tax", 1))
    assert "ordering" in save(sim, tmp_path / "run.html").read_text(encoding="utf-8")


@pytest.mark.slow
@random_faults(runs=6, faults=Faults(drop=0.05, duplicate=0.05, crashes=2, partitions=1, spare=("client",)), pool=POOL)
def test_a_test_rehearses_a_deploy_under_faults(sim):
    group = sim.add(replicated(Shop), "g")
    client = sim.add(Wire, "client")
    bills = {}

    async def keep_buying():
        while 7 not in bills.values():
            no = len(bills)
            bills[no] = (await client.call("buy", ("g", "client", no), reply="bill", timeout_s=100)).cents
            await sim.sleep(0.2)

    buying = sim.spawn(keep_buying)
    group.deploy(replicated(Taxing))
    sim.run_until(buying.done)
    assert {order.no: order.cents for order in group.order} == bills


@pytest.mark.slow
def test_a_minority_with_other_tables_follows_and_can_go_back():
    sim, group, buy = shop(replicated(Shop, keep=0), 1)
    newer = followers(group)[0]
    newer.restart(replicated(Taxing, keep=0))
    group.leader.crash(down_s=3)
    assert buy(2) == 200
    sim.run(for_s=4)
    assert (set(newer.order), set(newer.tax)) == ({(1, 100, "old"), (2, 200, "old")}, set())
    newer.restart(replicated(Shop, keep=0))
    sim.run(for_s=1)
    assert at_each(group, "sale") == [{(1, 100), (2, 200)}] * 3


@pytest.mark.slow
def test_rows_for_a_new_table_wait_for_the_switch():
    sim, group, _ = shop(replicated(Shop))
    early, late = followers(group)
    early.restart(replicated(Taxing))
    early.tax.insert((9, 9))
    sim.run(for_s=1)
    assert not early.tax
    for member in (late, group.leader):
        member.restart(replicated(Taxing))
        sim.run(for_s=1.5)
    assert at_each(group, "tax") == [{(9, 9)}] * 3


@pytest.mark.slow
def test_the_old_version_cannot_start_after_the_switch():
    sim, group, _ = shop(replicated(Shop), 1)
    sim.run_until(group.deploy(replicated(Taxing)).done)
    sim.run(for_s=1.5)
    with pytest.raises(GroupMismatch, match="sale"):
        followers(group)[0].restart(replicated(Shop))


@pytest.mark.slow
def test_a_migration_that_fails_only_at_the_takeover_changes_nothing():
    sim, group, buy = shop(replicated(Shop), 1)
    for member in followers(group):
        member.restart(replicated(Dividing))
        sim.run(for_s=1)
    buy(0)
    group.leader.crash()
    with pytest.raises(ZeroDivisionError):
        sim.run(for_s=3)
    group.restart(replicated(Shop))
    assert buy(2) == 200
    assert set(group.sale) == {(0, 0), (1, 100), (2, 200)}


@pytest.mark.slow
def test_a_follower_whose_view_fails_keeps_its_tables():
    class Sharing(Shop):
        share = scratch("no -> part")

        @rule
        def sharing(self):
            self.share <= ((s.no, 1_000 // s.cents) for s in self.sale)

    sim, group, buy = shop(replicated(Shop), 1)
    member = followers(group)[0]
    member.restart(replicated(Sharing))
    buy(0)
    sim.run(for_s=1)
    assert set(member.sale) == {(0, 0), (1, 100)}
    with pytest.raises(UsageError, match="cannot show share"):
        set(member.share)
    group.sale.delete(0)
    sim.run(for_s=1)
    assert set(member.share) == {(1, 10)}


@pytest.mark.slow
def test_the_invariants_of_the_new_version_are_checked():
    class Modest(Shop):
        total = scratch("-> cents")

        @rule
        def adding(self):
            self.total <= (agg.sum(s.cents) for s in self.sale)

        @invariant
        def modest(self):
            (t for t in self.total if t.cents > 500)

    sim, group, buy = shop(replicated(Shop), 1)
    sim.run_until(group.deploy(replicated(Modest)).done)
    with pytest.raises(InvariantViolation, match="600"):
        buy(5)


def test_a_group_cannot_deploy_the_class_for_one_node():
    _, group = started(replicated(Shop))
    with pytest.raises(UsageError, match="cannot run Dearer"):
        group.deploy(Dearer)
