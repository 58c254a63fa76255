"""A JobTracker with a store crashes, and its jobs continue. The stories are in `stories/restart.txt`."""

from __future__ import annotations

import logging
import os
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

import pytest

from bloompy import Node
from bloompy.errors import CallTimeout
from bloompy.sim import Faults, Simulation
from bloompy_mr import Client, Job, JobTracker, TaskTracker
from bloompy_mr.errors import UnknownJob
from bloompy_mr.examples.wordcount import make
from bloompy_mr.rules.slots import Slots
from bloompy_mr.worker.__main__ import TaskWorker
from bloompy_mr.worker.tracker_protocol import Committed, Done, Failed
from tests.campaigns.seeds import Seeds
from tests.mr.common import MR, SECRET, counts_of, until
from tests.mr.rules.searching import search_with_faults
from tests.mr.rules.timed_jobs import TimedWordCount, start_cluster, submit

pytestmark = pytest.mark.slow

MAPS, REDUCES, JOBS = 8, 2, 2
SCHEDULING = [("fcfs", 0, "late"), ("fair", 1, "native"), ("capacity", 0, "late-published"), ("fcfs", 0, "none")]
FAULTS = Faults(
    drop=0.1, duplicate=0.1, delay=0.2, corrupt=0.02, partitions=2, crashes=3, pauses=2, power_loss=0.5, disk_errors=1, skew_s=5.0, drift=0.01,
    partition_s=(0.1, 1.0), pause_s=(0.1, 1.0), until_s=60.0, spare="clients",
)  # fmt: skip
"""Partitions and pauses are too short to lose a TaskTracker. So only its own crash is a reason to repeat its work."""


class Orders:
    """The attempts that a TaskTracker's rules tell its workers to start and to commit, from one start of it to its crash."""

    def __init__(self, program: Slots) -> None:
        self.started = set[tuple[int, int, int]]()
        self.committed = set[tuple[int, int, int]]()
        program.start.on_insert(lambda row: self.started.add((row.jobid, row.taskid, row.n)))
        program.commit.on_insert(lambda row: self.committed.add((row.jobid, row.taskid, row.n)))


