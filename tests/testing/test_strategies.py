"""Strategies: what they make fits schemas, programs take it, and counterexamples are small."""

from __future__ import annotations

from typing import Literal

import pytest
from hypothesis import find, given, settings
from hypothesis import strategies as st
from hypothesis.errors import Unsatisfiable

from bloompy import Bloom, Row, channel, interface, key, lattice, module, periodic, rule, scratch, table
from bloompy.errors import UsageError
from bloompy.schema import parse_schema
from bloompy.sim.schedule import Schedule
from bloompy.testing import strategies as bst


class Link(Row):
    src: str = key()
    dst: str = key()
    cost: float


class Store(Bloom):
    put = interface.input("k: str -> v: int")
    held = table("k: str -> v: int")
    got = interface.output("k -> v")

    @rule
    def keep(self):
        self.held <+- self.put
        self.got <= self.held


class Program(Bloom):
    link = table(Link)
    pair = table("a, b: int | None")
    low = table("k -> v: lmin, w: lset")
    most = lattice.lmax()
    tagged = table("t: tuple[str, ...], s: frozenset[int] -> x: Literal['u', 'v'], y: tuple[int, str]")
    said = channel("@dst, text: str")
    tick_tock = periodic(1)
    store = module(Store)
    seen = scratch("k -> v")

    @rule
    def all(self):
        self.seen <= ((one.k, one.v) for one in self.store.got)
        self.most <= (one.cost for one in self.link)


TAKING_INPUT = ["link", "pair", "low", "most", "tagged", "said", "store.put"]


@pytest.mark.slow
@pytest.mark.parametrize("name", TAKING_INPUT)
@given(data=st.data())
def test_rows_fit_their_collection(name, data):
    schema = Program.program_ir.by_name[name].schema
    row = data.draw(bst.rows(schema))
    assert schema.check(name, row) == tuple(row)
    assert row.schema is schema


@given(bst.rows(Program.said, nodes=["x"], text=st.just("hi")))
def test_columns_may_be_given_and_addresses_are_nodes(row):
    assert row == ("x", "hi")


def test_what_is_not_there_is_named():
    with pytest.raises(UsageError, match="there is no column cots"):
        bst.rows(Program.link, cots=st.just(1))
    with pytest.raises(UsageError, match="Program takes no input for store.got"):
        bst.inputs(Program, store__got=st.just(1))
    with pytest.raises(UsageError, match="there is no fault flood to draw"):
        bst.schedules(kinds=["drop", "flood"])

    class Own(lattice.Lattice):
        bottom = 0
        merge = max

    with pytest.raises(UsageError, match="nothing to try for the lattice .*Own"):
        bst.values(Own)

    class Silent(Bloom):
        a = scratch("x")

    with pytest.raises(UsageError, match="Silent takes no input"):
        bst.inputs(Silent)


def test_columns_shrink_to_small_values():
    assert find(bst.rows(Link), lambda row: row.cost > 0.25) == ("a", "a", 0.5)
    assert find(bst.rows(parse_schema("a, b", str)), lambda row: row.a != row.b and None not in row) == (0, 1)


@pytest.mark.slow
def test_a_program_takes_its_input_of_which_every_collection_gets_some():
    taken = set()

    @settings(max_examples=20)
    @given(bst.inputs(Program, said=st.just(("z", "t"))))
    def take(stream):
        program = Program()
        ticks = bst.feed(program, stream)
        assert [tick.step for tick in ticks] == list(range(1, len(stream) + 1))
        assert program.now == pytest.approx(sum(one.after_s for one in stream))
        taken.update((name, what) for step in stream for what, name, _ in step.operations)
        assert {row for step in stream for _, name, rows in step.operations for row in rows if name == "said"} <= {("z", "t")}

    take()
    assert {name for name, _ in taken} == {*TAKING_INPUT}
    assert ("link", "delete") in taken


@pytest.mark.slow
@given(bst.inputs(Program, link=st.nothing()))
@settings(max_examples=10)
def test_a_collection_may_be_left_out(stream):
    assert "link" not in {name for step in stream for _, name, _ in step.operations}


@pytest.mark.slow
def test_input_shrinks():
    def two(stream):
        return len({row for step in stream for _, _, rows in step.operations for row in rows}) > 1

    stream = find(bst.inputs(Store), two)
    assert stream[0].after_s == 1.0
    assert sum(len(rows) for step in stream for _, _, rows in step.operations) <= 3  # two would do; shrinking promises no least one


def test_feeding_calls_back_after_each_tick():
    steps = []
    bst.feed(Store(), [bst.Input(1.0, [("insert", "put", (("a", 1),))]), bst.Input(2.0, [])], start_s=5.0, each=lambda tick: steps.append(tick.now))
    assert steps == [6.0, 8.0]


@pytest.mark.slow
@given(bst.schedules(kinds=[*bst.USUAL, "corrupt", "skew", "jump"]))
def test_schedules_can_be_said_and_kept(schedule):
    assert Schedule.decode(schedule.encode()) == schedule
    assert len(schedule.words()) == len(schedule) <= 4
    assert all(line.isprintable() for line in schedule.words())


@pytest.mark.slow
def test_a_node_alone_has_no_frames_to_lose():
    assert {one.kind for one in find(bst.schedules(nodes=["n"]), lambda found: len(found) > 1).decisions} <= {"crash", "pause"}
    assert find(bst.schedules(nodes=["n"], kinds=["drop"]), lambda found: True) == Schedule()


@given(st.from_type(Link))
def test_hypothesis_knows_row_classes(row):
    assert isinstance(row, Link)
    assert type(row.cost) is float
    assert row.cost == row.cost


def test_literal_types_and_own_classes_have_values():
    assert find(bst.values(Literal["u", "v"]), lambda value: value == "v") == "v"
    with pytest.raises(Unsatisfiable, match="impossible to satisfy"):
        find(bst.values(list), lambda value: True)
