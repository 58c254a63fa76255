"""A value keeps its class when a field is widened, or the store is refused if it can't tell."""

import enum
from contextlib import contextmanager
from dataclasses import dataclass, make_dataclass
from datetime import date
from unittest import mock

import pytest

from bloompy import Bloom, Node, table
from bloompy.errors import GroupMismatch, StoreError
from bloompy.runtime.stores import EmbeddedStore
from bloompy.runtime.stores.migration import catalog
from bloompy.runtime.transports.classes import column_codec, untagged_check
from bloompy_paxos import replicated
from tests.pooled_simulations import simulation
from tests.values.test_classes import codec_of, received


@dataclass(frozen=True)
class Booking:
    cents: int


@dataclass(frozen=True)
class Refund(Booking):
    pass


@dataclass(frozen=True)
class Command:
    pass


@dataclass(frozen=True)
class Get(Command):
    key: str


@dataclass(frozen=True)
class Delete(Command):
    key: str


@dataclass(frozen=True)
class Put(Command):
    key: str
    value: int


@dataclass(frozen=True)
class Tip:
    cents: int


class Fruit(enum.Enum):
    ORANGE = "orange"


class Colour(enum.Enum):
    ORANGE = "orange"


SUBCLASSES = {
    "to a base with the same fields": (Refund, Booking, Refund(5)),
    "to a base of two such classes": (Get, Command, Get("x")),
    "in a tuple": (tuple[Refund, ...], tuple[Booking, ...], (Refund(5),)),
    "in a set that may be None": (frozenset[Refund] | None, frozenset[Booking] | None, frozenset({Refund(5)})),
}
UNIONS = {
    "to a union of classes": (Tip, Booking | Tip, Tip(5)),
    "to a union of enums": (Colour, Fruit | Colour, Colour.ORANGE),
    "to a date or a text": (date, date | str, date(2020, 1, 1)),
}


def version(annotation, columns="no -> value: Entry"):
    """Return a class with one field of this type, and a program that stores it."""
    Entry = make_dataclass("Entry", [("what", annotation)], frozen=True)

    class Journal(Bloom):
        entry = table(columns, durable=True)

    return Entry, Journal


def stored(path, annotation, *values, adopt=False):
    """Open a store, add rows with these values, and return the values of all rows."""
    Entry, Journal = version(annotation)
    with Node(Journal(), store=EmbeddedStore(path, adopt=adopt)) as node:
        node.program.entry.insert(*((len(node.program.entry) + no, Entry(value)) for no, value in enumerate(values)))
    return [row.value.what for row in sorted(node.program.entry, key=lambda row: row.no)]


@contextmanager
def without_tags():
    """Write instances of subclasses as 0.8.0 did."""
    with (
        mock.patch.object(untagged_check, "needs_tag", return_value=False),
        mock.patch.object(column_codec, "needs_tag", return_value=False),
    ):
        yield


def store_as_before(path, annotation, value):
    """Write a store as 0.8.0 did, which has no note about fields."""
    with without_tags(), mock.patch.object(catalog, "with_field_note", lambda notes, tables: notes):
        stored(path, annotation, value)


@pytest.mark.parametrize("case", SUBCLASSES)
def test_a_message_keeps_its_class(case):
    narrow, wide, value = SUBCLASSES[case]
    assert received(codec_of(wide), codec_of(narrow).encode([(value,)])) == value
    (Narrow, _), (Wide, _) = version(narrow), version(wide)
    assert received(codec_of(Wide), codec_of(Narrow).encode([(Narrow(value),)])) == Wide(value)


@pytest.mark.slow
@pytest.mark.parametrize("case", SUBCLASSES | UNIONS)
def test_a_store_keeps_the_class(case, tmp_path):
    narrow, wide, value = (SUBCLASSES | UNIONS)[case]
    with without_tags():  # A class that gets its base only later has no tag either.
        stored(tmp_path / "s.db", narrow, value)
    assert stored(tmp_path / "s.db", wide, value) == [value, value]
    assert stored(tmp_path / "s.db", wide) == [value, value]


