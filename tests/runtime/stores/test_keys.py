"""Keys of stored rows: equal in Python is equal in the store, and nothing else is."""

from __future__ import annotations

import enum
import math
import sqlite3
from contextlib import closing
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from itertools import product
from pathlib import Path
from typing import Any, NamedTuple
from uuid import UUID
from zlib import crc32

import msgspec
import pytest
from attrs import field as attrs_field
from attrs import frozen
from hypothesis import given
from hypothesis import strategies as st

from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.errors import StoreError, WireError
from bloompy.lattices import GREATEST, Bag, Map
from bloompy.runtime.stores.canonical_key_bytes import key_bytes, new_key_bytes
from bloompy.runtime.stores.embedded import EmbeddedStore
from bloompy.runtime.stores.migration import catalog
from bloompy.runtime.stores.migration.class_keys import key_repairs
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import Schema, parse_schema
from tests.runtime.stores.files import commit, opened, to_former

ANY = parse_schema("key -> value", {}.__getitem__)


Plain = enum.Enum("Plain", {"ONE": 1, "TWO": 2})  # whose members are equal to nothing else, 1 and 1.0 included
Size = enum.Enum("Size", {"ONE": 1})
Word = enum.Enum("Word", {"ONE": "one"})
Number = enum.IntEnum("Number", {"ONE": 1, "TWO": 2})
Text = enum.StrEnum("Text", {"ONE": "one"})
Old = enum.Enum("Old", {"ONE": "one"}, type=str)  # a StrEnum as it was written before there were any
Way = enum.IntFlag("Way", {"IN": 1, "OUT": 2})
class Pair(NamedTuple):
    x: Any
    y: Any  # equal to a tuple
Struct = msgspec.defstruct("Struct", [("x", Any), ("y", int, 0)], frozen=True)
One = msgspec.defstruct("One", [("x", Any)], frozen=True, tag="one")
Other = msgspec.defstruct("Other", [("x", Any)], frozen=True, tag="other")


@frozen
class Point:
    x: Any
    name: str = attrs_field(default="", eq=str.lower)
    note: str = attrs_field(default="", eq=False)


@dataclass(frozen=True)
class Price:
    amount: Any
    note: str = field(default="", compare=False)


@dataclass(frozen=True)
class Cost:
    amount: Any


@dataclass(frozen=True, eq=False)
class Offer(Price):
    seller: str = ""  # The inherited == ignores this field.


LARGE = 2**80
EAST, ODD = timezone(timedelta(hours=5, minutes=30)), timezone(timedelta(hours=1, seconds=30))
SCALARS: list[Any] = [
    None, False, True, 0, 1, 2, 3, 0.0, -0.0, 1.0, 1.5, 0.1, -1.5, 1e300, 5e-324, math.inf, -math.inf, GREATEST,
    LARGE, float(LARGE), LARGE + 1, Decimal(0), Decimal("-0"), Decimal("0E9"), Decimal(1), Decimal("1.0"), Decimal("1.5"),
    Decimal("1.50"), Decimal("-1.5"), Decimal("0.1"), Decimal(0.1),
    Decimal(LARGE), Decimal(LARGE + 1), Decimal("1E300"), Decimal(1e300), Decimal(5e-324), Decimal("1E-400"), Decimal("1E+400"), 10**400,
    Decimal("Infinity"), Decimal("-Infinity"), Decimal("1E+999999"), Decimal("1E-999999"),
    Plain.ONE, Plain.TWO, Word.ONE, Number.ONE, Number.TWO, Text.ONE, Old.ONE, Way.IN, Way.IN | Way.OUT, "one", "", b"", b"one",
    date(2020, 1, 1), datetime(2020, 1, 1), datetime(2020, 1, 1, tzinfo=UTC), datetime(2020, 1, 1, 5, 30, tzinfo=EAST),
    datetime(2020, 1, 1, 1, 0, 30, tzinfo=ODD), datetime.max.replace(tzinfo=timezone(timedelta(hours=-1))),
    datetime.min.replace(tzinfo=EAST), time(12), time(12, tzinfo=UTC), time(17, 30, tzinfo=EAST), time(13, 0, 30, tzinfo=ODD),
    time(1, tzinfo=EAST), time(12, 0, 0, 1, tzinfo=UTC),
    timedelta(days=1), timedelta(hours=24), UUID(int=1), UUID(int=2),
]  # fmt: skip
NUMBERS = [0, 1, 1.0, Decimal(1), Number.ONE, Plain.ONE, 1.5, Decimal("1.5")]
NESTED: list[Any] = [
    make(one)
    for one in NUMBERS
    for make in (
        lambda x: (x,), lambda x: (x, 1), lambda x: Pair(x, 1), lambda x: ((x,),), lambda x: frozenset({x}), lambda x: frozenset({x, 1}),
        lambda x: (frozenset({x, 2}),), lambda x: Bag([x]), lambda x: Bag([x, x]), Point, lambda x: Point(x, "A"),
        lambda x: Point(x, "a", "b"), Price, lambda x: Price(x, "b"), Struct, One, Other, lambda x: (Price(x),),
    )
]  # fmt: skip
MAPS = [Map({"a": 1}), Map({"a": 1.0}), Map({"a": 2}), Map({1: 1}), Map({1.0: True}), (), frozenset(), Map(), Bag(), frozenset({("a", 1)})]


