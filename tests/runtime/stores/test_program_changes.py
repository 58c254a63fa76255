"""A program may change, and its store stays its own, whatever its tables are called. Another program's store is refused."""

from __future__ import annotations

import sqlite3
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, interface, lattice, migration, module, param, rule, scratch, table
from bloompy.errors import StoreError
from bloompy.lattices import LEAST, Bag, Map
from bloompy.runtime.stores import EmbeddedStore, MemoryStore
from tests.runtime.stores.files import to_former
from tests.runtime.stores.lives import NodelessLife, StoredLife, life, nodeless_lives


def program(name: str, *bases: type[Bloom], module: str = "shop", **members: Any) -> type[Bloom]:
    """A class by name. Its tables are durable; texts are schemas."""
    declared = {one: table(member, durable=True) if isinstance(member, str) else member for one, member in members.items()}
    return type(name, bases or (Bloom,), {"__module__": module, "__qualname__": name, **declared})


def was(names: Any, schema: str = "name -> price: int") -> Any:
    return table(schema, durable=True, was=names)


# --- stories ----------------------------------------------------------------------------------------------------


@migration
def starting(self):
    self.seen <= [(1,)]


@rule
def putting(self):
    self.counter.add <= self.put


class Counter(Bloom):
    add = interface.input("name, n: int")
    count = table("name -> price: int", durable=True)

    @rule
    def counting(self):
        self.count <= self.add


@rule
def deleting(self):
    self.item <- self.gone


ITEM, ORDER, BOOK = "name -> price: int", "no: int -> name", "title: str"
ITEMS, ORDERS, WINE = {("bread", 3)}, {(1, "bread")}, {("wine", 9)}
BOTH = {"item": ITEMS, "order": ORDERS}
Shop = program("Shop", item=ITEM, order=ORDER)
Library = program("Library", module="library", book=BOOK)
Renamed = program("Shop", good=was("item"), order=ORDER)
Reused = program("Shop", good=was("item"), item=ITEM)
Swapped = program("Shop", a=was("b"), b=was("a"))
Floats = program("Shop", item="no: float -> name")

BEST = "item -> cost: lmin, tags: lset"
VALUES = {"words": {(Bag("aab"),)}, "clock": {(Map({"a": 3}),)}, "most": {(LEAST,)}, "best": {("tea", 4, frozenset("ab"))}}

