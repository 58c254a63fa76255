"""Annotations may have names that only type checkers import, or that come later. Only a type that bloompy needs must be defined."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar, NamedTuple

import pytest

from bloompy import Bloom, Node, Row, key, param, rule, table
from bloompy.errors import SchemaError, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.testing import random_faults
from bloompy.testing.model_checker import Model
from bloompy_mr import Job
from bloompy_paxos import replicated
from tests.language.new_python.sent_scripts import result_in_worker

if TYPE_CHECKING:
    from typing import Any as Hidden


@dataclass(frozen=True)
class Chain:
    registry: ClassVar[Hidden]
    link: Link
    rest: Chain | None = None


class Link(NamedTuple):
    weights: tuple[Weight, ...]


@dataclass(frozen=True)
class Weight:
    grams: int


class Kept(Row):
    registry: ClassVar[Hidden]
    no: int = key()
    chain: Chain


def doubled(number: Hidden) -> Hidden:
    return 2 * number


class Keeper(Bloom):
    least: Hidden = param(0)
    kept: Hidden = table(Kept, durable=True)
    doubles: Hidden = table("no")

    def __init__(self, *arguments: Hidden, **options: Hidden) -> None:
        super().__init__(*arguments, **options)

    def numbers(self, least: Hidden) -> Hidden:
        return (row.no for row in self.kept if row.no >= least)

    @rule
    def double(self: Keeper) -> Hidden:
        for no in self.numbers(self.least):
            twice = doubled(no)
            self.doubles <= [(twice,)]


ROW = (1, Chain(Link((Weight(1),)), Chain(Link(()))))


def test_a_decorated_test_with_a_coroutine_and_a_callback():
    seen = []

    def note(row: Hidden) -> Hidden:
        seen.append(row.no)

    async def main(node: Hidden) -> Hidden:
        node.program.doubles.on_insert(note)
        node.program.kept.insert(ROW)

    @random_faults(runs=1, processes=1, faults=Faults())
    def check(sim: Hidden) -> Hidden:
        sim.add(Keeper, "a", main=main, least=1)
        sim.run(1)
        assert set(seen) == {2}

    check()


@pytest.mark.slow
def test_classes_that_name_later_ones_come_back_from_stores_and_replicas(tmp_path):
    with Node(Keeper(), store=tmp_path / "node.db") as node:
        node.program.kept.insert(ROW)
    with Node(Keeper(), store=tmp_path / "node.db") as node:
        assert list(node.program.kept) == [ROW]
    sim = Simulation()
    group = sim.add(replicated(Keeper), "g")
    group.kept.insert(ROW)
    sim.run(for_s=1)
    assert [list(member.kept) for member in group.members] == [[ROW]] * 3


def test_the_property_of_a_model():
    def has_doubled(view: Hidden) -> Hidden:
        return [row.no for _, row in view.all("doubles")] == [2]

    model = Model()
    model.add(Keeper, "a")
    model.input("a", "kept", ROW)
    model.at_end("has doubled", has_doubled)
    model.explore(progress=False).raise_if_failed()


def test_a_column_needs_its_type():
    with pytest.raises(SchemaError, match="(?s)column 'parts'.*'Hidden' is not defined.*TYPE_CHECKING"):

        class Whole(Row):
            parts: tuple[Hidden, ...]


def test_a_stored_field_needs_its_type(tmp_path):
    @dataclass(frozen=True)
    class Whole:
        part: Hidden | None

    class Storing(Bloom):
        wholes = table("whole: Whole", durable=True)

    message = "(?s)column 'whole'.*'Hidden' is not defined.*TYPE_CHECKING"
    with pytest.raises(UsageError, match=message), Node(Storing(), store=tmp_path / "node.db"):
        pass


def test_a_job_takes_an_annotated_class():
    class Mapper:
        def __init__(self, setting: Hidden = None) -> None: ...
        def map(self, key: Hidden, value: Hidden) -> Hidden: ...

    Job(map=Mapper)


@pytest.mark.slow
def test_a_job_carries_annotated_functions_and_classes(tmp_path):
    script = """
        import functools, threading
        from dataclasses import dataclass
        from typing import NamedTuple
        import attrs, msgspec
        from bloompy.schema.annotations import field_types

        LOCK = threading.Lock()  # The job must not take the whole module along.

        @dataclass(frozen=True)
        class Early:
            late: Late | None

        @dataclass(frozen=True)
        class Late:
            part: tuple[Hidden, ...]

        @attrs.frozen
        class Attributed:
            part: Hidden

        class Named(NamedTuple):
            part: Hidden

        class Packed(msgspec.Struct, frozen=True):
            part: Hidden
            count: int = 1
            more: Hidden = msgspec.field(default_factory=tuple, name="other")

        @functools.cache
        def cached(part: Hidden) -> Hidden:
            return part

        def work(unused: Hidden = None) -> Hidden:
            assert field_types(Early) == {"late": Late | None}
            return Early(Late(Attributed(Named(Packed(cached(1))))))
    """
    assert result_in_worker(script, tmp_path) == "Early(late=Late(part=Attributed(part=Named(part=Packed(part=1, count=1, more=())))))"
