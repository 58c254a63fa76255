"""A node or replica notices a migration that was renamed or edited after it ran."""
# ruff: noqa: B015 - Bloom statements look like unused comparisons.
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

from contextlib import nullcontext

import pytest

from bloompy import Bloom, Node, agg, bootstrap, interface, migration, module, rule, table
from bloompy.errors import StoreError
from bloompy.runtime import Limits
from bloompy.runtime.stores import MemoryStore
from bloompy.runtime.stores.changed_migrations import check_migrations
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.stages import traced
from bloompy_paxos import replicated
from tests.runtime.stores.lives import NodelessLife


class Visited(Bloom):
    visit = table("name")


class Shop(Visited):
    item = table("name -> price", durable=True)


class InCents(Shop):
    @migration
    def in_cents(self):
        self.item <+- ((i.name, i.price * 100) for i in self.item)


class Renamed(Shop):
    @migration
    def to_cents(self):
        self.item <+- ((old.name, old.price * 100) for old in self.item)


class Both(InCents, Renamed):
    pass


class AfterAnEmptiedOne(Renamed):
    def in_cents(self): ...


class Edited(Shop):
    @migration
    def in_cents(self):
        self.item <+- ((i.name, i.price * 1000) for i in self.item)


class Corrected(Shop):
    def in_cents(self): ...

    @migration
    def in_mills(self):
        if "in_cents" not in self.migrated:
            self.item <+- ((i.name, i.price * 1000) for i in self.item)


class WithRenamedTable(Visited):
    article = table("name -> price", durable=True, was="item")

    @migration
    def in_cents(self):
        self.article <+- ((i.name, i.price * 100) for i in self.article)


class Capped(Shop):
    @migration
    def cap(self):
        self.item <+- ((i.name, min(i.price, 50)) for i in self.item)


class CappedAgain(Shop):
    @migration
    def cap_again(self):
        self.item <+- ((i.name, min(i.price, 50)) for i in self.item)


class Unrelated(Shop):
    @migration
    def add_bread(self):
        self.item <+ [("bread", 300)]


@pytest.fixture(params=["memory", "file", "replica"])
def run(request, tmp_path):
    """A function that runs a class on the test's store, inserts some items, and returns the program."""
    store = MemoryStore() if request.param == "memory" else tmp_path / "shop.db"

    def run(program, *items):
        if request.param == "replica":
            program = replicated(program)
        with Node(program(me="shop"), store=store, limits=Limits(recorded_bytes=0)) as node:
            for item in items:
                node.program.item.insert(item)
            node.program.visit.insert(("ann",))  # A replica stops only after it has committed this row, and so its migrations.
        return node.program

    return run


@pytest.mark.slow
def test_rows_are_converted_twice_only_on_request(run):
    run(InCents)
    run(InCents, ("roll", 40))
    for _ in range(2):
        with pytest.raises(StoreError, match=r"to_cents .* has the rules of in_cents.* item twice"):
            run(Renamed)
    assert run(InCents).item["roll"].price == 40
    assert run(Both).item["roll"].price == 4000


@pytest.mark.slow
@pytest.mark.parametrize(("earlier", "later"), [
    (InCents, WithRenamedTable), (InCents, Unrelated), (Edited, AfterAnEmptiedOne), (Capped, CappedAgain),
])
def test_other_changes_are_accepted(run, earlier, later):
    run(earlier)
    run(earlier, ("cake", 40))
    assert len(run(later).visit) == 1


@pytest.mark.slow
def test_an_edited_migration_is_refused_until_it_is_written_as_the_hint_says(run):
    run(InCents)
    run(InCents, ("cake", 40))
    for _ in range(2):
        with pytest.raises(StoreError, match="in_cents .* has changed since the store ran it") as raised:
            run(Edited)
    assert 'if "in_cents" not in self.migrated:' in raised.value.hint
    assert run(Corrected).item["cake"].price == 40


@pytest.mark.slow
def test_a_corrected_migration_runs_in_a_store_that_has_skipped_the_wrong_one(run):
    run(Shop, ("cake", 40))
    assert run(Corrected).item["cake"].price == 40_000


@pytest.mark.slow
@pytest.mark.parametrize(("earlier", "later"), [(Edited, Renamed), (Capped, CappedAgain)])
def test_a_migration_that_may_be_a_renamed_one_changes_no_row(run, earlier, later):
    run(earlier)
    run(earlier, ("cake", 60))
    with pytest.raises(StoreError, match="rows of item twice"):
        run(later)
    assert run(earlier).item["cake"].price == 60


@pytest.mark.slow
def test_the_migrations_of_a_module_are_checked_alike(run):
    def mall(shop_class):
        class Mall(Visited):
            shop = module(shop_class)

            @bootstrap(once=True)
            def stock(self):
                self.shop.delivery <= [("cake", 60)]

        return Mall

    def supplied(base):
        class Supplied(base):
            delivery = interface.input("name -> price")

            @rule
            def unpack(self):
                self.item <+ self.delivery

        return Supplied

    run(mall(supplied(Edited)))
    with pytest.raises(StoreError, match=r"rows of shop\.item twice"):
        run(mall(supplied(Renamed)))
    assert run(mall(supplied(AfterAnEmptiedOne))).shop.item["cake"].price == 6000


def test_a_start_is_refused_only_for_an_edited_migration_or_one_that_may_convert_rows_twice():
    for earlier, later, refusal in [
        (InCents, InCents, None), (InCents, Both, None), (InCents, WithRenamedTable, None), (InCents, Unrelated, None),
        (Edited, AfterAnEmptiedOne, None),
        (InCents, Edited, "in_cents .* has changed since the store ran it"),
        (InCents, Renamed, "to_cents .* has the rules of in_cents.* item twice"),
        (Edited, Renamed, "has run in_cents, which the program lacks.* item twice"),
    ]:
        store = MemoryStore()
        NodelessLife(store).run(earlier, item=[("cake", 40)], migrated=[("in_cents",)])
        store.open(tables_of(later))
        with pytest.raises(StoreError, match=refusal) if refusal else nullcontext():
            check_migrations(later(), store.load(), store.earlier_notes, store.converts_tables)


def test_subqueries_and_stages_do_not_hide_a_migration():
    class First(Shop):
        @migration
        def first(self):
            dear = (i for i in self.item if i.price > len(self.item))
            self.item <+- ((d.name, agg.sum(d.price) + 1) for d in dear)

    class Second(Shop, stages=[traced]):
        @migration
        def second(self):
            dear = (i for i in self.item if i.price > len(self.item))
            self.item <+- ((d.name, agg.sum(d.price) + 1) for d in dear)

    assert tables_of(First).migrations["first"] == tables_of(Second).migrations["second"]
    assert len(tables_of(First).migrations["first"]) == 2, "one checksum for each statement, and none for len()"
