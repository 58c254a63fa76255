"""Run one campaign for `campaign_speed`: `python timed_campaign.py PROTOCOL RUNS RUNS_PER_TURN`.

Before each turn, the script prints an empty line and waits for a line of input. At the end, it prints its ticks and CPU time as JSON.

This script also runs with the sources of an earlier commit. So it uses only names that both versions have.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable
from typing import Any

import bloompy
from benchmarks import schedules
from benchmarks.measure import WrongResult
from bloompy.sim import Faults, Simulation
from bloompy.sim.search.campaign import Campaign, campaign
from tests.bugs.measuring import NAMES, load, scenario_of
from tests.mutants.table import rows_of

_MUTANT_MODULES = {"MultiPaxos": "multipaxos", "versioned store": "stores"}
"""For each protocol, the module of `tests.mutants` that has its test."""


def test_and_faults(protocol: str) -> tuple[Callable[[Simulation], object], Faults]:
    """Return the test of a correct protocol, and the faults that it must tolerate."""
    if protocol in NAMES:
        bug = load(protocol)
        return scenario_of(bug, repaired=True), bug.FAULTS
    if protocol == "two-phase commit":
        return schedules.transaction, schedules.FAULTS
    correct = next(row for row in rows_of(_MUTANT_MODULES[protocol]) if row.subject.name == protocol and not row.edits)
    return correct.test(), correct.subject.faults


def wait_for_turn() -> None:
    """Tell the parent process that this process is idle, and wait until the parent lets it continue."""
    print(flush=True)
    sys.stdin.readline()


def timed_campaign(protocol: str, runs: int, runs_per_turn: int) -> dict[str, Any]:
    """Run a campaign in this process. Return its ticks, its CPU time, and the path of the bloompy that ran it."""
    test, faults = test_and_faults(protocol)
    ticks = 0

    def counting_test(sim: Simulation) -> None:
        nonlocal ticks
        test(sim)
        ticks += sum(node.tick_count for node in sim)

    def after_run(so_far: Campaign) -> None:
        if so_far.runs % runs_per_turn == 0:
            wait_for_turn()

    # The first runs of a process compile the rules, which is not what we measure.
    campaign(test, runs=3, faults=faults, processes=1)
    wait_for_turn()
    start_s = time.process_time()
    result = campaign(counting_test, runs=runs, first_seed=3, faults=faults, on_run=after_run, processes=1)
    cpu_s = time.process_time() - start_s
    if result.failure is not None or result.runs != runs:
        raise WrongResult(f"{protocol}: {result}")
    return {"ticks": ticks, "cpu_s": cpu_s, "package": bloompy.__file__}


if __name__ == "__main__":
    print(json.dumps(timed_campaign(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))))
