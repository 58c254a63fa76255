"""Worker processes: they run one job each, are killed with all that they started, and every way to end is told once, with its reason."""

from __future__ import annotations

import mmap
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, cast

import psutil
import pytest

from bloompy.base import os_compat
from bloompy_mr import Job, alive, count
from bloompy_mr.data.map_output_files import index_path, map_output_path
from bloompy_mr.examples import wordcount
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobs.failure_messages import MAX_CHARACTERS
from bloompy_mr.tracker.attempt_events import AttemptEvent
from bloompy_mr.tracker.process_handles import ForkedWorker
from bloompy_mr.tracker.tasklogs import Key
from bloompy_mr.tracker.worker_pool import Limits, PoolAttempt, WorkerPool
from bloompy_mr.worker import tracker_protocol
from tests.mr.common import SECRET, until


class Bench:
    """A pool and what its attempts said."""

    def __init__(self, directory: Path, **limits: Any) -> None:
        self.directory, self.events = directory, list[AttemptEvent]()
        self.pool = WorkerPool(directory / "work", SECRET, "127.0.0.1:1", limits=Limits(**limits))
        self.attempts: dict[Key, PoolAttempt] = {}
        self.input = directory / "in"
        self.input.write_text("a rose is\na rose\n")
        self.jobs = 0
        threading.Thread(target=lambda: [self.events.extend(some) for some in self.pool.events()], daemon=True).start()

    def job(self) -> int:
        """The number of another job."""
        self.jobs += 1
        return self.jobs

    def start(self, job: Job, taskid: int = 0, n: int = 0, kind: str = "map", secret: bytes = SECRET, maps: int = 1, jobid: int = 0) -> Key:
        """Start an attempt of a job of one map, a new one if no number is given."""
        split = Split(str(self.input), 0, self.input.stat().st_size)
        file = jobfile.make(job, (split,), str(self.directory / "out"), secret)
        attempt = PoolAttempt(tracker_protocol.Start(jobid or self.job(), taskid, n, kind, 0, maps, file.code, file.settings, file.signature))
        self.attempts[attempt.key] = attempt
        self.pool.launch(attempt)
        return attempt.key

    def running(self, key: Key) -> int:
        """The process of an attempt, once it runs."""
        return int(until(lambda: self.pool.processes.get(key)))

    def said[T](self, key: Key, kind: type[T]) -> T | None:
        """The first message of a kind that an attempt said."""
        return next((event.message for event in self.events if event.key == key and isinstance(event.message, kind)), None)

    def wait[T](self, key: Key, kind: type[T]) -> T:
        """As `said`, once it is there."""
        return cast(T, until(lambda: self.said(key, kind)))

    def last(self, key: Key) -> list[tracker_protocol.FromWorker]:
        """Those of its messages after which no other may come."""
        said = [event.message for event in self.events if event.key == key]
        return [one for one in said if isinstance(one, tracker_protocol.Failed | tracker_protocol.Committed) or (isinstance(one, tracker_protocol.Done) and not one.commit)]


@pytest.fixture(scope="module")
def bench(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bench]:
    made = Bench(tmp_path_factory.mktemp("bench"))
    yield made
    made.pool.close()


def that(end: Callable[[], Any], reduce: Any = wordcount.add) -> Job:
    """A job whose map does this at each record."""

    def map(key: int, line: str) -> Iterator[tuple[str, int]]:
        end()
        yield line, 1

    return Job(map=map, reduce=reduce)


def waiting(go: Path) -> Job:
    """A job whose maps end only when a file appears, and fail if it has a text; they say that they are alive."""

    def wait() -> None:
        while not go.exists():
            alive()
            time.sleep(0.01)
        if go.read_text():  # With `assert`, each worker would import pytest.
            raise RuntimeError("the file has a text")

    return that(wait)


def runs(pid: int) -> bool:
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


# -- what runs where


