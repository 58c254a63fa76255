"""What the rules of a JobTracker cost with 4,000 simulated TaskTrackers and 8,000 map slots.

The JobTracker is the default one, with LATE. Trackers send a heartbeat every 3 s, and one in twenty is slow. Maps take about 8 s, so about
1,000 end in each second. Only the CPU time of ticks counts: the network is not in it.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Callable
from math import inf
from statistics import median
from typing import NamedTuple

from benchmarks.measure import Figure, WrongResult, command
from bloompy import Tick
from bloompy_mr import JobTracker
from bloompy_mr.simulation import SimulatedCluster, SimulatedJob, Simulator

SUBMIT_S, MAP_S, BUSY_S = 1.0, 8.0, 6.0
FILLED_S = SUBMIT_S + 0.015
"""Ticks take no simulated time, so all slots are busy by then."""


class Ticked(NamedTuple):
    """One tick: its simulated time, what it cost, and how many tasks it gave."""

    now: float
    cpu_s: float
    given: int


class Timed(JobTracker):
    """Notes the CPU time of its ticks. All runs use this one class, so that only the first compiles its rules."""

    _note: Callable[[Tick, float], None]

    def tick(self, now: float | None = None) -> Tick:
        start = time.process_time()
        tick = super().tick(now)
        self._note(tick, time.process_time() - start)
        return tick


def simulated(trackers: int, maps: int, until_s: float, far_cost: float = 1.0) -> list[Ticked]:
    """The ticks from the submission of a job on. With a `far_cost` above 1, three trackers have the input of each map."""
    ticks: list[Ticked] = []

    def note(tick: Tick, cpu_s: float) -> None:
        if ticks or tick.sent.get("submitted"):
            ticks.append(Ticked(simulator.now, cpu_s, len(tick.sent.get("launch", ()))))

    cluster = SimulatedCluster(trackers=trackers, slow=trackers // 20, spread=1.5, far_cost=far_cost, tick_s=0.01)
    simulator = Simulator(Timed, [SimulatedJob(maps=maps, map_s=MAP_S, reduces=1, submit_s=SUBMIT_S)], cluster, slow_start=1.0)
    simulator.jobtracker._note = note
    gc.collect()
    gc.freeze()  # as a node does when it starts
    try:
        results = simulator.run(until_s)
    finally:
        gc.unfreeze()
    if until_s == inf and results[0].status != "SUCCEEDED":
        raise WrongResult(f"the job has ended as {results[0].status}")
    return ticks


def cpu_s(ticks: list[Ticked]) -> float:
    return sum(one.cpu_s for one in ticks)


def filling(trackers: int, maps: int) -> tuple[float, float]:
    """CPU seconds from the submission to the first tasks, and from there until all slots are busy."""
    ticks = simulated(trackers, maps, FILLED_S)
    if (given := sum(one.given for one in ticks)) != 2 * trackers:
        raise WrongResult(f"{given:,} tasks were given, not {2 * trackers:,}")
    first = next(i for i, one in enumerate(ticks) if one.given)
    return cpu_s(ticks[: first + 1]), cpu_s(ticks[first + 1 :])


def rate(ticks: list[Ticked]) -> float:
    """Tasks for each second of CPU, in some seconds in which all slots are busy and tasks keep ending."""
    busy = [one for one in ticks if SUBMIT_S + MAP_S <= one.now < SUBMIT_S + MAP_S + BUSY_S]
    return sum(one.given for one in busy) / cpu_s(busy)


def busiest(ticks: list[Ticked], maps: int) -> float:
    """The largest part of a core in any three seconds after the last map has begun; then trackers ask LATE for slow tasks."""
    given, periods = 0, dict[float, float]()
    for one in ticks:
        if given >= maps:
            periods[one.now // 3] = periods.get(one.now // 3, 0.0) + one.cpu_s
        given += one.given
    return max(periods.values()) / 3


def figures(small: bool = False) -> list[Figure]:
    trackers, many = (70, 1000) if small else (4000, 100_000)
    slots = 2 * trackers
    simulated(70, 280, inf, 1.5)  # compiles the functions that the others run
    large, fitting = ([filling(trackers, maps) for _ in range(1 if small else 3)] for maps in (many, slots))
    queue_s, fill_s = map(median, zip(*large, strict=True))
    whole = simulated(trackers, 3 * slots, inf)
    located = simulated(trackers, 3 * slots, SUBMIT_S + MAP_S + BUSY_S, 1.5)
    located_s = cpu_s([one for one in located if one.now < FILLED_S])
    return [
        Figure(f"{trackers:,} trackers: tasks that one core serves", rate(whole), "a second", 1000, rate=True),
        Figure("the same if three trackers have the input of each map", rate(located), "a second"),
        Figure(f"a job of {many:,} maps, from its submission to its first tasks", queue_s, "s"),
        Figure(f"from there until all {slots:,} slots are busy", fill_s, "s", 1),
        Figure(f"a job of {slots:,} maps, from its submission until all slots are busy", median(map(sum, fitting)), "s", 1),
        Figure(f"a job of {3 * slots:,} maps with their input on three trackers each, likewise", located_s, "s"),
        Figure("the busiest 3 s while LATE looks for the last slow tasks", busiest(whole, 3 * slots), "cores", 1),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
