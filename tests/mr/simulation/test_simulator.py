"""The simulator for users: its times against arithmetic and against the real rules of TaskTrackers, and what holds in every run."""

from __future__ import annotations

from collections import Counter
from contextlib import closing
from itertools import accumulate, product
from random import Random
from typing import Any

import pytest

from bloompy.errors import UsageError
from bloompy.sim import Simulation
from bloompy_mr.jobtracker import FcfsJobTracker, JobTracker
from bloompy_mr.policies import POLICIES, SPECULATIONS, jobtracker_class
from bloompy_mr.simulation import JobResult, SimulatedCluster, SimulatedJob, Simulator, simulate
from bloompy_mr.simulation import simulator as running
from bloompy_mr.simulation.event_queue import SimulatedEventQueue
from bloompy_mr.simulation.job_tasks import SimulatedTasks
from bloompy_mr.simulation.trackers import SimulatedTracker
from tests.campaigns.seeds import Seeds
from tests.mr.rules.timed_jobs import TimedWordCount, run_job

EVEN: dict[str, Any] = {"spread": 1.0, "heartbeat_s": 5.0}


@pytest.mark.slow
def test_times_are_those_of_arithmetic() -> None:
    job = SimulatedJob(maps=12, map_s=20, reduces=2, reduce_s=7)
    for slow, expected_s in [(0, 3 * 20 + 7), (2, 4 * (3 * 20 + 7))]:
        (result,) = simulate(FcfsJobTracker, [job], SimulatedCluster(trackers=2, slow=slow, **EVEN))
        assert (result.status, result.took_s) == ("SUCCEEDED", expected_s)


@pytest.mark.slow
def test_a_job_takes_as_long_as_with_real_tasktrackers() -> None:
    with closing(Simulation(trace=False)) as sim:
        real_s = run_job(sim, (1, 1, 6, 1), TimedWordCount(maps=8, reduces=4, map_s=10, reduce_s=12), heartbeat_s=1.0)
        real_attempts = list(sim["jobtracker"].attempt)
    job = SimulatedJob(maps=8, map_s=10, reduces=4, reduce_s=12)
    simulator = Simulator(JobTracker, [job], SimulatedCluster(trackers=4, spread=1.0, heartbeat_s=1.0))
    simulator.trackers["t2"].slowdown = 6
    (result,) = simulator.run()
    assert result.took_s == pytest.approx(real_s, abs=3)
    assert {one.task for one in result.attempts if one.speculative} == {one.taskid for one in real_attempts if one.speculative}


@pytest.mark.slow
def test_a_map_far_from_its_input_takes_longer() -> None:
    cluster = SimulatedCluster(trackers=6, far_cost=3, replicas=1, **EVEN)
    (result,) = simulate(FcfsJobTracker, [SimulatedJob(maps=24, map_s=10)], cluster)
    assert {(one.near, one.end_s - one.start_s) for one in result.attempts} == {(True, 10), (False, 30)}


@pytest.mark.slow
def test_a_reduce_that_starts_after_a_death_waits_for_the_lost_output() -> None:
    job = SimulatedJob(maps=4, map_s=10, reduces=2, reduce_s=30)
    simulator = Simulator(FcfsJobTracker, [job], SimulatedCluster(trackers=2, spread=1.0, heartbeat_s=1.0))
    simulator.at(15, simulator.trackers["t1"].die)
    assert simulator.run(until_s=20) == []
    assert (simulator.now, len(simulator.jobtracker.live)) == (20, 2)
    (result,) = simulator.run()
    assert result.took_s == pytest.approx(15 + 10 + 10 + 30, abs=1.5)  # the death, the expiry, the maps again, the reduce


def test_a_tracker_repeats_the_end_of_an_attempt_until_it_is_released() -> None:
    """The JobTracker ignores DONE while a rival may commit. If the rival dies, only a repeated report lets the task succeed."""
    sent = []
    agenda, cluster = SimulatedEventQueue(), SimulatedCluster(trackers=1, **EVEN)
    tracker = SimulatedTracker("t0", cluster, agenda, lambda channel, row: sent.append(row[6]) if channel == "report" else None)
    tracker.launch((1, 0, 1), "map", SimulatedTasks(SimulatedJob(maps=1, map_s=10), cluster, ["t0"], "seed"))
    agenda.run_until(20)
    tracker.heartbeat()
    tracker.commit((1, 0, 1))
    tracker.heartbeat()
    tracker.release((1, 0, 1), "SUCCEEDED")
    tracker.heartbeat()
    assert sent == ["DONE", "DONE", "COMMITTED", "COMMITTED"]


