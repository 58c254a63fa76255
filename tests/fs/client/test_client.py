"""The client: what goes in and comes out, at once or piece by piece, what others see of it, and what is said when something fails."""

from __future__ import annotations

import asyncio
import errno
import gc
import io
import os
import random
import time
import warnings
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Thread
from typing import Any

import anyio
import pytest

from bloompy.commands.serving.launchers import wait_for
from bloompy_fs import AsyncClient, Client
from bloompy_fs.client import reads
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.errors import FsError, FsExists, FsNotFound, FsTimeout
from tests.fs.fakes import SECRET, FakeNameNode
from tests.fs.patience import hasty_client
from tests.steady_loop import without_stalls

CLUSTER = {"heartbeat_s": 1.0}
CLIENT = {"chunk_size": 2_000_000}
DATA = random.Random(7).randbytes(3_000_000)


@pytest.mark.slow
def test_what_is_put_is_read_whole_in_part_and_as_a_stream(fs: Client, tmp_path: Path) -> None:
    said: list[int] = []
    source, name = tmp_path / "source", "/a, b|c;\n\u00e4\u4e16 .txt"
    source.write_bytes(DATA[:1_000])
    status = fs.put(source, name, chunk_size=300, progress=said.append)
    assert (status.size, status.replication, status.is_dir, said[-1]) == (1_000, 1, False, 1_000)
    assert [one.path for one in fs.ls("/")] == [name]
    assert [(chunk.start, chunk.length) for chunk in fs.chunks(name)] == [(0, 300), (300, 300), (600, 300), (900, 100)]
    for start, length in ((0, 1_000), (290, 20), (997, 10), (5, 0), (1_000, 5)):
        assert fs.read(name, start, length) == b"".join(fs.blocks(name, start, length)) == DATA[:1_000][start : start + length]


@pytest.mark.slow
def test_sources_and_targets_of_every_kind(fs: Client, tmp_path: Path) -> None:
    fs.mkdir("/d")
    (tmp_path / "a.txt").write_bytes(b"from a path")
    assert fs.put(tmp_path / "a.txt", "/d").path == "/d/a.txt"
    assert fs.put(str(tmp_path / "a.txt"), "/d/b.txt").size == 11
    assert fs.put(io.BytesIO(b"from a file object"), "/d/c.txt").size == 18
    target = io.BytesIO()
    assert fs.cat("/d/c.txt", target) == 18
    assert target.getvalue() == b"from a file object"
    assert fs.get("/d/a.txt", tmp_path, replace=True) == 11
    with pytest.raises(FsExists, match="a.txt"):
        fs.get("/d/a.txt", tmp_path)
    assert fs.mv("/d/a.txt", "/e.txt") == "/e.txt"
    assert fs.mv("/e.txt", "/d") == "/d/e.txt"


@pytest.mark.slow
def test_what_a_namenode_has_not_heard_of_since_its_start_is_waited_for(
    cluster: LocalCluster, fs: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(reads, "_PATIENCE_S", 0.0)
    fs.put(b"contents", "/a")
    named = cluster.namenode
    cluster.kill_namenode()
    cluster.start_namenode(named)
    assert fs.read("/a") == b"contents"


@pytest.mark.slow
def test_threads_share_a_client_until_it_is_closed(cluster: LocalCluster, fs: Client) -> None:
    with cluster.client(replication=1) as shared, ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda i: shared.put(bytes([i]) * 100, f"/{i}"), range(12)))
        assert list(threads.map(lambda i: shared.read(f"/{i}"), range(12))) == [bytes([i]) * 100 for i in range(12)]
    with pytest.raises(ValueError, match="the client is closed"):
        shared.ls("/")


