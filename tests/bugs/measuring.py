"""Small protocols with one realistic bug each, and how often the default search finds it.

Each module in a folder here has BUGGY, REPAIRED, FAULTS and `scenario(sim, program)`: the test that an engineer would write without knowing
the bug. Most have a WITNESS too, the replay token of a run that shows the bug.

The modules in `models` have the form of test that the manual teaches: `Buggy`, `Repaired`, `describe(model, program)`, and the OPTIONS of
`@random_faults`. The two forms get different runs, so they are measured separately. Those in `deep` have the same form, but leave the
work to the search unless `describe` gets a number as `times`. They are a third corpus, which is measured only on request.

Each other folder has the bugs of one kind of system. All but those of `AIMED_AT` were written without knowledge of the search.
"""

from __future__ import annotations

import importlib
import time
from functools import partial
from pathlib import Path

from attrs import frozen

from bloompy.errors import UsageError
from bloompy.testing import random_faults
from bloompy.testing.fault_search.running import replay
from tests.campaigns.cpu_limit import campaign_within

_OTHER_CORPORA = ("deep", "models", "unseen_timeouts")
NAMES = sorted(f"{path.parent.name}.{path.stem}" for path in Path(__file__).parent.glob("*/*.py") if path.parent.name not in _OTHER_CORPORA)
"""The folder and the module of each bug whose test drives a `sim`, such as "primary_backup.kip101"."""

MODELS = sorted(f"models.{path.stem}" for path in Path(__file__).parent.glob("models/*.py"))
"""The bugs whose tests take a `model`. A language model wrote them with only the manual."""

DEEP_MODELS = sorted(f"deep.{path.stem}" for path in Path(__file__).parent.glob("deep/*.py"))
"""Published protocols with generated work, also written with only the manual. The search was not tuned on them."""

UNSEEN_MODELS = [
    "models.at_most_once",
    "models.craq",
    "models.echo_election",
    "models.edge_chasing",
    "models.percolator",
    "models.reference_listing",
    "models.ricart_agrawala",
    "models.selective_repeat",
    "models.skeen",
    "models.swim",
]
"""Those of them that the search was not tuned on."""

UNSEEN = [
    "consensus.aborted_transfer",
    "consensus.snapshot_anchor",
    "file_stores.lost_original",
    "jobs.zombie_task_set",
    "key_value_stores.twice_migrated",
    "locks.repeated_unlock",
    "membership.rejoined_progress",
    "membership.resurrected_member",
    "membership.unstreamed_votes",
    "messaging.renumbered_batch",
    "orchestration.dangling_volume",
    "primary_backup.twin_timelines",
    "primary_backup.unsaved_tree",
    "transactions.ambiguous_write",
]
"""Bugs of three or more steps that the search was not tuned on. Before you tune it on one, replace it here with a new one."""

AIMED_AT = ["clients.false_duplicate", "clients.late_goodbye", "clients.reused_number", "clients.stale_grant", "clients.stale_quorum"]
"""Bugs of restarted clients that were written together with the part of the search that finds them."""

_MOST_RUNS = 100_000


def load(name):
    return importlib.import_module(f"tests.bugs.{name}")


def scenario_of(bug, repaired=False):
    if hasattr(bug, "describe"):
        return random_faults(**bug.OPTIONS)(lambda model: bug.describe(model, bug.Repaired if repaired else bug.Buggy))
    return partial(bug.scenario, program=bug.REPAIRED if repaired else bug.BUGGY)


def _settings_of(bug):
    """Return the arguments that `campaign` needs to search as the bug's own test does."""
    return {"faults": bug.OPTIONS.get("faults") if hasattr(bug, "describe") else bug.FAULTS}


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


def measure(name, campaigns, *, first=0, repaired=False, cpu_limit_s=None):
    """Run campaigns as `@random_faults` does, in one process and without shrinking. Each find must replay.

    A campaign has 100 runs, or with `cpu_limit_s` as many as fit into that much CPU time. Campaign k begins with the seed 1000 * k,
    or with a multiple of `_MOST_RUNS` if it has a limit.
    """
    bug = load(name)
    test = scenario_of(bug, repaired)
    runs = 100 if cpu_limit_s is None else _MOST_RUNS
    first_finds, errors, runs_made, cpu_s = [], [], 0, 0.0
    for number in range(first, first + campaigns):
        start_s = time.process_time()
        found = campaign_within(cpu_limit_s, test, runs=runs, first_seed=max(1000, runs) * number, shrink_runs=0, **_settings_of(bug))
        cpu_s += time.process_time() - start_s
        runs_made += found.runs
        first_finds.append(None if found.failure is None else found.runs)
        if found.failure is not None:
            outcome = found.failure.outcome
            assert not isinstance(outcome.error, UsageError), f"bloompy refuses the test of {name}, which doesn't show its bug: {outcome}"
            assert replay(test, outcome.word).kind == outcome.kind, f"the token of {name}, {outcome} does not repeat it"
            errors.append(str(outcome))
    return Measured(tuple(first_finds), runs_made, cpu_s, tuple(errors))
