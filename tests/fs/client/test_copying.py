"""Files that are copied appear when they are whole: what is left by whoever is killed meanwhile goes by itself, here and there."""

from __future__ import annotations

import asyncio
import errno
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count
from pathlib import Path
from threading import Barrier

import pytest

from bloompy.runtime.machine.real import RealMachine
from bloompy.sim import Simulation
from bloompy_fs import Client
from bloompy_fs.client.atomic_local_files import LocalWrites, atomic_write
from bloompy_fs.cluster import QUICK, LocalCluster
from bloompy_fs.errors import FsExists, FsNotFound

SHORT_LEASES = {"unfinished_s": 1.5, "tend_s": 0.5}
"""On a real clock, a stall of the machine would end these leases, too."""


@contextmanager
def short_leases(cluster: LocalCluster) -> Iterator[None]:
    """Restart the NameNode with short leases, and after the block with its usual ones."""
    cluster.stop_namenode()
    cluster.start_namenode(**SHORT_LEASES)
    try:
        yield
    finally:
        cluster.stop_namenode()
        cluster.start_namenode(**{name: QUICK[name] for name in SHORT_LEASES})


def copying(cluster: LocalCluster, *arguments: str) -> subprocess.Popen[bytes]:
    environment = {**os.environ, "BLOOMPY_NAMENODE": cluster.namenode, "BLOOMPY_SECRET": cluster.secret}
    return subprocess.Popen([sys.executable, "-m", "bloompy_fs", *arguments], env=environment, stdin=subprocess.PIPE)


@pytest.mark.slow
def test_a_put_by_a_process_that_is_killed_leaves_nothing(cluster: LocalCluster, fs: Client) -> None:
    with copying(cluster, "put", "--replication", "1", "--chunk-size", "100000", "-", "/x") as put:
        assert put.stdin is not None
        put.stdin.write(b"x" * 250_000)
        put.stdin.flush()
        cluster.wait_for(lambda: fs.health().chunks == 2, "two chunks to be there")
        assert (fs.ls("/"), fs.summary("/").unfinished) == ([], 1)
        put.send_signal(signal.SIGKILL)
    with short_leases(cluster):
        cluster.wait_for(lambda: not fs.summary("/").unfinished and fs.health().chunks == 0, "the parts to be gone")
        cluster.wait_for(lambda: not list(cluster.directory.glob("datanode0/[0-9]*")), "the chunks to be deleted")


