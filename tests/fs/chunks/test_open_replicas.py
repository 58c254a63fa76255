"""The open replicas of HDFS' writers on a real disk: what a kill leaves, what recovery keeps, and what old readers get."""

from __future__ import annotations

import os
import random
import shutil
import time
from pathlib import Path

import pytest

from bloompy_fs.chunks.disk_file_writer import ChunkTaken, ChunkWriter
from bloompy_fs.chunks.file_format import BLOCK_BYTES, ChunkDamaged, data_offset
from bloompy_fs.chunks.open_replicas import PipelineReplicas
from bloompy_fs.chunks.store import ChunkStore

DATA = random.Random(45).randbytes(2 * BLOCK_BYTES + 5_000)


class Node:
    """The disk of a DataNode that has just started."""

    def __init__(self, directory: Path) -> None:
        self.store = ChunkStore(directory)
        self.store.clean()
        self.replicas = PipelineReplicas(self.store)
        self.replicas.restore()

    def begin(self, chunk: int, base: int = 0, length: int = 0, keeps: bool = False) -> ChunkWriter:
        writer = self.store.resume(chunk, base, length, keeps) if base else self.store.write(chunk)
        self.replicas.begin(writer, length)
        return writer

    def flush(self, writer: ChunkWriter, data: bytes) -> None:
        """As `hflush`: acknowledged, and not synced."""
        writer.write(data)
        writer.share()
        self.replicas.acknowledge(writer, writer.length, is_complete=False)

    def put(self, chunk: int, data: bytes) -> None:
        with self.store.write(chunk) as writer:
            writer.write(data)
            writer.flush()

    def read(self, chunk: int) -> bytes:
        with self.store.open_continued(chunk) as reader:
            return b"".join(reader.block(number) for number in range(reader.blocks))

    def killed(self, copy: Path) -> Node:
        """The DataNode that would start if this one were killed now."""
        copies: dict[int, str] = {}

        def copy_or_link(source: str, target: str) -> None:
            first = copies.setdefault(os.stat(source).st_ino, target)
            shutil.copy(source, target) if first == target else os.link(first, target)

        shutil.copytree(self.store.directory, copy, copy_function=copy_or_link)
        return Node(copy)


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path / "chunks")


@pytest.mark.parametrize("whole", [700, 1_024, 1_100, 2_999])
def test_a_power_cut_keeps_what_was_synced_and_whatever_else_is_whole(whole: int, node: Node, tmp_path: Path) -> None:
    writer = node.begin(7)
    node.flush(writer, DATA[:700])
    writer.flush()
    node.flush(writer, DATA[700:3_000])
    os.pwrite(writer.file, bytes(3_000 - whole), data_offset(whole))
    assert node.killed(tmp_path / "after").read(7) == DATA[: max(700, whole // 512 * 512)]


def test_recovery_stops_the_writer_and_can_be_repeated(node: Node, tmp_path: Path) -> None:
    writer = node.begin(7)
    node.flush(writer, DATA[:100])
    writer.write(DATA[100:150])
    writer.share()  # it is on its way down the pipeline
    assert node.replicas.visible(7) == (100, True)
    assert [node.replicas.recover(7, 9) for _ in range(2)] == [(150, True)] * 2
    for late in (lambda: node.replicas.acknowledge(writer, 150, False), lambda: writer.write(b"late"), lambda: node.begin(8, 7, 100)):
        with pytest.raises(ChunkTaken):
            late()
    node.replicas.end(writer)
    assert node.killed(tmp_path / "after").replicas.recover(7, 9) == (150, False)
    assert node.read(9) == DATA[:150]


def test_a_pipeline_that_begins_after_the_recovery_is_refused_for_as_long_as_tickets_last(
    node: Node, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert node.replicas.recover(7, 9) == (0, False)
    restarted = node.killed(tmp_path / "after")
    restarted.replicas.expire_fences()
    with pytest.raises(ChunkTaken, match="has lost the lease"):
        restarted.begin(7)
    later = time.time() + 90_000
    monkeypatch.setattr(time, "time", lambda: later)
    node.replicas.expire_fences()
    assert not list(node.store.directory.glob("pipelines/*"))


def test_a_damaged_replica_is_not_taken_for_an_empty_one(node: Node, tmp_path: Path) -> None:
    writer = node.begin(7)
    node.flush(writer, DATA[:700])
    writer.flush()
    os.pwrite(writer.file, b"rot", 15)
    with pytest.raises(ChunkDamaged):
        node.killed(tmp_path / "after").replicas.recover(7, 9)


def test_recovery_does_not_call_a_rotten_replica_intact(node: Node) -> None:
    with node.begin(7) as writer:
        node.flush(writer, DATA[:700])
        os.pwrite(writer.file, b"rot", data_offset(0))
        assert node.replicas.recover(7, 9) == (700, False)


def test_a_reader_with_an_old_number_gets_its_own_bytes_and_no_others(node: Node) -> None:
    node.put(1, DATA[:1_000])
    for base, length, more in ((1, 1_000, DATA[1_000:2_000]), (2, 2_000, DATA[2_000:3_000]), (3, 1_500, b"after a truncation")):
        with node.store.resume(base + 1, base, length) as writer:
            writer.write(more)
            writer.flush()
        node.store.delete(base)
    assert [node.read(chunk) for chunk in (1, 2, 3)] == [DATA[:1_000], DATA[:1_500], DATA[:1_500]]
    node.store.delete(4)
    with pytest.raises(FileNotFoundError):
        node.read(1)
