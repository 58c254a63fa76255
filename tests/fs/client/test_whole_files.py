"""What is written is read, all of it and of one file, or an error says so: whatever takes its place, is lost or comes late."""

from __future__ import annotations

import asyncio
import gc
import io
import random
import signal
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from anyio import to_thread
from attrs import evolve

from bloompy.commands.serving.launchers import wait_for
from bloompy.runtime.clients.session import ClientSession
from bloompy_fs import AsyncClient, Client, FsError, errors
from bloompy_fs.chunks.disk_file_writer import ChunkWriter
from bloompy_fs.client import file_writer, namenode_session, namespace, reads
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.errors import ChunkLost
from bloompy_fs.webhdfs.namenode_operations import listing
from tests.campaigns.seeds import Seeds

CHUNK_BYTES = 10
CLUSTER = {"reading_s": 0.5}
CLIENT = {"chunk_size": CHUNK_BYTES}
OLD = bytes(range(45))
NEW = bytes(range(100, 175))


@pytest.fixture
def other(cluster: LocalCluster) -> Iterator[Client]:
    """Somebody else."""
    with cluster.client(replication=1, chunk_size=CHUNK_BYTES) as other:
        yield other


def answered(fs: Client, patch: pytest.MonkeyPatch, op: str, by: Callable[[Any], Any], number: int = 1) -> None:
    """Have one request of a client answered by what a coroutine makes of the true answer, which it waits for."""
    ask, left = fs._client._metadata.ask, [number]

    async def asked(one: str, path: str, *arguments: Any, **options: Any) -> Any:
        left[0] -= one == op
        answer = ask(one, path, *arguments, **options)
        return await (by(answer) if one == op and not left[0] else answer)

    patch.setattr(fs._client._metadata, "ask", asked)


def meanwhile(change: Callable[[], object]) -> Callable[[Any], Any]:
    """Others change something before the client gets the answer."""

    async def by(answer: Any) -> Any:
        found = await answer
        await to_thread.run_sync(change)
        return found

    return by


async def lost(answer: Any) -> Any:
    """What was asked for is never done."""
    answer.close()
    return ()


AGAIN: dict[str, Callable[[Client, Path], Any]] = {
    "read": lambda fs, scratch: fs.read("/file"),
    "get": lambda fs, scratch: fs.get("/file", scratch, replace=True) and scratch.read_bytes(),
    "get_tree": lambda fs, scratch: fs.get_tree("/file", scratch, replace=True) and scratch.read_bytes(),
    "copy": lambda fs, scratch: fs.copy("/file", "/copy", replace=True) and fs.read("/copy"),
    "cat": lambda fs, scratch: fs.cat("/file", target := io.BytesIO()) and target.getvalue(),
}
"""Ways to read a file that can begin again if nobody has seen anything yet."""


def at_once(fs: Client, data: bytes) -> None:
    fs.put(data, "/file", replace=True)


def piece_by_piece(fs: Client, data: bytes) -> None:
    with fs.open("/file", "wb") as file:
        for start in range(0, len(data), 7_000):
            file.write(data[start : start + 7_000])
            file.flush()


CHANGES: dict[str, Callable[[Client], object]] = {
    "replaced": lambda other: other.put(NEW, "/file", replace=True),
    "truncated": lambda other: (other.truncate("/file", 5), other.append(NEW, "/file")),
    "longer": lambda other: other.append(NEW, "/file"),
    "removed": lambda other: other.rm("/file"),
}


@pytest.mark.slow
@pytest.mark.parametrize("change", ["replaced", "truncated", "longer"])
def test_a_list_of_chunks_in_several_pages_is_of_one_file(fs: Client, other: Client, monkeypatch: pytest.MonkeyPatch, change: str) -> None:
    monkeypatch.setattr(reads, "PAGE_LIMIT", 2)
    other.put(OLD[:15], "/file")
    answered(fs, monkeypatch, "chunks", meanwhile(lambda: CHANGES[change](other)))
    found = fs.read("/file")
    assert found in (OLD[:15], now := other.read("/file"))
    assert now != OLD[:15]


