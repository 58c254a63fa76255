"""Runs a script of operations on a chunk store whose machine crashes at chosen steps, and checks each recovery."""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from random import Random
from typing import Any, Literal

from attrs import define

from bloompy.runtime.machine import running_on
from bloompy.runtime.machine.real import RealMachine
from bloompy.sim.machines.disk import MachineDisk
from bloompy.sim.machines.files import SimulatedFiles
from bloompy_fs.chunks.disk_file_writer import ChunkWriter
from bloompy_fs.chunks.file_format import ChunkDamaged
from bloompy_fs.chunks.open_replicas import PipelineReplicas
from bloompy_fs.chunks.store import ChunkStore, DataNodeIdentity

Crash = Literal["kill", "power cut"]
CHANGING_CALLS = {"write_at", "ftruncate", "fsync", "fdatasync", "link", "replace", "unlink", "mkdir"}


class Crashed(BaseException):
    """The process has ended."""


@define
class Promise:
    """What clients may expect of a chunk.

    Attributes:
        sent: all bytes that its writer was given. The store may only ever serve a prefix of them.
        file: the first chunk of the same file.
        fallback: the chunk that the NameNode keeps if this one is never committed.
        durable, acknowledged: how many bytes must survive a power cut, and a kill. With -1, the chunk need not exist.
        is_obsolete: a later chunk may have dropped it from the file.
    """

    sent: bytes
    file: int
    fallback: int
    durable: int = -1
    acknowledged: int = -1
    is_obsolete: bool = False


class CountedFiles:
    """Passes calls to a process's files. Each call that changes the disk is a step of the run."""

    def __init__(self, run: CrashingStore) -> None:
        self._run = run
        self._files = run.files

    def __getattr__(self, name: str) -> Any:
        if name in CHANGING_CALLS and not self._files.has_ended:
            self._run.count_step()
        return getattr(self._files, name)


