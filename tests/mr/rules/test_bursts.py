"""A JobTracker answers bursts of requests, goes on hearing its TaskTrackers meanwhile, and is prompt again afterwards."""

from __future__ import annotations

import asyncio
from contextlib import closing
from functools import partial
from random import Random
from typing import Any

import pytest

from benchmarks.stepped_jobtracker import SECRET, submission
from bloompy.runtime.clients.session import ClientSession
from bloompy.sim import Simulation
from bloompy_mr import LocalCluster
from bloompy_mr.jobs.rpc_client import AsyncJobTrackerRpc
from tests.campaigns.seeds import Seeds

pytestmark = pytest.mark.slow

REQUESTS = 450


def check_burst(sim: Simulation, clients: int, random: Random) -> None:
    """Send several times more work than a TaskTracker may be silent for. The TaskTrackers have no slots, so the jobs only wait."""
    cluster = LocalCluster(2, sim=sim, secret=SECRET, map_slots=0, reduce_slots=1, expiry_s=3.0).start()
    jobtracker = sim["jobtracker"]
    lost = list[Any]()
    jobtracker.silent.on_insert(lost.append)
    connect = partial(AsyncJobTrackerRpc, cluster.address, SECRET, None, 120.0, 120.0)
    jobs = list[int]()
    waits_s = list[float]()

    async def ask(client: AsyncJobTrackerRpc) -> None:
        if random.random() < 0.5:
            jobs.append((await client.ask("submit", submission(2, 0, ""))).jobid)
        else:
            await client.ask("ask_status", (1,))

    async def burst() -> None:
        async with connect() as client:
            await asyncio.gather(*(ask(client) for _ in range(REQUESTS // clients)))

    async def stand_by() -> None:
        async with connect() as client:
            calm_calls = 0
            while calm_calls < 3:
                await asyncio.sleep(0.5)
                calm_calls += all(task.done() for task in tasks)
                began = sim.now
                await client.ask("ask_trackers", ())
                waits_s.append(sim.now - began)

    began = sim.now
    tasks = [sim.spawn(burst) for _ in range(clients)]
    bystander = sim.spawn(stand_by)
    sim.run_until(bystander.done, limit_s=120)
    for task in (*tasks, bystander):
        task.result()
    assert sim.now - began > 6, "the burst was no overload"
    assert sorted(jobs) == sorted(job.jobid for job in jobtracker.job)
    assert not lost
    assert max(waits_s) < 2.5
    assert waits_s[-1] < 0.1


@pytest.mark.campaign(size=2)
def test_a_bystander_passes_a_burst_and_each_submission_is_one_job(seeds: Seeds) -> None:
    for seed in seeds:
        random = Random(seed)
        with pytest.MonkeyPatch.context() as patch, closing(Simulation(seed, row_cost_s=3e-4, trace=False)) as sim:
            if seed % 2:  # A client that gets no busy notices keeps resending.
                patch.setattr(ClientSession, "_take_busy_notice", lambda session, notice: None)
            check_burst(sim, random.choice([3, 10, 30]), random)
