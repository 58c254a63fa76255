"""Small protocols with one realistic bug each, and how often the default search finds it.

Each module in a folder here has BUGGY, REPAIRED, FAULTS and `scenario(sim, program)`: the test that an engineer would write without knowing
the bug. Most have a WITNESS too, the replay token of a run that shows the bug.

Each folder has the bugs of one kind of system. All were written without knowledge of the search.
"""

from __future__ import annotations

import importlib
import time
from functools import partial
from pathlib import Path

from attrs import frozen

from bloompy.sim.search.campaign import campaign
from bloompy.sim.search.running import replay

NAMES = sorted(f"{path.parent.name}.{path.stem}" for path in Path(__file__).parent.glob("*/*.py"))
"""The folder and the module of each bug, such as "primary_backup.kip101"."""

UNSEEN = [
    "consensus.forgotten_vote",
    "consensus.ignored_prevote",
    "consensus.restored_voters",
    "consensus.retained_tree",
    "file_stores.queued_report",
    "jobs.recounted_state",
    "jobs.round_robin_retry",
    "key_value_stores.future_read",
    "messaging.pending_duplicate",
    "orchestration.expired_assumption",
    "primary_backup.lagging_watermark",
    "primary_backup.unfenced_read",
    "primary_backup.unknown_epoch",
    "transactions.collapsed_rollback",
]
"""Bugs of three or more steps that the search was not tuned on. Before you tune it on one, replace it here with a new one."""


def load(name):
    return importlib.import_module(f"tests.bugs.{name}")


def scenario_of(bug, repaired=False):
    return partial(bug.scenario, program=bug.REPAIRED if repaired else bug.BUGGY)


@frozen
class Measured:
    """What some campaigns found.

    Attributes:
        first_finds: for each campaign, the number of the run that failed, or None.
        runs: of all campaigns together.
        cpu_s: the CPU time that they took.
        errors: of the runs that failed.
    """

    first_finds: tuple[int | None, ...]
    runs: int
    cpu_s: float
    errors: tuple[str, ...]

    @property
    def finds(self):
        return sum(run is not None for run in self.first_finds)


def measure(name, campaigns, *, first=0, repaired=False):
    """Run campaigns as `@random_faults` does, without shrinking. Campaign k begins with the seed 1000 * k. Each find must replay."""
    bug = load(name)
    test = scenario_of(bug, repaired)
    first_finds, errors, runs, cpu_s = [], [], 0, 0.0
    for number in range(first, first + campaigns):
        start_s = time.process_time()
        found = campaign(test, first_seed=1000 * number, faults=bug.FAULTS, shrink_runs=0)
        cpu_s += time.process_time() - start_s
        runs += found.runs
        first_finds.append(None if found.failure is None else found.runs)
        if found.failure is not None:
            outcome = found.failure.outcome
            assert replay(test, outcome.word).kind == outcome.kind, f"the token of {name}, {outcome} does not repeat it"
            errors.append(str(outcome))
    return Measured(tuple(first_finds), runs, cpu_s, tuple(errors))
