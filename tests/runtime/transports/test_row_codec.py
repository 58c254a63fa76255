"""Values and rows as bytes: what goes in comes out, of the same types, and nothing else gets in."""

from __future__ import annotations

import datetime
import decimal
import enum
import math
import uuid
from dataclasses import dataclass
from typing import Any, Literal  # noqa: F401  # Literal stands in a schema

import attrs
import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.msgpack import Ext

from bloompy import frozendict, lattice
from bloompy.errors import RowError, UsageError, WireError
from bloompy.lattices import GREATEST, LEAST, Bag, Map
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.runtime.transports.value_codec import ENCODER, NESTING_LIMIT, pack, unpack
from bloompy.schema import Schema, parse_schema
from tests.texts import any_text

# --- values of columns without a type ---------------------------------------------------------------------------


def through_the_wire(value: Any) -> Any:
    return unpack(msgspec.msgpack.decode(ENCODER.encode(pack(value))))


def shape(value: Any) -> Any:
    """A value with all its types: 1, 1.0 and True are equal in Python."""
    if isinstance(value, tuple | frozenset):
        return type(value), type(value)(map(shape, value))
    return type(value), repr(value)


SCALARS = st.none() | st.booleans() | st.integers() | st.integers(-(2**200), 2**200) | st.floats(allow_nan=False) | any_text() | st.binary()


@pytest.mark.slow
@given(st.recursive(SCALARS, lambda inner: st.lists(inner).map(tuple) | st.frozensets(inner), max_leaves=20))
def test_a_value_comes_back_as_it_was(value: Any) -> None:
    assert shape(through_the_wire(value)) == shape(value)


@given(st.frozensets(any_text()))
def test_equal_sets_are_equal_bytes(value: frozenset[str]) -> None:
    assert ENCODER.encode(pack(value)) == ENCODER.encode(pack(frozenset(sorted(value, reverse=True))))


class Colour(enum.Enum):
    RED = "red"
    BLUE = "blue"


class Name(str):
    pass


@pytest.mark.parametrize("value", [[1], {1: 2}, {1}, Colour.RED, Name("a"), object(), 1j, bytearray(b"a")])
def test_other_types_are_refused(value: Any) -> None:
    with pytest.raises(WireError, match="(?s)cannot be sent or stored.*declare the column's type"):
        pack(value)


def test_nesting_and_integers_have_bounds() -> None:
    deep: Any = 1
    for _ in range(NESTING_LIMIT):
        deep = (deep,)
    assert through_the_wire(deep) == deep
    assert through_the_wire(-(2**8000)) == -(2**8000)
    tuples, sets = b"\x91" * (NESTING_LIMIT + 1) + b"\x01", b"\x01"
    for _ in range(NESTING_LIMIT + 2):
        sets = msgspec.msgpack.encode(Ext(1, b"\x91" + sets))
    with pytest.raises(WireError, match="nested deeper"):
        pack((deep,))
    for data in (tuples, sets):
        with pytest.raises(WireError, match="nested deeper"):
            unpack(msgspec.msgpack.decode(data))
    with pytest.raises(WireError, match="an integer of 40001 bits"):
        pack(2**40_000)


@pytest.mark.parametrize("foreign", [{"a": 1}, Ext(7, b""), Ext(1, b"\x01"), Ext(2, b"1" * 5000)])
def test_what_is_not_of_the_set_does_not_come_in(foreign: Any) -> None:
    with pytest.raises(WireError, match="not sent"):
        unpack(foreign)


# --- rows -------------------------------------------------------------------------------------------------------


@attrs.frozen
class Point:
    x: int
    y: int


@dataclass(frozen=True)
class Span:
    start: datetime.date
    parts: tuple[Point, ...]


@dataclass
class Loose:
    x: int


@attrs.frozen
class Anything:
    x: Any


@attrs.frozen
class Painted:
    colours: frozenset[Colour]


