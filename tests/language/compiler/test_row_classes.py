"""`Row` classes with defaults or without a key, in rules and outside."""
# ruff: noqa: B015 - Bloom statements look like unused comparisons.
# fmt: off

import dataclasses
from enum import Enum
from typing import Any

import attrs
import msgspec
import pytest

from bloompy import Bloom, KeylessRow, Row, agg, channel, exec_source, frozendict, interface, key, lattice, param, private, row, rule, table
from bloompy.errors import ArityError, InheritanceConflict, RowError, SchemaError, UsageError
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import Column, schema_of
from bloompy.sim import Simulation
from bloompy.testing import assert_rows


class Rank(Enum):
    FOLLOWER = 1
    LEADER = 2


@dataclasses.dataclass(frozen=True)
class Point:
    x: int


class Link(Row):
    src: str = key()
    dst: str = key(default="hub")
    cost: float = 1


class Role(KeylessRow):
    name: Rank = Rank.FOLLOWER
    term: int = 0


class Links(Bloom):
    pair = interface.input("src, dst")
    link = table(Link)


def links_with(statement: str) -> Links:
    """Return a program that has one rule, and the input ("a", "b")."""
    names = {"Links": Links, "Link": Link, "rule": rule, "row": row, "agg": agg}
    exec_source(f"class Program(Links):\n    @rule\n    def fill(self):\n        {statement}\n", names)
    program = names["Program"]()
    program.pair.insert(("a", "b"))
    return program


# --- defaults


def test_the_constructor_fills_defaults() -> None:
    assert repr(Link("a")) == "Link(src='a', dst='hub', cost=1.0)"
    assert Link("a", cost=2) == ("a", "hub", 2)
    assert Link(dst="b", src="a") == ("a", "b", 1)


@pytest.mark.parametrize(("values", "named"), [((), {}), (("a",), {"coast": 2}), (("a", "b"), {"dst": "c"}), (("a", "b", 1, 2), {})])
def test_defaults_hide_no_wrong_argument(values: tuple[Any, ...], named: dict[str, Any]) -> None:
    with pytest.raises(TypeError, match=r"Link\(\) (needs|takes) the column"):
        Link(*values, **named)


@pytest.mark.parametrize(("head", "expected"), [
    ("Link(p.src)", ("a", "hub", 1)),
    ("Link(p.src, p.dst)", ("a", "b", 1)),
    ("Link(p.src, cost=5)", ("a", "hub", 5)),
    ("Link(p.src, cost=agg.count() + 1)", ("a", "hub", 2)),
    ("row(p)", ("a", "b", 1)),
    ("row(src=p.dst)", ("b", "hub", 1)),
    ("row(p, cost=5)", ("a", "b", 5)),
])
def test_a_head_fills_defaults(head: str, expected: tuple[Any, ...]) -> None:
    program = links_with(f"self.link <= ({head} for p in self.pair)")
    program.tick()
    assert program.link.rows() == {expected}


def test_a_key_in_a_lookup_gets_its_default() -> None:
    program = links_with("self.link <= (row(p, cost=self.link[Link(p.src)].cost) for p in self.pair)")
    program.link.insert(Link("a", cost=7))
    program.tick()
    assert program.link["a", "b"].cost == 7


@pytest.mark.parametrize(("statement", "words"), [
    ("self.link <= Link(dst='b')", "Link needs src, which has no default"),
    ("self.link <= Link('a', 'b', 1, 2)", "Link has 3 columns, but gets 4"),
    ("self.link <= (Link(*p) for p in self.pair)", "Link has 3 columns"),
    ("self.link <= row(dst='b')", "link needs src"),
    ("self.link <= ('a', 'b')", "write Link(…) to use the default of cost"),
    ("self.link <- Link('a', 'b')", "only if its cost is the default; give every column, or delete by key: row(src='a', dst='b')"),
    ("self.link <- row(src='a')", "link needs dst"),
])
def test_a_rule_cannot_leave_out_other_columns(statement: str, words: str) -> None:
    with pytest.raises(ArityError) as caught:
        links_with(statement)
    assert words in f"{caught.value.message}; {caught.value.hint}"


def test_a_default_fills_neither_a_tuple_nor_a_missing_row() -> None:
    with pytest.raises(RowError, match="to use the default of cost"):
        Links().link.insert(("a", "b"))
    with pytest.raises(KeyError):
        Links().link["a", "b"]


