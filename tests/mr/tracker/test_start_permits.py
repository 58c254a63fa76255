"""Workers go on to their next attempts without asking. Ends, logs, kills and free slots are as if they had asked for each."""

from __future__ import annotations

import os
import random
import threading
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

import pytest

from bloompy_mr import Job, LocalCluster
from bloompy_mr.io.splits import PlacedSplit, Split
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobs.work_interface import TaskContext
from bloompy_mr.tracker import worker_pool
from bloompy_mr.tracker.tasklogs import LEFT_OUT_BYTES, Key
from bloompy_mr.worker import tracker_protocol
from bloompy_mr.worker.job_adapter import FunctionWork
from tests.campaigns.seeds import Seeds
from tests.mr.common import SECRET, lines_of, until
from tests.mr.tracker.test_worker_pool import Bench

pytestmark = pytest.mark.slow

WIDTH = 8


@pytest.fixture(scope="module")
def bench(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bench]:
    made = Bench(tmp_path_factory.mktemp("bench"))
    yield made
    made.pool.close()


def launched(bench: Bench, directory: Path, deeds: list[str]) -> list[Key]:
    """A map for each deed, all launched at once. Each notes that it ran; `wait a` ends when the file `a` appears."""

    def map(offset: int, line: str) -> Iterator[tuple[int, int]]:
        with (directory / "ran").open("a") as file:
            file.write(f"{offset // WIDTH}\n")
        deed, _, name = line.strip().partition(" ")
        while deed == "wait" and not (directory / name).exists():
            time.sleep(0.01)
        if deed == "print":
            print(offset // WIDTH)
        if deed == "exit":
            os._exit(3)
        if deed == "raise":  # With `assert`, each worker would import pytest.
            raise RuntimeError("this map fails")
        yield offset, 1

    (directory / "ran").touch()
    (directory / "deeds").write_text("".join(f"{deed:{WIDTH - 1}}\n" for deed in deeds))
    splits = tuple(Split(str(directory / "deeds"), WIDTH * number, WIDTH) for number in range(len(deeds)))
    file = jobfile.make(Job(map=map, reduce=lambda key, values: ()), splits, str(directory / "out"), SECRET)
    job, signed = bench.job(), (file.code, file.settings, file.signature)
    attempts = [worker_pool.PoolAttempt(tracker_protocol.Start(job, number, 0, "map", number, len(deeds), *signed)) for number in range(len(deeds))]
    bench.pool._thread.call_and_wait(lambda: [bench.pool._launch(one) for one in attempts])
    return [one.key for one in attempts]


def ran(directory: Path) -> Counter[int]:
    return Counter(map(int, (directory / "ran").read_text().split()))


def ends(bench: Bench, key: Key) -> list[tracker_protocol.FromWorker]:
    return [one.message for one in bench.events if one.key == key and isinstance(one.message, tracker_protocol.Done | tracker_protocol.Failed)]


@pytest.mark.campaign(size=1)
def test_each_attempt_runs_once_and_has_its_own_end_and_log(bench: Bench, tmp_path: Path, seeds: Seeds) -> None:
    for seed in seeds:
        (tmp_path / str(seed)).mkdir()
        check_ends_and_logs(bench, tmp_path / str(seed), random.Random(seed).choices(["none", "print", "raise", "exit"], [30, 4, 1, 1], k=120))


def check_ends_and_logs(bench: Bench, directory: Path, deeds: list[str]) -> None:
    keys = launched(bench, directory, deeds)
    until(lambda: all(ends(bench, key) for key in keys))
    bench.pool.forget(keys[0][0])
    assert ran(directory) == Counter(range(len(deeds)))
    for number, (key, deed) in enumerate(zip(keys, deeds, strict=True)):
        assert [type(one) for one in ends(bench, key)] == [tracker_protocol.Failed if deed in ("raise", "exit") else tracker_protocol.Done]
        assert bench.pool.logs.read(key)[LEFT_OUT_BYTES:] == (b"%d\n" % number if deed == "print" else b"")
    assert any(isinstance(one, tracker_protocol.Done) and one.goes_on for key in keys for one in ends(bench, key))


def test_each_attempt_knows_its_own_numbers(cluster: LocalCluster, tmp_path: Path) -> None:
    class Telling(FunctionWork):
        def write(self, split: Split, out: BinaryIO, task: TaskContext) -> None:
            out.write(b"%d %d %d %d\n" % (*task.attempt[:2], task.partition, split.start))

    placed = [PlacedSplit(Split("", x, 0)) for x in range(30)]
    jobid = cluster.client.submit_work(Telling(Job(map=lambda key, value: ())), placed, str(tmp_path / "out"))
    cluster.client.wait(jobid)
    assert lines_of(tmp_path / "out") == [f"{jobid} {x} {x} {x}" for x in range(30)]


@pytest.mark.campaign(size=1)
def test_kills_at_any_moment_lose_no_other_attempt(bench: Bench, tmp_path: Path, seeds: Seeds) -> None:
    """The operating system chooses the moments, so a seed only counts the turns."""
    for seed in seeds:
        (tmp_path / str(seed)).mkdir()
        kill_some_attempts(bench, tmp_path / str(seed))


def kill_some_attempts(bench: Bench, directory: Path) -> None:
    keys, killed = launched(bench, directory, ["none"] * 200), set[Key]()
    until(lambda: ran(directory))
    for _ in range(12):
        held = [key for worker in list(bench.pool._workers) for key in (worker.key, *list(worker.ahead)[:2])]
        for key in held[len(killed) % 3 :: 3]:
            bench.pool.kill(key)
            killed.add(key)
    until(lambda: all(ends(bench, key) for key in keys if key not in killed))
    bench.pool.forget(keys[0][0])
    assert {tuple(map(type, ends(bench, key))) for key in keys if key not in killed} == {(tracker_protocol.Done,)}


def test_attempts_behind_a_long_one_are_killed_alone_or_move_to_a_free_slot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    bench, unchecked = Bench(tmp_path), threading.Event()
    monkeypatch.setattr(bench.pool, "_check", unchecked.set)  # a check would take them back, too
    try:
        until(unchecked.is_set)
        keys = launched(bench, tmp_path, ["wait a", "none", "wait b", "none", "none", "none"])
        until(lambda: 2 in ran(tmp_path))
        assert keys[3] in bench.pool._workers[1].ahead
        (tmp_path / "a").touch()
        until(lambda: all(ends(bench, key) for key in keys[3:]))

        (tmp_path / "a").unlink()
        bench.pool.forget(keys[0][0])
        (tmp_path / "ran").unlink()
        keys = launched(bench, tmp_path, ["wait a", "none", "wait b", "none", "none", "none"])
        until(lambda: 2 in ran(tmp_path))
        bench.pool.kill(keys[3])
        (tmp_path / "b").touch()
        until(lambda: all(ends(bench, key) for key in (keys[2], *keys[4:])))
        assert set(ran(tmp_path).values()) == {1}
        assert 3 not in ran(tmp_path)
    finally:
        bench.pool.close()