class lpoint(lattice.Lattice):
    """Points of which each coordinate only grows."""

    bottom = Point(0, 0)
    values = Point

    @staticmethod
    def merge(a: Point, b: Point) -> Point:
        return Point(max(a.x, b.x), max(a.y, b.y))


class lloose(lpoint):
    values = Loose


NAMES: dict[str, Any] = {**vars(__import__("builtins")), **lattice.NAMES, **globals()}


def schema(text: str) -> Schema:
    return parse_schema(text, lambda name: eval(name, NAMES))


def codec(text: str) -> RowCodec:
    return RowCodec("c", schema(text))


def decode(text: str, rows: Any) -> tuple[list[tuple[Any, ...]], list[Exception]]:
    """What a codec takes from a peer that sends anything it likes, and what it refuses."""
    faults: list[Exception] = []
    return codec(text).decode(rows if isinstance(rows, bytes) else msgspec.msgpack.encode(rows), faults.append), faults


TIME = datetime.datetime(2024, 5, 6, 7, 8, 9, tzinfo=datetime.UTC)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "row"),
    [
        ("a, b -> c", (1, ("x", (2.5, None)), frozenset({1, (2,)}))),
        ("a: int -> b: float, c: str, d: bytes, e: bool", (1, 2.0, "x", b"y", True)),
        ("a: int | None -> b: str | bytes | None", (None, b"x")),
        ("a: int, b: Colour", (2**70, Colour.RED)),
        ("a, b: uuid.UUID", (2**70, uuid.UUID(int=5))),
        ("a: tuple[int, ...] -> b: tuple[tuple[str, int], ...]", ((1, 2), (("x", 1),))),
        ("a: frozenset[int] -> b: tuple", (frozenset({1, 2}), (1, (2,)))),
        ("a: Literal['x', 1]", (1,)),
        ("a: Colour -> b: Point", (Colour.BLUE, Point(1, 2))),
        ("a: datetime.datetime -> b: datetime.date, c: datetime.timedelta", (TIME, TIME.date(), datetime.timedelta(seconds=5))),
        ("a: decimal.Decimal -> b: uuid.UUID", (decimal.Decimal("1.50"), uuid.UUID(int=5))),
        ("a: frozenset[Colour] -> b: frozenset[Point]", (frozenset(Colour), frozenset({Point(1, 2), Point(0, 3)}))),
        ("a: tuple[frozenset[Colour], int]", ((frozenset(Colour), 1),)),
        ("a: Span -> b: tuple[Colour, ...]", (Span(TIME.date(), (Point(1, 2),)), (Colour.RED,))),
        ("a: Painted -> b: Anything", (Painted(frozenset(Colour)), Anything((1, frozenset("x"))))),
        ("a: str | uuid.UUID -> b: str | uuid.UUID", (uuid.UUID(int=1), str(uuid.UUID(int=1)))),
        ("a: frozendict[int, Point]", (frozendict({1: Point(1, 2)}),)),
        ("a: frozenset[uuid.UUID]", (frozenset({uuid.UUID(int=1)}),)),
        ("k -> a: lmax, b: lmin, c: lbool, d: lset, e: lpset", ("x", 5, "y", True, frozenset({1, (2,)}), frozenset({1, 2.5}))),
        ("-> a: lmax, b: lmin", (LEAST, GREATEST)),
        ("-> a: lbag, b: lmap", (Bag(["a", 1, 1]), Map({"a": 1, 2: frozenset({3}), (4,): Map({True: Bag("x")})}))),
        ("-> a: lmap[lmin]", (Map({"a": GREATEST, "b": 3}, lattice.lmin),)),
        ("-> a: lpoint, b: lmap[lpoint]", (Point(1, 2), Map({}, lpoint))),
    ],
)
def test_a_row_comes_back_as_it_was(text: str, row: tuple[Any, ...]) -> None:
    (found,), faults = decode(text, codec(text).encode([row]))
    assert (found, faults) == (row, [])
    assert [type(value) for value in found] == [type(value) for value in row]
    assert [value.of for value in found if isinstance(value, Map)] == [value.of for value in row if isinstance(value, Map)]


