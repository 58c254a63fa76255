"""The tools of the simulator work on a `LocalCluster` of MapReduce, lost messages stop no job, and misuse gets clear errors."""

from __future__ import annotations

import gc
import os
import shutil
import time
from collections import Counter
from contextlib import closing
from pathlib import Path

import psutil
import pytest

import bloompy_fs
from bloompy.errors import SimulationError, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.testing.fault_search.running import replay, run_once
from bloompy.testing.fault_search.shrinking import shrink
from bloompy_mr import Job, LocalCluster, TaskTracker
from bloompy_mr.errors import JobFailed
from bloompy_mr.examples import wordcount
from bloompy_mr.streaming.map_reduce_tasks import StreamingWork
from tests.mr.common import counts_of
from tests.pooled_simulations import POOL
from tests.stack.job_workloads import SPLIT_BYTES, TEXT, WordCount, has_ended, tracker_at

COUNTS = Counter(TEXT.split())


@pytest.fixture(autouse=True)
def input_in_working_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in").write_text(TEXT)


@pytest.fixture
def sim():
    with closing(Simulation(pool=POOL)) as simulation:
        yield simulation


@pytest.mark.slow
def test_late_rescues_a_job_from_a_slow_machine(sim):
    seconds = {}
    for speculation in ("late", "none"):
        with LocalCluster(4, map_slots=1, speculation=speculation, sim=sim) as cluster:
            cluster.tasktrackers["tasktracker4"].slow_down(40)
            status = cluster.client.run(WordCount, "in", speculation, split_bytes=SPLIT_BYTES, reduces=1)
            seconds[speculation] = status.finish - status.submit
    assert seconds["late"] < 4 < 10 < seconds["none"]


@pytest.mark.slow
def test_a_job_and_its_client_survive_a_power_cut_of_the_jobtracker(sim):
    with LocalCluster(sim=sim) as cluster:
        job = cluster.client.submit(WordCount, "in", "out", split_bytes=10)
        sim["jobtracker"].power_loss(down_s=15)
        assert [listed.jobid for listed in cluster.client.jobs()] == [job]
        cluster.client.wait(job)
    assert counts_of(Path("out")) == COUNTS


@pytest.mark.slow
def test_a_job_gives_partial_results(sim):
    shares = []
    with LocalCluster(map_slots=1, sim=sim) as cluster:
        cluster.client.run(WordCount, "in", "out", split_bytes=60, early=lambda result: shares.append(result.share))
    assert 0 < min(shares) < 1


@pytest.mark.slow
def test_a_task_without_progress_times_out(sim):
    with LocalCluster(task_timeout_s=2, max_attempts=1, sim=sim) as cluster, pytest.raises(JobFailed, match="no progress for 2 s"):
        cluster.client.run(Job(map=lambda offset, line: time.sleep(1000)), "in", "out")


# -- messages that the JobTracker sends only once


@pytest.mark.slow
def test_a_reduce_task_gets_the_locations_that_came_before_its_code(sim):
    with LocalCluster(2, speculation="none", sim=sim) as cluster:
        job = cluster.client.submit(WordCount, "in", "out", reduces=2)
        sim.partition("jobtracker", "tasktracker2", one_way=True, for_s=2)
        late = sim["tasktracker2"]
        sim.run_until(lambda: len(late.assigned) > 0)
        sim["jobtracker"].restart()  # It sends the locations again, but not the code.
        sim.run_until(lambda: len(late.feed) > 0)
        assert not late.held_file
        cluster.client.wait(job, timeout_s=30)


@pytest.mark.slow
def test_a_reduce_task_learns_that_map_output_has_moved(sim):
    with LocalCluster(2, speculation="none", sim=sim) as cluster:
        job = cluster.client.submit(WordCount, "in", "out", reduces=2)
        sim.run_until(lambda: len(sim["tasktracker2"].feed) > 0)
        sim["tasktracker1"].restart()
        sim.partition("jobtracker", "tasktracker2", one_way=True, for_s=8)
        sim.run(for_s=8)
        assert [output.n for output in sim["tasktracker2"].known_output] == [0]
        cluster.client.wait(job, timeout_s=30)


@pytest.mark.slow
def test_a_reduce_task_that_loses_its_worker_before_the_commit_fetches_again(sim):
    with LocalCluster(task_timeout_s=2, sim=sim) as cluster:
        job = cluster.client.submit(WordCount, "in", "out", reduces=1)
        sim.run_until(lambda: tracker_at(cluster, "reduce", "DONE") is not None)
        sim.partition("jobtracker", "tasktracker1", for_s=3)
        assert cluster.client.wait(job, timeout_s=30).attempts == {"SUCCEEDED": 2}


