"""Finds the timeouts of a timed model that lie beyond its `until_s`.

A period or a lifetime is declared. But a rule computes the length of a deadline, as in `self.now - r.since > 3 * self.beat_s`.
So we evaluate such a comparison for the rows that a node has had. A row's time is up when the comparison has the value that it keeps
for ever. If we cannot evaluate a condition on the clock, we report it, too.
"""

from __future__ import annotations

import math
import operator
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from bloompy.analysis.dependencies import expressions
from bloompy.checker.checks.unmodeled_features import used_timers
from bloompy.checker.semantics.local_state import LocalState
from bloompy.checker.semantics.node_automaton import NodeAutomaton
from bloompy.checker.semantics.timing import NUMBER_COLUMN, Timing, lifetimes_s
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.ir.nodes import Const, Expression, Field, Get, Lookup, Parameter, Python, RowVariable, TickValue
from bloompy.ir.walk import walk

_COMPARISONS = {"_0 < _1": operator.lt, "_0 <= _1": operator.le, "_0 > _1": operator.gt, "_0 >= _1": operator.ge}
_ARITHMETIC = {"_0 + _1": operator.add, "_0 - _1": operator.sub, "_0 * _1": operator.mul, "_0 / _1": operator.truediv}
_OPERATORS: dict[str, Callable[[Any, Any], Any]] = {**_COMPARISONS, **_ARITHMETIC}

_FAR_FUTURE_S = 1e12


class _NotEvaluable(Exception):
    """A comparison has more than the clock, one row, params, constants and arithmetic."""


def late_timeouts(automaton: NodeAutomaton, timing: Timing, states: Sequence[LocalState], reach_horizon: bool) -> list[str]:
    """Return the names of a node's timers, tables and rules with a timeout that may not end before `until_s`.

    Args:
        automaton: the node.
        timing: the durations of the model.
        states: the local states whose rows count.
        reach_horizon: whether the runs through these states were followed up to `until_s`.
    """
    if timing.until is None:
        return []
    periods_s = automaton.instance.timetable.periods()
    names = [timer for timer in used_timers(automaton) if timing.nearest_steps(periods_s[timer]) > timing.until]
    expired = expired_tables(states)
    for table, seconds in lifetimes_s(automaton.instance).items():
        is_late = timing.nearest_steps(seconds) > timing.until or (reach_horizon and table not in expired)
        if is_late and any(local.rows.get(table) for local in states):
            names.append(table)
    names += _late_deadlines(automaton, states, timing.seconds(timing.until))
    is_collection = automaton.program.by_name.__contains__
    return [f"{automaton.address}.{name}" if is_collection(name) else name for name in dict.fromkeys(names)]


def expired_tables(states: Sequence[LocalState]) -> set[str]:
    """Return the soft tables of which a row has expired in one of these states of a timed model."""
    # A local state without ticks may never have been reached, because its step of time had to wait for a message.
    return {table for local in states if local.transitions for table, _ in local.time.expiring()}


def _late_deadlines(automaton: NodeAutomaton, states: Sequence[LocalState], until_s: float) -> Iterator[str]:
    """Yield the table of each deadline that may not pass in time, or the label of its rule if it has no table."""
    program = automaton.program
    judged: set[str | None] = set()
    for rule in program.rules:
        for node in expressions(rule.query):
            if not (isinstance(node, Python) and node.template in _COMPARISONS):
                continue
            comparison = _Comparison(automaton, node)
            if not comparison.reads_clock:
                continue
            judged |= {rule.label, comparison.table}
            try:
                is_late = comparison.is_late(states, until_s)
            except _NotEvaluable:
                is_late = True
            if is_late:
                yield comparison.table or rule.label
    yield from (name for name in (*automaton.timeouts.clock_use.columns, *automaton.timeouts.clock_use.unclear) if name not in judged)


class _Comparison:
    """A comparison in a rule.

    Attributes:
        reads_clock: whether it reads `self.now` or a column of a timer.
        table: the first table whose columns it reads, or None.
    """

    def __init__(self, automaton: NodeAutomaton, test: Python) -> None:
        self._automaton = automaton
        self._test = test
        self._periods_s = automaton.instance.timetable.periods()
        nodes = list(walk(test))
        names = [node.collection for node in nodes if isinstance(node, RowVariable | Get | Lookup)]
        reads_now = any(isinstance(node, TickValue) and node.name == "now" for node in nodes)
        self.reads_clock = reads_now or any(name in self._periods_s for name in names)
        self.table = next((name for name in names if automaton.program.by_name[name].kind == "table"), None)

    def is_late(self, states: Sequence[LocalState], until_s: float) -> bool:
        """Return whether the time of some key is never up by `until_s`, or some row waits for longer than all of that time."""
        if self.table is None:
            return self._waits((), until_s)
        first_seen_s: dict[PlainRow, float] = {}
        for local in states:
            now_s = self._automaton.clock_s(local) or 0.0
            for row in local.rows.get(self.table, ()):
                first_seen_s[row] = min(now_s, first_seen_s.get(row, math.inf))
        waiting = [row for row, seen_s in first_seen_s.items() if self._waits(row, seen_s)]
        key_of = self._automaton.program.schemas[self.table].key_of
        timely_keys = {key_of(row) for row in waiting if not self._waits(row, until_s)}
        return any(key_of(row) not in timely_keys or self._waits(row, first_seen_s[row] + until_s) for row in waiting)

    def _waits(self, row: PlainRow, now_s: float) -> bool:
        try:
            return bool(self._value(self._test, row, now_s) != self._value(self._test, row, _FAR_FUTURE_S))
        except (TypeError, ArithmeticError):  # The rule guards against such a row, as with `r.due is not None`.
            return False

    def _value(self, node: Expression, row: PlainRow, now_s: float) -> Any:
        match node:
            case Const():
                return node.value
            case Parameter():
                return self._automaton.instance.environment.parameters.get(node.name)
            case TickValue("now"):
                return now_s
            case Field(RowVariable(_, name) | Get(name) | Lookup(name), _, index) if name == self.table:
                return row[index]
            case Field(RowVariable(_, name), _, index) if name in self._periods_s:
                firings = math.floor(round(now_s / self._periods_s[name], 6))
                return firings if index == NUMBER_COLUMN else firings * self._periods_s[name]
            case Python() if node.template in _OPERATORS:
                return _OPERATORS[node.template](*(self._value(part, row, now_s) for part in node.parts))
        raise _NotEvaluable