@pytest.mark.slow
def test_a_process_serves_one_job_until_an_attempt_fails(bench: Bench, tmp_path: Path) -> None:
    go, job = tmp_path / "go", bench.job()
    first = bench.start(waiting(go), jobid=job)
    pid = bench.running(first)
    until(lambda: len([one for one in bench.events if one.key == first and isinstance(one.message, tracker_protocol.Progress)]) > 2)
    go.touch()
    assert not bench.wait(first, tracker_protocol.Done).commit
    assert index_path(map_output_path(bench.directory / "work", *first)).exists()
    go.unlink()
    second = bench.start(waiting(go), n=1, jobid=job)
    assert bench.running(second) == pid != os.getpid()
    other = bench.start(waiting(go))
    assert bench.running(other) != pid
    go.touch()
    for one in (second, other):
        bench.wait(one, tracker_protocol.Done)
    go.write_text("fail")
    bench.wait(bench.start(waiting(go), n=2, jobid=job), tracker_protocol.Failed)
    go.unlink()
    third = bench.start(waiting(go), n=3, jobid=job)
    assert bench.running(third) != pid
    bench.pool.forget(job)


@pytest.mark.slow
def test_more_attempts_than_slots_wait_for_one(bench: Bench, tmp_path: Path) -> None:
    """One that is killed while it waits never runs."""
    job = bench.job()
    attempts = [bench.start(waiting(tmp_path / "go"), n=n, jobid=job) for n in range(5)]
    for attempt in attempts[:2]:
        bench.running(attempt)
    assert set(bench.pool.processes) == set(attempts[:2])
    bench.pool.kill(attempts[3])
    (tmp_path / "go").touch()
    for attempt in (*attempts[:3], attempts[4]):
        bench.wait(attempt, tracker_protocol.Done)
    assert not bench.last(attempts[3])


@pytest.mark.slow
def test_a_part_is_kept_after_leave_to_commit_for_which_its_process_does_not_wait(bench: Bench, tmp_path: Path) -> None:
    """If the process ends meanwhile, what it wrote is written again."""

    def map(key: Any, line: str) -> Iterator[tuple[str, int]]:
        if mark.exists():
            mark.unlink()
            os._exit(3)
        yield line, 1

    mark, job = tmp_path / "mark", bench.job()
    written = [bench.start(Job(map=map), taskid=taskid, jobid=job) for taskid in range(4)]
    for attempt in written:
        assert bench.wait(attempt, tracker_protocol.Done).commit
    assert not list(bench.directory.rglob("part-*"))
    mark.touch()
    assert "status 3" in bench.wait(bench.start(Job(map=map), taskid=4, jobid=job), tracker_protocol.Failed).error
    until(lambda: sum(len(worker.written) for worker in bench.pool._workers) == 4)
    for attempt in written:
        bench.attempts[attempt].send(tracker_protocol.Commit())
        bench.wait(attempt, tracker_protocol.Committed)
    assert {part.read_text() for part in bench.directory.rglob("part-*")} == {"a rose is\t1\na rose\t1\n"}
    assert not (bench.directory / "out").exists()  # the last task lets it appear


@pytest.mark.slow
def test_a_reduce_that_cannot_fetch_says_so_and_takes_the_next_address(bench: Bench) -> None:
    job = bench.job()
    bench.wait(bench.start(wordcount.make(), jobid=job), tracker_protocol.Done)
    reduce = bench.start(wordcount.make(), taskid=1, kind="reduce", jobid=job)
    bench.attempts[reduce].send(tracker_protocol.MapOutputAt(0, 7, "127.0.0.1:2"))
    assert bench.wait(reduce, tracker_protocol.FetchProblem) == tracker_protocol.FetchProblem(0, 7)
    bench.attempts[reduce].send(tracker_protocol.MapOutputAt(0, 0, "127.0.0.1:1"))  # its own tracker's: read from the disk
    bench.wait(reduce, tracker_protocol.Done)


# -- how attempts end


def raising(error: Callable[[], BaseException]) -> Callable[[], None]:
    def fail() -> None:
        raise error()

    return fail


def recurse() -> None:
    recurse()