@pytest.mark.slow
def test_checksums_are_those_of_a_real_hdfs(fs: Client) -> None:
    """2.7.3 gave these for the same bytes in blocks of the same size."""
    for size, algorithm, checksum in (
        (0, "MD5-of-0MD5-of-0CRC32", "00000000000000000000000070bc8f4b72a86921468bf8e8441dce51"),
        (2**20, "MD5-of-0MD5-of-512CRC32C", "000002000000000000000000433025d6934ba72bb4d91f3e3e44e70d"),
        (5_000_000, "MD5-of-2048MD5-of-512CRC32C", "00000200000000000000080097db2a7b90aaa0f3faf0ef56f6926128"),
    ):
        fs.put(random.Random(7).randbytes(size), "/file", chunk_size=2**20, replace=True)
        found = fs.checksum("/file")
        assert (found.algorithm, found.bytes.hex()) == (algorithm, checksum)


# --- piece by piece ----------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_what_is_appended_fills_the_last_chunk(fs: Client) -> None:
    fs.put(DATA[:5], "/file")
    for start, end in ((5, 15), (15, 105), (105, None)):
        fs.append(DATA[start:end], "/file")
    assert fs.read("/file") == DATA
    assert [chunk.length for chunk in fs.chunks("/file")] == [2_000_000, 1_000_000]
    with pytest.raises(FsNotFound):
        fs.append(b"x", "/missing")


