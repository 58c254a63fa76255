"""Waits for a goal: first for as long as the program's timeouts require, and then for as long as the run makes progress.

A run makes progress if the tables that can affect the goal have rows that they had at no earlier look. A queue that drains slowly does
that, but so does a counter that grows without getting anywhere, which is why the extra time has a limit in ticks.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Mapping

from bloompy.testing.fault_search.nemesis.declared_timeouts import Timeout
from bloompy.testing.playing.patience import GOAL_S, GOAL_TIMEOUTS, Patience
from bloompy.testing.playing.tick_budget import TickBudget, run_until, tick_count

_TICKS_TO_REACH = 10_000
"""How many ticks one very long timeout may cost while a goal is false. The alternative is a test without a verdict."""

_PROGRESS_TICKS = 2_000
"""How many ticks late goals may cost in total while their tables keep changing."""

type _Snapshot = Mapping[str, list[object]]
"""For the name of each table, its rows at each running node."""


class Deadline:
    """The time limit for some goals, which begins now.

    Args:
        patience: the timeouts of the run.
        more_s: the time that the goals get beyond the usual one.

    Attributes:
        unreached: the timeouts that the last `wait` gave up on, although they might have made its goal true.
        changing: the tables that changed shortly before the last `wait` ran out of ticks.
    """

    def __init__(self, patience: Patience, more_s: float = 0.0) -> None:
        self._patience = patience
        self._sim = patience.sim
        self._more_s = more_s
        self._period_s = GOAL_S  # the time that the timeouts require, as far as `wait` has had to find out
        self._extra_s = 0.0  # the time that progress has added
        self._budget: TickBudget | None = None
        self._last_tick: int | None = None  # the count of ticks at which progress stops adding time
        self._snapshots: dict[float, _Snapshot] = {}  # by the time for which each was planned, so that repeated waits add none
        self.start_s = self._sim.now
        self.unreached: list[Timeout] = []
        self.changing: list[str] = []

    @property
    def limit_s(self) -> float:
        """How long the goals may take, as far as `wait` has had to find out."""
        return self._more_s + self._period_s + self._extra_s

    def wait(self, is_reached: Callable[[], bool], reads: Callable[[], Collection[str]]) -> bool:
        """Run until a goal is reached, or its time is over, and return which. `reads` returns the collections that the goal has read."""
        __tracebackhide__ = True
        self.unreached = []
        self.changing = []
        if self._wait_for_usual_time(is_reached) or self._wait_for_costly_timeouts(is_reached, reads):
            return True
        return not self.unreached and self._wait_while_progressing(is_reached, reads)

    def _wait_for_usual_time(self, is_reached: Callable[[], bool]) -> bool:
        __tracebackhide__ = True
        # Most goals are reached within the first step, so their runs never analyse the timeouts.
        if run_until(self._sim, is_reached, self._time_after(GOAL_S / 2)):
            return True
        self._period_s = self._patience.usual_s
        if run_until(self._sim, is_reached, self._time_after(self._period_s / 2)):
            return True
        self._take_snapshot(self._time_after(self._period_s / 2))
        return run_until(self._sim, is_reached, self._time_after(self._period_s))

    def _wait_for_costly_timeouts(self, is_reached: Callable[[], bool], reads: Callable[[], Collection[str]]) -> bool:
        __tracebackhide__ = True
        # A goal that keeps coming true for a moment causes many calls. They must share one budget.
        self._budget = self._budget or TickBudget(self._sim, _TICKS_TO_REACH)
        while True:
            longer = [timeout for timeout in self._patience.costly_timeouts(reads()) if GOAL_TIMEOUTS * timeout.length_s > self._period_s]
            if not longer:
                return False
            period_s = GOAL_TIMEOUTS * longer[0].length_s
            halfway_s = self._time_after(period_s / 2)
            for end_s in (halfway_s, self._time_after(period_s)):
                if self._sim.now < end_s:
                    is_affordable = self._budget.run_until(is_reached, end_s, longer[0].length_s)
                    if is_reached():
                        return True
                    if not is_affordable:
                        self.unreached = longer
                        return False
                self._take_snapshot(halfway_s)
            self._period_s = period_s

    def _wait_while_progressing(self, is_reached: Callable[[], bool], reads: Callable[[], Collection[str]]) -> bool:
        __tracebackhide__ = True
        sim = self._sim
        last_tick = self._last_tick = self._last_tick or tick_count(sim) + _PROGRESS_TICKS
        while True:
            end_s = self.start_s + self.limit_s
            if tick_count(sim) <= last_tick and run_until(sim, lambda: is_reached() or tick_count(sim) > last_tick, end_s) and is_reached():
                return True
            causes = self._patience.effects.causes_of(reads())
            tables = {name: rows for name, rows in self._tables().items() if name in causes}
            differences = {
                time_s: [name for name in tables if tables[name] != snapshot.get(name)] for time_s, snapshot in self._snapshots.items()
            }
            if tick_count(sim) > last_tick:
                self._extra_s = max(math.floor(sim.now - self._time_after(self._period_s)), 0)
                # The latest snapshot may be too young to show a change.
                old_enough = [time_s for time_s in differences if time_s <= sim.now - self._period_s / 2]
                self.changing = differences[max(old_enough)] if old_enough else []
                return False
            if not all(differences.values()):
                return False
            self._take_snapshot(end_s)
            self._extra_s += self._period_s

    def _time_after(self, waited_s: float) -> float:
        return self.start_s + self._more_s + waited_s

    def _take_snapshot(self, planned_s: float) -> None:
        """Remember all tables, because several goals share a deadline."""
        if planned_s not in self._snapshots:
            self._snapshots[planned_s] = self._tables()

    def _tables(self) -> _Snapshot:
        tables: dict[str, list[object]] = {}
        for host in self._patience.hosts:
            for collection in host.machine.program.collections if host.up else ():
                if collection.kind == "table":
                    tables.setdefault(collection.name, []).append(dict(host.machine.read(collection.name)))
        return tables
