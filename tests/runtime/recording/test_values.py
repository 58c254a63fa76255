"""Values come back from a recording as they were, and reading one runs no code."""

from __future__ import annotations

import dataclasses
import datetime
import enum
import math
import pickle
import uuid
from decimal import Decimal
from fractions import Fraction
from pathlib import Path
from typing import Any, NamedTuple

import attrs
import msgspec
import pytest

from bloompy.errors import WireError
from bloompy.lattices import GREATEST, LEAST, Bag, Map, lmax
from bloompy.runtime.recording.values import Foreign, TooLarge, canonical_text, dumps, loads


class Colour(enum.IntEnum):
    RED = 1


class Pair(NamedTuple):
    a: int
    b: Any


@dataclasses.dataclass(frozen=True)
class Point:
    x: Any


@attrs.frozen
class Size:
    of: Any


class Tag(msgspec.Struct, frozen=True):
    text: str


VALUES = [
    None, True, 2**70, -1.5, math.inf, "ä\udc80", b"\0", (), frozenset({1, (2, 3)}), LEAST, GREATEST, 1j,
    Colour.RED, Pair(1, Colour.RED), Point(Size(frozenset({Tag("t")}))), Map({"k": 3}, lmax), Map({"k": frozenset({1})}), Bag("aab"),
    datetime.datetime(2026, 1, 2, 3, 4, tzinfo=datetime.UTC), datetime.date(2026, 1, 2), datetime.timedelta(seconds=1.5),
    Decimal("1.10"), Fraction(1, 3), uuid.UUID(int=7),
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("value", VALUES, ids=ascii)
def test_a_value_comes_back(value: Any) -> None:
    ((key, (found,)),) = loads(dumps({value: [value]})).items()
    assert (key, found, type(found), repr(found)) == (value, value, type(value), repr(value))


def test_many_values_of_each_kind_come_back() -> None:
    many = [[(value, frozenset({number})) for value in VALUES] for number in range(100)]
    assert loads(dumps(many)) == many


def test_equal_values_are_spelled_alike_and_others_not() -> None:
    text = "".join(["a", "b"])
    assert canonical_text(Point((text, text, frozenset({0, 8})))) == canonical_text(Point(("ab", "a" + text[1], frozenset({8, 0}))))
    assert len({canonical_text(value) for value in VALUES}) == len(VALUES)


def test_values_of_unknown_classes_stay_equal_and_apart() -> None:
    @dataclasses.dataclass(frozen=True)
    class Local:
        n: int

    one, same, other, function = loads(dumps([Local(1), Local(1), Local(2), len]))
    assert one == same != other
    assert loads(dumps(one)) == one
    assert isinstance(function, Foreign)
    assert repr(function) == repr(len)


def test_a_pickle_that_names_a_function_is_rejected(tmp_path: Path) -> None:
    class Touch:
        def __reduce__(self) -> Any:
            return Path.touch, (tmp_path / "touched",)

    with pytest.raises(WireError, match="not recorded rows"):
        loads(pickle.dumps(Touch()))
    assert not (tmp_path / "touched").exists()


@pytest.mark.parametrize("kind", ["enum", "text", "fields", "map", "unknown"])
def test_a_class_of_another_kind_is_not_called(kind: str, tmp_path: Path) -> None:
    loads(dumps(Foreign(kind, "io", "FileIO", () if kind in ("map", "fields") else str(tmp_path / "missing"))))


def test_too_many_bytes() -> None:
    with pytest.raises(TooLarge):
        dumps([b"%1000d" % number for number in range(1000)], 100_000)
