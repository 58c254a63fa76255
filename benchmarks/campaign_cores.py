"""Runs a second of a campaign in two processes, compared with one. The times are wall-clock times, so the machine must be idle."""

from __future__ import annotations

import os
import statistics
import time
from unittest.mock import patch

from benchmarks.measure import Figure, WrongResult, command
from benchmarks.schedules import FAULTS, transaction
from bloompy.search.parallel.process_limits import LIMIT_VARIABLE
from bloompy.sim.search.campaign import campaign


def measured(runs: int, limit: int, processes: int | None) -> tuple[float, float, tuple[object, ...]]:
    """Run a campaign of two-phase commit. Return its wall-clock seconds, the CPU seconds of all its processes, and its result.

    Raises:
        WrongResult: a run failed, or the campaign did not use `limit` processes.
    """
    start_s = time.monotonic()
    start_cpu_s = sum(os.times()[:4])
    with patch.dict(os.environ, {LIMIT_VARIABLE: str(limit)}):
        result = campaign(transaction, runs=runs, faults=FAULTS, processes=processes)
    wall_s = time.monotonic() - start_s
    cpu_s = sum(os.times()[:4]) - start_cpu_s
    if result.failure is not None or result.processes != limit:
        raise WrongResult(f"{result}; {result.processes} of {limit} processes: {result.why_one_process}")
    return wall_s, cpu_s, (result.frames, result.counts, result.coverage)


def compared(name: str, runs: int, processes: int | None, rounds: int, goal: float | None) -> list[Figure]:
    """Alternate between one process and two, and return the medians of the ratios.

    Raises:
        WrongResult: the two campaigns have different results.
    """
    rates = []
    speedups = []
    cpu_ratios = []
    for _ in range(rounds):
        single_s, single_cpu_s, single_result = measured(runs, 1, processes)
        double_s, double_cpu_s, double_result = measured(runs, 2, processes)
        if single_result != double_result:
            raise WrongResult(f"one process gave {single_result}, but two gave {double_result}")
        rates.append(runs / double_s)
        speedups.append(single_s / double_s)
        cpu_ratios.append(double_cpu_s / single_cpu_s)
    return [
        Figure(f"{name}: two processes", statistics.median(rates), "runs/s"),
        Figure(f"{name}: runs a second, two processes ÷ one", statistics.median(speedups), "times", goal, rate=True),
        Figure(f"{name}: CPU time, two processes ÷ one", statistics.median(cpu_ratios), "times"),
    ]


def figures(small: bool = False) -> list[Figure]:
    measured(10, 1, None)  # The first runs compile the rules.
    if small:
        return compared("20 runs with processes=2", 20, 2, 1, 1.7)
    return [*compared("2,000 runs, by default", 2_000, None, 3, 1.7), *compared("100 runs with processes=2", 100, 2, 5, None)]


if __name__ == "__main__":
    command(__doc__, figures)
