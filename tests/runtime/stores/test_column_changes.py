"""A durable table may gain columns, take more values than before, and have its types written in another way."""

from __future__ import annotations

import enum
import sqlite3
import typing
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, FrozenSet, Literal, Optional, Tuple, Union  # noqa: UP035  # as people write them
from uuid import UUID

import pytest
from hypothesis import HealthCheck, assume, given, settings
from hypothesis import strategies as st

from bloompy import Bloom, Node, Row, interface, key, rule, table
from bloompy.errors import StoreError, UsageError
from bloompy.runtime.stores import MemoryStore
from bloompy.runtime.stores.migration.schema_changes import plan_migration
from bloompy.runtime.stores.migration.type_parser import plain_text, stored_schema
from bloompy.runtime.stores.migration.type_widening import can_hold
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import Schema, parse_schema
from bloompy.values.frozen_mappings import frozendict
from tests.runtime.stores.files import to_former
from tests.runtime.stores.lives import NodelessLife, life, nodeless_lives
from tests.texts import any_text


class Colour(enum.Enum):
    RED = "red"
    BLUE = "blue"


class Size(enum.Enum):
    S = 1


@dataclass(frozen=True)
class Point:
    x: int


class colours:
    """Stands for a module."""

    Colour = Colour


C = Colour
Name, Prices = str, tuple[int, ...] | None


@rule
def deleting(self):
    self.item <- self.gone


def shop(schema: Any, **options: Any) -> type[Bloom]:
    return type("Shop", (Bloom,), {"item": table(schema, durable=True, **options)})


@pytest.mark.slow
def test_old_rows_get_the_value_of_a_new_column(store: Any) -> None:
    store.run(shop("name -> price: int"), item={("bread", 3)})
    with pytest.raises(StoreError, match=r"(?s)was stored as 'name -> price: int', but the program declares 'name -> .*added={'taxed': …}"):
        store.run(shop("name -> price: int, taxed: bool"))
    later = shop("name, size: str -> currency: str, price: int", added={"currency": "EUR", "size": "M"})
    assert store.run(later, item={("wine", "L", "CHF", 9)}) == {"item": {("bread", "M", "EUR", 3), ("wine", "L", "CHF", 9)}}
    last = shop("name, size: str -> currency: str, price: int, taxed: bool", added={"currency": "USD", "size": "S", "taxed": False})
    for _ in range(2):
        assert store.run(last) == {"item": {("bread", "M", "EUR", 3, False), ("wine", "L", "CHF", 9, False)}}


WIDER = [  # and all others below, without a store
    ("int", "float", 3, 3.0),
    ("int", "object", 2**80, 2**80),
    ("tuple[int, ...]", "tuple[float, ...]", (1, 2), (1.0, 2.0)),
    ("frozenset[Colour]", "frozenset[Colour] | None", frozenset({Colour.RED}), frozenset({Colour.RED})),
    ("Literal['a', 'b']", "Literal['b', 'a', 'c']", "a", "a"),
    ("Decimal", "Decimal | int", Decimal("1.5"), Decimal("1.5")),
]
SAME = [  # written in another way
    ("Optional[int]", "int | None", 3),
    ("None | int", "typing.Optional[int]", None),
    ("Union[int, str]", "str | int", "a"),
    ("Tuple[int, ...]", "tuple[int, ...]", (1,)),
    ("typing.FrozenSet[str]", "frozenset[str]", frozenset({"a"})),
    ("Colour", "colours.Colour", Colour.RED),
    ("colours.Colour | None", "Optional[Colour]", Colour.RED),
    ("tuple[C, ...]", "tuple[Colour, ...]", (Colour.RED,)),
    ("typing.Any", "object", (1, "a")),
    ("date", "date", date(2026, 12, 19)),
    ("Literal['a','b']", 'typing.Literal["a", "b"]', "a"),
    ("Prices", "tuple[int, ...] | None", (1, 2)),
]


