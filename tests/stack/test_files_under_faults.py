"""The real file system keeps its promises under random faults, and its runs repeat. As a script, this prints the digests of some seeds."""

from __future__ import annotations

import os
import subprocess
import sys
from operator import attrgetter
from pathlib import Path

import pytest

from bloompy.search.running import run_once
from bloompy.sim import EvaluatorPool, Simulation
from bloompy_fs import LocalCluster
from tests.stack.file_workloads import SEARCHES, SHORT_FAULTS, Users, cut_power, soon


@pytest.mark.slow
@pytest.mark.campaign(size=2)
@pytest.mark.parametrize("search", SEARCHES, ids=attrgetter("name"))
def test_acknowledged_bytes_stay_and_disks_come_to_order(search, seeds):
    result = search.run(seeds.first, seeds.size + 1)  # The first run has no random faults.
    if result.failure is not None:
        result.check()


def clients_at_once(sim: Simulation) -> None:
    with LocalCluster(2, sim=sim) as cluster:
        users = Users(sim, cluster, replication=2)
        power_cut = soon(sim, lambda: cut_power([sim["datanode0"]], down_s=0.1), within_ms=60)
        users.run(users.write(users.log), users.write(users.replaced), power_cut)
        users.run(users.read())


def digests(seeds: list[int]) -> list[str]:
    options = {"pool": EvaluatorPool()}
    texts = []
    for seed in seeds:
        outcome = run_once(clients_at_once, seed=seed, faults=SHORT_FAULTS, options=options)
        assert outcome.error is None, seed
        texts.append(outcome.sim.trace.digest)
        outcome.sim.close()
    return texts


@pytest.mark.slow
@pytest.mark.campaign(size=3)
def test_another_process_with_another_hash_seed_has_the_same_traces(seeds):
    numbers = list(seeds)
    # The other process runs the seeds backwards, so no run may depend on those before it either.
    command = [sys.executable, "-m", "tests.stack.test_files_under_faults", *map(str, reversed(numbers))]
    printed = subprocess.check_output(command, cwd=Path(__file__).parents[2], env=os.environ | {"PYTHONHASHSEED": "81"}, text=True)
    assert printed.split()[::-1] == digests(numbers)
    assert len(set(printed.split())) == len(numbers)


if __name__ == "__main__":
    print(*digests([int(seed) for seed in sys.argv[1:]]))