@pytest.mark.slow
@pytest.mark.parametrize("columns", ["no -> value: Entry", "no -> value: Entry | None", "no, value: Entry"])
@pytest.mark.parametrize("case", ["to a base with the same fields", "to a union of enums"])
def test_a_simulated_disk_keeps_the_class(case, columns):
    narrow, wide, value = (SUBCLASSES | UNIONS)[case]
    Narrow, earlier = version(narrow, columns.removesuffix(" | None"))
    Wide, later = version(wide, columns)
    sim = simulation()
    with without_tags():
        node = sim.add(earlier, "a")
        node.entry.insert((1, Narrow(value)))
        sim.settle()
    node.restart(later)
    sim.settle()
    assert list(node.entry) == [(1, Wide(value))]
    node.entry.delete((1, Wide(value)))
    sim.settle()
    node.restart()
    sim.settle()
    assert not node.entry


@pytest.mark.slow
@pytest.mark.parametrize("case", SUBCLASSES)
def test_an_ambiguous_old_value_is_refused_until_the_store_knows_its_class(case, tmp_path):
    narrow, wide, value = SUBCLASSES[case]
    store_as_before(tmp_path / "s.db", narrow, value)
    with pytest.raises(StoreError, match=r"(?s)the class of its field Entry.what is \w+ or \w+.*start once with its former annotation"):
        stored(tmp_path / "s.db", wide)
    assert stored(tmp_path / "s.db", narrow) == [value]
    assert stored(tmp_path / "s.db", wide) == [value]


@pytest.mark.slow
def test_an_old_instance_of_the_base_opens_once_the_store_is_adopted(tmp_path):
    store_as_before(tmp_path / "s.db", Booking, Booking(5))
    with pytest.raises(StoreError, match="--adopt"):
        stored(tmp_path / "s.db", Booking)
    assert stored(tmp_path / "s.db", Booking, Refund(5), adopt=True) == stored(tmp_path / "s.db", Booking) == [Booking(5), Refund(5)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("earlier", "later", "value"),
    [(Booking, Booking, Refund(5)), (Put, Command, Put("x", 1)), (Command, Command, Command()), (Tip, Tip, Tip(5))],
)
def test_an_old_value_that_fits_one_class_opens(earlier, later, value, tmp_path):
    store_as_before(tmp_path / "s.db", earlier, value)
    assert stored(tmp_path / "s.db", later) == [value]


@pytest.mark.slow
def test_a_new_subclass_makes_no_value_ambiguous(tmp_path):
    base = make_dataclass("Base", [("cents", int)], frozen=True)
    stored(tmp_path / "s.db", base, base(5))
    subclass = make_dataclass("Subclass", [], bases=(base,), frozen=True)
    assert stored(tmp_path / "s.db", base, subclass(5)) == [base(5), subclass(5)]


def group_with(annotation, value):
    Entry, Journal = version(annotation)
    sim = simulation(trace=False)
    group = sim.add(replicated(Journal), "g")
    group.entry.insert((1, Entry(value)))
    sim.run(for_s=0.5)
    return sim, group


@pytest.mark.slow
def test_a_group_keeps_the_class():
    sim, group = group_with(Refund, Refund(5))
    group.restart(replicated(version(Booking)[1]))
    sim.run(for_s=2)
    assert [member.entry[1].value.what for member in group.members] == [Refund(5)] * 3


@pytest.mark.slow
def test_a_group_refuses_an_ambiguous_old_value():
    with without_tags():
        sim, group = group_with(Refund, Refund(5))
    with pytest.raises(GroupMismatch, match="the class of its field Entry.what is Booking or Refund"):
        group.restart(replicated(version(Booking)[1]))
        sim.run(for_s=2)