class Mute(Exception):
    def __str__(self) -> str:
        raise ValueError("no words")


class Stubborn(Exception):
    def __str__(self) -> str:
        sys.exit(3)


def segfault() -> None:
    import ctypes

    ctypes.string_at(0)


def reporting() -> int:
    """The descriptor by which the worker reports: code that closes or writes to what it finds may hit it."""
    links = {int(name): Path(f"/proc/self/fd/{name}") for name in os.listdir("/proc/self/fd")}
    return max(number for number, link in links.items() if link.is_symlink() and os.readlink(link).startswith("pipe:"))


def then_sleep(do: Callable[[], object]) -> Callable[[], None]:
    return lambda: (do(), time.sleep(1000))[1]  # type: ignore[func-returns-value]


def forked(own_session: bool) -> Callable[[], None]:
    """A child keeps the pipe."""

    def fork() -> None:
        if not os.fork():
            if own_session:
                os.setsid()
            time.sleep(20)
            os._exit(0)
        os._exit(7)

    return fork


def many_counters() -> None:
    for i in range(20_000):
        count(f"{i}")


def killed_by(number: int) -> Callable[[], None]:
    return then_sleep(lambda: os.kill(os.getpid(), number))


ENDS: dict[str, tuple[Callable[[], Any], str]] = {
    "exit status 0": (lambda: os._exit(0), "ended with status 0"),
    "last words": (lambda: (print("last words", flush=True), os._exit(1)), "ended with status 1; it printed:\nlast words"),
    "sys.exit": (lambda: sys.exit("enough"), r"called sys.exit\('enough'\)"),
    "SystemExit without a text": (raising(lambda: SystemExit(Mute())), r"called sys.exit\(Mute\(\)\)"),
    "KeyboardInterrupt": (raising(KeyboardInterrupt), "KeyboardInterrupt"),
    "GeneratorExit": (raising(GeneratorExit), "GeneratorExit|RuntimeError"),
    "MemoryError": (raising(MemoryError), "MemoryError"),
    "RecursionError": (recurse, "RecursionError"),
    "segfault": (segfault, r"(?s)signal SIGSEGV\nTraceback .* in map\n.*, in segfault\n.*\nrecord: 'a rose is' .line 1 of "),
    "abort": (lambda: (print("last words", flush=True), os.abort()), r"(?s)signal SIGABRT\n.*\nrecord: .*\nit printed:\nlast words$"),
    "an exception whose text raises": (raising(Mute), "Mute: <exception str.. failed>"),
    "an exception whose text exits": (raising(Stubborn), "Stubborn: <exception str.. failed>"),
    "an exception of 1 MB": (raising(lambda: ValueError("x" * 1_000_000)), "characters omitted"),
    "an exception of bytes that are no text": (raising(lambda: ValueError("\udcff")), "ValueError"),
    "an exception that cannot be pickled": (raising(lambda: ValueError(threading.Lock())), "ValueError: <unlocked"),
    "a group of exceptions": (raising(lambda: ExceptionGroup("some", [ValueError("x" * 50_000)] * 20)), "ExceptionGroup"),
    "garbage where it reports": (then_sleep(lambda: os.write(reporting(), b"hello, world")), "an invalid report"),
    "a frame of garbage": (then_sleep(lambda: os.write(reporting(), b"\0\0\0\5hello")), "an invalid report"),
    "the pipe closed": (then_sleep(lambda: os.close(reporting())), "closed its report pipe"),
    "all pipes closed": (then_sleep(lambda: os.closerange(3, 1000)), "status 0|closed its report pipe"),
    "a child that keeps the pipe": (forked(False), "ended with status 7"),
    "a child in a session of its own that keeps the pipe": (forked(True), "ended with status 7"),
    "a child that comes back": (lambda: os.fork() and os._exit(9), "ended with status 9"),
    "a thread that does not end": (lambda: (threading.Thread(target=time.sleep, args=(1000,)).start(), raising(KeyboardInterrupt)()), "KeyboardI"),
    "a counter without a text": (lambda: count(("a", 1)), "a counter cannot have the name"),  # type: ignore[arg-type]
    "a counter of a long name": (lambda: count("x" * 1_000_000), "a counter cannot have the name"),
    "a counter that is no whole number": (lambda: count("ratio", 0.5), "the counter 'ratio' got a float"),  # type: ignore[arg-type]
    "a counter beyond 64 bits": (lambda: count("big", 10**5000), "the counter 'big' exceeds 64 bits"),
    "a counter of a lock": (lambda: count("lock", threading.Lock()), "TypeError"),  # type: ignore[arg-type]
    "too many counters": (many_counters, "a task has 20,000 counters"),
    "SIGKILL": (killed_by(signal.SIGKILL), r"signal SIGKILL, which the system sends when memory runs out$"),
    "SIGINT": (killed_by(signal.SIGINT), "KeyboardInterrupt"),
    "SIGTERM": (killed_by(signal.SIGTERM), "signal SIGTERM$"),
    "a signal without a name": (killed_by(signal.SIGRTMIN + 6), rf"signal {signal.SIGRTMIN + 6}$"),
}