@pytest.mark.slow
def test_a_type_may_become_wider_or_be_written_in_another_way(tmp_path: Path) -> None:
    cases = [*WIDER, *((old, new, value, value) for old, new, value in SAME)]

    def shop_of(types: list[str]) -> type[Bloom]:
        """With two tables for each type: one has it as a value, the other as its key."""
        values = {f"value{no}": table(f"name -> it: {it}", durable=True) for no, it in enumerate(types)}
        return type("Shop", (Bloom,), values | {f"key{no}": table(f"it: {it} -> name", durable=True) for no, it in enumerate(types)})

    rows = {f"value{no}": {("x", value)} for no, (_, _, value, _) in enumerate(cases)}
    rows |= {f"key{no}": {(value, "x")} for no, (_, _, value, _) in enumerate(cases)}
    for store in (life("file", tmp_path), life("memory", tmp_path)):
        store.run(shop_of([old for old, _, _, _ in cases]), **rows)
        for _ in range(2):
            held = store.run(shop_of([new for _, new, _, _ in cases]))
            for no, (old, new, _, found) in enumerate(cases):
                assert (held[f"value{no}"], held[f"key{no}"]) == ({("x", found)}, {(found, "x")}), f"{old} became {new}"
                assert [type(row[0]) for row in held[f"key{no}"]] == [type(found)], f"{old} became {new}"