def bytes_of(key: Any) -> bytes:
    return key_bytes("t", ANY, key)


def test_all_pairs_are_equal_bytes_where_they_are_equal() -> None:
    """Only the values of one column have to differ, and no column takes a date and a text, or a Price and a Struct."""
    values = [(value, bytes_of(value)) for value in (*SCALARS, *NESTED, *MAPS)]
    wrong = [(one, other) for (one, data), (other, more) in product(values, values) if (one == other) != (data == more)]
    assert not wrong
    assert all(hash(one) == hash(other) for (one, data), (other, more) in product(values, values) if data == more)


def test_a_field_that_an_inherited_equality_ignores_is_no_part_of_the_key() -> None:
    assert bytes_of(Offer(1, seller="a")) == bytes_of(Offer(1, seller="b")) != bytes_of(Offer(2))


numbers = st.one_of(
    st.integers(), st.integers(-9, 9), st.booleans(),
    st.floats(allow_nan=False), st.floats(width=16, allow_nan=False), st.decimals(allow_nan=False),
)


@given(numbers, numbers)
def test_numbers_of_all_types_are_one_key_where_they_are_equal(one: Any, other: Any) -> None:
    same = [kind(value) for value in (one, other) for kind in (float, Decimal, lambda x: Decimal(str(+x))) if abs(value) < 1e300]
    values = [one, other, *same]
    for first, second in product(values, values):
        assert (bytes_of(first) == bytes_of(second)) == (first == second), f"{first!r} and {second!r}"


def test_sets_of_enums_are_the_same_bytes_in_every_process() -> None:
    [members] = msgspec.msgpack.decode(bytes_of(frozenset({Word.ONE, *Plain})))
    found = [msgspec.msgpack.decode(member.data) for member in msgspec.msgpack.decode(members.data)]
    assert found == [1, 2, "one"]  # by their bytes, whatever the hash seed


@pytest.mark.parametrize("value", [object(), (1, object()), frozenset({object()}), 2**9000, "half a surrogate pair: \ud800"])
def test_what_cannot_be_stored_is_named(value: Any) -> None:
    with pytest.raises(WireError, match=r"cannot be (sent or )?stored"):
        bytes_of(value)


@pytest.mark.parametrize("key", [math.nan, Decimal("NaN"), (1, (math.nan,)), frozenset({math.nan}), Price(math.nan), Map({math.nan: 1})])
def test_a_new_key_with_nan_anywhere_in_it_is_refused(key: Any) -> None:
    with pytest.raises(WireError, match="has NaN in it"):
        new_key_bytes("t", ANY, (key, 1))
    assert new_key_bytes("t", ANY, (1.5, key)) == bytes_of(1.5)