@pytest.mark.slow
@pytest.mark.parametrize("way", [*AGAIN, "open"])
def test_a_file_whose_chunks_are_gone_is_read_again_or_an_error_says_so(
    cluster: LocalCluster, fs: Client, other: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, way: str
) -> None:
    other.put(OLD, "/file")
    old = [cluster.directory / "datanode0" / str(chunk.number) for chunk in other.chunks("/file")]

    def replace() -> None:
        CHANGES["replaced"](other)
        for chunk in old:
            chunk.unlink(missing_ok=True)  # the DataNode may have been told to do so by now

    answered(fs, monkeypatch, "chunks", meanwhile(replace))
    if way in AGAIN:
        assert AGAIN[way](fs, tmp_path / "file") == NEW
    else:
        with pytest.raises(errors.FileChanged, match="it was replaced while it was being read"), fs.open("/file") as file:
            file.read()


@pytest.mark.slow
@pytest.mark.parametrize(("change", "kept"), [("removed", 0), ("truncated", 8), ("replaced", 8)])
def test_a_stream_never_ends_too_early_nor_goes_on_with_another_file(
    cluster: LocalCluster, fs: Client, other: Client, change: str, kept: int
) -> None:
    other.put(OLD, "/file")
    blocks = fs.blocks("/file")
    assert next(blocks) == OLD[:10]
    CHANGES[change](other)
    cluster.wait_for(lambda: len(list((cluster.directory / "datanode0").glob("[0-9]*"))) == kept, "the old chunks to go")
    with pytest.raises(ChunkLost, match="while it was being read, and the rest of the old file is gone; read it again"):
        next(blocks)


@pytest.mark.slow
def test_what_is_being_written_is_no_file_to_anybody_else(fs: Client, other: Client, tmp_path: Path) -> None:
    """Nor is what a writer leaves that is killed: nobody can tell the two apart."""
    fs.mkdir("/d")
    fs.put(b"whole", "/d/whole")
    with fs.open("/d/part", "wb") as file:
        file.write(OLD)
        file.flush()
        known = ["/d/whole"]
        assert [one.path for one in other.ls("/d")] == known
        assert [one.path for one in other.walk("/d")][1:] == known
        assert [one.path for pattern in ("/d/*", "/d/.*") for one in other.glob(pattern)] == known
        assert other.summary("/d").unfinished == 1
        assert other.usage("/d").keys() == {*known}
        assert (other.copy("/d", "/e"), other.get_tree("/d", tmp_path / "d")) == (1, 1)
        assert [one.path for one in other.ls("/e")] == ["/e/whole"]
        listed = other._run(listing, other._client, "/d")
        assert [one["pathSuffix"] for one in listed["FileStatuses"]["FileStatus"]] == ["whole"]
    assert other.read("/d/part") == OLD