STORIES: dict[str, list[tuple[type[Bloom], dict[str, Any], Any]]] = {
    # Each step is a program that has the store, the rows that it puts in, and the rows that are there then, or the error.
    "another program's store is refused and stays as it was": [
        (Shop, BOTH, BOTH),
        (Library, {}, r"is the store of shop\.Shop: it has rows in item, order, and library\.Library declares book.*was=.*adopt=True"),
        (Shop, {}, BOTH),
    ],
    "another program does not get the rows of a table of the same name": [
        (Shop, BOTH, BOTH),
        (program("Museum", module="museum", item=ITEM, book=BOOK), {}, r"is the store of shop\.Shop"),
    ],
    "a base class may open what its subclass wrote": [
        (program("BigShop", program("Shop", item=ITEM), a=BOOK, b=BOOK, c=BOOK), {"a": {("x",)}}, {"a": {("x",)}}),
        (program("Shop", item=ITEM), {}, {"item": set()}),
    ],
    "two programs with migrations have nothing in common for that": [
        (program("Shop", item=ITEM, seen=scratch("n"), start=starting), {"item": ITEMS}, {"item": ITEMS}),
        (program("Library", module="library", book=BOOK, seen=scratch("n"), start=starting), {}, "it has rows in item, and"),
    ],
    "a store without rows is anybody's": [(Shop, {}, {}), (Library, {"book": {("Emma",)}}, {"book": {("Emma",)}})],
    "a renamed table takes its rows along once": [
        (Shop, BOTH, BOTH),
        (Renamed, {"good": WINE}, {"good": ITEMS | WINE, "order": ORDERS}),
        (program("Shop", good=was("item"), item="no: int"), {"item": {(7,)}}, {"good": ITEMS | WINE, "item": {(7,)}}),
        (program("Shop", good=was("item"), item="no: int"), {}, {"good": ITEMS | WINE, "item": {(7,)}}),
    ],
    "a new store knows that a name was never another's": [
        (Reused, {"item": ITEMS}, {"good": set(), "item": ITEMS}), (Reused, {}, {"good": set(), "item": ITEMS})
    ],
    "tables may change their names with each other": [
        (program("Shop", a=ITEM, b=ITEM), {"a": ITEMS, "b": WINE}, {"a": ITEMS, "b": WINE}),
        (Swapped, {}, {"a": WINE, "b": ITEMS}),
        (Swapped, {}, {"a": WINE, "b": ITEMS}),
    ],
    "a table that was renamed twice is found under each name": [
        (Shop, BOTH, BOTH), (program("Shop", ware=was(("good", "item"))), {}, {"ware": ITEMS})
    ],
    "a renamed module takes its tables along": [
        (program("Shop", counter=module(Counter), put=interface.input("name, n"), rules=putting), {"put": ITEMS}, {"counter.count": ITEMS}),
        (program("Shop", sums=module(program("Counter", total=was("count")), was="counter")), {}, {"sums.total": ITEMS}),
    ],
    "lattices keep their values": [
        (program("Votes", words=lattice.lbag(durable=True), clock=lattice.lmap(durable=True), most=lattice.lmax(durable=True), best=BEST),
         {"words": [Bag("aab")], "clock": [{"a": 3}], "best": {("tea", 5, "a"), ("tea", 4, "b")}}, VALUES),
    ],
    "a renamed lattice takes its value along": [
        (program("Votes", seen=lattice.lset(durable=True)), {"seen": [{1, 2}]}, {"seen": {(frozenset({1, 2}),)}}),
        (program("Votes", voters=lattice.lset(durable=True, was="seen")), {}, {"voters": {(frozenset({1, 2}),)}}),
    ],
    "an earlier version does not find a renamed table empty": [
        (Shop, BOTH, BOTH),
        (Renamed, {}, {"good": ITEMS}),
        (Shop, {}, "a later version of the program renamed the table 'item' to 'good'.*was='good'"),
        (program("Shop", item=was("good"), order=ORDER), {}, BOTH),
    ],
    "two tables with rows are not mixed": [
        (Shop, BOTH, BOTH),
        (program("Shop", item=ITEM, good=ITEM, order=ORDER), {"good": WINE}, {}),
        (Renamed, {}, "'good' was 'item', but both have rows.*@migration"),
    ],
    "a table that began empty by mistake is still mended": [
        (program("Shop", item=ITEM, good=ITEM, order=ORDER), BOTH, BOTH),
        (program("Shop", good=ITEM, order=ORDER), {}, {"good": set()}),
        (Renamed, {}, {"good": ITEMS, "order": ORDERS})
    ],
    "two tables cannot have been one": [
        (Shop, BOTH, BOTH), (program("Shop", a=was("item"), b=was("item")), {}, "'a' and 'b' both say that they were 'item'")
    ],
    "one table cannot have been two": [
        (program("Shop", a=ITEM, b=ITEM), {"a": ITEMS, "b": WINE}, {}),
        (program("Shop", c=was(("a", "b"))), {}, "'c' was both 'a' and 'b', and both have rows"),
    ],
    "a new table may get the name of a renamed one at once": [(Shop, BOTH, BOTH), (Reused, {}, {"good": ITEMS, "item": set()})],
    "the columns of a renamed table without rows do not matter": [
        (Shop, {}, {}), (program("Shop", good=was("item"), item=ORDER), {"item": ORDERS}, {"good": set(), "item": ORDERS})
    ],
    "a key is found again in its wider column": [
        (program("Shop", item="no: int -> name"), {"item": {(1, "a"), (2, "b")}}, {}),
        (Floats, {}, {"item": {(1.0, "a"), (2.0, "b")}}),
        (program("Shop", item="no: float -> name", gone=interface.input("no"), rules=deleting), {"gone": {1.0}, "item": {(3, "c")}}, {}),
        (Floats, {}, {"item": {(2.0, "b"), (3.0, "c")}}),
    ],
    "all tables are taken over or none": [
        (program("Shop", a="n: int", b="n: int"), {"a": {(1,)}, "b": {(2**53 + 1,)}}, {}),
        (program("Shop", c=was("a", "n: int"), b="n: float"), {}, "9007199254740993.*would not be equal.*@migration"),
        (program("Shop", a="n: int", b="n: int"), {}, {"a": {(1,)}, "b": {(2**53 + 1,)}}),
        (program("Shop", a="n: int", b="n: int"), {"b": {(10**400,)}}, {}),
        (program("Shop", a="n: int", b="n: float"), {}, "does not fit"),
    ],
}


def follow(story: str, store: Any) -> None:
    for step, rows, then in STORIES[story]:
        if isinstance(then, str):
            with pytest.raises(StoreError, match=f"(?s){then}"):
                store.run(step, **rows)
        else:
            assert store.run(step, **rows).items() >= then.items()


@pytest.mark.slow
@pytest.mark.parametrize("story", STORIES)
def test_stories_of_a_store(store: Any, story: str) -> None:
    follow(story, store)


NEED_A_NODE = {  # Their rows pass through rules, or are merged into lattices.
    "a renamed module takes its tables along",
    "lattices keep their values",
    "a renamed lattice takes its value along",
    "a key is found again in its wider column",
}


@pytest.mark.parametrize("story", [story for story in STORIES if story not in NEED_A_NODE])
def test_stories_of_a_store_without_a_node(story: str, tmp_path: Path) -> None:
    for store in nodeless_lives(tmp_path / "state.db"):
        follow(story, store)


