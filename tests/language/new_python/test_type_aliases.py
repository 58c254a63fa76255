"""A `type` alias means what its value means, wherever a type is given."""

from dataclasses import dataclass
from datetime import date
from typing import TYPE_CHECKING, Annotated, Any, Literal, NamedTuple  # noqa: F401  # The texts of columns use `Any`.

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bloompy import Bloom, Node, Row, exec_source, frozendict, interface, key, lattice, rule, table
from bloompy.errors import DeclarationError, RowError, SchemaError, UsageError
from bloompy.lattices import lmap, lmax  # noqa: F401  # The generated Row classes use `lmap`.
from bloompy.runtime.groups.program_version import rules_checksum
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema.annotations import field_types
from bloompy.testing.strategies import rows, values
from bloompy_fs.common.declarations import operation_of
from bloompy_fs.extending import FILE, READ, read
from bloompy_mr import Flow, files
from bloompy_mr.extending import ExtensibleJobTracker
from bloompy_mr.flows.value_digests import digest
from bloompy_paxos.replication.state.catalog import _layout_of
from tests.language.new_python.sent_scripts import result_in_worker

if TYPE_CHECKING:
    from fractions import Fraction

type Command = Get | Put
type Count = int
type Day = date
type Maybe[T] = T | None
type Pair[T] = tuple[T, T]
type Swapped[A, B] = tuple[B, A]
type Numbered[*Ts] = tuple[int, *Ts]
type Many[T: Count] = frozenset[T]
type Noted[T] = Annotated[T, "a note"]
type Positive = Annotated[Count, lambda count: count > 0]
type Mode = Literal["r", "w"]
type Counts = frozendict[str, Count]
type Highest = lmax
type Tree = Get | tuple[Tree, ...]
type Undefined = Fraction | None


@dataclass(frozen=True)
class Get:
    key: str


@dataclass(frozen=True)
class Put:
    key: str
    count: Count


@dataclass(frozen=True)
class Box[T]:
    item: Maybe[T]


@dataclass(frozen=True)
class Chain[T]:
    item: T
    rest: "Maybe[Chain[T]]"


@dataclass(frozen=True)
class Stock:
    counts: Counts
    ends: Pair[Count]


class Span[T](NamedTuple):
    ends: Pair[T]


class Entry[T](Row):
    no: Count = key()
    item: Maybe[T]


class QuotedEntry[T: str](Row):
    no: "Count" = key()
    item: "Maybe[T]"


SPELLINGS = [
    ("Count", "int", 1),
    ("Command", "Get | Put", Put("a", 1)),
    ("Command | None", "Get | Put | None", Get("a")),
    ("Maybe[Command]", "Get | Put | None", None),
    ("Pair[Pair[Count]]", "tuple[tuple[int, int], tuple[int, int]]", ((1, 2), (3, 4))),
    ("Pair", "tuple[Any, Any]", (1, "a")),
    ("Swapped[int, Day]", "tuple[date, int]", (date.max, 1)),
    ("Numbered[str, Day]", "tuple[int, str, date]", (1, "a", date.max)),
    ("Many", "frozenset[int]", frozenset({1})),
    ("Noted[Command]", "Annotated[Get | Put, 'a note']", Get("a")),
    ("Annotated[Count, 'a note']", "Annotated[int, 'a note']", 1),
    ("Maybe[Mode]", "Literal['r', 'w'] | None", "r"),
    ("Counts", "frozendict[str, int]", frozendict(a=1)),
    ("Highest", "lmax", 1),
    ("lmap[Highest]", "lmap[lmax]", lattice.Map({"a": 1}, lmax)),
    ("Tree", "Get | tuple[Any, ...]", (Get("a"), (Get("b"), ()))),
    ("Box[Command]", "Box[Get | Put]", Box(Get("a"))),
    ("Chain[Count]", "Chain[int]", Chain(1, Chain(2, None))),
    ("Maybe[Stock]", "Stock | None", Stock(frozendict(a=1), (1, 2))),
    ("Span[Day]", "Span[date]", Span((date.min, date.max))),
    ("Entry[Command]", "Entry[Get | Put]", Entry(1, Get("a"))),
]
AS_TEXT = """
class Keeper(Bloom):
    kept = table("no: int -> value: {type}", durable=True)
"""
AS_ROW_CLASS = """
class Kept(Row):
    no: int = key()
    value: {type}

class Keeper(Bloom):
    kept = table(Kept, durable=True)
"""


def keeper(form, type_text):
    return exec_source(form.format(type=type_text), dict(globals()))["Keeper"]


@pytest.mark.parametrize("form", [AS_TEXT, AS_ROW_CLASS], ids=["text", "row class"])
@pytest.mark.parametrize(("alias", "spelled", "value"), SPELLINGS)
def test_an_alias_changes_neither_checksums_nor_stores(form, alias, spelled, value, tmp_path):
    with_alias = keeper(form, alias)
    without_alias = keeper(form, spelled)
    assert rules_checksum(with_alias) == rules_checksum(without_alias)
    assert _layout_of(with_alias.kept.schema) == _layout_of(without_alias.kept.schema)
    for no, program in enumerate([without_alias, with_alias, without_alias]):
        with Node(program(), store=tmp_path / "node.db") as node:
            assert [row.value for row in node.program.kept] == [value] * no
            node.program.kept.insert((no, value))