@pytest.mark.slow
def test_a_put_whose_source_is_slow_is_not_given_up(plain_sim: Simulation, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_fs.client.file_writer._TEND_S", 0.2)
    cluster = LocalCluster(1, sim=plain_sim, **SHORT_LEASES).start()
    fs = cluster.client(replication=1)

    class Slow:
        left = [b"words"]

        def read(self, size: int) -> bytes:
            if not self.left:
                return b""
            cluster.machine.sleep(4)  # more than twice as long as a silent one is kept
            return self.left.pop()

    fs.put(Slow(), "/slow")  # type: ignore[arg-type]
    assert fs.read("/slow") == b"words"


@pytest.mark.slow
def test_a_put_that_was_given_up_says_so(plain_sim: Simulation, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_fs.client.file_writer._TEND_S", 1e6)  # as if the process had been stopped for a day
    cluster = LocalCluster(1, sim=plain_sim, **SHORT_LEASES).start()
    fs = cluster.client(replication=1)

    class Stopped:
        def read(self, size: int) -> bytes:
            cluster.wait_for(lambda: not fs.summary("/").unfinished, "the put to be given up")
            return b""

    with pytest.raises(FsNotFound, match="this client did not respond for too long.*: '/x'"):
        fs.put(Stopped(), "/x")  # type: ignore[arg-type]


@pytest.mark.slow
def test_a_get_by_a_process_that_is_killed_leaves_no_half_file(cluster: LocalCluster, fs: Client, tmp_path: Path) -> None:
    fs.put(b"x" * 50_000_000, "/large")
    with copying(cluster, "get", "/large", str(tmp_path / "large")) as get:
        while get.poll() is None and not any(tmp_path.iterdir()):  # until the copy has begun
            time.sleep(0.005)
        get.kill()
    assert any(tmp_path.iterdir()), "the command has failed before it began to copy"
    assert not (tmp_path / "large").exists() or (tmp_path / "large").stat().st_size == 50_000_000


# --- local files -------------------------------------------------------------------------------------------------


def test_a_local_file_appears_when_it_is_whole(tmp_path: Path) -> None:
    path = tmp_path / "file"
    with atomic_write(str(path), False) as file:
        file.write(b"one")
        assert not path.exists()
    with pytest.raises(FsExists, match="File exists: '.*/file'"), atomic_write(str(path), False) as file:
        file.write(b"two")
    with pytest.raises(ZeroDivisionError), atomic_write(str(path), True) as file:
        file.write(b"two" * (1 // 0))
    assert (os.listdir(tmp_path), path.read_bytes()) == (["file"], b"one")
    with atomic_write(str(path), True) as file:
        file.write(b"two")
    assert (os.listdir(tmp_path), path.read_bytes()) == (["file"], b"two")


def test_links_and_pipes_stay_what_they_are(tmp_path: Path) -> None:
    file, link, pipe = (tmp_path / name for name in ("file", "link", "pipe"))
    file.write_bytes(b"old")
    link.symlink_to("file")
    with atomic_write(str(link), True) as target:
        target.write(b"new")
    assert (link.is_symlink(), file.read_bytes()) == (True, b"new")
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    with atomic_write(str(pipe), True) as target:
        target.write(b"new")
    assert (pipe.is_fifo(), os.read(reader, 10)) == (True, b"new")
    os.close(reader)


@pytest.mark.parametrize(("name", "replace"), [("new", False), ("new", True), ("file", True), ("link", True)])
def test_a_cancelled_write_leaves_nothing_behind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, replace: bool) -> None:
    """asyncio abandons the thread of a cancelled task, so that thread may do its work after the task has cleaned up."""
    (tmp_path / "file").write_bytes(b"old")
    (tmp_path / "link").symlink_to("file")
    abandoned_calls = []
    calls_left = 0  # how many more calls in threads succeed before the task is cancelled

    async def run_in_thread(machine, function, *arguments, **options):
        nonlocal calls_left
        calls_left -= 1
        if calls_left < 0:
            abandoned_calls.append(partial(function, *arguments))
            raise asyncio.CancelledError
        return function(*arguments)

    async def write() -> None:
        async with LocalWrites(replace).file_async(str(tmp_path / name)) as file:
            file.write(b"new")

    monkeypatch.setattr(RealMachine, "run_in_thread", run_in_thread)
    for calls_before_cancel in count():
        calls_left = calls_before_cancel
        with suppress(asyncio.CancelledError):
            asyncio.run(write())
            break
        with suppress(ValueError):  # The task has closed the file.
            abandoned_calls[-1]()
        assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"file": b"old", "link": b"old"}
    assert abandoned_calls
    assert (tmp_path / name).read_bytes() == b"new"


def test_an_error_names_the_file_that_was_asked_for(tmp_path: Path) -> None:
    with pytest.raises(FileNotFoundError, match="'.*/none/file'$"), atomic_write(str(tmp_path / "none" / "file"), True):
        pass
    with pytest.raises(OSError, match="No space left") as full, atomic_write(str(tmp_path / "file"), True):
        raise OSError(errno.ENOSPC, "No space left on device")
    assert full.value.filename == str(tmp_path / "file")


@pytest.mark.slow
def test_of_copies_that_end_at_once_one_gets_the_place(tmp_path: Path) -> None:
    ready = Barrier(2)

    def copy(path: str) -> int:
        try:
            with atomic_write(path, False):
                ready.wait()
        except FsExists:
            return 0
        return 1

    with ThreadPoolExecutor(2) as pool:
        for number in range(100):
            assert sum(pool.map(copy, [str(tmp_path / str(number))] * 2)) == 1


def test_parts_of_earlier_versions_go_and_those_of_others_stay(tmp_path: Path) -> None:
    old = time.time() - 7_200
    for name in ("file.0123456789abcdef.part", "file.mine.part", "other.0123456789abcdef.part"):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (old, old))
    (tmp_path / "file.1123456789abcdef.part").touch()  # it may be written to
    with atomic_write(str(tmp_path / "file"), False):
        pass
    assert sorted(os.listdir(tmp_path)) == ["file", "file.1123456789abcdef.part", "file.mine.part", "other.0123456789abcdef.part"]