@pytest.mark.slow
def test_idle_time_costs_no_ticks() -> None:
    jobs = [SimulatedJob(maps=2, map_s=10, submit_s=days * 86_400) for days in (7, 0, 3)]
    simulator = Simulator(JobTracker, jobs, SimulatedCluster(trackers=2, **EVEN))
    assert [(one.job, one.took_s) for one in simulator.run()] == [(job, pytest.approx(10, abs=0.5)) for job in jobs]
    assert simulator.now == pytest.approx(7 * 86_400 + 10, abs=1)
    assert simulator.jobtracker._machine.step < 200


def random_run(seed: int, jobtracker: Any = JobTracker) -> tuple[SimulatedCluster, list[JobResult]]:
    random = Random(seed)
    jobs = [
        SimulatedJob(maps=random.randint(1, 20), map_s=random.choice([0, 0.3, 8]), reduces=random.randint(0, 3), reduce_s=random.uniform(0, 9),
                     submit_s=random.uniform(0, 30), user=random.choice("ab"))
        for _ in range(4)
    ]  # fmt: skip
    cluster = SimulatedCluster(trackers=4, slow=1, dying=random.randint(0, 4), down_s=random.choice([0, 50]), far_cost=1.5, replicas=1)
    return cluster, simulate(jobtracker, jobs, cluster, seed=seed)


@pytest.mark.slow
@pytest.mark.campaign(size=4)
def test_all_tasks_succeed_and_no_tracker_runs_more_than_its_slots(seeds: Seeds) -> None:
    for seed in seeds:
        check(*random_run(seed), fills_slots=seeds.are_fixed)


CHOICES = [(policy, wait_s, speculation) for wait_s, speculation, policy in product((5, 0), SPECULATIONS, POLICIES)]
"""Successive choices have different policies."""


@pytest.mark.slow
@pytest.mark.campaign(size=6, regressions=[944942048, 944942065])
def test_so_it_is_with_every_policy(seeds: Seeds) -> None:
    for seed in seeds:
        check(*random_run(seed, jobtracker_class(*CHOICES[seed % len(CHOICES)])), fills_slots=seeds.are_fixed)


def check(cluster: SimulatedCluster, results: list[JobResult], *, fills_slots: bool) -> None:
    changes: dict[tuple[str, str], Counter[float]] = {}
    for result in results:
        assert result.status == "SUCCEEDED"
        assert {one.task for one in result.attempts if one.succeeded} == set(range(result.job.maps + result.job.reduces))
        for one in result.attempts:
            assert 0 <= one.start_s <= one.end_s <= result.took_s + 1e-9
            for time_s, change in ((one.start_s, 1), (one.end_s, -1)):
                changes.setdefault((one.tracker, one.kind), Counter())[round(result.job.submit_s + time_s, 4)] += change
    most_at_once = max(max(accumulate(by_time[time_s] for time_s in sorted(by_time))) for by_time in changes.values())
    assert most_at_once == cluster.map_slots if fills_slots else most_at_once <= cluster.map_slots


@pytest.mark.slow
def test_a_seed_repeats_its_run() -> None:
    assert random_run(1) == random_run(1) != random_run(2)


def test_jobs_that_wait_for_ever_end_the_simulation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(running, "PATIENCE_HEARTBEATS", 20)
    simulator = Simulator(FcfsJobTracker, [SimulatedJob(maps=1, map_s=200, user="ann")], SimulatedCluster(trackers=1))
    simulator.run(until_s=150)  # a long task is no reason
    simulator.trackers["t0"].die()
    with pytest.raises(UsageError, match="job 1, of user 'ann', waits"):
        simulator.run()


@pytest.mark.parametrize(
    "wrong", [{"trackers": 0}, {"trackers": 2.5}, {"slow": 101}, {"slowdown": float("nan")}, {"down_s": float("inf")}, {"tick_s": 0}, {"tick_s": 4}]
)
def test_a_wrong_cluster_is_rejected(wrong: dict[str, Any]) -> None:
    with pytest.raises(UsageError, match=next(iter(wrong))):
        SimulatedCluster(**wrong)
