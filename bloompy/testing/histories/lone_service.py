"""Runs the class of a service alone: one call at a time, without faults or other nodes, and with a clock that stands still."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.engine.machine import MachineState
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.errors import UsageError
from bloompy.program import Bloom, machine_of
from bloompy.runtime.services.protocol import RESPONSE, WITHDRAWN
from bloompy.schema import PlainRow
from bloompy.testing.histories.operation import literal
from bloompy.testing.histories.service_calls import may_wait, request_of, result_in, subject_of
from bloompy.values.stable_order import in_stable_order

NO_ANSWER: Final = object()
"""Stands for the result of a call that would have to wait, or whose tick fails."""

_MAX_TICKS = 10_000
"""A call may lead to this many ticks."""

type Tables = tuple[frozenset[PlainRow], ...]
"""The state of a service between two calls: the rows of each table that its author has declared."""


class Outcome(NamedTuple):
    """The state after a call, and its result in the form that a history has."""

    tables: Tables
    result: Any


class LoneService:
    """Computes the outcome of any call in any state, and remembers it. It takes over an instance that has not ticked yet.

    Each call runs until all its consequences have ended. Views follow from tables, so the tables are then the whole state.

    Attributes:
        service: the class of the instance.
        table_names: the names that belong to the items of a state.
        initial: the state before the first call.
    """

    def __init__(self, instance: Bloom) -> None:
        self.service = type(instance)
        self._machine = machine = machine_of(instance)
        self._tables = [table for table in machine.program.collections if table.kind == "table" and not table.served]
        self.table_names = [table.name for table in self._tables]
        self._outcomes: dict[tuple[Tables, str, Any], Outcome] = {}
        self._call_count = 0
        machine.look_ahead()
        self._settle("its start")
        self.initial = self._read_tables()
        self._loaded: Tables | None = self.initial  # The state in which the machine is, if we know it.

    def outcome(self, tables: Tables, function: str, argument: Any) -> Outcome:
        """Return what a call does in a state."""
        key = tables, function, argument
        if key not in self._outcomes:
            self._outcomes[key] = self._run(tables, function, argument)
        return self._outcomes[key]

    def after_restart(self, tables: Tables) -> Tables:
        """Return the state of a node that has crashed in this state, and has come back with its durable tables."""
        machine = self._machine
        self._loaded = None
        machine.forget()
        machine.step = 0
        machine.restore({table.name: in_stable_order(rows) for table, rows in zip(self._tables, tables, strict=True) if table.durable})
        self._settle("a restart")
        self._loaded = self._read_tables()
        return self._loaded

    def describe(self, tables: Tables) -> str:
        """Return a state as text, such as "sold = {(7, 'ann')}"."""
        filled = [f"{name} = {literal(rows)}" for name, rows in zip(self.table_names, tables, strict=True) if rows]
        return ", ".join(filled) or "all tables empty"

    def _run(self, tables: Tables, function: str, argument: Any) -> Outcome:
        machine = self._machine
        subject = subject_of(self.service, function)
        self._call_count += 1
        header = machine.me, "", "alone", self._call_count
        request = request_of(subject, header, argument)
        # A search mostly continues from the state that it has just reached, and then nothing has to be loaded.
        if tables != self._loaded:
            self._load(tables)
        self._loaded = None
        machine.deliver(*request)
        responses = self._settle(function)
        if not responses and may_wait(subject):
            machine.deliver(*request_of(subject, header, argument, withdraws=True))
            responses = self._settle(function)
        # States share their unchanged tables, which saves memory, and makes most comparisons trivial.
        self._loaded = tuple(old if old == new else new for old, new in zip(tables, self._read_tables(), strict=True))
        for *_, status, data in responses:
            if status != WITHDRAWN:
                return Outcome(self._loaded, result_in(self.service, subject, status, data))
        return Outcome(self._loaded, NO_ANSWER)

    def _load(self, tables: Tables) -> None:
        rows = dict(zip(self.table_names, map(in_stable_order, tables), strict=True))
        machine = self._machine
        # Resetting an evaluator is much faster than creating one.
        if isinstance(evaluator := machine.evaluator, IncrementalEvaluator) and evaluator.reset():
            evaluator.look_ahead(True)
        else:
            machine.forget()
        # Any tick but the first will do, because that one would run the bootstrap rules again.
        machine.resume(MachineState(rows, TickBatch(2, 0.0), {}, {}))

    def _read_tables(self) -> Tables:
        return tuple(frozenset(self._machine.read(name).values()) for name in self.table_names)

    def _settle(self, cause: str) -> list[PlainRow]:
        """Run ticks until nothing is left to do, and return the responses. Messages to other nodes are lost, and no callback runs."""
        machine = self._machine
        responses: list[PlainRow] = []
        for _ in range(_MAX_TICKS):
            if machine.step and not machine.has_input() and not machine.pending():
                return responses
            batch = machine.take_next(0.0)
            try:
                tick = machine.run(batch)
            except Exception:  # A rule may raise anything. A node then drops the input as a dead letter, and goes on.
                if batch.empty:
                    raise
                continue
            for name, rows in tick.sent.items():
                channel = machine.program.by_name[name]
                if name == RESPONSE:
                    responses += rows
                elif channel.kind != "stdio":
                    for row in rows:
                        if channel.schema.address is None or row[channel.schema.address] == machine.me:
                            machine.deliver(name, row)
        hint = "let a timer drive the rules that never end, or check against a class without them"
        raise UsageError(
            f"{self.service.__name__} is still busy {_MAX_TICKS:,} ticks after {cause}, so it has no state to compare", hint=hint
        )
