"""Values of the classes that users write. A function defines them, so no process can import them."""

import enum
from collections import namedtuple
from collections.abc import Mapping
from dataclasses import dataclass, field, make_dataclass
from typing import Any, NamedTuple

import attrs
import msgspec

from bloompy import frozendict


def data_class_values() -> list[Any]:
    @dataclass(frozen=True)
    class Command:
        key: str

    @dataclass(frozen=True)
    class Get(Command):
        pass

    class Delete(Command):
        pass

    @dataclass(frozen=True, slots=True)
    class Put(Command):
        value: int = 0
        note: str = field(default="", compare=False)

    @dataclass(frozen=True, order=True)
    class Scaled:
        unit: str
        cents: int

        def __post_init__(self) -> None:
            object.__setattr__(self, "cents", self.cents * 100)

    misfits = [Get(None), Put("x", 2.5), Scaled(None, 1)]
    nested = [Put("x", Get("x")), Put("x", Delete("x")), frozenset({Get("x"), Delete("x")}), (Get("x"), 1)]
    made = make_dataclass("Made", ["key"], frozen=True)
    return [Command("x"), Get("x"), Get("y"), Delete("x"), Put("x", 1, "kept"), Scaled("EUR", 1), made("x"), *misfits, *nested]


def attrs_values() -> list[Any]:
    @attrs.frozen(cache_hash=True)
    class Account:
        _number: int = attrs.field(converter=lambda number: number + 1)

    @attrs.frozen
    class Savings(Account):
        rate: float = attrs.field(default=0.5, eq=False)

    @attrs.frozen(slots=False, cache_hash=True)
    class Name:
        text: str = attrs.field(eq=str.lower)

    return [Account(1), Account(2), Savings(1, 0.25), Name("Ann"), Name("bob")]


def struct_values() -> list[Any]:
    class Length(msgspec.Struct, frozen=True):
        millimeters: int

        def __post_init__(self) -> None:
            msgspec.structs.force_setattr(self, "millimeters", self.millimeters * 10)

    class Labelled(msgspec.Struct, frozen=True, kw_only=True):
        labels: tuple = msgspec.field(default_factory=tuple)
        number: int

    return [Length(1), Labelled(number=1)]


def enum_values() -> list[Any]:
    class Planet(enum.Enum):
        EARTH = (6, "blue")
        HOME = (6, "blue")  # noqa: PIE796  # an alias
        MARS = (3, "red")

        def __init__(self, radius: int, color: str) -> None:
            self.radius = radius

        def __lt__(self, other: Any) -> bool:
            return self.radius < other.radius

    class Rights(enum.Flag, boundary=enum.KEEP):
        NONE = 0
        READ = 1
        WRITE = 2
        ALL = 3

    class Suit(enum.StrEnum):
        HEARTS = "hearts"

    class Level(enum.IntEnum):
        HIGH = 77

    class Coin(int, enum.Enum):
        def __new__(cls, cents: int, code: int) -> Any:
            member = int.__new__(cls, cents)
            member._value_ = code
            return member

        DIME = 10, 3

    with_unnamed_bits = [Rights(bits) for bits in (8, 16, 9)]
    return [*Planet, Rights.NONE, Rights.READ, Rights.ALL, *with_unnamed_bits, Suit.HEARTS, Level.HIGH, Coin.DIME]


def container_values() -> list[Any]:
    class Point(NamedTuple):
        x: int
        y: int = 0

    class Doubled(namedtuple("Doubled", "number")):
        def __new__(cls, number: int) -> Any:
            return super().__new__(cls, number * 2)

    class LockedDict(dict):
        __setitem__ = None

        def __hash__(self) -> int:
            return hash(frozenset(self.items()))

    class HashedOnce(Mapping):
        def __init__(self, items: dict[Any, Any]) -> None:
            self._items = dict(items)
            self._hash = hash(frozenset(items.items()))

        def __getitem__(self, key: Any) -> Any:
            return self._items[key]

        def __iter__(self) -> Any:
            return iter(self._items)

        def __len__(self) -> int:
            return len(self._items)

        def __hash__(self) -> int:
            return self._hash

        def __repr__(self) -> str:
            return f"HashedOnce({self._items})"

    return [Point(1), Point(None, "y"), Doubled(4), LockedDict(a=1), HashedOnce({"a": 2}), frozendict(a=3), frozendict({1: Point(2)})]


def all_values() -> list[Any]:
    """Different values of new classes. Each call defines other classes with the same names."""
    return [*data_class_values(), *attrs_values(), *enum_values(), *container_values()]
