"""A DataNode finds out by itself what happened to its chunks, whoever did it."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import anyio
import pytest
from click.testing import CliRunner

from bloompy.errors import ParameterError
from bloompy_fs.chunks.file_format import BLOCK_BYTES, ChunkDamaged, data_offset
from bloompy_fs.chunks.store import ChunkStore
from bloompy_fs.commands import fs as commands
from bloompy_fs.dataport.scanner import ChunkScanner
from bloompy_fs.dataport.server import DataPortEvents, DataPortServer
from bloompy_fs.servers import DataNodeServer

DATA = os.urandom(2 * BLOCK_BYTES + 100)


class Looked:
    """A chunk store, what its DataNode takes to be there, and the looks at it."""

    def __init__(self, directory: Path) -> None:
        self.store, self.known, self.told = ChunkStore(directory), dict[int, int](), list[tuple[Any, ...]]()
        events = DataPortEvents(
            lambda chunk, length: self._tell("stored", chunk, length),
            lambda chunk, length: self._tell("checked", chunk, length),
            lambda chunk: self._tell("gone", chunk),
            lambda chunk, length: self._tell("damaged", chunk, length),
        )
        self.inspection = ChunkScanner(DataPortServer("d0", self.store, events, None), self.known, 1e12)

    def _tell(self, what: str, chunk: int, *length: int) -> None:
        self.told.append((what, chunk, *length))
        if length:
            self.known[chunk] = length[0]
        else:
            self.known.pop(chunk, None)

    def write(self, chunk: int, data: bytes = DATA) -> None:
        with self.store.write(chunk) as writer:
            writer.write(data)
            self.known[chunk] = writer.flush()

    def look(self) -> list[tuple[Any, ...]]:
        """What is told after one look."""
        self.told.clear()
        anyio.run(self.inspection.look)
        return list(self.told)


@pytest.fixture
def looked(tmp_path: Path) -> Looked:
    looked = Looked(tmp_path)
    for chunk in (5, 6):
        looked.write(chunk)
    assert looked.look() == []
    return looked


def flip(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[data_offset(BLOCK_BYTES + 50)] ^= 1
    path.write_bytes(data)


def by_directory(path: Path) -> None:
    path.unlink()
    path.mkdir()


LENGTH = len(DATA)
HARM: dict[str, tuple[Callable[[Path], object], tuple[Any, ...]]] = {
    "deleted": (lambda path: path.unlink(), ("gone", 5)),
    "truncated": (lambda path: os.truncate(path, 1_000), ("damaged", 5, 0)),
    "truncated between blocks": (lambda path: os.truncate(path, data_offset(BLOCK_BYTES)), ("damaged", 5, 0)),
    "empty": (lambda path: os.truncate(path, 0), ("checked", 5, 0)),
    "longer": (lambda path: path.write_bytes(path.read_bytes() + b"more"), ("checked", 5, LENGTH)),
    "one bit flipped": (flip, ("damaged", 5, LENGTH)),
    "replaced by another chunk": (lambda path: shutil.copy(path.with_name("6"), path), ("damaged", 5, 0)),
    "replaced by a directory": (by_directory, ("gone", 5)),
    "replaced by a dangling link": (lambda path: path.unlink() or path.symlink_to("nowhere"), ("gone", 5)),
    "replaced by a pipe": (lambda path: path.unlink() or os.mkfifo(path), ("gone", 5)),
    "renamed": (lambda path: path.rename(path.with_name("5.bak")), ("gone", 5)),
}


def test_what_is_done_to_a_chunk_that_was_just_written_is_told_too(looked: Looked, tmp_path: Path) -> None:
    looked.write(7)
    flip(tmp_path / "7")
    assert looked.look() == [("damaged", 7, LENGTH)]


def test_what_we_do_to_chunks_that_go_on_is_no_news(looked: Looked) -> None:
    with looked.store.resume(8, 5, 1_000) as writer:
        assert looked.look() == []
        for _ in range(2):
            writer.write(b"more")
            looked.known[8] = writer.flush()
            assert looked.look() == []
    assert looked.look() == []
    looked.store.delete(5)
    del looked.known[5]
    assert looked.look() == []


@pytest.mark.slow
@pytest.mark.parametrize(("harm", "told"), HARM.values(), ids=HARM)
def test_whatever_is_done_to_a_chunk_is_told_at_the_next_look_and_once(
    looked: Looked, tmp_path: Path, harm: Callable[[Path], object], told: tuple[Any, ...]
) -> None:
    harm(tmp_path / "5")
    assert looked.look() == [told]
    assert looked.look() == []


def test_a_chunk_under_another_number_is_not_taken_for_that_one_and_is_kept(looked: Looked, tmp_path: Path) -> None:
    (tmp_path / "5").rename(tmp_path / "50")
    assert looked.look() == [("gone", 5)]
    assert looked.look() == []
    (tmp_path / "50").rename(tmp_path / "5")
    assert looked.look() == [("stored", 5, LENGTH)]


def test_a_chunk_that_cannot_be_read_is_damaged(looked: Looked, monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(fd: int, count: int, place: int) -> bytes:
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(os, "pread", broken)
    with pytest.raises(ChunkDamaged, match=r"chunk 5 cannot be read from .*5: Input/output error"):
        looked.store.verify(5)
    monkeypatch.setattr(os, "pread", lambda *_: (_ for _ in ()).throw(OSError(24, "Too many open files")))
    with pytest.raises(OSError, match="Too many open files"):  # which says nothing of the chunk
        looked.store.verify(5)


def test_what_is_no_chunk_is_left_alone_and_what_was_left_half_written_goes(looked: Looked, tmp_path: Path) -> None:
    for name in ("notes.txt", "007", "movie.part", "2024"):
        (tmp_path / name).write_text("mine")
    (tmp_path / "folder").mkdir()
    (tmp_path / "9.3.part").write_bytes(b"half of a chunk")
    with looked.store.write(7) as writer:
        writer.write(DATA)
        assert looked.look() == []
        assert looked.look() == []
        looked.known[7] = writer.flush()
    assert looked.look() == []
    assert sorted(path.name for path in tmp_path.iterdir()) == ["007", "2024", "5", "6", "7", "folder", "movie.part", "notes.txt"]


def test_a_chunk_takes_the_place_of_a_directory_which_is_kept(looked: Looked, tmp_path: Path) -> None:
    (tmp_path / "8").mkdir()
    (tmp_path / "8" / "mine").touch()
    looked.write(8)
    assert looked.store.verify(8) == LENGTH
    [kept] = tmp_path.glob("8.*.aside/mine")
    assert kept.exists()


def test_reading_keeps_its_pace(looked: Looked) -> None:
    paused: list[float] = []

    async def sleep(seconds: float) -> None:
        paused.append(seconds)

    looked.inspection.bytes_per_s = 100_000.0
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("bloompy_fs.dataport.scanner.anyio.sleep", sleep)
        patch.setattr("time.monotonic", lambda: looked.inspection._paced + (paused.pop() if paused else 0.0))
        waited = 0.0

        async def read() -> None:
            nonlocal waited
            for _ in range(4):
                await looked.inspection._pace(BLOCK_BYTES)
                waited += paused[-1]

        anyio.run(read)
    assert waited == pytest.approx(4 * BLOCK_BYTES / 100_000)


@pytest.mark.parametrize(("name", "value"), [("look_s", 0), ("scrub_s", -1), ("scrub_bytes_per_s", 0), ("scrub_bytes_per_s", "8 MB"), ("look_s", float("nan"))])
def test_a_pace_that_cannot_be_meant_is_refused(tmp_path: Path, name: str, value: Any) -> None:
    with pytest.raises(ParameterError, match=f"{name}=.*"):
        DataNodeServer("127.0.0.1:1", tmp_path, **{name: value})
    asked = CliRunner().invoke(commands, ["--namenode", "a:1", "datanode", "--data-dir", str(tmp_path), "--set", f"{name}={value}"])
    assert asked.exit_code == 1
    assert f"{name}=" in asked.stderr