def test_keys_of_different_classes_differ_in_a_column_that_allows_both() -> None:
    names = {"Plain": Plain, "Size": Size, "Price": Price, "Cost": Cost, "date": date, "Decimal": Decimal}
    for column_type, keys in {
        "Plain | Size": [Plain.ONE, Size.ONE],
        "Price | Cost": [Price(1), Cost(1)],
        "tuple[Price | Cost, ...]": [(Price(1),), (Cost(1),)],
        "date | str": [date(2020, 1, 1), "2020-01-01"],
        "Decimal | str": [Decimal("0.1"), "0.1"],
    }.items():
        schema = parse_schema(f"key: {column_type}", lambda text: eval(text, names))
        assert len({key_bytes("t", schema, key) for key in keys}) == 2, column_type


@dataclass(frozen=True)
class Box[Item]:
    amount: Item


def test_a_key_lacks_the_name_of_its_class_if_its_column_allows_no_other() -> None:
    for column_type, key in [(Price, Price(1)), (Box[int], Box(1)), (Plain | None, Plain.ONE), (date, date(2020, 1, 1))]:
        assert key_bytes("t", parse_schema("key: T", {"T": column_type}.__getitem__), key) == bytes_of(key), column_type


def test_a_class_that_makes_two_stored_keys_equal_is_refused(tmp_path: Path) -> None:
    @dataclass(frozen=True)
    class Before:
        amount: int
        note: str

    def tables(key_class: type) -> dict[str, Schema]:
        return {"data": parse_schema("key: T -> value", {"T": key_class}.__getitem__)}

    with closing(opened(tmp_path / "state.db", tables(Before))) as store:
        commit(store, data=[(Before(1, "a"), 1), (Before(1, "b"), 2)])
    with pytest.raises(StoreError, match="a class has changed, so that two rows of 'data' have the key"):
        opened(tmp_path / "state.db", tables(Price))
    schema = tables(Price)["data"]
    row = RowCodec("data", schema).encode([(Price(1), 1)])
    current, outdated = (key_bytes("data", schema, Price(1)), row, 0), (then("outdated"), row, 0)
    with pytest.raises(StoreError, match="two rows of 'data' have the key"):
        key_repairs("state.db", "data", schema, [current, outdated])


@pytest.mark.slow
@pytest.mark.parametrize("age", ["current", "0.2.0", "format 2"])
@pytest.mark.parametrize("value_type", ["int", "int | str"], ids=["same columns", "widened column"])
@pytest.mark.parametrize("key_type", ["T", "tuple[T, ...]"])
def test_no_store_loses_a_row_to_a_class_without_one_of_its_fields(tmp_path, monkeypatch, age, value_type, key_type):
    @dataclass(frozen=True)
    class Before:
        amount: int
        note: str = ""

    @dataclass(frozen=True)
    class After:
        amount: int

    def tables(key_class: type, value: str) -> dict[str, Schema]:
        return {"data": parse_schema(f"key: {key_type} -> value: {value}", lambda text: eval(text, {"T": key_class}))}

    path = tmp_path / "state.db"
    rows = [(key if key_type == "T" else (key,), 1) for key in (Before(1, "a"), Before(1, "b"))]
    with monkeypatch.context() as patch:
        if age != "current":
            patch.setattr(catalog, "version", lambda: "0.2.0")
        store = opened(path, tables(Before, "int"))
    with closing(store):
        commit(store, data=rows)
    if age == "format 2":
        to_former(path)
    with pytest.raises(StoreError, match=r"(?s)two rows of 'data' have the key.*add 'note' to the class"):
        opened(path, tables(After, value_type))
    with closing(opened(path, tables(Before, value_type))) as store:
        assert set(store.load()["data"]) == set(rows)


@pytest.mark.parametrize("current", [0, 1, None])
def test_of_two_twins_the_one_stays_that_the_earlier_release_loaded(current: int | None) -> None:
    schema = parse_schema("key: T -> value", {"T": Price}.__getitem__)
    key = key_bytes("data", schema, Price(1))
    rows = [RowCodec("data", schema).encode([(Price(1), value)]) for value in range(2)]
    stored = {key if position == current else then(position): row for position, row in enumerate(rows)}
    repairs = key_repairs("state.db", "data", schema, [(*item, 0) for item in stored.items()], may_have_twins=True)
    assert {key: row for key, row in (stored | repairs).items() if row is not None} == {key: rows[1]}


