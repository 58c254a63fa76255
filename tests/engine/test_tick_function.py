"""Ticks as one function: the same as on the general path, orders included, which also takes over whatever fails."""
# ruff: noqa: B015
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import pytest

from bloompy import Bloom, agg, interface, row, rule, scratch, table
from bloompy.engine.incremental import evaluator as incremental_evaluator
from bloompy.errors import KeyConflict, StoreError
from bloompy.program import machine_of
from bloompy.sim import Simulation
from bloompy_paxos import SimulatedGroup
from tests.random.digests import digests


@pytest.fixture
def at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Whole ticks from the third on."""
    monkeypatch.setattr(incremental_evaluator, "WARM", 1)


@pytest.mark.slow
@pytest.mark.parametrize(("family", "count"), [("programs", 5), ("growing", 4), ("views", 2)])
def test_both_paths_agree_in_every_detail(family: str, count: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(incremental_evaluator, "WARM", 10**9)
    general = list(digests(0, count, family))
    monkeypatch.setattr(incremental_evaluator, "WARM", 1)
    assert list(digests(0, count, family)) == general


def test_a_program_without_rules_ticks_as_long_as_others() -> None:
    class P(Bloom):
        t = table("k -> v")

    program = P()
    for number in range(incremental_evaluator.WARM + 3):
        program.t.upsert((1, number))
        program.tick()
    assert program.t[1].v == incremental_evaluator.WARM + 2


@pytest.mark.slow
def test_the_ticks_of_a_replicated_log_are_whole(at_once: None) -> None:
    group = SimulatedGroup(sim=Simulation(3, trace=False))
    for number in range(40):
        group.put("ann", "k", number)
    evaluators: list[Any] = [machine_of(node.program).evaluator for node in group.replicas]
    assert [one.fallbacks for one in evaluators] == [0, 0, 0]


CALLS: list[int] = []


def halved(n: int) -> int:
    CALLS.append(n)
    if n == 13:
        raise KeyboardInterrupt
    return 100 // n


class Halves(Bloom):
    """Something can go wrong in a rule, among rules, and in the store."""

    ask = interface.input("n: int")
    half = scratch("n -> half")
    kept = table("half -> n", durable=True)
    most = scratch("-> n")

    @rule
    def rules(self):
        self.half <= (row(a, half=halved(a.n)) for a in self.ask)
        self.kept <+ (row(h) for h in self.half)
        self.most <= (agg.max(k.n) for k in self.kept)


@pytest.fixture
def ask(at_once: None) -> Iterator[Callable[..., Halves]]:
    """A program some ticks old, and a tick that asks it."""
    program = Halves()
    machine = machine_of(program)

    def tick(*numbers: int, commit: Callable[[Any], None] = lambda durable: None) -> Halves:
        program.ask.insert(*numbers)
        machine.run(machine.take(1.0), commit)
        return program

    for number in (100, 50, 25, 20):
        tick(number)
    CALLS.clear()
    return tick


def held(program: Halves) -> tuple[Any, ...]:
    return set(program.half), set(program.kept), set(program.most)


def test_an_error_tells_rule_and_row_and_changes_nothing(ask: Callable[..., Halves]) -> None:
    program = ask(10)
    before = held(program)
    with pytest.raises(ZeroDivisionError) as caught:
        ask(5, 0)
    notes = " ".join(caught.value.__notes__)
    assert "in rule Halves.rules" in notes
    assert "a = Row(n=0)" in notes
    assert held(program) == before


def test_a_conflict_names_both_rows(ask: Callable[..., Halves]) -> None:
    with pytest.raises(KeyConflict, match=r"Row\(half=5, n=19\)"):
        ask(20, 19)


def test_an_interrupt_is_not_tried_again(ask: Callable[..., Halves]) -> None:
    with pytest.raises(KeyboardInterrupt):
        ask(13)
    assert CALLS == [13]
    assert (10, 10) in set(ask(10).half)


def test_a_store_that_fails_is_asked_once(ask: Callable[..., Halves]) -> None:
    asked: list[Any] = []

    def fail(durable: Any) -> None:
        asked.append(durable)
        raise StoreError("full")

    with pytest.raises(StoreError):
        ask(4, commit=fail)
    assert (len(asked), CALLS) == (1, [4])


class Choosy(Bloom):
    """Rules that select by a string; one asks first for what can raise."""

    event = interface.input("id -> op, n")
    first, second, third = scratch("id"), scratch("id"), scratch("id")
    seen = table("id")

    @rule
    def choose(self) -> None:
        self.first <= (row(e) for e in self.event if 6 // e.n > 1 and e.op == "x")
        self.first <= (row(e) for e in self.event if e.op == "x")
        self.second <= (row(e) for e in self.event if e.op == "y" and 6 // e.n > 1)
        self.third <= (row(e) for e in self.event if e.op == "z")
        self.seen <+ (row(x) for x in self.first)


@pytest.mark.parametrize("evaluator", ["naive", "codegen"])
def test_a_rule_that_selects_nothing_raises_if_it_asks_for_something_else_first(at_once: None, evaluator: str) -> None:
    program = Choosy(evaluator=evaluator)
    for number in range(9):
        program.event.insert((number, ("x", "y", "w")[number % 3], 1))
        program.tick()
        assert [len(one) for one in (program.first, program.second, program.third)] == [number % 3 == 0, number % 3 == 1, 0]
    program.event.insert((9, "z", 0))
    with pytest.raises(ZeroDivisionError):
        program.tick()


class Reaching(Bloom):
    """What an event reaches along edges, and by which way if that is to be told."""

    begin = interface.input("node: int")
    edge = table("src, dst")
    reached = scratch("node")
    way = scratch("node -> before")

    @rule
    def follow(self) -> None:
        self.reached <= self.begin
        self.reached <= (row(node=e.dst) for r in self.reached for e in self.edge(src=r.node))
        self.way <= (row(b, before=-1) for b in self.begin if b.node < 0)
        self.way <= (row(node=e.dst, before=w.node) for w in self.way for e in self.edge(src=w.node))


def test_rows_of_this_tick_recur(at_once: None) -> None:
    program = Reaching()
    program.edge.insert(*((i, i + 1) for i in range(200)), (5, 0), (-1, -2), (-2, -3), (-1, -4), (-4, -3))
    for begin in (300, 301, 197, 0, 190, -2):
        program.begin.insert(begin)
        program.tick()
        assert {one.node for one in program.reached} == {begin, *range(begin, 201 if 0 <= begin <= 200 else begin), *([-3] if begin == -2 else [])}
    assert dict(program.way) == {-2: -1, -3: -2}
    evaluator: Any = machine_of(program).evaluator
    assert evaluator.fallbacks == 1  # the recursion of 200 rounds
    program.begin.insert(-1)
    with pytest.raises(KeyConflict, match=r"Row\(node=-3, before=-[24]\)"):
        program.tick()


@pytest.mark.slow
def test_the_changes_of_some_collections_are_those_of_the_whole_tick(at_once: None) -> None:
    group = SimulatedGroup(sim=Simulation(3))
    for number in range(3):
        group.put("ann", "k", number)
    compared = 0
    for tick in (event.tick for event in group.sim.trace if event.kind == "tick"):
        for name in {*tick.inserted, *tick.deleted, "dead_letter"}:
            expected = tuple({name: rows[name]} if name in rows else {} for rows in (tick.inserted, tick.deleted))
            assert tick.changes_of({name}) == expected
            compared += 1
    assert compared > 100


class Dividing(Bloom):
    """Most ticks have only rows in variables. A zero fails its tick, `kept` changes a table, and input for `share` takes the general path."""

    number, kept = interface.input("n: int"), interface.input("n: int")
    share = scratch("n")
    history = table("n")

    @rule
    def divide(self):
        self.share <= (60 // one.n for one in self.number)
        self.history <+ self.kept


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_a_tick_reports_the_same_changes_however_late_they_are_read(seed: int, at_once: None) -> None:
    """The leader of a group reads the changes of several ticks after the last one, to hide those ticks from readers."""
    draw = random.Random(seed)
    machines = [machine_of(Dividing()), machine_of(Dividing(evaluator="naive"))]
    ticks = []
    for _ in range(100):
        name, n = draw.choice(["number"] * 5 + ["kept", "share"]), draw.randrange(6)
        for machine in machines:
            machine.stage(name, "insert", [(n,)])
            with suppress(ZeroDivisionError):
                ticks.append(machine.run(machine.take(0.0)))
    changes = [(dict(tick.inserted), dict(tick.deleted)) for tick in ticks]
    assert len(changes) > 100
    assert changes[::2] == changes[1::2]


class ReachingOverEvenNodes(Bloom):
    """One recursion reads another, whose two scratches cannot be variables of the tick function."""

    begin = interface.input("node: int")
    even = scratch("node")
    odd = scratch("node")
    reached = scratch("node")

    @rule
    def follow(self) -> None:
        self.even <= self.begin
        self.odd <= (e.node + 1 for e in self.even if e.node < 4)
        self.even <= (o.node + 1 for o in self.odd)
        self.reached <= self.begin
        self.reached <= (e.node for r in self.reached for e in self.even if e.node == r.node + 2)


def test_a_recursion_reads_the_rows_of_a_mutual_recursion(at_once: None) -> None:
    program = ReachingOverEvenNodes()
    for _ in range(5):
        program.begin.insert(0)
        program.tick()
        assert {reached.node for reached in program.reached} == {0, 2, 4}
    evaluator: Any = machine_of(program).evaluator
    assert evaluator.fallbacks == 0
