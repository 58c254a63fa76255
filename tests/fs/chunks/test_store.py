"""Chunk files: whole or found out."""

from __future__ import annotations

import errno
import os
import struct
from pathlib import Path
from zlib import crc32

import pytest

from bloompy_fs.chunks.checksums import sums_of
from bloompy_fs.chunks.disk_file_writer import ChunkTaken
from bloompy_fs.chunks.file_format import BLOCK_BYTES, ChunkDamaged, data_offset
from bloompy_fs.chunks.legacy_format import LegacyChunkReader
from bloompy_fs.chunks.store import ChunkStore


@pytest.fixture
def store(tmp_path: Path) -> ChunkStore:
    return ChunkStore(tmp_path)


def written(store: ChunkStore, chunk: int, data: bytes) -> bytes:
    """Write a chunk; returns its file."""
    with store.write(chunk) as writer:
        for start in range(0, len(data), 10_007):
            writer.write(data[start : start + 10_007])
        writer.flush()
    return (store.directory / str(chunk)).read_bytes()


def read(store: ChunkStore, chunk: int) -> bytes:
    with store.open(chunk) as reader:
        return b"".join(reader.block(number) for number in range(reader.blocks))


@pytest.mark.slow
def test_every_flipped_bit_is_found(store: ChunkStore) -> None:
    whole = written(store, 1, b"some data of a chunk")
    head = 14 + int.from_bytes(whole[12:14], "big")
    for position in (*range(head), *range(data_offset(0), data_offset(20))):
        for bit in range(8):
            damaged = bytearray(whole)
            damaged[position] ^= 1 << bit
            (store.directory / "1").write_bytes(damaged)
            with pytest.raises(ChunkDamaged):
                store.verify(1)


def test_blocks_that_changed_places_or_chunks_are_found(store: ChunkStore) -> None:
    whole, _ = (written(store, chunk, b"a" * BLOCK_BYTES + b"b" * BLOCK_BYTES) for chunk in (1, 2))
    first, second = data_offset(0), data_offset(BLOCK_BYTES)
    swapped = whole[:first] + whole[second:] + whole[first + BLOCK_BYTES : second] + whole[first : first + BLOCK_BYTES]
    (store.directory / "1").write_bytes(swapped)
    with pytest.raises(ChunkDamaged, match="byte 0 of chunk 1"):
        store.verify(1)
    (store.directory / "2").write_bytes(whole)
    with pytest.raises(ChunkDamaged, match="the file of chunk 2 contains another chunk"):
        store.verify(2)


def test_what_was_not_committed_leaves_nothing_and_what_is_no_chunk_stays(store: ChunkStore) -> None:
    with pytest.raises(ZeroDivisionError), store.write(1) as writer:
        writer.write(b"x" * (1 // 0))
    assert os.listdir(store.directory) == []
    for name in ("5.0.part", "-1", "lock", "\u0663"):
        (store.directory / name).touch()
    store.clean()
    store.delete(99)
    assert (store.chunks(), len(os.listdir(store.directory))) == ({}, 3)


# --- chunks that go on -------------------------------------------------------------------------------------------


def test_who_still_writes_to_a_chunk_that_goes_on_loses_it(store: ChunkStore) -> None:
    with store.write(1) as first:
        first.write(b"one, two, three")
        first.flush()
        with store.resume(3, 1, 5) as second:
            with pytest.raises(ChunkTaken):
                first.write(b", four")
            second.write(b"2")
            second.flush()
            with pytest.raises(ChunkTaken):
                store.resume(2, 1, 3)
            second.write(b", 3")
            second.flush()
    assert (read(store, 1), read(store, 3)) == (b"one, ", b"one, 2, 3")


@pytest.mark.parametrize("failing", [1, 2])
def test_a_flush_that_fails_leaves_what_was_flushed_before(store: ChunkStore, monkeypatch: pytest.MonkeyPatch, failing: int) -> None:
    calls, real = list[int](), os.fdatasync

    def fdatasync(file: int) -> None:
        calls.append(file)
        if len(calls) == failing:
            raise OSError(errno.EIO, "a disk")
        real(file)

    with pytest.raises(OSError, match="a disk"), store.write(1) as writer:
        writer.write(b"x" * 1_000)
        writer.flush()
        monkeypatch.setattr(os, "fdatasync", fdatasync)
        writer.write(b"y" * 100_000)
        writer.flush()
    assert read(store, 1)[:1_000] == b"x" * 1_000
    assert store.verify(1) >= 1_000


def test_a_chunk_that_cannot_go_on_leaves_nothing_behind(store: ChunkStore, monkeypatch: pytest.MonkeyPatch) -> None:
    real = os.open
    written(store, 1, b"some")

    def full(path: str, flags: int, *more: int, **options: int) -> int:
        if flags & os.O_RDWR:
            raise OSError(errno.EMFILE, "too many files")
        return real(path, flags, *more, **options)

    monkeypatch.setattr(os, "open", full)
    with pytest.raises(OSError, match="too many files"):
        store.resume(2, 1, 4)
    assert (os.listdir(store.directory), store.writing) == (["1"], set())


# --- chunks of earlier versions ----------------------------------------------------------------------------------


def old_chunk(chunk: int, data: bytes) -> bytes:
    """A chunk file in the first form."""
    blocks = [data[start : start + 262_144] for start in range(0, len(data), 262_144)]
    return b"".join(crc32(block, crc32(struct.pack(">QQ", chunk, i))).to_bytes(4, "big") + block for i, block in enumerate(blocks))


@pytest.mark.parametrize("length", [1, 262_145, BLOCK_BYTES + 5])
def test_chunks_of_earlier_versions_are_read_checked_and_go_on(store: ChunkStore, length: int) -> None:
    data = os.urandom(length)
    (store.directory / "5").write_bytes(old_chunk(5, data))
    assert store.chunks() == {5: length}
    assert (store.verify(5), read(store, 5)) == (length, data)
    with store.open(5) as old:
        assert isinstance(old, LegacyChunkReader)
        digest = old.digest(length)
        with old.first_bytes(1) as shorter:
            assert shorter.block(0) == data[:1]
        for start, stop in old.stretches(0, length):
            assert old.sums(start, stop) == sums_of(data[start:stop])
    with store.resume(6, 5, length) as writer:
        writer.write(b"more")
        writer.flush()
    assert (read(store, 5), read(store, 6)) == (data, data + b"more")
    with store.open(6) as new:
        assert new.digest(length) == digest
    damaged = bytearray((store.directory / "5").read_bytes())
    damaged[length // 2 + 4] ^= 1
    (store.directory / "5").write_bytes(damaged)
    with pytest.raises(ChunkDamaged, match="of chunk 5"):
        store.verify(5)
