"""Whole jobs on servers that are slow or gone. The rules behind this have their stories in `rules/stories/stalls.txt`."""

from __future__ import annotations

import errno
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import pytest

import bloompy_fs
from bloompy.sim import Simulation
from bloompy_fs.errors import ChunkLost, FsError, FsNotFound, FsTimeout
from bloompy_mr import LocalCluster
from bloompy_mr.errors import InputError, JobError
from bloompy_mr.io.line_reader import opened
from bloompy_mr.io.output_commit import JobOutput
from bloompy_mr.io.resource_error_context import is_unserved
from tests.mr.rules.timed_jobs import TimedWordCount, finish_job, start_cluster, submit

pytestmark = pytest.mark.slow


class WordCount:
    def begin_map(self) -> None:
        time.sleep(5)

    def map(self, offset: int, line: str) -> Iterator[tuple[str, int]]:
        return ((word, 1) for word in line.split())

    def reduce(self, word: str, ones: Iterator[int]) -> Iterator[tuple[str, int]]:
        yield word, sum(ones)


@contextmanager
def running_job(**options: Any) -> Iterator[tuple[Simulation, bloompy_fs.LocalCluster]]:
    """Submit a word count with one map, whose input and output are in a file system."""
    sim = Simulation(trace=False)
    files = bloompy_fs.LocalCluster(1, sim=sim, heartbeat_s=3.0, retention_s=15.0, sweep_s=3.0, repair_s=3.0)
    with closing(sim), files, LocalCluster(1, heartbeat_s=4.0, fs_secret=files.secret, sim=sim, **options) as jobs:
        with files.client(replication=1) as fs:
            fs.put(b"a rose is a rose\n", "/in")
        jobs.client.submit(WordCount, f"fs://{files.namenode}/in", f"fs://{files.namenode}/out", reduces=1)
        yield sim, files


@pytest.mark.parametrize(
    ("server", "after_s", "pause_s", "killed"),
    [("namenode", 0, 60, 0), ("namenode", 0, 200, 1), ("namenode", 5.1, 200, None), ("datanode", 0, 100, None)],
)
def test_a_slow_file_system_uses_up_no_attempt(server: str, after_s: float, pause_s: float, killed: int | None) -> None:
    with running_job(max_attempts=1) as (sim, files):
        sim.run(for_s=after_s)
        (sim["namenode"] if server == "namenode" else next(iter(files.datanodes.values()))).pause(pause_s)
        finish_job(sim)
        assert killed in (None, sum(ended.state == "KILLED" for ended in sim["jobtracker"].ended))
        with files.client() as fs:
            assert fs.read("/out/part-00000") == b"a\t2\nis\t1\nrose\t2\n"


def test_a_job_whose_file_system_is_gone_fails_in_time_and_names_the_namenode() -> None:
    with running_job() as (sim, files):
        sim["namenode"].crash(down_s=None)
        sim.run_until(lambda: len(sim["jobtracker"].over), limit_s=16 * 60)
        (over,) = sim["jobtracker"].over
        assert over.status == "FAILED"
        assert f"the NameNode at {files.namenode} did not answer in 180 s" in over.error
        assert "mount" not in over.error


def caused_by(cause: BaseException) -> BaseException:
    error = InputError("it cannot be read")
    error.__cause__ = cause
    return error


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (FsTimeout(errno.ETIMEDOUT, "", "/a"), True),
        (FsError(errno.EHOSTDOWN, "", "/a"), True),
        (ChunkLost(errno.EIO, "", "/a", timed_out=True), True),
        (ChunkLost(errno.EIO, "none came back within 30 s", "/a"), False),
        (FsNotFound(errno.ENOENT, "", "/a"), False),
        (TimeoutError(errno.ETIMEDOUT, "a server that the job's own code asks"), False),
    ],
)
def test_only_the_timeouts_of_the_file_system_are_excused(error: OSError, expected: bool) -> None:
    assert is_unserved(error) == is_unserved(caused_by(caused_by(error))) == expected


class NoFiles:
    def open(self, path: str) -> None:
        raise FileNotFoundError(errno.ENOENT, "No such file or directory")


@pytest.mark.parametrize(("path", "advises_mounting"), [("/shared/a", True), ("fs://h1:8001/a", False)])
def test_only_errors_about_local_paths_advise_mounting(path: str, advises_mounting: bool) -> None:
    with pytest.raises(InputError) as unreadable:
        opened(NoFiles(), path)
    with pytest.raises(JobError) as incomplete:
        JobOutput._check(None, {"part-00000"}, path)
    assert ["mount" in (caught.value.hint or "") for caught in (unreadable, incomplete)] == [advises_mounting] * 2


def test_starved_trackers_repeat_few_tasks() -> None:
    with closing(Simulation(trace=False)) as sim:
        cluster = start_cluster(sim, [1, 1, 1], map_slots=1, reduce_slots=1, heartbeat_s=1.0, speculation="none")
        submit(cluster, TimedWordCount(9, 1, map_s=5, reduce_s=1))
        for tracker in cluster.tasktrackers.values():
            tracker.starve(share=0.2, stall_s=12)
        finish_job(sim)
        assert len(sim["jobtracker"].attempt) <= 2 * 11


def test_a_stall_of_the_whole_tracker_is_no_lack_of_progress() -> None:
    with closing(Simulation(trace=False)) as sim:
        cluster = start_cluster(sim, [1], task_timeout_s=4.0, heartbeat_s=1.0)
        submit(cluster, TimedWordCount(1, 1, map_s=10, reduce_s=1))
        sim.run(for_s=2.5)
        sim["tasktracker1"].pause(6)
        finish_job(sim)
        assert {ended.state for ended in sim["jobtracker"].ended} == {"SUCCEEDED"}