@pytest.mark.parametrize("form", [AS_TEXT, AS_ROW_CLASS], ids=["text", "row class"])
def test_the_text_of_a_schema_has_no_alias(form):
    assert str(keeper(form, "Maybe[Command]").kept.schema) == str(keeper(form, "Get | Put | None").kept.schema)


def test_an_alias_in_a_field_keeps_the_layout_of_replicas():
    def layout(day_type):
        @dataclass(frozen=True)
        class Visit:
            day: day_type

        return _layout_of(table("visit: Visit").schema)

    assert layout(Day) == layout(date)


@pytest.mark.slow
@pytest.mark.parametrize("alias", [alias for alias, _, _ in SPELLINGS])
@settings(max_examples=5)
@given(data=st.data())
def test_strategies_draw_values_that_a_column_can_send(alias, data):
    schema = table(f"-> value: {alias}").schema
    row = schema.check("drawn", (data.draw(values(eval(alias))),))
    codec = RowCodec("drawn", schema)
    assert codec.decode(codec.encode([row]), print) == [row]


def test_the_arguments_of_a_generic_class_are_the_types_of_its_fields():
    assert field_types(Box[int]) == {"item": int | None}
    assert field_types(Span[int]) == {"ends": tuple[int, int]}
    assert field_types(Entry[str]) == {"no": int, "item": str | None}


@settings(max_examples=5)
@given(rows(Entry[Day]))
def test_a_generic_row_class_is_a_schema(entry):
    type Dated = Entry[Day]

    class Diary(Bloom):
        dated = table(Dated)
        bounded = table(QuotedEntry)

    assert str(Diary.dated.schema) == "no: int -> item: date | None"
    assert str(Diary.bounded.schema) == "no: int -> item: str | None"
    Diary().dated.insert(entry)
    with pytest.raises(RowError, match=r"is not of type date \| None"):
        Diary().dated.insert((1, "today"))


def test_an_operation_keeps_the_conditions_of_an_alias():
    operation = operation_of(read(FILE, needs=READ, limit=Positive, returns=Command))
    assert [operation.parameters[0].fault(limit) for limit in (0, 1)] == ["EINVAL", ""]
    assert operation.result.from_plain(operation.result.to_plain(Get("a"))) == Get("a")


@pytest.mark.slow
def test_a_scheduler_may_repeat_an_inherited_type_as_an_alias():
    class Spelled(ExtensibleJobTracker, requests={"resize": tuple[int, int]}):
        pass

    class Aliased(Spelled, requests={"resize": Pair[Count]}):
        pass

    assert Aliased.__own_requests__["resize"] == tuple[int, int]


def test_a_flow_converts_its_input_to_the_values_of_aliases(tmp_path):
    class Copy(Flow):
        given = files("given.jsonl", "day: Day, box: Box[Day], put: Maybe[Put]")
        copied = interface.output("day, box, put ->")

        @rule
        def copy(self):
            self.copied <= self.given

    path = tmp_path / "given.jsonl"
    path.write_text('{"day": "0001-01-01", "box": {"item": "9999-12-31"}, "put": {"key": "a", "count": 1}}\n')
    flow = Copy(given=path)
    flow.run()
    assert list(flow.copied) == [(date.min, Box(date.max), Put("a", 1))]


def test_an_undefined_name_in_an_alias_is_reported_with_its_place():
    with pytest.raises(SchemaError, match="(?s)column 'part'.*'Fraction' is not defined.*TYPE_CHECKING"):
        table("part: Undefined")
    with pytest.raises(DeclarationError, match="part=Undefined.*'Fraction' is not defined"):
        read(FILE, needs=READ, part=Undefined)
    with pytest.raises(UsageError, match="'part' in requests=.*'Fraction' is not defined"):

        class Sharing(ExtensibleJobTracker, requests={"part": Undefined}):
            pass


def test_the_digest_of_a_flow_notices_the_value_of_an_alias():
    def alias_of(value):
        type Amount = value
        return Amount

    assert digest(alias_of(int)) == digest(alias_of(int)) != digest(alias_of(float))


@pytest.mark.slow
def test_a_job_carries_the_aliases_of_its_script(tmp_path):
    script = """
        from dataclasses import dataclass
        from bloompy import Row
        from bloompy.schema.annotations import field_types

        type Pair[T] = tuple[T, T]
        type Tree = Leaf | Pair[Tree]
        type Unknown = OnlyForTypeCheckers
        type Numbered[*Ts] = tuple[int, *Ts]

        @dataclass(frozen=True)
        class Leaf[T]:
            ends: Numbered[T]
            parent: Tree | None = None

        class Entry[T](Row):
            item: Pair[T]

        def work[T: OnlyForTypeCheckers](tree: Tree = None, other: Unknown | T = None):
            return field_types(Leaf[int])["ends"], Entry((1, 2))
    """
    assert result_in_worker(script, tmp_path) == "(tuple[int, int], Entry(item=(1, 2)))"
