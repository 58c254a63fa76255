"""Ends a run in which messages keep causing messages, as when two proposers outbid each other. It would cost as much as hundreds of others.

A *livelock* is a stretch in which no timer sends anything, but which has many more ticks than the run's work needs one piece at a time.
The time at which it ends a run is a decision, so a replay ends there too, and a token without that decision never ends early.
"""

from __future__ import annotations

import math
import warnings
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from bloompy.engine.rows.tick_types import TickBatch
from bloompy.sim.node_host import SimHost
from bloompy.sim.schedule import Schedule
from bloompy.sim.simulation import Simulation
from bloompy.testing.fault_search.running import Plan, run_once

_SPARE_TICKS = 1_000
"""A stretch may have so many ticks for whatever the faults cause, and twice the usual ticks for each input and operation of the run."""

_LEAST_USUAL_TICKS = 10
"""We assume this many until a run has needed more, so most campaigns never have to measure the usual ticks."""


class Livelock(Exception):
    """The run is in a livelock, and should end."""


class LivelockWatch:
    """Counts the ticks of one run, and runs its simulation.

    Args:
        sim: the simulation.
        usual_ticks: returns the most ticks that one piece of work needs. With None, only a replay's schedule can end the run.

    Attributes:
        most_ticks: the most ticks so far without a new cause, which is an input, an operation, or a timer that sends something.
    """

    def __init__(self, sim: Simulation, usual_ticks: Callable[[], float] | None) -> None:
        self._sim = sim
        self._usual_ticks = usual_ticks if sim._decisions.draws is not None else None
        self._assumed_ticks: float = _LEAST_USUAL_TICKS
        self._pieces = 1  # The start of the nodes counts as one.
        self._ticks_since_timer = 0
        self._ticks_since_cause = 0
        self._sends_before_timer: dict[SimHost, int] = {}  # For each node whose latest tick had a timer, its earlier frames.
        self._is_alarmed = False
        self._is_over = False
        self.most_ticks = 0
        if (end_s := sim._decisions.decide("play", ("livelock",))) is not None:
            self._end_at(end_s)

    def work_began(self) -> None:
        """Take note of an input or an operation."""
        self._pieces += 1
        self._ticks_since_cause = 0

    def ticked(self, host: SimHost, batch: TickBatch) -> None:
        """Take note of a tick, which has not sent anything yet."""
        if self._sends_before_timer.pop(host, host.send_count) < host.send_count:
            self._ticks_since_timer = self._ticks_since_cause = 0
        if not batch.events.keys().isdisjoint(host.machine.timetable.periods()):
            self._sends_before_timer[host] = host.send_count
            return
        self._ticks_since_timer += 1
        self._ticks_since_cause += 1
        self.most_ticks = max(self.most_ticks, self._ticks_since_cause)
        self._is_alarmed = self._usual_ticks is not None and self._has_too_many_ticks()

    def _has_too_many_ticks(self) -> bool:
        return self._ticks_since_timer > _SPARE_TICKS + 2 * self._assumed_ticks * self._pieces

    def run(self, for_s: float, until: Callable[[], bool] = lambda: False) -> bool:
        """Run for some time, or until a condition is true, and return whether it is. Raise Livelock if the run should end."""
        __tracebackhide__ = True
        sim = self._sim
        end_s = sim.now + for_s
        while sim._run(end_s, lambda: self._is_alarmed or self._is_over or until()):
            if self._is_over:
                raise Livelock
            if not self._is_alarmed:
                return True
            self._answer_alarm()
        sim.agenda.now = max(sim.now, end_s)
        return False

    def _answer_alarm(self) -> None:
        """Decide whether this is a livelock. Measuring the usual ticks takes another run, which can't happen inside an event."""
        assert self._usual_ticks is not None
        self._is_alarmed = False
        self._assumed_ticks = max(self._assumed_ticks, self._usual_ticks())
        if self._has_too_many_ticks():
            self._usual_ticks = None
            end_s = round(self._sim.now + 1.23e-7, 9)  # No other event has such a time, so a replay ends after the same one.
            self._sim._decisions.note("play", ("livelock",), end_s)
            self._end_at(end_s)

    def _end_at(self, end_s: float) -> None:
        def end() -> None:
            self._is_over = True

        self._sim.agenda.at(end_s, end, idle=True)


def usual_ticks_of(play: Callable[..., None], options: Mapping[str, Any]) -> float:
    """Return the most ticks that one cause has in a run without faults, in which the work is spread evenly.

    A campaign's first run wouldn't do, because its work may overlap, and so cause a livelock. This run has a fixed seed, so every process
    gets the same answer. If it fails, nothing is known to be usual, and the answer is infinity.

    Args:
        play: plays the test in a simulation. With the argument `measured`, it spreads the work, and appends its watch to that list.
        options: the test's arguments for its simulations.
    """
    watches: list[LivelockWatch] = []
    with warnings.catch_warnings(action="ignore"):
        outcome = run_once(partial(play, measured=watches), Plan(schedule=Schedule(()), options=options, untraced=True))
    return math.inf if outcome.failed else watches[-1].most_ticks