@pytest.mark.slow
def test_every_end_is_told_with_its_reason(bench: Bench) -> None:
    """All at once, some at a time: none waits for a time limit of its own, which is ten minutes here."""
    wrong, names = {}, list(ENDS)
    for first in range(0, len(names), 8):
        keys = {name: bench.start(that(ENDS[name][0])) for name in names[first : first + 8]}
        for name, key in keys.items():
            error = bench.wait(key, tracker_protocol.Failed).error
            if not re.search(ENDS[name][1], error):
                wrong[name] = error[:2000]
            assert len(error) < 2 * MAX_CHARACTERS
            assert len(bench.last(key)) == 1
    assert not wrong


def test_the_key_at_which_a_reduce_crashed_is_told(bench: Bench) -> None:
    def reduce(key: str, values: Iterator[int]) -> Iterator[tuple[str, int]]:
        if key == "rose":
            segfault()
        yield key, sum(values)

    job, number = Job(map=wordcount.map, reduce=reduce), bench.job()
    bench.wait(bench.start(job, jobid=number), tracker_protocol.Done)
    last = bench.start(job, taskid=1, kind="reduce", jobid=number)
    bench.attempts[last].send(tracker_protocol.MapOutputAt(0, 0, "127.0.0.1:1"))
    error = bench.wait(last, tracker_protocol.Failed).error
    assert re.search(r"(?s)signal SIGSEGV\n.*, in reduce\n.*, in segfault\n.*\nkey: 'rose'$", error), error


def test_a_job_that_is_not_signed_is_refused_in_the_worker(bench: Bench) -> None:
    assert "not signed with this cluster's secret" in bench.wait(bench.start(wordcount.make(), secret=b"guess"), tracker_protocol.Failed).error


def test_an_attempt_is_killed_at_once_with_what_it_started(bench: Bench) -> None:
    def begin() -> None:
        Path(marker).write_text(str(subprocess.Popen(["sleep", "1000"]).pid))
        time.sleep(1000)

    marker = str(bench.directory / "pid")
    attempt = bench.start(that(begin))
    pid = bench.running(attempt)
    child = int(until(lambda: Path(marker).exists() and Path(marker).read_text()))
    bench.pool.kill(attempt)
    until(lambda: not runs(pid) and not runs(child))
    assert not bench.last(attempt)  # it was killed, it did not fail