class CrashingStore:
    """One run of a script. A line of the script has the name of one of the operations below, and its arguments."""

    def __init__(self, directory: Path, crashes: Mapping[int, Crash], draw: Random) -> None:
        self.directory = directory
        self.crashes = crashes
        self.draw = draw
        self.disk = MachineDisk("host", lambda: 0.0)
        self.steps = 0
        self.has_lost_power = False
        self.last_number = 0
        self.promises: dict[int, Promise] = {}
        self.fenced: set[int] = set()
        self.possible_clusters = {""}
        self.writer: ChunkWriter | None = None
        self.replaced_writer: ChunkWriter | None = None  # It closes late, after the next flush.
        self.is_pipeline = False

    def run(self, script: Sequence[str]) -> int:
        """Run until the power is cut, at the latest after the script. Repeat an operation that a kill interrupts. Return the steps."""
        try:
            self.start()
            remaining = list(script)
            while remaining and not self.has_lost_power:
                operation, *arguments = remaining[0].split()
                try:
                    getattr(self, operation)(*arguments)
                    del remaining[0]
                    if not self.crashes:
                        self.check_running()
                except Crashed:
                    self.start()
            steps = self.steps
            self.crash("power cut")  # If the power was already cut, this checks that the recovery has broken nothing.
            self.start()
            return steps
        except Exception as error:
            error.add_note(f"script: {', '.join(script)}; crashes by step: {self.crashes}")
            raise
        finally:
            self.files.end()
            shutil.rmtree(self.directory, ignore_errors=True)

    def count_step(self) -> None:
        if self.steps in self.crashes:
            self.crash(self.crashes[self.steps])
        self.steps += 1

    def crash(self, kind: Crash) -> None:
        self.files.end()
        if kind == "power cut":
            self.disk.cut_power(self.draw)
            self.has_lost_power = True
            for promise in self.promises.values():
                promise.acknowledged = promise.durable

    def start(self) -> None:
        """Start as a DataNode does, and check all promises."""
        self.writer = self.replaced_writer = None
        self.files = SimulatedFiles(self.disk, lambda: None, Crashed)
        machine = RealMachine()
        machine.files = CountedFiles(self)
        try:
            with running_on(machine):
                self.store = ChunkStore(self.directory)
            self.store.clean()
            assert self.store.identity(DataNodeIdentity("dn")).cluster in self.possible_clusters
            self.replicas = PipelineReplicas(self.store)
            self.replicas.restore()
        except Crashed:
            self.start()
        else:
            self.check_promises()
            assert not any(self.replicas.visible(chunk).is_intact for chunk in self.promises)

    def check_promises(self) -> None:
        assert self.store.stamps().keys() <= self.promises.keys(), "a deleted chunk is back"
        assert all((self.directory / f"pipelines/{chunk}.fenced").exists() for chunk in self.fenced)
        for chunk, promise in self.promises.items():
            try:
                with self.store.open(chunk) as reader:
                    data = b"".join(map(reader.block, range(reader.blocks)))
            except FileNotFoundError:
                assert promise.acknowledged < 0, f"chunk {chunk} is lost"
            except ChunkDamaged:
                assert promise.is_obsolete, f"chunk {chunk} is damaged"
            else:
                assert promise.sent.startswith(data), f"chunk {chunk} has wrong bytes"
                assert len(data) >= promise.acknowledged, f"chunk {chunk} has lost bytes"

    def check_running(self) -> None:
        """Without crashes, the store has exactly what it has acknowledged."""
        self.check_promises()
        for chunk, promise in self.promises.items():
            assert promise.is_obsolete or self.store.length(chunk) == max(0, promise.acknowledged)

    def usable_chunks(self) -> list[int]:
        return [chunk for chunk, promise in self.promises.items() if promise.acknowledged >= 0]

    def begin(self, writer: ChunkWriter, client: str) -> None:
        self.writer = writer
        self.is_pipeline = client == "hdfs"
        if self.is_pipeline:
            self.replicas.begin(writer, writer.length)
            self.promises[writer.chunk].acknowledged = writer.length

    def plan_successor(self, base: int, length: int, keeps_oldest: bool) -> int:
        """Return the number for a chunk that continues `length` bytes of `base`, and withdraw the promises that this ends."""
        continued = self.promises[base]
        relatives = [promise for promise in self.promises.values() if promise.file == continued.file and promise is not continued]
        for promise in relatives:
            if not (keeps_oldest and promise is self.promises.get(continued.fallback)):
                promise.durable = promise.acknowledged = -1
                promise.is_obsolete = True
        continued.durable = min(continued.durable, length)
        continued.acknowledged = min(continued.acknowledged, length)
        self.last_number += 1
        self.promises[self.last_number] = Promise(continued.sent[:length], continued.file, continued.fallback if keeps_oldest else base)
        return self.last_number

    # -- the operations; `client` is "own" or "hdfs"

    def create(self, client: str) -> None:
        self.close()
        self.last_number += 1
        self.promises[self.last_number] = Promise(b"", self.last_number, self.last_number)
        self.begin(self.store.write(self.last_number), client)

    def resume(self, client: str, limit: str = "all") -> None:
        """Continue the latest chunk. `limit` is "all", a length to truncate it to, or "keeps" as after a broken pipeline."""
        if base := max(self.usable_chunks(), default=0):
            length = min(self.store.length(base), int(limit) if limit.isdigit() else 1 << 40)
            chunk = self.plan_successor(base, length, limit == "keeps")
            chunks_before = self.store.stamps().keys()
            writer = self.store.resume(chunk, base, length, limit == "keeps")
            assert set(writer.given_up) == chunks_before - self.store.stamps().keys()
            self.replaced_writer = self.writer
            self.begin(writer, client)
            if self.is_pipeline and length:  # A client of HDFS tells the NameNode the new number before it flushes.
                self.promises[chunk].durable = self.promises[base].durable

    def write(self, size: str, content: str = "random") -> None:
        if self.writer:
            data = bytes(int(size)) if content == "zeros" else self.draw.randbytes(int(size))
            self.promises[self.writer.chunk].sent += data
            self.writer.write(data)

    def share(self) -> None:
        if self.writer and self.is_pipeline:
            self.writer.share()
            self.replicas.acknowledge(self.writer, self.writer.length, is_complete=False)
            self.promises[self.writer.chunk].acknowledged = self.writer.length

    def flush(self) -> None:
        if self.writer:
            self.share()
            promise = self.promises[self.writer.chunk]
            promise.durable = promise.acknowledged = self.writer.flush()
        if self.replaced_writer:
            self.replaced_writer.__exit__()
            self.replaced_writer = None

    def close(self) -> None:
        if self.writer and self.is_pipeline:
            self.replicas.end(self.writer)
            promise = self.promises[self.writer.chunk]
            promise.durable = promise.acknowledged
        elif self.writer:
            self.writer.__exit__()
        self.writer = None

    def recover(self) -> None:
        """Recover the lease of the latest chunk."""
        if chunk := max(self.usable_chunks(), default=0):
            generation = self.plan_successor(chunk, len(self.promises[chunk].sent), keeps_oldest=True)
            length = self.replicas.recover(chunk, generation).length
            assert length >= self.promises[chunk].acknowledged
            self.promises[generation].durable = self.promises[generation].acknowledged = length
            self.fenced.add(chunk)
            self.close()

    def delete(self) -> None:
        """Delete the oldest chunk, unless it is being written."""
        chunk = min(self.promises, default=0)
        if chunk and not (self.writer and self.writer.chunk == chunk):
            self.promises[chunk].durable = self.promises[chunk].acknowledged = -1
            self.store.delete(chunk)
            del self.promises[chunk]

    def join(self, cluster: str) -> None:
        self.possible_clusters.add(cluster)
        self.store.set_identity(DataNodeIdentity("dn", cluster))
        self.possible_clusters = {cluster}
