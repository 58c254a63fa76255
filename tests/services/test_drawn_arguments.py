"""The arguments that a menu of calls draws from the types of an operation."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, Flag
from typing import Annotated, Any, Literal, NamedTuple
from uuid import UUID
from zlib import crc32

import attrs
import msgspec
import pytest
from hypothesis import strategies as st

from bloompy import Bloom, Row, frozendict, operation
from bloompy.errors import RowError, UsageError
from bloompy.runtime.services.protocol import protocol_of
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.description.templates import Choices
from tests.services.linearized import Get, Put, Store
from tests.services.observed import Office

pytestmark = pytest.mark.slow


class Colour(Enum):
    RED = 1
    GREEN = 2


class Rights(Flag):
    READ = 1
    WRITE = 2


class Point(NamedTuple):
    x: int
    y: int | None


class Seat(Row):
    show: str
    number: int


@attrs.frozen
class Even:
    n: int = attrs.field(validator=attrs.validators.in_(range(2, 1000, 2)))


class Packet(msgspec.Struct, frozen=True):
    data: bytes
    colour: Colour = Colour.RED


@dataclass(frozen=True)
class Box[T]:
    item: T


@dataclass(frozen=True)
class Tree:
    left: Tree | None
    others: tuple[Tree, ...]


class Shape:
    pass


@dataclass(frozen=True)
class Circle(Shape):
    radius: float


@dataclass(frozen=True)
class Square(Shape):
    side: Decimal


@dataclass(frozen=True)
class Email:
    text: str

    def __post_init__(self):
        if "@" not in self.text:
            raise ValueError("no @")


type Pair = tuple[str, int]


def taking(annotation):
    class Taker(Bloom):
        @operation
        def take(self, value: annotation) -> None:
            pass

    return Taker


def drawn(service, *calls, runs=12, client=0):
    """Return the calls of each run, as (function, argument). The first run is the plain one."""
    model = Model()
    model.add(service, "service")
    for number in range(client + 1):
        model.add_client(f"c{number}", "service", *calls, times=None)
    entries = [entry for entry in model.menu if entry.example.node == 1 + client] * 8
    made = [[entry.make(Choices.of(number, seed)) for number, entry in enumerate(entries, 1)] for seed in range(runs)]
    return [[(call.function, call.argument) for call in run] for run in made]


def arguments(runs, function):
    return [argument for run in runs for name, argument in run if name == function]


SCALARS = bool, int, float, str, bytes, date, time, datetime, timedelta, Decimal, UUID, Any, Colour, Rights, Literal["on", 3]
CONTAINERS = tuple, frozenset, tuple[int, ...], tuple[str, bool], frozenset[Colour], frozendict[str, Point], Pair, Annotated[int, "note"]
CLASSES = Point, Seat, Even, Packet, Box[date], Tree, Shape, Get | Put, int | None


@pytest.mark.parametrize("annotation", [*SCALARS, *CONTAINERS, *CLASSES], ids=str)
def test_values_differ_and_meet_and_can_be_sent(annotation):
    service = taking(annotation)
    values = arguments(drawn(service, runs=6)[1:], "take")
    assert 1 < len(set(values)) < len(values)
    packer = protocol_of(service).operations["take"].arguments
    assert [packer.unpack(packer.pack((value,))) for value in values] == [[(value,)] for value in values]


@pytest.mark.parametrize(
    ("annotation", "classes"), [(Get | Put, {Get, Put}), (Shape, {Circle, Square}), (int | None, {int, type(None)}), (float, {float})]
)
def test_each_member_of_a_type_comes(annotation, classes):
    assert set(map(type, arguments(drawn(taking(annotation)), "take"))) == classes


def test_keys_meet_and_payloads_are_often_unique():
    runs = drawn(Store, runs=40)[1:]
    written = [{key for key, _ in arguments([run], "put")} for run in runs]
    hits = [key in keys for run, keys in zip(runs, written, strict=True) for key in arguments([run], "get")]
    assert sum(hits) > 0.6 * len(hits)
    values = Counter("edge" if value < 1 else "small" if value < 6 else "unique" for _, value in arguments(runs, "put"))
    assert 0 < values["edge"] < 0.1 * values.total() < min(values["small"], values["unique"])
    for run in runs:
        unique = [value for _, value in arguments([run], "put") if value > 5]
        assert len(set(unique)) == len(unique)


class Bank(Store):
    @operation
    def move(self, source: str, target: str, note: str = "none") -> None:
        self.stored <+- (target, self.stored[source].value)


def test_plain_calls_share_their_keys_but_not_their_payloads():
    [first], [second] = (drawn(Office, runs=1, client=client) for client in (0, 1))
    assert set(first) == {("book", ("a", 1, "a")), ("sold", None)}
    assert set(second) == {("book", ("a", 1, "b")), ("sold", None)}
    assert drawn(Bank, runs=1)[0][:3] == [("put", ("a", 1)), ("get", "a"), ("move", ("a", "b", "c"))]


def test_a_default_comes_among_other_values():
    assert {"none", "a"} < {note for *_, note in arguments(drawn(Bank), "move")}


def test_a_read_selects_the_beginning_of_a_key_unless_the_test_selects():
    assert {tuple(dict(pairs or ())) for pairs in arguments(drawn(Office), "sold")} == {(), ("show",), ("show", "seat")}
    assert set(arguments(drawn(Office, ("sold", {"owner": "ann"})), "sold")) == {(("owner", "ann"),)}


def test_given_arguments_are_constants_functions_or_strategies():
    runs = drawn(Office, ("book", {"show": "Tosca", "seat": lambda n: -n, "buyer": st.sampled_from(["ann", "bob"])}), runs=3)
    shows, seats, buyers = map(set, zip(*arguments(runs, "book"), strict=True))
    assert (shows, seats, buyers) == ({"Tosca"}, set(range(-8, 0)), {"ann", "bob"})


def test_the_values_never_change_because_tokens_must_replay():
    calls = [drawn(service, runs=4) for service in (Office, Bank, taking(tuple[Shape | None, ...]))]
    assert crc32(repr(calls).encode()) == 89442633


@pytest.mark.parametrize(
    ("annotation", "call", "times", "error", "message"),
    [
        (Email, "take", None, UsageError, r"(?s)take needs a value for value, but Email rejects .*no @.*\('take', \{'value': …\}\)"),
        (Sequence[int], "take", None, UsageError, "cannot make up values of the type"),
        (int, ("take", {"valu": 1}), None, TypeError, "unexpected keyword argument 'valu'"),
        (int, ("take", {"value": lambda n: "one"}), None, RowError, "value"),
        (int, ("take", {"value": st.integers()}), 2, UsageError, "pass times=None"),
        (int, "take", 2, TypeError, "missing a required argument"),
    ],
)
def test_refusals(annotation, call, times, error, message):
    model = Model()
    model.add(taking(annotation), "service")
    with pytest.raises(error, match=message):
        model.add_client("ann", "service", call, times=times)
