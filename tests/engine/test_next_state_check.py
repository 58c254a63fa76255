"""A node refuses a tick if a rule of the user would fail on the state that it leaves."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, Node, interface, rule, scratch, table
from bloompy.engine.machine import Machine
from bloompy.engine.rows.next_state_errors import is_from_next_state
from bloompy.engine.rows.tick_types import DurableChanges, TickBatch
from bloompy.errors import InvariantViolation, KeyConflict, RowError
from bloompy.language.analysis.guarded_rules import guarded_rules
from bloompy.program import machine_of
from tests.engine.text_programs import written

BASE = """
put, drop, later = scratch("k -> v"), scratch("k"), scratch("k -> v")
data, copy, typed = table("k -> v"), table("k -> v"), table("k -> v: int", durable=True)
view = scratch("k -> v")
self.data <+- self.put
self.data <- (d for x in self.drop for d in self.data(x.k))
"""
VIEW_OF_COPY = "; self.view <= ((c.k, 6 // c.v) for c in self.copy)"

MISTAKES = {
    "a view": ("self.view <= ((d.k, 6 // d.v) for d in self.data)", ZeroDivisionError),
    "a key": ("self.view <= ((d.v or 1, d.k) for d in self.data)", KeyConflict),
    "an invariant": ("assert all(d.v for d in self.data)", InvariantViolation),
    "a type": ("self.typed <= ((d.k, d.v or None) for d in self.data)", RowError),
    "the clock": ("self.view <= ((d.k, self.now / d.v) for d in self.data)", ZeroDivisionError),
    "a message": ('out = channel("@to, v"); self.out <~ (("b", 6 // d.v) for d in self.data)', ZeroDivisionError),
    "two ticks later": ("self.copy <+- self.data" + VIEW_OF_COPY, ZeroDivisionError),
    "through a scratch": ("self.later <+ self.put; self.copy <+- self.later" + VIEW_OF_COPY, ZeroDivisionError),
    "a derived table": ("self.copy <= self.data" + VIEW_OF_COPY, ZeroDivisionError),
    "the end of an input": ("self.copy <= self.put; self.view <= ((c.k, 6 // c.v) for c in self.copy if c.k not in self.put)", ZeroDivisionError),
    "the end of a <+": ("self.later <+ self.put; self.view <= ((d.k, 6 // d.v) for d in self.data if d.k not in self.later)", ZeroDivisionError),
    "an input or a table": ("self.copy <+- ((d.k, 6 // d.v) for d in self.data if self.drop or self.data)", ZeroDivisionError),
    "an input or its absence": ("self.copy <+- ((d.k, 6 // d.v) for d in self.data if self.drop or not self.put)", ZeroDivisionError),
    "a test before an input": ("self.copy <+- (d for d in self.data if self.drop or (6 // d.v and self.put))", ZeroDivisionError),
    "a lattice": (
        'low = table("k -> v: lmin"); self.low <+ ((0, p.v) for p in self.put); self.view <= ((x.k, 6 // x.v) for x in self.low)',
        ZeroDivisionError,
    ),
}


@pytest.fixture(params=["naive", "general path", "fast path"])
def start(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A function that starts a machine with `BASE` and some more lines, which semicolons separate."""
    if request.param == "fast path":
        monkeypatch.setattr("bloompy.engine.incremental.evaluator.WARM", 0)

    def started(lines: str) -> Machine:
        program = written(BASE + lines.replace("; ", "\n"))
        machine = machine_of(program(evaluator="naive" if request.param == "naive" else "codegen"))
        machine.look_ahead()
        run(machine)
        return machine

    return started


def run(machine: Machine, ticks: int = 1, **inserts: Any) -> None:
    """Insert a row into some collections, and run ticks that are a second apart."""
    for name, row in inserts.items():
        machine.stage(name, "insert", (row,))
    for _ in range(ticks):
        machine.run(machine.take(machine.now + 1))


@pytest.mark.slow
@pytest.mark.parametrize("mistake", MISTAKES)
def test_the_tick_of_the_request_fails(start: Any, mistake: str) -> None:
    lines, error = MISTAKES[mistake]
    machine = start(lines)
    run(machine, put=("a", 1))
    with pytest.raises(error) as raised:
        run(machine, put=("b", 0))
    assert is_from_next_state(raised.value)
    assert "P.go at " in f"{raised.value} {raised.value.__notes__}"
    run(machine, 4, put=("c", 2))
    assert set(machine.read("data")) == {"a", "c"}