@pytest.mark.slow
def test_a_large_directory_is_listed_as_one(fs: Client, other: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(namespace, "PAGE_LIMIT", 2)
    for directory in ("one", "two"):
        other.mkdir(f"/{directory}")
        for name in "abcde":
            other.create(f"/{directory}/{directory}{name}")

    def exchange() -> None:
        other.mv("/one", "/three")
        other.mv("/two", "/one")

    answered(fs, monkeypatch, "ls", meanwhile(exchange), 2)
    assert [one.name for one in fs.ls("/one")] == [f"two{name}" for name in "abcde"]


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_late_answers_and_silent_datanodes_cost_no_byte(cluster: LocalCluster, fs: Client, seeds: Seeds) -> None:
    for seed in seeds:
        with pytest.MonkeyPatch.context() as monkeypatch:
            write_with_late_answers(cluster, fs, random.Random(seed), monkeypatch)
        fs.rm("/file")


def write_with_late_answers(cluster: LocalCluster, fs: Client, chance: random.Random, monkeypatch: pytest.MonkeyPatch) -> None:
    """A file is the one before or the new one, whole, whatever was repeated, given up or came too late."""
    flush, answered = ChunkWriter.flush, ClientSession._answered
    patience_s = 0.05

    def late(self: ChunkWriter) -> int:
        if chance.random() < 0.15:
            time.sleep(2 * patience_s)  # its client has given it up by then
        return flush(self)

    def forgetful(self: ClientSession, row: Any) -> None:
        if chance.random() > 0.2:
            answered(self, row)

    monkeypatch.setattr(ChunkWriter, "flush", late)
    monkeypatch.setattr(ClientSession, "_answered", forgetful)
    monkeypatch.setattr(namenode_session, "PATIENCE", evolve(namenode_session.PATIENCE, repeat_s=0.01, longest_repeat_s=0.05, watch_s=0.005))
    monkeypatch.setattr(file_writer, "_TEND_S", 0.002)
    monkeypatch.setattr(file_writer, "_SEND_BYTES", 3_000)
    there, written = b"", 0
    with cluster.client(replication=1, chunk_size=10_000) as hasty:
        hasty.put(b"", "/file")
        for number in range(20):
            if number >= 12:
                if written:
                    break
                patience_s *= 2  # the machine is so busy that every write took too long
            hasty._client._timeout_s = patience_s  # of DataNodes alone
            data = chance.randbytes(chance.choice([1, 10_000, 25_000, 40_000]))
            try:
                if number % 4:
                    chance.choice([at_once, piece_by_piece])(hasty, data)
                else:
                    hasty.append(data, "/file")
                    data = there + data
            except FsError:
                data = fs.read("/file")
                assert data == there or number % 4 == 0 and data.startswith(there)
            else:
                written += 1
                assert fs.read("/file") == data
            there = data
    assert written


@pytest.mark.slow
@pytest.mark.parametrize("write", [at_once, piece_by_piece])
def test_a_file_that_lacks_bytes_never_gets_its_name(fs: Client, monkeypatch: pytest.MonkeyPatch, write: Callable[..., None]) -> None:
    fs.put(b"before", "/file")
    for number in (1, 5):
        with monkeypatch.context() as patch, pytest.raises(FsError, match="it has only 40 of the 50 bytes written") as lacking:
            answered(fs, patch, "commit", lost, number)
            write(fs, NEW[:50])
        assert lacking.value.filename == "/file"
    assert [one.path for one in fs.ls("/")] == ["/file"]
    assert fs.read("/file") == b"before"


@pytest.mark.slow
def test_who_appends_is_told_if_the_file_lacks_bytes(fs: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    fs.put(b"before", "/file")
    answered(fs, monkeypatch, "commit", lost)
    with pytest.raises(FsError, match="it has only 6 of the 7 bytes written"):
        fs.append(b"x", "/file")
    assert fs.append(b"y", "/file").size == 7
    assert fs.read("/file") == b"beforey"


@pytest.mark.slow
def test_who_reads_is_told_if_chunks_are_missing(fs: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    fs.put(NEW[:50], "/file")

    async def some(answer: Any) -> Any:
        *about, chunks = await answer
        return (*about, chunks[:-1])

    answered(fs, monkeypatch, "chunks", some)
    with pytest.raises(FsError, match="its chunks have 40 of 50 bytes"):
        fs.read("/file")


@pytest.mark.slow
def test_a_target_that_takes_little_at_a_time_gets_all(fs: Client) -> None:
    class Slow(io.RawIOBase):
        taken = b""

        def writable(self) -> bool:
            return True

        def write(self, data: Any) -> int:
            self.taken += bytes(data[:3])
            return min(len(data), 3)

    fs.put(NEW, "/file")
    target = Slow()
    assert fs.get("/file", target) == len(NEW)  # type: ignore[arg-type]
    assert target.taken == NEW


@pytest.mark.slow
def test_a_read_that_was_interrupted_begins_again(fs: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    fs.put(NEW, "/file")
    file = fs.open("/file").detach()  # type: ignore[attr-defined]
    found = file.read(7) + file.read(7)
    run = fs._run

    def interrupted(*arguments: Any) -> Any:
        run(*arguments)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(fs, "_run", interrupted)
        file.read(7)
    assert found + file.read(7) + file.readall() == NEW


def read_as_blocks(fs: Client) -> None:
    list(fs.blocks("/file"))


def read_as_file(fs: Client) -> None:
    with fs.open("/file") as file:
        file.read()


@pytest.mark.slow
@pytest.mark.parametrize("read", [read_as_blocks, read_as_file])
def test_ctrl_c_closes_a_stream_only_after_its_read_has_ended(fs: Client, monkeypatch: pytest.MonkeyPatch, read: Callable[..., None]) -> None:
    """Python cannot close a generator while it runs. The user would get a RuntimeError in place of the KeyboardInterrupt."""
    fs.put(NEW, "/file")

    def interrupted_batch(incoming: Any, stream: Any) -> Any:
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        wait_for(lambda: stream._is_shut, "the read to be cancelled")
        time.sleep(0.1)  # The caller now tries to close the stream. If it comes later, the test passes, too.
        raise ConnectionResetError

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr("bloompy_fs.dataport.client._next_batch", interrupted_batch)
        read(fs)
    assert fs.read("/file") == NEW


def abandon_blocks(fs: Client) -> Any:
    blocks = fs.blocks("/file")
    next(blocks)
    return blocks


def abandon_file(fs: Client) -> Any:
    file = fs.open("/file").detach()
    file.read(1)
    file.read(1)  # The second read opens a stream.
    return file


@pytest.mark.slow
@pytest.mark.parametrize("abandon", [abandon_blocks, abandon_file])
def test_the_collector_finalizes_no_inner_generator_of_an_abandoned_reader(fs: Client, abandon: Callable[..., Any]) -> None:
    """The client's event loop closes the outer generator, and with it the inner ones. The collector would do so at the same time."""
    fs.put(NEW, "/file")
    started, finalized = [], []

    async def watch_generators() -> None:
        begin, finalize = sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(
            lambda generator: (started.append(weakref.ref(generator)), begin(generator)),
            lambda generator: (finalized.append(generator.__name__), finalize(generator)),
        )

    fs._run(watch_generators)
    cycle = [abandon(fs)]
    cycle.append(cycle)
    fs.stat("/file")  # The event loop lets go of its last task, which refers to the reader.
    del cycle
    gc.collect()
    wait_for(lambda: not any(generator() and generator().ag_frame for generator in started), "the generators to be closed")
    assert len(started) >= 4
    assert set(finalized) <= {"blocks_in"}


def test_a_writer_that_failed_does_not_end_as_if_all_were_well(cluster: LocalCluster) -> None:
    async def write() -> None:
        async with AsyncClient(cluster.namenode, cluster.secret, replication=1) as client:
            await client.mkdir("/gone")
            async with client.writer("/gone/file") as file:
                await client.rm("/gone", recursive=True)
                with suppress(FsError):
                    await file.write(bytes(1_500_000))

    with pytest.raises(FsError, match="an error ended this file before everything was written: .*removed"):
        asyncio.run(write())


@pytest.mark.slow
def test_several_tasks_may_write_to_one_file(cluster: LocalCluster, fs: Client) -> None:
    async def write() -> None:
        client = AsyncClient(cluster.namenode, cluster.secret, replication=1, chunk_size=CHUNK_BYTES)
        async with client, client.writer("/file") as file:
            await asyncio.gather(*(file.write(NEW[start : start + 5]) for start in range(0, len(NEW), 5)))

    asyncio.run(write())
    assert fs.read("/file") == NEW