@pytest.mark.slow
@pytest.mark.parametrize(
    "later",
    [
        program("Shop", module="shop.rules", item=ITEM, order=ORDER),
        program("Market", item=ITEM, order=ORDER),
        program("Market", item=ITEM),
        program("Market", item=ITEM, order=ORDER, book=BOOK),
        program("Shop", item=ITEM, book=BOOK),
        program("Shop", module="elsewhere", order=ORDER, book=BOOK),
        program("BigShop", Shop, book=BOOK),
        program("Shop", program("Items", item=ITEM), program("Orders", order=ORDER)),
    ],
    ids=["moved", "renamed", "renamed and less", "renamed and more", "one other", "moved, and one other", "subclass", "mixins"],
)
def test_a_program_that_has_changed_is_the_same(store: Any, later: type[Bloom]) -> None:
    store.run(Shop, **BOTH)
    assert {name: rows for name, rows in store.run(later).items() if name != "book"}.items() <= BOTH.items()
    assert store.run(Shop) == BOTH, "what a program no longer has is kept"


@pytest.mark.parametrize("kind", ["file", "memory"])
def test_who_knows_better_says_so_once(kind: str, tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    store: Any = EmbeddedStore(path) if kind == "file" else MemoryStore(adopt=True)
    StoredLife(store).run(Shop, item=ITEMS)
    StoredLife(EmbeddedStore(path, adopt=True) if kind == "file" else store).run(Library, book={("Emma",)})
    assert StoredLife(store).run(Library) == {"book": {("Emma",)}}
    assert StoredLife(store).run(Shop)["item"] == ITEMS


def test_a_store_that_does_not_say_whose_it_is(tmp_path: Path) -> None:
    store = life("file", tmp_path)
    store.run(Shop, **BOTH)
    to_former(tmp_path / "state.db")
    with sqlite3.connect(tmp_path / "state.db") as file:
        file.execute("DROP TABLE notes")  # as versions left it that noted nothing
    file.close()
    with pytest.raises(StoreError, match=r"is the store of another program: it has rows in item, order, and .* declares book"):
        store.run(Library)
    assert store.run(program("Market", item=ITEM, book=BOOK))["item"] == ITEMS


@migration
def discarding(self):
    self.old <- self.old


EMPTY_BY_MISTAKE = [
    (program("Shop", good=ITEM, order=ORDER), "'good' would start empty, but 'item', which .* has rows that fit it.*was='item'"),
    (program("Shop", good="name -> price: int | None", order=ORDER), "'good' would start empty"),
    (program("Shop", inner=module(program("Inner", item=ITEM)), order=ORDER), "'inner.item' would start empty"),
    (program("Shop", item=table(ITEM), order=ORDER), "'item' has rows, but would start empty, because .* durable=True"),
    (program("Shop", good="name -> amount: int"), r"has rows only in item, order, which shop\.Shop does not declare"),
]


def test_each_kind_of_orphan_table_is_refused_without_a_node() -> None:
    store = NodelessLife(MemoryStore())
    store.run(Shop, **BOTH)
    for later, refusal in EMPTY_BY_MISTAKE:
        with pytest.raises(StoreError, match=f"(?s){refusal}"):
            store.run(later)
    assert store.run(program("Passing")) == {}
    assert store.run(program("Shop", book=BOOK, order=ORDER)) == {"book": set(), "order": ORDERS}


@pytest.mark.slow
@pytest.mark.parametrize(("later", "refusal"), EMPTY_BY_MISTAKE)
def test_a_table_does_not_start_empty_by_mistake(store: Any, later: type[Bloom], refusal: str) -> None:
    store.run(Shop, **BOTH)
    with pytest.raises(StoreError, match=f"(?s){refusal}"):
        store.run(later)
    assert store.run(Shop) == BOTH


@pytest.mark.slow
@pytest.mark.parametrize("members", [{"good": ITEM}, {"item": table(ITEM)}])
def test_the_refusal_says_how_to_discard_the_rows(store: Any, members: dict[str, Any]) -> None:
    store.run(Shop, **BOTH)
    store.run(program("Shop", order=ORDER, old=was("item"), discarding=discarding, **members))
    assert store.run(program("Shop", order=ORDER, **members))["order"] == ORDERS


@pytest.mark.slow
def test_a_table_that_is_merely_empty_is_no_renamed_one(store: Any) -> None:
    store.run(program("Shop", item=ITEM, offer=ITEM), item=ITEMS)
    assert not store.run(program("Shop", offer=ITEM)).get("offer")


@pytest.mark.slow
def test_a_program_without_durable_tables_leaves_a_store_as_it_was(store: Any) -> None:
    store.run(Shop, **BOTH)
    with suppress(StoreError):  # Only a file is refused.
        store.run(program("Passing", note=table("text")))
    assert store.run(Shop) == BOTH


def test_a_server_refuses_to_start_without_the_subclass_that_wrote_its_store() -> None:
    server, store = program("Server", item=ITEM, __misses_subclasses__=True), NodelessLife(MemoryStore())
    store.run(server, item=ITEMS)
    assert store.run(program("WithQuotas", server)) == {"item": ITEMS}
    with pytest.raises(StoreError, match="was last used with WithQuotas, which this program lacks"):
        store.run(server)


def test_a_module_s_own_param_of_that_name_is_its_param() -> None:
    inner = program("Inner", was=param(1), item=ITEM)
    assert program("Outer", inner=module(inner, was=5))().inner.was == 5