@pytest.mark.parametrize("default", [None, (), (1, "a"), frozenset({1}), frozendict(a=1), Rank.LEADER, Point(1), Link("a")], ids=repr)
def test_any_value_can_be_a_default_that_is_sent_and_stored(default: Any) -> None:
    class Note(Row):
        to: str = key(at=True)
        value: type(default) = default

    class Kept(KeylessRow):
        value: type(default)

    class Sender(Bloom):
        note = channel(Note)
        kept = table(Kept, durable=True)

        @rule
        def send(self):
            self.note <~ Note(self.me)
            self.note <~ row(to=self.me)
            self.kept <= (row(n) for n in self.note)

    simulation = Simulation()
    node = simulation.add(Sender, "a")
    simulation.settle()
    assert node.kept.value == default


def test_a_private_column_can_have_a_default() -> None:
    class Account(Row):
        user: str = key(private=True, default="guest")
        password: str = private(default="")

    assert Account() == ("guest", "")
    assert [(column.key, column.private) for column in Account.schema.columns] == [(True, True), (False, True)]


def test_a_stored_value_gets_the_default_of_a_new_field() -> None:
    class Earlier(Row):
        src: str

    earlier, current = (RowCodec("t", schema_of([Column("value", cls, cls.__name__)])) for cls in (Earlier, Link))
    assert list(current.decode(earlier.encode([(Earlier("a"),)]), pytest.fail)) == [(Link("a"),)]


@pytest.mark.parametrize(("default", "words"), [
    (key, "`key` without parentheses"),
    ([], "is not hashable"),
    (float("nan"), "is NaN"),
    (lambda: 1, "is a function"),
    (dataclasses.field(default=1), "is a declaration"),
    (attrs.field(default=1), "is a declaration"),
    (msgspec.field(default=1), "is a declaration"),
    (param(1), "is a declaration"),
    (lattice.lmax(), "is a declaration"),
])
def test_a_default_must_be_a_value_of_a_column(default: Any, words: str) -> None:
    with pytest.raises(SchemaError, match=words):
        class Wrong(Row):
            value: Any = default


def test_two_bases_must_agree_on_defaults() -> None:
    class DearLink(Row):
        src: str = key()
        dst: str = key(default="hub")
        cost: float = 9

    class DearLinks(Bloom):
        link = table(DearLink)

    with pytest.raises(InheritanceConflict):
        class Both(Links, DearLinks):
            pass


# --- no key


def test_a_keyless_table_begins_with_its_defaults_and_holds_one_row() -> None:
    class Replica(Bloom):
        won = interface.input("no")
        role = table(Role)

        @rule
        def lead(self):
            self.role <+- (Role(Rank.LEADER, self.role.term + 1) for _ in self.won if self.role.name is Rank.FOLLOWER)

    program = Replica()
    assert (program.role[()].name, len(program.role)) == (Rank.FOLLOWER, 0)
    program.won.insert(1)
    program.tick()
    program.tick()
    assert program.role.rows() == {(Rank.LEADER, 1)}
    program.role.upsert(Role(term=5))
    program.tick()
    assert program.role.rows() == {(Rank.FOLLOWER, 5)}


def test_the_default_of_a_keyless_table_can_be_a_row() -> None:
    class Value(KeylessRow):
        value: Any

    class Program(Bloom):
        role = table(Role, default=Role(term=3))
        by_row = table(Value, default=Value(1))
        by_value = table(Value, default=2)
        without = table(Value)

    program = Program()
    assert (program.role.term, program.by_row.value, program.by_value.value) == (3, 1, 2)
    with pytest.raises(AttributeError, match="has no row and no default"):
        _ = program.without.value


def test_a_name_for_a_row_of_one_column_is_the_row_and_not_its_value() -> None:
    class Commit(KeylessRow):
        index: int

    class Program(Bloom):
        done = interface.input("no")
        commit = table(Commit)

        @rule
        def advance(self):
            new = Commit(3)
            self.commit <= (new for _ in self.done)

    program = Program()
    program.done.insert(1)
    program.tick()
    assert program.commit.index == 3


def test_a_keyless_class_cannot_mark_a_key() -> None:
    with pytest.raises(SchemaError, match="Wrong is a KeylessRow, but its column 'no' is marked as a key"):
        class Wrong(KeylessRow):
            no: int = key()


@pytest.mark.parametrize("column", ["name", "kind", "span"])
def test_outside_rules_the_attribute_of_a_collection_that_hides_a_column_is_an_error(column: str) -> None:
    class Program(Bloom):
        role = table(f"-> {column}")
        member = table("name, kind")

    program = Program()
    program.role.insert("leader")
    program.tick()
    with pytest.raises(UsageError, match=f"role.{column} could be the column, or the {column} of the collection itself"):
        getattr(program.role, column)
    assert getattr(program.role[()], column) == "leader"
    assert repr(program.role) == f"<table role (-> {column}): 1 row: ('leader',)>"
    with pytest.raises(AssertionError, match="role"):
        assert_rows(program.role, f"{column}\nfollower")
    assert (program.member.name, program.member.kind) == ("member", "table")