@pytest.fixture
def counted_commit_tasks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let commit tasks add 1 to the counter "tasks", as the others do. They run no code of the job, so the job cannot do that."""
    end = TaskWorker._end

    def count_and_end(worker: TaskWorker, message: Done | Committed | Failed) -> None:
        _, taskid, _ = worker._attempt
        if taskid == MAPS + REDUCES and not isinstance(message, Failed):
            message.counters["tasks"] = 1
        end(worker, message)

    monkeypatch.setattr(TaskWorker, "_end", count_and_end)


@pytest.fixture
def orders(monkeypatch: pytest.MonkeyPatch) -> dict[str, Orders]:
    """The orders of each TaskTracker since its latest start, by its host."""
    noted = {}
    enter = TaskTracker.__enter__

    def enter_and_listen(tracker: TaskTracker) -> TaskTracker:
        enter(tracker)
        noted[tracker.host] = Orders(tracker.program)
        return tracker

    monkeypatch.setattr(TaskTracker, "__enter__", enter_and_listen)
    return noted


@pytest.mark.parametrize("seed", [0, 4])
@pytest.mark.usefixtures("counted_commit_tasks")
def test_no_task_runs_again_because_the_jobtracker_has_crashed(seed: int, orders: dict[str, Orders]) -> None:
    with closing(Simulation(seed, faults=FAULTS, trace=False)) as sim:
        no_task_runs_again(SCHEDULING[0], orders, sim)


@pytest.mark.campaign(size=len(SCHEDULING))
@pytest.mark.usefixtures("counted_commit_tasks")
def test_no_task_runs_again_with_any_scheduling(seeds: Seeds, orders: dict[str, Orders]) -> None:
    for seed in seeds:
        search_with_faults(partial(no_task_runs_again, SCHEDULING[seed % len(SCHEDULING)], orders), FAULTS, seeds, runs=6)


def no_task_runs_again(scheduling: tuple[str, float, str], orders: dict[str, Orders], sim: Simulation) -> None:
    policy, wait_s, speculation = scheduling
    cluster = start_cluster(sim, [sim.integer(1, 3) for _ in range(3)], policy=policy, locality_wait_s=wait_s, speculation=speculation)
    jobtracker = sim["jobtracker"]
    jobs = []
    for number in range(JOBS):
        jobs.append(submit(cluster, TimedWordCount(MAPS, REDUCES, map_s=1, reduce_s=1), output=f"output{number}"))
        sim.run(for_s=sim.integer(0, 600) / 100)
        if jobtracker.up:  # besides the random crashes: one in each job, perhaps for longer than a TaskTracker may be silent
            jobtracker.crash(power_loss=sim.chance(0.5), down_s=sim.choose([0.1, 2.0, 12.0]))
    sim.run_until(lambda: jobtracker.up and len(jobtracker.over) == JOBS, limit_s=300)
    sim.calm()
    sim.run(for_s=0.1)  # it may just have started, and not ticked yet

    assert jobs == [1, 2] == sorted(one.jobid for one in jobtracker.job)
    assert {one.status for one in jobtracker.over} == {"SUCCEEDED"}
    # A launch for a TaskTracker that has crashed may reach its successor.
    living = {tracker.program.incarnation for tracker in cluster.trackers}
    of_crashed = {tuple(one[:3]) for one in jobtracker.attempt if one.incarnation not in living}
    extra = of_crashed | {tuple(one[:3]) for one in jobtracker.attempt if one.speculative}
    lost = {one[:2] for one in jobtracker.attempt if one.speculative and one.incarnation not in living}
    outrun = {tuple(one[:3]) for one in jobtracker.ended if one.error == "another attempt finished first"}
    extra |= {attempt for attempt in outrun if attempt[:2] in lost}  # the output of the faster attempt was lost with its TaskTracker
    # The JobTracker moves an attempt that waits for a slot. Its first TaskTracker may start it before the order to kill it arrives.
    extra |= {tuple(ended[:3]) for ended in jobtracker.ended if ended.error == "it was waiting, and moved to a free slot elsewhere"}
    started = Counter(attempt for life in orders.values() for attempt in life.started)
    assert set(started.values()) <= {1}, "two attempts have one number"
    assert set(Counter(one[:2] for one in started if one not in extra).values()) <= {1}, "a task ran again"
    # The JobTracker takes such an attempt for lost when it hears of the crash, even if the successor has been told to commit it.
    committed = [attempt for life in orders.values() for attempt in life.committed if attempt not in of_crashed]
    assert set(Counter(one[:2] for one in committed).values()) <= {1}, "two attempts have committed"
    assert {tuple(one) for one in jobtracker.total if one[1] == "tasks"} == {(jobid, "tasks", MAPS + REDUCES + 1) for jobid in jobs}
    for number in range(JOBS):
        assert counts_of(cluster.directory / f"output{number}") == {"a": 2 * MAPS, "is": MAPS, "rose": 2 * MAPS}


@contextmanager
def jobtracker_process(listen: str, *options: str) -> Iterator[str]:
    """Gives its address; ends with `kill -9`."""
    environment = {**os.environ, "BLOOMPY_SECRET": SECRET.decode()}
    with subprocess.Popen([*MR, "jobtracker", "--listen", listen, *options], env=environment, text=True, stdout=subprocess.PIPE) as process:
        try:
            yield process.stdout.readline().split()[-1]
        finally:
            process.kill()


def test_a_job_survives_kill_9_of_its_jobtracker(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """The second JobTracker has another policy. Tasks finish while there is none, and the client waits for longer than its timeout."""
    (tmp_path / "in").write_text("".join(f"{number}\n" for number in range(6)))
    store = ("--store", str(tmp_path / "jobs.db"), "--expiry-s", "120")

    def noted(offset: int, line: str) -> Iterator[tuple[str, int]]:
        with (tmp_path / "ran").open("a") as file:
            file.write(f"{line}\n")
        while line == "3" and not (tmp_path / "killed").exists():
            time.sleep(0.02)
        yield line, 1

    job = Job(map=noted, reduce=lambda key, ones: [(key, sum(ones))])
    with ThreadPoolExecutor() as threads, ExitStack() as stack:
        with jobtracker_process("127.0.0.1:0", *store, "--no-speculation") as address:
            stack.enter_context(TaskTracker(address, secret=SECRET, map_slots=1, reduce_slots=1, heartbeat_s=0.2))
            client = stack.enter_context(Client(address, secret=SECRET, timeout_s=60.0))
            jobid = client.submit(job, str(tmp_path / "in"), str(tmp_path / "out"), split_bytes=2)
            until(lambda: client.status(jobid).maps_done >= 3)
            impatient, answered = stack.enter_context(Client(address, secret=SECRET, timeout_s=60.0)), threading.Event()
            waiting = threads.submit(impatient.wait, jobid, lambda status: answered.set())
            until(answered.is_set)
            impatient._rpc._client.timeout_s = 0.1
        (tmp_path / "killed").touch()
        until(lambda: waiting.done() or "trying for up to 600 s" in caplog.text)
        with jobtracker_process(address, *store, "--policy", "fair", "--speculative-lag-s", "600"):
            assert waiting.result(120).attempts == {"SUCCEEDED": 7}
            assert [(one.jobid, one.status) for one in client.jobs()] == [(jobid, "SUCCEEDED")]
    assert sorted((tmp_path / "ran").read_text().split()) == list("012345")
    assert counts_of(tmp_path / "out") == dict.fromkeys("012345", 1)


def test_the_calls_of_an_executor_outlast_a_restart(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    def node(listen: str) -> Node[JobTracker]:
        return Node(JobTracker(secret=SECRET), listen=listen, secret=SECRET, store=tmp_path / "jobs.db")

    with ExitStack() as stack:
        with node("127.0.0.1:0") as first:
            client = stack.enter_context(Client(first.address, secret=SECRET, timeout_s=60.0))
            future = (executor := client.executor()).submit(abs, -1)
            until(client.jobs)
            client._rpc._client.timeout_s = 0.1
        until(lambda: future.done() or "trying for up to 600 s" in caplog.text)
        client._rpc._client.timeout_s = 60.0
        with node(first.address), TaskTracker(first.address, secret=SECRET), executor:
            assert future.result(120) == 1


def test_without_a_store_nothing_warns_and_a_waiting_client_learns_what_happened(text: Path, caplog: pytest.LogCaptureFixture) -> None:
    with ExitStack() as stack:
        with caplog.at_level(logging.WARNING), Node(JobTracker(secret=SECRET), listen="127.0.0.1:0", secret=SECRET) as node:
            assert not caplog.text
            client = stack.enter_context(Client(node.address, secret=SECRET, timeout_s=60.0, restart_s=0.2))
            jobid = client.submit(make(), str(text), str(text.with_name("out")))
        client._rpc._client.timeout_s = 0.1
        with pytest.raises(CallTimeout, match="did not answer in 0.2 s"):
            client.wait(jobid)
        client.restart_s = 600.0
        with pytest.raises(TimeoutError):
            client.wait(jobid, timeout_s=0.1)
        with Node(JobTracker(secret=SECRET), listen=node.address, secret=SECRET), pytest.raises(UnknownJob, match="without --store"):
            client.wait(jobid)