@pytest.mark.slow
def test_a_tasktracker_that_misses_the_end_of_a_job_removes_its_files(sim):
    with LocalCluster(sim=sim) as cluster:
        job = cluster.client.submit(WordCount, "in", "out")
        sim.run(for_s=0.5)
        sim.partition("tasktracker1", for_s=2)
        cluster.client.kill(job)
        assert has_ended(sim)
        sim.run(for_s=35)
        assert os.listdir() == ["in"]
        assert not list(cluster.trackers[0].pool.directory.glob("job-*"))


@pytest.mark.slow
def test_the_next_job_removes_the_workplace_that_a_crashed_tasktracker_has_left(sim):
    with LocalCluster(sim=sim) as cluster:
        job = cluster.client.submit(WordCount, "in", "out")
        sim.run(for_s=0.5)
        sim["tasktracker1"].crash(down_s=1)
        cluster.client.kill(job)
        sim.run(for_s=2)
        [workplace] = Path().glob(".out.job-*")
        cluster.client.run(WordCount, "in", "out")
        assert not workplace.exists()
    assert counts_of(Path("out")) == COUNTS


# -- tools


def no_attempt_is_lost(sim):
    shutil.rmtree("out", ignore_errors=True)
    with LocalCluster(sim=sim) as cluster:
        assert "KILLED" not in cluster.client.run(WordCount, "in", "out").attempts


@pytest.mark.slow
def test_a_failure_shrinks_and_its_token_repeats_it():
    faults = Faults(crashes=3, duplicate=0.1)
    outcomes = (run_once(no_attempt_is_lost, seed=seed, faults=faults, options={"pool": POOL}) for seed in range(30))
    failure = next(outcome for outcome in outcomes if outcome.failed and len(outcome.schedule) > 1)
    assert replay(no_attempt_is_lost, failure.word).sim.trace.digest == failure.sim.trace.digest
    smallest = shrink(no_attempt_is_lost, failure, runs=15).outcome
    assert [decision.kind for decision in smallest.schedule.decisions] == ["crash"]
    assert "tasktracker1 crashes" in smallest._repr_html_()


@pytest.mark.slow
def test_killed_workers_leave_no_open_files():
    def run(output):
        with closing(Simulation(pool=POOL)) as sim:
            LocalCluster(sim=sim).start().client.submit(WordCount, "in", output, split_bytes=10)
            sim.run(for_s=0.3)
            sim["tasktracker1"].restart()
            sim.run(for_s=0.3)
        gc.collect()
        return psutil.Process().num_fds()

    assert run("first") >= run("second")


def test_ctrl_c_in_a_task_reaches_the_test(sim):
    def interrupted(offset, line):
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt), LocalCluster(sim=sim) as cluster:
        cluster.client.run(Job(map=interrupted), "in", "out")
    assert Path("in").exists()


# -- misuse


@pytest.mark.parametrize("option", [{"tls": "certificates"}, {"memory_mb": 100}, {"group_address": "127.0.0.1:1,127.0.0.1:2"}], ids=str)
def test_options_that_cannot_be_simulated_are_refused(sim, option):
    with pytest.raises(UsageError, match="cannot be simulated"):
        LocalCluster(sim=sim, **option)


def test_work_that_cannot_be_simulated_is_refused(sim):
    with LocalCluster(0, sim=sim) as cluster:
        with pytest.raises(UsageError, match="an executor.* cannot be simulated"):
            cluster.client.executor()
        with pytest.raises(UsageError, match="shell commands.* cannot be simulated"):
            cluster.client.submit_work(StreamingWork(name="cat"), [], "out")
        with pytest.raises(UsageError, match="start_tasktracker"):
            TaskTracker(cluster.address, secret=cluster.secret)
        with pytest.raises(UsageError, match="cannot have the name"):
            cluster.start_tasktracker("../up")


@pytest.mark.slow
def test_a_job_cannot_mix_real_and_simulated_servers(sim, maybe_sim):
    with bloompy_fs.LocalCluster(0, sim=maybe_sim) as storage, LocalCluster(0, sim=None if maybe_sim else sim) as cluster:
        path = f"fs://{storage.namenode}/data"
        for source, output, side_files in [(path, "out", []), ("in", path, []), ("in", "out", [path])]:
            with pytest.raises(UsageError, match="give both clusters the same sim="):
                cluster.client.submit(wordcount.make(), source, output, side_files=side_files)


def test_a_job_that_can_never_run_does_not_hang_the_test(sim):
    sim.longest_wait_s = 5
    with pytest.raises(SimulationError, match="job 1 .no TaskTracker is connected"), LocalCluster(0, sim=sim) as cluster:
        cluster.client.run(wordcount.make(), "in", "out")
