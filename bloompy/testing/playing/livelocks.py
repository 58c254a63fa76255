"""Ends a run in which messages keep causing messages, as when two proposers outbid each other. It would cost as much as hundreds of others.

A *livelock* is a stretch of time with many more ticks than the protocol needs for the same work, if that comes one piece at a time.
The time at which it ends a run is a decision, so a replay ends there too, and a token without that decision never ends early.
"""

from __future__ import annotations

import math
import warnings
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from bloompy.sim.schedule import Schedule
from bloompy.sim.simulation import Simulation
from bloompy.testing.fault_search.running import Plan, run_once

_SLICE_S = 0.1
"""We count the ticks in slices of this length."""

_STORMY_SLICES = 3
"""A livelock fills so many slices in a row. One or two may only be a node that catches up."""

_STORM_FACTOR = 5
"""A slice may have this many times the ticks of the busiest usual one, and that number again for each piece of work that begins in it."""

_LEAST_USUAL_TICKS = 40
"""Below this, the usual number doesn't matter. So most campaigns never have to measure it."""


class Livelock(Exception):
    """The run is in a livelock, and should end."""


class LivelockWatch:
    """Counts the ticks of one run, and runs its simulation.

    Args:
        sim: the simulation.
        usual_ticks: returns the most ticks that a slice has without a livelock. With None, only a replay's schedule can end the run.

    Attributes:
        most_ticks: the ticks of the busiest slice so far.
    """

    def __init__(self, sim: Simulation, usual_ticks: Callable[[], float] | None) -> None:
        self._sim = sim
        self._usual_ticks = usual_ticks if sim._decisions.draws is not None else None
        self._slice_end_s = sim.now + _SLICE_S
        self._ticks = 0
        self._pieces = 0
        self._loads: list[float] = []  # For each of the latest slices, the usual number of ticks above which it would be calm.
        self._calm_load: float = _LEAST_USUAL_TICKS
        self._is_alarmed = False
        self._is_over = False
        self.most_ticks = 0
        if (end_s := sim._decisions.decide("play", ("livelock",))) is not None:
            self._end_at(end_s)

    def work_began(self) -> None:
        """Take note of an input or an operation."""
        self._pieces += 1

    def ticked(self) -> None:
        """Take note of a tick."""
        now = self._sim.now
        if now >= self._slice_end_s:
            is_next_slice = now < self._slice_end_s + _SLICE_S
            load = self._ticks / (_STORM_FACTOR + self._pieces)
            self._loads = [*self._loads, load][-_STORMY_SLICES:] if is_next_slice else []
            if self._usual_ticks is not None and len(self._loads) == _STORMY_SLICES and min(self._loads) > self._calm_load:
                self._is_alarmed = True
            self._slice_end_s = now + _SLICE_S
            self._ticks = self._pieces = 0
        self._ticks += 1
        self.most_ticks = max(self.most_ticks, self._ticks)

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
        self._calm_load = max(self._calm_load, self._usual_ticks())
        if min(self._loads) > self._calm_load:
            self._usual_ticks = None
            end_s = round(self._sim.now + 1.23e-7, 9)  # No other event has such a time, so a replay ends after the same one.
            self._sim._decisions.note("play", ("livelock",), end_s)
            self._end_at(end_s)

    def _end_at(self, end_s: float) -> None:
        def end() -> None:
            self._is_over = True

        self._sim.agenda.at(end_s, end, idle=True)


def usual_ticks_of(play: Callable[..., None], options: Mapping[str, Any]) -> float:
    """Return the ticks of the busiest slice in a run without faults, in which the work is spread evenly.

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