@pytest.mark.parametrize("condition", ["self.put or self.drop", "self.put(k=d.k) or (self.data and self.drop)"])
def test_a_rule_that_waits_for_one_of_several_inputs_is_not_tried(condition: str) -> None:
    program = written(f"{BASE}self.copy <+- ((d.k, 6 // d.v) for d in self.data if {condition})")
    assert guarded_rules(program.program_ir) is None


@pytest.mark.parametrize("order", ["", ", reverse=True"])
@pytest.mark.parametrize("view", ["", "self.view <= ((d.k, 6 // d.v) for d in self.data)"])
def test_the_sort_behind_a_page_does_not_run_ahead(order: str, view: str) -> None:
    page = f"self.later <= ((k, 0) for x in self.drop for k in sorted((d.k for d in self.data if d.v == x.k){order})[:3])"
    machine = machine_of(written(f"{BASE}{page}\n{view}")())
    machine.look_ahead()
    machine.stage("data", "insert", tuple((k, 1) for k in range(5)))
    run(machine, 2, drop=(1,))
    check = machine.evaluator._state.next_state_check  # type: ignore[attr-defined]
    collections = [] if check is None else check._guarded.program.collections
    assert {collection.name for collection in collections} == ({"data", "view"} if view else set())


def test_a_deletion_fails(start: Any) -> None:
    machine = start("assert all(c.k in self.data for c in self.copy)")
    run(machine, data=("a", 1), copy=("a", 1))
    with pytest.raises(InvariantViolation):
        run(machine, drop=("a",))
    machine.stage("copy", "delete", ("a",))
    run(machine, 2, drop=("a",))
    assert not machine.read("data")


def test_an_expired_row_frees_its_key(start: Any) -> None:
    machine = start('soft = table("k -> v", ttl_s=3); self.soft <+ self.put; self.view <= ((s.v, s.k) for s in self.soft)')
    run(machine, put=("a", 1))
    with pytest.raises(KeyConflict):
        run(machine, put=("b", 1))
    run(machine, 5)
    run(machine, 2, put=("b", 1))
    assert machine.rows("view") == [(1, "b")]


def test_a_failed_commit_takes_no_key(start: Any) -> None:
    def fail(changes: DurableChanges) -> None:
        raise OSError("the disk is full")

    machine = start("self.typed <+ self.put; self.view <= ((d.v, d.k) for d in self.data)")
    with pytest.raises(OSError, match="full"):
        machine.run(machine.batch({"put": [("a", 1)]}, 1.0), fail)
    run(machine, 2, put=("b", 1))


def test_a_refused_float_does_not_count_against_an_equal_int(start: Any) -> None:
    machine = start("self.copy <+- self.data; self.view <= ((c.k, len(range(c.v))) for c in self.copy)")
    with pytest.raises(TypeError):
        run(machine, put=("a", 2.0))
    run(machine, 3, put=("a", 2))


def test_a_row_that_only_the_trial_has_derived_takes_no_key(start: Any) -> None:
    machine = start("self.copy <= self.data; self.copy <- self.later; self.view <= ((c.v, c.k) for c in self.copy)")
    run(machine, 2, put=("a", 1))
    run(machine, later=("a", 1))
    machine.stage("data", "delete", ("a",))
    run(machine, 2, put=("b", 1))


def test_a_rule_may_rely_on_the_clock_moving(start: Any) -> None:
    machine = start("self.copy <+ ((p.k, self.now) for p in self.put); self.view <= ((c.k, 1 / (self.now - c.v)) for c in self.copy)")
    run(machine, 2, put=("a", 1))


def test_a_rule_may_rely_on_a_loopback(start: Any) -> None:
    machine = start('again = loopback("k -> v"); self.again <~ self.put; self.copy <= self.again; assert all(d.k in self.copy for d in self.data)')
    run(machine, put=("a", 1))


def test_an_endless_chain_goes_on(start: Any) -> None:
    machine = start("self.copy <+- ((c.k, c.v + 1) for c in self.copy)" + VIEW_OF_COPY)
    run(machine, 12, copy=("a", 1))
    assert machine.rows("copy") == [("a", 12)]


