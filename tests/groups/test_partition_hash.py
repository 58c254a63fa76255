"""The owner of a value. Stores of partitions depend on it, so a change that fails the pinned numbers would lose rows."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, Flag, IntEnum, StrEnum
from fractions import Fraction
from typing import NamedTuple
from uuid import UUID

import attrs
import msgspec
import pytest

from bloompy.lattices import Map
from bloompy.values.partition_hash import PartitionKey, partition_of

MANY = 1_000_003
Color = Enum("Color", {"RED": "red"})
RenamedColor = Enum("RenamedColor", {"CRIMSON": "red"})
Level = IntEnum("Level", {"LOW": 1})
Word = StrEnum("Word", {"RED": "red"})
Access = Flag("Access", {"READ": 1, "WRITE": 2})


@dataclass(frozen=True)
class Account:
    bank: str
    number: int
    note: str = field(default="", compare=False)


@attrs.frozen
class Card:
    bank: str
    number: int
    note: str = attrs.field(default="", eq=False)


class Token(msgspec.Struct, frozen=True):
    bank: str
    number: int


class Pair(NamedTuple):
    bank: str
    number: int


# Each line has values that must have the same owner, and that owner among MANY partitions.
PINNED = [
    ([None], 116512),
    ([0, 0.0, -0.0, False], 552953),
    ([1, 1.0, True, Decimal("1.00"), Fraction(1), 1 + 0j, Level.LOW, Access.READ], 294099),
    ([3, Access.READ | Access.WRITE], 2636),
    ([-7], 964384),
    ([2**70, 2.0**70], 985339),
    ([2**5000], 885198),
    ([0.5, Decimal("0.5"), Fraction(1, 2)], 61982),
    ([Decimal("0.1"), Fraction(1, 10)], 149348),
    ([float("inf"), Decimal("Infinity")], 871452),
    ([float("nan"), -float("nan"), Decimal("NaN")], 112961),
    ([1 + 2j], 899407),
    ([""], 24561),
    (["red", Word.RED, Color.RED, RenamedColor.CRIMSON], 618255),
    (["Grüße"], 500559),
    ([b"red", bytearray(b"red"), memoryview(b"red")], 852185),
    ([("x", 1), ("x", 1.0), Pair("x", 1), Account("x", 1, "a"), Account("x", True), Card("x", 1, "b"), Token("x", 1)], 641190),
    ([(("red",), None), ((Color.RED,), None)], 151297),
    ([frozenset({1, "red"}), frozenset({1.0, Color.RED}), {True, "red"}], 669884),
    ([date(2024, 2, 29)], 147111),
    ([datetime(2024, 2, 29, 12)], 161181),
    ([datetime(2024, 2, 29, 12, tzinfo=UTC), datetime(2024, 2, 29, 13, tzinfo=timezone(timedelta(hours=1)))], 746366),
    ([time(12, 30)], 994670),
    ([timedelta(minutes=1), timedelta(seconds=60)], 551220),
    ([UUID(int=5)], 552114),
    ([(), Map({"a": 1}), {"a": 1}, object()], 482831),
]


@pytest.mark.slow
@pytest.mark.parametrize(("values", "owner"), PINNED, ids=range(len(PINNED)))
def test_owners_never_change(values, owner):
    assert [partition_of(value, MANY) for value in values] == [owner] * len(values)


def test_numbers_of_numpy_go_with_the_equal_plain_numbers():
    numpy = pytest.importorskip("numpy")
    for value in (numpy.True_, numpy.int8(1), numpy.int64(2**60 + 1), numpy.float32(0.5), numpy.float64(0.1), numpy.str_("a")):
        assert partition_of(value, MANY) == partition_of(value.item(), MANY)


def test_keys_spread_evenly():
    owners = [partition_of(f"user{number}", 4) for number in range(4000)]
    assert all(900 < owners.count(partition) < 1100 for partition in range(4))


def test_a_row_of_an_unexpected_form_has_an_owner():
    key = PartitionKey(1, (0, 1))
    assert key.owner(("x", (("a", "b"),)), MANY) == partition_of("b", MANY)
    assert {key.owner(("x", value), MANY) for value in (5, (), (("a",),), None)} == {partition_of(None, MANY)}
