"""Finds the timeouts of a timed model that lie beyond its `until_s`.

A period or a lifetime is declared. But rules compute their deadlines, so we look at the rows that a node has had.
If we cannot tell when a condition on the clock comes true, we report it, too.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.testing.model_checker.checks.unmodeled_features import used_timers
from bloompy.testing.model_checker.description.deadlines import WAITERS
from bloompy.testing.model_checker.description.time_terms import Place
from bloompy.testing.model_checker.semantics.aged_times import earlier_times
from bloompy.testing.model_checker.semantics.local_state import LocalState
from bloompy.testing.model_checker.semantics.node_automaton import NodeAutomaton
from bloompy.testing.model_checker.semantics.timing import Timing, lifetimes_s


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
    periods = {timer: timing.nearest_steps(periods_s[timer]) for timer in used_timers(automaton)}
    use = automaton.timeouts.clock_use
    # A rule may wait for a later firing, as with `b.no > 30` or `b.no % 30 == 0`.
    awaited = {timer: max(cycle.first, cycle.length) for timer, (cycle, *_) in use.cycles.items()}
    names = [timer for timer, period in periods.items() if period * awaited.get(timer, 1) > timing.until]
    expired = expired_tables(states)
    for table, seconds in lifetimes_s(automaton.instance).items():
        is_late = timing.nearest_steps(seconds) > timing.until or (reach_horizon and table not in expired)
        if is_late and table != WAITERS and any(local.rows.get(table) for local in states):
            names.append(table)
    # Rules mostly notice a deadline when a timer fires.
    last_look = max((timing.until - timing.until % period for period in periods.values() if period <= timing.until), default=timing.until)
    names += _late_deadlines(automaton, states, timing.seconds(last_look))
    return [*(f"{automaton.address}.{name}" for name in dict.fromkeys(names)), *use.unclear]


def expired_tables(states: Sequence[LocalState]) -> set[str]:
    """Return the soft tables of which a row has expired in one of these states of a timed model."""
    # A local state without ticks may never have been reached, because its step of time had to wait for a message.
    return {table for local in states if local.transitions for table, _ in local.time.expiring()}


def _late_deadlines(automaton: NodeAutomaton, states: Sequence[LocalState], until_s: float) -> Iterator[str]:
    """Yield the collection of each deadline that may not pass by `until_s`."""
    for place in automaton.timeouts.clock_use.deadlines:
        # A local state does not show the deadlines in messages.
        if automaton.program.by_name[place.collection].kind != "table" or _has_late_row(automaton, place, states, until_s):
            yield place.collection


def _has_late_row(automaton: NodeAutomaton, place: Place, states: Sequence[LocalState], until_s: float) -> bool:
    """Return whether the time of some key is never up by `until_s`, or some row waits for longer than all of that time."""

    def waits(row: PlainRow, now_s: float) -> bool:
        return bool(earlier_times(automaton.timeouts.clock_use.deadlines[place], row, place.path, now_s))

    first_seen_s: dict[PlainRow, float] = {}
    for local in states:
        now_s = automaton.clock_s(local) or 0.0
        for row in local.rows.get(place.collection, ()):
            first_seen_s[row] = min(now_s, first_seen_s.get(row, math.inf))
    waiting = [row for row, seen_s in first_seen_s.items() if waits(row, seen_s)]
    key_of = automaton.program.schemas[place.collection].key_of
    timely_keys = {key_of(row) for row in waiting if not waits(row, until_s)}
    return any(key_of(row) not in timely_keys or waits(row, first_seen_s[row] + until_s) for row in waiting)
