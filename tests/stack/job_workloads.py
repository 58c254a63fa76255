"""Jobs under faults: they end once the faults end, their output is exactly right, and they leave nothing behind.

Besides the random faults, each run aims some long outages at a stage of its job.
"""

from __future__ import annotations

import os
import shutil
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random
from unittest.mock import patch

import bloompy_fs
from bloompy.sim import Faults, SimNode, Simulation
from bloompy_mr import Job, LocalCluster, count
from bloompy_mr.errors import UnknownJob
from bloompy_mr.io.file_systems import TaskFileSystem, files_of
from tests.stack.searches import Search

Stage = tuple[str, str]
"""The kind of an attempt, and the state that it has reported."""

LINES = [" ".join(Random(number).choices("abcdefghijklmnop", k=10)) for number in range(24)]
TEXT = "".join(f"{line}\n" for line in LINES)
SPLIT_BYTES = 125
"""This gives four map tasks, and cuts lines."""

TIMEOUTS = {"expiry_s": 3.0, "task_timeout_s": 6.0, "launch_s": 6.0, "max_attempts": 12}
LEASES = {"soft_limit_s": 3.0, "hard_limit_s": 6.0, "unfinished_s": 6.0, "tend_s": 1.0}
OUTAGES_S = (0.3, 5.0, 9.0)
"""The longest outage outlasts all of `TIMEOUTS` and `LEASES`."""
STAGES = (("map", "RUNNING"), ("map", "DONE"), ("reduce", "RUNNING"), ("reduce", "DONE"), ("commit", "DONE"))
COMMIT_STAGES = (("reduce", "COMMITTED"), ("commit", "DONE"), ("commit", "COMMITTED"))
FAULTS = Faults.mix(crashes=2, power_loss=0.5)


class WordCount:
    """Counts words, and takes virtual time for each line and word."""

    def map(self, offset, line):
        time.sleep(0.05)
        count("lines")
        for word in line.split():
            yield word, 1

    def reduce(self, word, counts):
        time.sleep(0.02)
        yield word, sum(counts)


def add(word, counts):
    yield word, sum(counts)


@contextmanager
def tiny_buffers() -> Iterator[None]:
    """Let a small job spill, fetch into files, and merge in several rounds. Simulated workers share these modules with the test."""
    with (
        patch.multiple("bloompy_mr.worker.map_task", BUFFERED_VALUES=24, CHUNK_BYTES=20),
        patch("bloompy_mr.io.line_reader.CHUNK_BYTES", 20),
        patch("bloompy_mr.data.shuffle_transfer.LONG_BYTES", 70),
        patch("bloompy_mr.jobs.fetched_runs.IN_MEMORY_BYTES", 100),
        patch("bloompy_mr.data.run_merge.MERGE_FAN_IN", 3),
    ):
        yield


# -- outages


def tracker_at(cluster: LocalCluster, kind: str, state: str) -> SimNode | None:
    """Return a TaskTracker that has an attempt of this kind in this state."""
    for tracker in cluster.tasktrackers.values():
        if tracker.up:
            tasks = {attempt.taskid for attempt in tracker.assigned if attempt.kind == kind}
            if tasks and any(report.taskid in tasks and report.state == state for report in tracker.said):
                return tracker
    return None


def has_ended(sim: Simulation) -> bool:
    return sim["jobtracker"].up and len(sim["jobtracker"].over) > 0


def cause_outage(sim: Simulation, cluster: LocalCluster, stage: Stage, others: list[SimNode]) -> float:
    """Wait for a stage, and take out the TaskTracker that is there, or one of the other servers. Return when the outage ends."""
    deadline = sim.now + 15
    sim.run_until(lambda: bool(sim.now > deadline or has_ended(sim) or tracker_at(cluster, *stage)))
    tracker = tracker_at(cluster, *stage)
    # The report COMMITTED is a promise, which must hold at once.
    sim.run(for_s=0 if "COMMITTED" in stage else sim.integer(0, 12) * sim.choose((0.001, 0.01)))
    victim = sim.choose(others) if sim.chance(0.25) else tracker
    if victim is None or not victim.up:
        return sim.now
    seconds = sim.choose(OUTAGES_S)
    match sim.choose(("power cut", "pause", "cut off", "cut off from TaskTrackers")):
        case "power cut":
            victim.power_loss(down_s=seconds)
        case "pause":
            victim.pause(seconds)
        case "cut off":
            sim.partition(victim, for_s=seconds)
        case _:
            sim.partition(victim, [other for other in cluster.tasktrackers.values() if other is not victim], for_s=seconds)
    return sim.now + seconds