def test_a_logged_violation_is_reported_once_by_its_own_tick(start: Any) -> None:
    machine = start(MISTAKES["an invariant"][0])
    violations: list[InvariantViolation] = []
    machine.evaluator.on_violation = violations.append
    run(machine, put=("a", 0))
    assert not violations
    run(machine)
    assert len(violations) == 1


def test_a_tick_by_hand_does_not_look_ahead(start: Any) -> None:
    machine = start(MISTAKES["a view"][0])
    machine.stage("put", "insert", (("a", 0),))
    machine.by_hand.tick(None)
    with pytest.raises(ZeroDivisionError) as raised:
        machine.by_hand.tick(None)
    assert not is_from_next_state(raised.value)


CALLS: list[int] = []


def noted(value: int) -> int:
    CALLS.append(value)
    return value


class Indexed(Bloom):
    put = scratch("k -> v")
    note = scratch("k")
    data = table("k -> v", durable=True)
    notes = table("k")
    holder = scratch("v -> k")

    @rule
    def indexing(self) -> None:
        self.data <+- self.put
        self.notes <+ self.note
        self.holder <= ((noted(d.v), d.k) for d in self.data)


def with_many_rows() -> Machine:
    machine = machine_of(Indexed())
    machine.look_ahead()
    machine.restore({"data": [(n, n) for n in range(100)]})
    run(machine)
    return machine


def test_a_write_costs_only_its_own_rows_although_a_function_changes_its_list() -> None:
    machine = with_many_rows()
    for n in range(100, 130):
        before = len(CALLS)
        run(machine, put=(n, n))
        run(machine, 2, note=(n,))
        assert CALLS[before:] == [n, n]


def test_a_new_leader_knows_the_rows_that_it_has_followed() -> None:
    machine = with_many_rows()
    evaluator: Any = machine.evaluator
    before = len(CALLS)
    run(machine, put=("never committed", 200))
    evaluator.follow({"data": {0: None, "followed": ("followed", 201)}}, TickBatch(3, 3.0))
    evaluator.lead({"data": {"pending": ("pending", 202)}}, {})
    run(machine)
    for free in (0, 200):
        run(machine, put=(str(free), free))
    assert len(CALLS) - before < 20
    for taken in (1, 201, 202):
        with pytest.raises(KeyConflict):
            run(machine, put=("new", taken))


def test_a_node_refuses_a_request_whose_later_row_cannot_be_stored(tmp_path: Path) -> None:
    class Copying(Bloom):
        put = interface.input("k -> v")
        done = interface.output("k -> v")
        data = table("k -> v", durable=True)
        copy = table("k -> v", durable=True)

        @rule
        def copying(self) -> None:
            self.data <+ self.put
            self.done <= self.put
            self.copy <+ ((d.k, d.v or len) for d in self.data)

    async def main() -> None:
        async with Node(Copying(), listen=None, store=tmp_path / "store") as node:
            with pytest.raises(Exception, match="copy"):
                await node.call("put", ("a", 0), reply="done")
            assert await node.call("put", ("a", 1), reply="done") == ("a", 1)

    asyncio.run(main())


@pytest.mark.slow
def test_a_store_does_not_run_its_next_command_ahead() -> None:
    from bloompy_paxos import ExtensibleStore

    class Shares(ExtensibleStore):
        holder = scratch("value -> key")

        @rule
        def sharing(self) -> None:
            self.holder <= ((s.value, s.key) for s in self.stored)
            self.to_put <= (("share", 100 // c.command[1]) for c in self.command)
            self.result <= ((q.request, 100 // q.command[1]) for q in self.query)

    guarded = guarded_rules(Shares.program_ir)
    assert guarded is not None
    assert guarded.tables == {"kvs.store"}
    assert guarded_rules(ExtensibleStore.program_ir) is None


def test_an_error_in_one_of_our_rules_names_the_rule_of_the_user() -> None:
    from bloompy.std import Links

    class Wiring(Links):
        connect = scratch("peer, cost")

        @rule
        def wiring(self) -> None:
            self.wire <+ ((c.peer, c.cost) for c in self.connect)

    machine = machine_of(Wiring("a"))
    machine.look_ahead()
    with pytest.raises(InvariantViolation) as raised:
        run(machine, connect=("b", -1.0))
    assert "Wiring.wiring at " in str(raised.value.__notes__)