def test_equal_numbers_are_one_key_in_a_column_of_several_types() -> None:
    schema = parse_schema("key: int | float | Decimal | str", lambda text: eval(text, {"Decimal": Decimal}))
    for keys in ([1, 1.0, Decimal("1.00")], [1.5, Decimal("1.5")], [LARGE, Decimal(LARGE)]):
        assert len({key_bytes("t", schema, key) for key in keys}) == 1, keys


# --- stores of earlier versions ---------------------------------------------------------------------------------

TYPES = {"float": float, "Decimal": Decimal, "Plain": Plain, "Price": Price, "int": int}
TABLES = {"price": parse_schema("amount: float | Decimal -> no: int", lambda text: eval(text, TYPES))}
ROWS = RowCodec("price", TABLES["price"])
HALF, HALF_THEN = 1.5, Decimal("1.5")


def then(key: Any) -> bytes:
    """A key as versions wrote it whose Decimals were texts."""
    return msgspec.msgpack.encode([key])


def earlier(path: Path, placed: list[tuple[Any, int]], appended: list[tuple[Any, int | None]]) -> None:
    """A store of such a version: rows in their places, then changes that a crash has left in its log."""
    opened(path, TABLES).close()
    to_former(path)
    with sqlite3.connect(path) as file:
        [(number,)] = file.execute("SELECT id FROM collections").fetchall()
        for key, value in placed:
            row = ROWS.encode([(key, value)])
            file.execute("INSERT INTO rows VALUES (?, ?, ?, ?)", (number, then(key), row, crc32(row, crc32(then(key)))))
        for turn, (key, changed) in enumerate(appended):
            data = msgspec.msgpack.encode([(number, then(key), None if changed is None else ROWS.encode([(key, changed)]))])
            file.execute("INSERT INTO changes VALUES (?, ?, ?)", (turn, data, crc32(data)))
        file.execute("PRAGMA user_version = 2")
    file.close()


@pytest.mark.parametrize(
    ("placed", "appended", "wanted"),
    [
        ([(HALF_THEN, 1), (HALF, 2)], [], {HALF: 2}),  # as the earlier version read them: nothing tells which is the later
        pytest.param([(HALF, 1), (0.25, 3)], [(HALF_THEN, 2)], {HALF: 2, 0.25: 3}, marks=pytest.mark.slow),
        ([(HALF_THEN, 1)], [(HALF, 2), (HALF_THEN, 3)], {HALF: 3}),
        ([(HALF, 1), (0.25, 3)], [(HALF_THEN, None)], {0.25: 3}),
        pytest.param([(HALF_THEN, 1)], [(HALF, 2), (HALF_THEN, None), (HALF, None), (HALF_THEN, 5)], {HALF: 5}, marks=pytest.mark.slow),
        pytest.param([(HALF_THEN, 1), (HALF, 2)], [(HALF, None)], {}, marks=pytest.mark.slow),
        pytest.param([(Decimal("0.1"), 1), (0.1, 2), (Decimal(3), 3), (-2.0, 4)], [(Decimal("0.2"), None)], {Decimal("0.1"): 1, 0.1: 2, 3: 3, -2: 4}, marks=pytest.mark.slow),
    ],
)
def test_keys_of_earlier_versions_are_one_again(placed: Any, appended: Any, wanted: dict[Any, int], tmp_path: Path) -> None:
    """No row is there twice, and what is deleted from now on is found, whatever the type of its key."""
    earlier(path := tmp_path / "state.db", placed, appended)
    if not appended:
        opened(path, {"other": TABLES["price"]}).close()  # a program without the table leaves its keys to the next one
    store = EmbeddedStore(path)
    for found, gone in ((wanted, []), (wanted, [Decimal(key) for key in wanted]), ({}, [])):
        store.open(TABLES)
        rows = store.load()["price"]
        assert (len(rows), dict(rows)) == (len(found), found)
        store.write(DurableChanges(deleted={"price": gone}))
        store.sync()
        store.close()