# -- checks


def check_output(files: TaskFileSystem, output: str, parts: int) -> None:
    lines = []
    for number in range(parts):
        with files.open(f"{output}/part-{number:05}") as file:
            part = file.read().decode().splitlines()
        assert part == sorted(part)
        lines += part
    assert sorted(lines) == sorted(f"{word}\t{times}" for word, times in Counter(TEXT.split()).items()), "the output is wrong"


def run_and_check(
    sim: Simulation, cluster: LocalCluster, root: str, reduces: int, others: list[SimNode], aims: tuple[Stage, ...] = STAGES
) -> None:
    """Count the words of the file `in` below `root` under outages, and check all that the job leaves there."""
    files = files_of(root, cluster.fs_secret)
    output = f"{root}/out"
    names = {"_SUCCESS", *(f"part-{number:05}" for number in range(reduces))}
    if sim.chance(0.5):  # The parts must then move one by one.
        files.create(f"{output}/notes").close()
        names.add("notes")
    if sim.chance(0.3):
        sim["tasktracker1"].slow_down(10)
    counter = WordCount()
    job = Job(name="count", map=counter.map, combine=sim.choose((None, add)), reduce=counter.reduce, reduces=reduces)
    jobid = cluster.client.submit(job, f"{root}/in", output, split_bytes=SPLIT_BYTES)

    stages = sorted(sim.operations(2, lambda _: sim.choose(aims)), key=aims.index)
    ends = [cause_outage(sim, cluster, stage, [sim["jobtracker"], *others]) for stage in stages]
    sim.run(until=max([sim.now, *ends]))
    sim.must(lambda: has_ended(sim), within_s=90, name="the job ends")

    assert cluster.client.wait(jobid).counters == {"lines": len(LINES)}
    check_output(files, output, reduces)

    def leftovers() -> list[str]:
        of_trackers = [f"{tracker.host}: {path.name}" for tracker in cluster.trackers for path in tracker.pool.directory.glob("job-*")]
        attempts = [f"{tracker.host}: attempt {key}" for tracker in cluster.trackers for key in tracker.pool.processes]
        workplaces = sorted({*files.names(f"{root}/")} - {"in", "out"})
        return [*of_trackers, *attempts, *workplaces, *sorted({*files.names(output)} - names)]

    deadline = sim.now + 60
    while left := leftovers():
        assert sim.now < deadline, f"the job has left {left}"
        sim.run(for_s=2)
    assert {*files.names(output)} == names
    check_output(files, output, reduces)  # Attempts that were cut off have come back meanwhile.


# -- workloads


@contextmanager
def local_input() -> Iterator[Path]:
    """Yield a new directory with the file `in`."""
    root = Path(tempfile.gettempdir(), f"bloompy-job-{os.getpid():010}")  # The path is in the trace, so a replay needs the same one.
    shutil.rmtree(root, ignore_errors=True)
    root.mkdir()
    try:
        (root / "in").write_text(TEXT)
        yield root
    finally:
        shutil.rmtree(root)


def a_job_on_local_files(sim: Simulation, aims: tuple[Stage, ...] = STAGES) -> None:
    reduces = sim.integer(1, 3)

    def success_means_complete() -> None:
        if os.path.exists(f"{root}/out/_SUCCESS"):
            assert sum(name.startswith("part-") for name in os.listdir(root / "out")) == reduces, "_SUCCESS is there before all parts"

    with local_input() as root:
        sim.always(success_means_complete)
        with tiny_buffers(), LocalCluster(3, map_slots=1, reduce_slots=1, sim=sim, **TIMEOUTS) as cluster:
            run_and_check(sim, cluster, str(root), reduces, [], aims)