@pytest.mark.slow
def test_what_is_flushed_is_read_while_the_file_grows(fs: Client) -> None:
    with fs.open("/log", "ab") as log:
        log.write(b"one ")
        log.flush()
        log.write(b"two ")
        assert fs.read("/log") == b"one "
        reader = fs.open("/log")
        log.flush()
        assert fs.read("/log") == b"one two "
        assert log.tell() == 8
        log.write(DATA)
        log.flush()
        assert fs.read("/log") == b"one two " + DATA
        assert reader.read() == b"one "
    with pytest.raises(ZeroDivisionError), fs.open("/log", "ab") as log:
        log.write(b"flushed")
        log.flush()
        log.write(b"x" * (1 // 0))
    assert fs.read("/log") == b"one two " + DATA + b"flushed"


@pytest.mark.slow
def test_who_appends_waits_for_another_writer(cluster: LocalCluster, fs: Client) -> None:
    with hasty_client(cluster, 1.0) as hasty, fs.open("/file", "ab") as file:
        with pytest.raises(FsError, match="another client is writing to it") as busy:
            hasty.append(b"x", "/file")
        assert busy.value.errno == errno.ETXTBSY
        file.write(b"first, ")
        file.flush()

        async def second() -> None:
            async with AsyncClient(cluster.namenode, cluster.secret) as other:
                waiting = asyncio.create_task(other.append(b"second", "/file"))
                await asyncio.sleep(0.1)
                assert not waiting.done()
                await asyncio.to_thread(file.close)
                await waiting

        asyncio.run(second())
    assert fs.read("/file") == b"first, second"


@pytest.mark.slow
def test_a_new_file_appears_when_it_is_closed_and_not_if_it_is_discarded(fs: Client) -> None:
    with fs.open("/new", "xb") as file:
        file.write(DATA)
        file.flush()
        assert not fs.exists("/new")
    assert fs.read("/new") == DATA
    with pytest.raises(FsExists):
        fs.open("/new", "xb")
    with pytest.raises(FsNotFound, match="'/no/new'"):
        fs.open("/no/new", "wb")
    file = fs.open("/new", "wb")
    file.write(b"other")
    file.discard()  # type: ignore[attr-defined]
    file.close()
    with pytest.warns(ResourceWarning, match="/new was not closed, so it is discarded"):
        fs.open("/new", "wb").write(b"forgotten")  # nobody has it any more
    assert [status.path for status in fs.ls("/")] == ["/new"]
    assert fs.read("/new") == DATA


@pytest.mark.slow
def test_who_jumps_and_who_goes_on_reads_what_is_there(fs: Client) -> None:
    fs.put(DATA, "/file")
    with fs.open("/file") as file:
        raw = file.raw  # type: ignore[attr-defined]
        for position, length in ((2_500_000, 100), (10, 7), (17, 1_000_000), (1_000_017, 1_500_000), (2_500_017, 10**7), (0, 1)):
            raw.seek(position)
            buffer = bytearray(length)
            count = raw.readinto(buffer)
            assert buffer[:count] == DATA[position : position + length]
        file.seek(-1_000, os.SEEK_END)
        assert file.read() == DATA[-1_000:]


@pytest.mark.slow
def test_a_pipe_keeps_nobody_waiting_but_who_copies_it(fs: Client, tmp_path: Path) -> None:
    fs.put(b"some words", "/file")
    os.mkfifo(pipe := tmp_path / "pipe")
    with ThreadPoolExecutor() as pool:
        fs._begin(lambda: fs._client.put(pipe, "/piped"))
        try:
            assert not pool.submit(fs.exists, "/piped").result(60)
        finally:
            pipe.write_bytes(b"more words")
        wait_for(lambda: fs.exists("/piped"), "what came through the pipe")
        fs._begin(lambda: fs._client.get("/piped", pipe, replace=True))
        try:
            assert pool.submit(fs.exists, "/piped").result(60)
        finally:
            assert pipe.read_bytes() == b"more words"


def test_a_client_closes_while_a_file_of_it_is_collected(cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    leave = AsyncClient.__aexit__

    async def collect_and_leave(*args: Any) -> None:
        gc.collect()  # as may happen at any time
        await leave(*args)

    monkeypatch.setattr(AsyncClient, "__aexit__", collect_and_leave)
    client = cluster.client(replication=1)
    file: Any = client.open("/left", "wb")
    file.itself = file
    gc.disable()
    try:
        del file
        closing = Thread(target=client.close, daemon=True)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", ResourceWarning)
            closing.start()
            closing.join(60)
        assert not closing.is_alive()
    finally:
        gc.enable()


# --- what fails --------------------------------------------------------------------------------------------------


def test_a_put_that_fails_names_the_path_of_the_user(fs: Client) -> None:
    with pytest.raises(FsNotFound, match=r"No such file or directory: '/missing/a'$"):
        fs.put(b"contents", "/missing/a")
    with pytest.raises(FsError, match="File name too long") as caught:
        fs.mkdir(long := "/" + "n" * 300)
    assert caught.value.filename == long


@pytest.mark.slow
@pytest.mark.anyio
@without_stalls
async def test_what_a_put_may_leave_behind_is_said() -> None:
    class Broken(io.RawIOBase):
        def read(self, size: int = -1) -> bytes:
            raise ValueError("broken")

    answers = {"stat": ("ENOENT", ()), "begin": ("", (2,))}  # then it is silent
    async with FakeNameNode(lambda row: answers.get(row.op)) as namenode, AsyncClient(namenode.address, SECRET, timeout_s=0.5) as fs:
        with pytest.raises(FsTimeout, match=r"may or may not have been done.*; the temporary file /d/\.a\..*\.part may still be there: '/d/a'$"):
            await fs.put(b"contents", "/d/a")
        assert namenode.asked[-1].op == "rm"
        with pytest.raises(ValueError, match="broken") as caught:
            await fs.put(Broken(), "/d/a")  # type: ignore[arg-type]
        assert caught.value.__notes__[0].endswith(".part may still be there")


@pytest.mark.slow
@pytest.mark.anyio
async def test_a_client_that_waits_for_nothing_says_nothing(caplog: pytest.LogCaptureFixture) -> None:
    """As where it lets another writer go first, and the machine is busy."""
    async with FakeNameNode(lambda row: ("", (True,))) as namenode, AsyncClient(namenode.address, SECRET, timeout_s=30.0) as fs:
        assert await fs.exists("/")
        time.sleep(1.1)  # noqa: ASYNC251  # nothing else gets its turn
        await anyio.sleep(0.1)
    assert "no answer yet" not in caplog.text


def test_a_forgotten_file_is_logged_although_python_hides_the_warning(fs: Client, caplog: pytest.LogCaptureFixture) -> None:
    with warnings.catch_warnings(action="ignore", category=ResourceWarning):
        fs.open("/forgotten", "wb").write(b"text")
    assert "/forgotten was not closed" in caplog.text