def test_a_worker_can_be_killed_with_all_it_starts_as_soon_as_it_is_there(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    begun, apart = ForkedWorker.begun, list[bool]()
    monkeypatch.setattr(ForkedWorker, "begun", lambda process, pid: (apart.append(os.getpgid(pid) == pid), begun(process, pid)))
    for _ in range(4):
        bench.wait(bench.start(wordcount.make()), tracker_protocol.Done)
    assert apart == [True] * len(apart) != []


@pytest.mark.slow
def test_what_a_stopped_worker_is_told_keeps_nobody_waiting(bench: Bench) -> None:
    """More than its pipe holds: a tracker that waits for it would send no heartbeats any more."""
    reduce = bench.start(wordcount.make(), taskid=1, kind="reduce", maps=10_000)
    os.kill(bench.running(reduce), signal.SIGSTOP)
    for taskid in range(10_000):
        bench.attempts[reduce].send(tracker_protocol.MapOutputAt(taskid, 0, "127.0.0.1:2"))
    bench.wait(bench.start(wordcount.make()), tracker_protocol.Done)
    bench.pool.kill(reduce)


def deaf() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    time.sleep(1000)


def share() -> None:
    """Take memory that Linux does not count, so that only the pool can notice it, and go on."""
    shared = mmap.mmap(-1, 200 << 20)
    for _ in range(200):
        shared.write(bytes(1 << 20))
    while True:
        alive()
        time.sleep(0.1)


@pytest.mark.slow
def test_limits_name_themselves_and_nothing_is_left_of_a_closed_pool(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Of time only what passes without progress counts: here each key takes less than the limit, all together more."""

    def reduce(key: str, values: Iterator[int]) -> Iterator[tuple[str, int]]:
        time.sleep(1.5)
        yield key, sum(values)

    monkeypatch.setattr(os_compat, "LIMITS_MEMORY", False)  # as on macOS
    bench = Bench(tmp_path, task_timeout_s=5.0, memory_bytes=150 << 20)
    try:
        slow, number = Job(map=lambda at, line: ((f"{at} {i}", 1) for i in range(3)), reduce=reduce), bench.job()
        bench.wait(bench.start(slow, jobid=number), tracker_protocol.Done)
        last = bench.start(slow, taskid=1, kind="reduce", jobid=number)
        bench.attempts[last].send(tracker_protocol.MapOutputAt(0, 0, "127.0.0.1:1"))
        for take in (lambda: bytearray(4 << 30), share):
            error = bench.wait(bench.start(that(take)), tracker_protocol.Failed).error
            assert re.search(r"(?s)MemoryError\n.*the limit for a task is 150 MiB; --memory-mb sets it", error)
        stuck = [bench.start(that(end)) for end in (lambda: os.kill(os.getpid(), signal.SIGSTOP), deaf)]
        pids = [bench.running(one) for one in stuck]
        assert [bench.wait(one, tracker_protocol.Failed).error for one in stuck] == ["no progress for 5 s"] * 2
        until(lambda: bench.said(last, tracker_protocol.Done) or bench.said(last, tracker_protocol.Failed))
        assert bench.said(last, tracker_protocol.Done)
        pids.append(bench.running(bench.start(waiting(tmp_path / "never"))))
    finally:
        bench.pool.close()
    assert not any(map(runs, pids))
    late = bench.start(wordcount.make())
    bench.pool.kill(late)
    assert not [event for event in bench.events if event.key == late]


# -- the process of which workers are forks


@pytest.mark.slow
def test_workers_start_again_after_what_makes_them_has_ended(bench: Bench, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As long as no other one can be started, each attempt fails."""
    for number in range(bench.jobs + 1):
        bench.pool.forget(number)  # what waits for leave to commit would begin again, and need a process
    first = bench.start(waiting(tmp_path / "go"))
    bench.running(first)
    assert (nursery := bench.pool._launcher._process) is not None
    nursery.socket.shutdown(socket.SHUT_WR)  # as if its pool had died
    assert "the process that starts workers has ended" in bench.wait(first, tracker_protocol.Failed).error
    assert nursery._process.returncode == 0
    for program, error in (("/no/such", "FileNotFoundError"), ("/bin/false", "cannot start a worker process: ")):
        with monkeypatch.context() as patch:
            patch.setattr("sys.executable", program)
            assert error in bench.wait(bench.start(wordcount.make()), tracker_protocol.Failed).error
    bench.wait(bench.start(wordcount.make()), tracker_protocol.Done)