REFUSED = [
    *[(f"k -> it: {old}", f"k -> it: {new}") for old, new in [
        ("int | None", "int"), ("float", "int"), ("int", "str"), ("int", "bool"), ("bool", "int"), ("object", "int"),
        ("Colour", "object"), ("Colour", "int"),
        ("Decimal", "float"), ("tuple[int, ...]", "tuple[int, int]"), ("tuple[int, int]", "tuple[int]"), ("tuple[int]", "frozenset[int]"),
        ("Literal['a', 'b']", "Literal['a']"), ("date", "str"), ("str", "lset"), ("Prices", "int | None"),
        ("lset", "object"), ("lmax", "object"), ("lmax", "lmin"),
    ]],
    ("k -> a, b", "k -> a"), ("k -> a", "k, a"), ("k, a", "k -> a"), ("k -> a", "k -> b"), ("k -> a", "k -> a: int"),
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new"), REFUSED)
def test_what_may_not_fit_is_refused_whatever_the_rows_are(old: str, new: str, tmp_path: Path) -> None:
    for store in (life("file", tmp_path), life("memory", tmp_path)):
        store.run(shop(old))
        with pytest.raises(StoreError, match="(?s)table 'item' was stored as.*@migration"):
            store.run(shop(new))


def test_each_change_that_may_not_fit_is_refused_without_a_node() -> None:
    for old, new in REFUSED:
        store = NodelessLife(MemoryStore())
        store.run(shop(old))
        with pytest.raises(StoreError, match="(?s)table 'item' was stored as.*declare it as it was") as refusal:
            store.run(shop(new))
        assert "added=" not in refusal.value.hint


def test_each_wider_or_respelled_type_keeps_its_values_without_a_node() -> None:
    for old, new, value, converted in [*WIDER, *((old, new, value, value) for old, new, value in SAME)]:
        store = NodelessLife(MemoryStore())
        store.run(shop(f"it: {old}"), item=[(value,)])
        assert repr(store.run(shop(f"it: {new}"))) == repr({"item": {(converted,)}}), f"{old} became {new}"


@dataclass(frozen=True)
class RaisedPoint(Point):
    height: int


def test_a_type_is_wider_only_if_it_has_all_values_of_the_other() -> None:
    wider_and_narrower = [
        (float, int), (int | None, int), (int | str | None, int | None), (Any, int), (object, tuple[int, str]), (Point, RaisedPoint),
        (str, Literal["a"]), (Literal["a", "b"] | None, Literal["a", None]), (tuple, tuple[int, ...]), (frozenset[float], frozenset[int]),
        (tuple[int, ...], tuple[int, int]), (tuple[float, str], tuple[int, str]), (frozendict[str, float], frozendict[str, int]),
    ]  # fmt: skip
    unrelated = [
        (int, bool), (Literal[1], Literal[True]), (Any, Colour), (Point, Size), (tuple[int], tuple[int, int]),
        (tuple[int, ...], frozenset[int]), (tuple[int, ...], tuple[int, str]), (frozendict[str, int], tuple[str, int]),
    ]  # fmt: skip
    for wider, narrower in wider_and_narrower:
        assert (can_hold(wider, narrower), can_hold(narrower, wider)) == (True, False), (wider, narrower)
    for one, other in unrelated:
        assert (can_hold(one, other), can_hold(other, one)) == (False, False), (one, other)


def test_a_schema_as_text_and_as_a_class_are_one(store: Any) -> None:
    @dataclass(frozen=True)
    class Length:
        cm: int

    class Item(Row):
        name: str = key()
        size: Length | None
        colour: Optional[Colour]  # noqa: UP045  # Python writes it with the module's name, and each version in its own way
        tags: FrozenSet[str]  # noqa: UP006

    rows = {("x", Length(3), Colour.RED, frozenset("a"))}
    store.run(shop(Item), item=rows)
    assert store.run(shop("name: str -> size: Length | None, colour: Colour | None, tags: frozenset[str]")) == {"item": rows}


@pytest.mark.parametrize("kind", ["file", "simulated"])  # in memory, values keep their classes
def test_a_class_that_was_renamed_is_the_one_that_is_left(kind: str, tmp_path: Path) -> None:
    store = life(kind, tmp_path)
    store.run(shop("at: Point -> colour: Colour"), item={(Point(1), Colour.RED), (Point(2), Colour.RED)})

    @dataclass(frozen=True)
    class Place:
        x: int

    later = table("at: Place -> colour: Colour", durable=True)
    store.run(type("Shop", (Bloom,), {"item": later, "gone": interface.input("at"), "rules": deleting}), gone={Place(1)})
    assert store.run(type("Shop", (Bloom,), {"item": later})) == {"item": {(Place(2), Colour.RED)}}


def test_text_in_a_file_is_never_run(tmp_path: Path) -> None:
    store = life("file", tmp_path)
    store.run(shop("name"), item={("x",)})
    with sqlite3.connect(tmp_path / "state.db") as file:
        file.execute("UPDATE collections SET schema = ?", (f"name: __import__('os').mkdir({str(tmp_path / 'run')!r})",))
    file.close()
    to_former(tmp_path / "state.db")  # today's form knows that this is not what was written
    with pytest.raises(StoreError, match="was stored as"):
        store.run(shop("name"))
    assert not (tmp_path / "run").exists()


# --- whatever the types and the value ---------------------------------------------------------------------------

SCOPE = {"Colour": Colour, "Size": Size, "date": date, "datetime": datetime, "Decimal": Decimal, "UUID": UUID, "Literal": typing.Literal}
ATOMS: dict[str, st.SearchStrategy[Any]] = {
    "int": st.integers(),
    "float": st.floats(allow_nan=False),
    "str": any_text(max_size=3),
    "bytes": st.binary(max_size=3),
    "bool": st.booleans(),
    "None": st.none(),
    "Literal['a', 1, None]": st.sampled_from(["a", 1, None]),
    "Literal[True]": st.just(True),
    "Colour": st.sampled_from(Colour),
    "Size": st.just(Size.S),
    "date": st.dates(),
    "datetime": st.datetimes(),
    "Decimal": st.decimals(allow_nan=False),
    "UUID": st.uuids(),
    "tuple": st.lists(st.integers() | any_text(max_size=2), max_size=2).map(tuple),
    "frozenset": st.frozensets(st.integers() | any_text(max_size=2), max_size=2),
}
Typed = tuple[str, st.SearchStrategy[Any]]


def larger(inner: st.SearchStrategy[Typed]) -> st.SearchStrategy[Typed]:
    """Types made of others, each with its values."""
    return st.one_of(
        st.tuples(inner, inner).map(lambda two: (f"{two[0][0]} | {two[1][0]}", two[0][1] | two[1][1])),
        inner.map(lambda one: (f"tuple[{one[0]}, ...]", st.lists(one[1], max_size=2).map(tuple))),
        st.tuples(inner, inner).map(lambda two: (f"tuple[{two[0][0]}, {two[1][0]}]", st.tuples(two[0][1], two[1][1]))),
        inner.map(lambda one: (f"frozenset[{one[0]}]", st.frozensets(one[1], max_size=2))),
    )


TYPES = st.recursive(st.sampled_from(sorted(ATOMS.items())), larger, max_leaves=3)


def schema(text: str) -> Schema:
    return parse_schema(text, lambda written: eval(written, dict(SCOPE)))


def stored(of: Schema, row: tuple[Any, ...]) -> tuple[Any, ...]:
    """A row as it comes back from a store; types that no column may have are no case."""
    try:
        rows = RowCodec("t", of)
    except UsageError:
        assume(False)
        raise
    faults: list[Exception] = []
    encoded = rows.encode((row,))
    [found] = rows.decode(encoded, faults.append) or [faults]
    return tuple(found)


def test_a_large_integer_beside_a_date_comes_back() -> None:
    assert stored(schema("v: tuple[date, int]"), ((date.min, 2**64),)) == ((date.min, 2**64),)
    assert stored(schema("day: date, n: int"), (date.min, 2**64)) == (date.min, 2**64)


@pytest.mark.slow
@given(TYPES, TYPES, st.booleans(), st.data())
@settings(suppress_health_check=list(HealthCheck))  # most pairs of types have no value in common
def test_all_values_of_the_old_type_are_values_of_the_new_one(old: Typed, new: Typed, union: bool, data: st.DataObject) -> None:
    text = f"{old[0]} | {new[0]}" if union else new[0]
    assume("None | None" not in f"{text}, {old[0]}")  # which Python refuses
    then, now = schema(f"k -> v: {old[0]}"), schema(f"k -> v: {text}")
    assume(can_hold(now.columns[1].type, then.columns[1].type))
    row = ("k", data.draw(old[1]))
    kept = stored(then, then.check("t", row))
    assume(kept == row)
    change = plan_migration("here", "t", str(then), now, {})
    try:
        found = change.row(kept)
    except StoreError as error:  # an integer that no float equals
        assert "would not be equal" in error.message or "too large" in error.message
        return
    assert found == row
    assert stored(now, found) == row


@pytest.mark.slow
@given(TYPES)
def test_a_type_is_read_from_its_text_as_python_reads_it(typed: Typed) -> None:
    assume("None | None" not in typed[0])
    declared = schema(f"k: {typed[0]}")
    other = schema(", ".join(f"{name.lower()}_: {name}" for name in ("Colour", "Size")))
    found = stored_schema(str(declared), other).columns[0].type
    assert found == declared.columns[0].type
    assert can_hold(found, declared.columns[0].type)
    assert stored_schema(plain_text(declared), other).columns[0].type == found


_ = (Literal, Tuple, Union, Name)  # noqa: UP006  # named in the texts above


def with_columns(names: str) -> type[Bloom]:
    """Return a program whose table has one column for each letter. The column k is the key, and n is new."""
    row_class = type(Row)("Letters", (Row,), {"__annotations__": dict.fromkeys(names, str), "k": key(), "__module__": __name__})

    class Lettered(Bloom):
        letters = table(row_class, durable=True, added={"n": "n"} if "n" in names else {})

    return Lettered


@pytest.mark.slow
@pytest.mark.parametrize("before", ["kab", "akb", "abk"])
@pytest.mark.parametrize("after", ["kab", "akb", "bak", "kabn", "nakb"])
def test_values_stay_in_their_columns_wherever_the_key_is(tmp_path: Path, before: str, after: str) -> None:
    with Node(with_columns(before)(), store=tmp_path / "s.db") as node:
        node.program.letters.insert(tuple(before))
    with Node(with_columns(after)(), store=tmp_path / "s.db") as node:
        assert list(node.program.letters) == [tuple(after)]


def test_a_store_follows_its_columns_through_several_orders(tmp_path: Path) -> None:
    versions = {names: with_columns(names) for names in ("akb", "abk", "kab", "nbka")}
    for store in nodeless_lives(tmp_path / "state.db"):
        store.run(versions["akb"], letters=[tuple("akb")])
        for names, version in versions.items():
            assert store.run(version) == {"letters": {tuple(names)}}


def test_a_store_that_has_not_noted_where_the_key_is_refuses_to_guess(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Node(with_columns("akb")(), store=tmp_path / "s.db") as node:
        node.program.letters.insert(tuple("akb"))
    monkeypatch.setattr("bloompy.runtime.stores.migration.table_renames.note_about", lambda *arguments: None)
    with pytest.raises(StoreError, match="does not know the order"), Node(with_columns("akbn")(), store=tmp_path / "s.db"):
        pass
