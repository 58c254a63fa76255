"""The process that `own_classes.py` and `instructions.py` start for each version. It reads names of trials, and prints a number for each.

The trial "define" works only as the first. The other trials import their programs late, because an import defines the classes.
"""

from __future__ import annotations

import builtins
import importlib
import pkgutil
import sys
import time
from functools import cache
from typing import Any
from unittest.mock import patch

from benchmarks.measure import timed
from bloompy import Bloom
from bloompy.engine.rule_codegen import disk_cache

PACKAGES = ["bloompy.std", "bloompy_paxos.rules", "bloompy_fs.rules", "bloompy_mr.rules"]


def define_s() -> float:
    """Import all our rules, and return the CPU seconds of the `class` statements of their programs."""
    build_class = builtins.__build_class__
    times_s = []

    def timed_build(*arguments: Any, **keywords: Any) -> Any:
        start_s = time.process_time()
        cls = build_class(*arguments, **keywords)
        if Bloom in getattr(cls, "__mro__", ()):
            times_s.append(time.process_time() - start_s)
        return cls

    with patch.object(builtins, "__build_class__", timed_build), patch.object(disk_cache, "_cache_path", lambda *_: None):
        for package in PACKAGES:
            for module in pkgutil.walk_packages(importlib.import_module(package).__path__, f"{package}."):
                importlib.import_module(module.name)
    return sum(times_s)


def rule_count() -> int:
    """Return how many rules the packages have."""
    from bloompy.tools.rule_count_command import count_target

    return sum(counted.count.rules for package in PACKAGES for counted in count_target(package))


def namenode_s() -> float:
    """Return the CPU seconds of one operation of each kind."""
    from benchmarks.operations import Files

    return sum(Files(50).costs(100).values()) / 1e6


@cache
def leader_ticks() -> tuple[Any, ...]:
    """Record the ticks of a leader with one client, and run them once, so that their rules are compiled."""
    from benchmarks.replayed_leader import WARM, evaluated_s, recorded

    ticks = recorded(outstanding=1, rounds=300)
    evaluated_s(*ticks, WARM)
    return ticks


def leader_s() -> float:
    """Return the CPU seconds of the recorded ticks."""
    from benchmarks.replayed_leader import WARM, evaluated_s

    return evaluated_s(*leader_ticks(), WARM)


def jobtracker_s() -> float:
    """Return the CPU seconds of a simulated job. The same job runs before it, so that the rules are compiled."""
    from bloompy_mr.policies import jobtracker_class
    from bloompy_mr.simulation import SimulatedCluster, SimulatedJob, simulate

    program = jobtracker_class()
    job = SimulatedJob(maps=60, map_s=60, reduces=5, reduce_s=60)
    cluster = SimulatedCluster(trackers=10, slow=1, tick_s=3.0)
    simulate(program, [job], cluster, seed=0)
    return timed(lambda: simulate(program, [job], cluster, seed=0))


@cache
def operation_counts() -> dict[str, Any]:
    """Count the instructions of Python in a NameNode's tick for a `stat`, and in its tick for a `mkdir`."""
    from benchmarks.operations import Files

    return Files(50).counts()


def leader_instructions() -> int:
    """Return the instructions of Python in a leader's ticks for one commit."""
    from benchmarks.replayed_leader import counted, recorded

    leader, batches, _ = recorded(outstanding=1, rounds=100)
    return counted(leader, batches).bytecodes


TRIALS = {
    "define": define_s,
    "rules": rule_count,
    "namenode": namenode_s,
    "leader": leader_s,
    "jobtracker": jobtracker_s,
    "stat": lambda: operation_counts()["stat"].bytecodes,
    "mkdir": lambda: operation_counts()["mkdir"].bytecodes,
    "commit at the leader": leader_instructions,
}

if __name__ == "__main__":
    for line in sys.stdin:
        print(TRIALS[line.strip()](), flush=True)