def test_rows_as_values_travel_as_tuples_and_no_rows_are_rows_too() -> None:
    assert decode("a", codec("a").encode([(schema("x, y").row.make((1, 2)),)])) == ([((1, 2),)], [])
    assert decode("a", codec("a").encode([])) == ([], [])


def test_equal_maps_and_bags_are_equal_bytes() -> None:
    one, other = (Map({"a": 1, "b": 2}), Bag("aab")), (Map({"b": 2, "a": 1}), Bag("baa"))
    assert codec("-> m: lmap, b: lbag").encode([one]) == codec("-> m: lmap, b: lbag").encode([other])


@pytest.mark.parametrize("text", ["list", "dict", "complex", "Loose", "tuple[Loose, ...]", "frozendict[int, list]", "lloose"])
def test_a_type_that_cannot_be_sent_is_named(text: str) -> None:
    with pytest.raises(UsageError, match=r"column 'a' of 'c' has type .*cannot be sent") as caught:
        codec(f"-> a: {text}")
    assert caught.value.code == "BLM306"


@pytest.mark.parametrize(
    ("text", "row", "message"),
    [
        ("a: Anything", (Anything(Colour.RED),), "(?s)c.a: a value of type Colour cannot be sent.*name Colour or a base class"),
        ("a", (Colour.RED,), "type Colour cannot be sent"),
        *[("a: str -> b", row, "surrogates") for row in [("\ud800", 1), ("k", "\ud800"), ("k", ("\ud800",)), ("k", frozenset(["\ud800"]))]],
    ],
)
def test_a_value_that_cannot_be_sent_is_named(text: str, row: tuple[Any, ...], message: str) -> None:
    with pytest.raises(WireError, match=message):
        codec(text).encode([row])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "right", "wrong"),
    [
        *[("a: int -> b: str", [2, "x"], wrong) for wrong in [
            [1], [1, "x", 2], ["1", "x"], [True, "x"], [1.0, "x"], [None, "x"], 5, {"a": 1, "b": "x"}
        ]],
        ("a: float -> b: str", [2.0, "x"], [math.nan, "x"]),
        ("a -> b", [2, "x"], [math.nan, "x"]),
        ("a: int -> b", [2, "x"], [1, {"x": 1}]),
        ("a: int -> b: Colour", [2, "red"], [1, "green"]),
        ("a: int -> b: Point", [2, {"x": 1, "y": 2}], [1, {"x": 1}]),
        ("a: int -> b: tuple[int, ...]", [2, (1,)], [1, ["x"]]),
        *[("-> m: lmap, b: lbag", [Ext(3, b"\x90"), Ext(4, b"\x90")], [Ext(code, inside), Ext(code, inside)])
          for code in (3, 4) for inside in (b"\x01", b"\x91\x01", b"\x91\x91\x01", b"\x91\x92\x01\xc0")],
        *[("a: Literal['x', 1]", [1], [Ext(2, b"\x7f" * size)]) for size in (1024, 1025)],  # around the largest integer that can be shown
    ],
)  # fmt: skip
def test_a_row_that_does_not_fit_is_refused_alone(text: str, right: Any, wrong: Any) -> None:
    rows, faults = decode(text, [right, wrong, right])
    assert (len(rows), len(faults)) == (2, 1)
    assert isinstance(faults[0], WireError | RowError | msgspec.ValidationError)
    assert str(faults[0])


@pytest.mark.parametrize("data", [b"", b"\xc1", b"\x92\x91", b"\xdd\xff\xff\xff\xff", b"\x91" * 100_000, b"\x91\x91\xa1\xff"])
def test_malformed_bytes_are_refused(data: bytes) -> None:
    for text in ("a", "a: int", "a: str", "a: tuple"):
        rows, faults = decode(text, data)
        assert (rows, len(faults)) == ([], 1)