def a_job_whose_replies_are_lost(sim: Simulation) -> None:
    """The client hears nothing from the arrival of its submission until long after the job's retirement."""
    with (
        local_input() as root,
        LocalCluster(2, sim=sim, retire_s=sim.choose((0.0, 2.0)), keep_jobs=sim.choose((0, 100)), **TIMEOUTS) as cluster,
    ):
        jobtracker = sim["jobtracker"]
        requests = sim.link("clients", "jobtracker")
        replies = sim.link("jobtracker", "clients")

        async def lose_replies(sent_bytes: int) -> None:
            while requests.sent_bytes < sent_bytes + 1_000:  # Only a submission is that large.
                await sim.sleep(0.0002)
            replies.drop = 1.0
            await sim.sleep(2)
            requests.drop = sim.choose((0.0, 1.0))
            await sim.sleep(sim.integer(0, 10))
            if sim.chance(0.5) and jobtracker.up:
                jobtracker.power_loss(down_s=0.3)
            await sim.sleep(12)
            requests.drop = replies.drop = 0.0

        cluster.client.jobs()
        sim.spawn(lose_replies(requests.sent_bytes))
        counter = WordCount()
        job = Job(map=counter.map, reduce=sim.choose((None, counter.reduce)))
        status = cluster.client.run(job, root / "in", root / "out", split_bytes=SPLIT_BYTES)
        assert (status.jobid, status.maps_done, status.counters) == (1, status.maps, {"lines": len(LINES)})
        sim.run_until(lambda: jobtracker.up)
        assert [last.jobid for last in jobtracker.last_job] == [1], "the submission has become a second job"


def a_job_that_is_killed_during_a_crash(sim: Simulation) -> None:
    """No TaskTracker that knows the job lives to see its end."""
    with local_input() as root, LocalCluster(1, sim=sim, retire_s=0.0, keep_jobs=0, **TIMEOUTS) as cluster:
        jobid = cluster.client.submit(WordCount, root / "in", root / "out", side_files=[str(root / "in")])
        sim.run(for_s=sim.integer(0, 12) / 10)
        cluster.kill_tasktracker("tasktracker1")
        with suppress(UnknownJob):  # Faults may delay the request until the job is forgotten.
            cluster.client.kill(jobid)
        if sim.chance(0.5) and sim["jobtracker"].up:
            sim["jobtracker"].power_loss(down_s=0.3)
        sim.run(for_s=sim.choose(OUTAGES_S))
        cluster.start_tasktracker(sim.choose(("tasktracker1", "tasktracker2")))
        sim.must(lambda: {*os.listdir(root)} <= {"in", "out"}, within_s=60, name="the workplace goes")


def a_job_with_outages_in_its_commit(sim: Simulation) -> None:
    a_job_on_local_files(sim, COMMIT_STAGES)


def a_job_on_the_file_system(sim: Simulation) -> None:
    with bloompy_fs.LocalCluster(3, heartbeat_s=0.5, sim=sim, **LEASES) as storage, storage.client(chunk_size=2 * SPLIT_BYTES) as fs:
        with sim.without_new_faults():
            fs.put(TEXT.encode(), "/in")
        with tiny_buffers(), LocalCluster(3, map_slots=1, reduce_slots=1, fs_secret=storage.secret, sim=sim, **TIMEOUTS) as cluster:
            run_and_check(sim, cluster, f"fs://{storage.namenode}", sim.integer(1, 3), [sim["namenode"], sim["datanode0"]])


SEARCHES = [
    Search(a_job_on_local_files, FAULTS, 60),
    Search(a_job_with_outages_in_its_commit, FAULTS, 120),
    Search(a_job_on_the_file_system, FAULTS, 20),
    Search(a_job_whose_replies_are_lost, FAULTS, 10),
    Search(a_job_that_is_killed_during_a_crash, FAULTS, 10),
]
