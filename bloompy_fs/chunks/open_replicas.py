"""Tracks the replicas that HDFS clients are still writing, and recovers them if a client or the DataNode dies.

A DataNode acknowledges the bytes of such a replica before they are on disk, and before the NameNode knows of them.
So only the DataNodes know the length of an open chunk. The NameNode asks them for that length when a reader needs it, and during lease
recovery (`rules/wings/recovery.py`).

A client writes through a pipeline, which is a chain of DataNodes. When a chunk is continued or recovered, it gets a new number, called a
generation. Two kinds of files in the subdirectory `pipelines` keep a DataNode's answers valid across a restart:

    NUMBER.K.open   A marker: a hard link to a chunk file that a pipeline is writing.
                    After a crash, the next start recovers the bytes that the file's header does not list yet.
    NUMBER.fenced   A fence: an empty file that says that lease recovery has begun. No pipeline may write this chunk any more.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from bloompy.base.file_errors import exists, naming_file, paths_in
from bloompy_fs.chunks.crash_recovery import salvage
from bloompy_fs.chunks.disk_file_writer import ChunkTaken, ChunkWriter
from bloompy_fs.chunks.file_format import ChunkDamaged, ChunkUnreadable
from bloompy_fs.chunks.store import ChunkStore
from bloompy_fs.common.hdfs_tickets import VALID_S

log = logging.getLogger(__name__)
_OPEN = ".open"
_FENCED = ".fenced"


class ReplicaState(NamedTuple):
    """A DataNode's answer about its replica of an open chunk.

    Attributes:
        length: the length in bytes, or 0 if the DataNode has no such replica.
        is_intact: whether the DataNode is certain that it has every byte that it acknowledged.
            After a restart it cannot be sure, because the machine may have lost power.
    """

    length: int
    is_intact: bool


class PipelineReplicas:
    """The open replicas of one store. The methods are thread-safe.

    Call `restore` once at startup. For each pipeline, call `begin`, then `acknowledge` as often as needed, and finally `end`.
    """

    def __init__(self, store: ChunkStore) -> None:
        self._store = store
        self._files = store.machine.files
        self._folder = store.pipelines_directory
        self._recovering = store.machine.lock()

    # -- writing

    def begin(self, writer: ChunkWriter, acknowledged: int) -> None:
        """Register a pipeline that writes through `writer`. Call `end` afterwards.

        `acknowledged` is the number of bytes that have already been acknowledged to the client.

        Raises:
            ChunkTaken: lease recovery of the chunk has begun.
        """
        self._files.ensure_directory(self._folder)
        writer.erase_leftovers()
        marker = self._marker(writer)
        with writer.held():
            self._files.link(self._store.directory / writer.temporary, marker)
            # If another writer takes over the file, its bytes must not be restored under this writer's number.
            writer.on_stopped = lambda: self._files.unlink(marker, missing_ok=True)
        # Once the pipeline stands, the NameNode may ask only for this generation, and have the old one deleted.
        # Until the first flush, only the marker leads from the new number to the bytes that were synced under the old one.
        if writer.length:
            self._sync_folder()
        writer.share()
        # `recover` sets the fence and then looks for a writer that has called `share`. So either `recover` finds this writer, or this
        # writer finds the fence.
        if exists(self._fence(writer.chunk)):
            raise ChunkTaken(f"block {writer.chunk} cannot be written: its writer has lost the lease of the file")
        self._store.acknowledged[writer.chunk] = min(acknowledged, writer.length)

    def acknowledge(self, writer: ChunkWriter, length: int, is_complete: bool) -> None:
        """Record that this DataNode and all later ones in the pipeline have `length` bytes. Call this before sending the acknowledgement.

        Raises:
            ChunkTaken: the chunk has a new generation, so the acknowledgement must not be sent.
        """
        with writer.held():
            if is_complete:  # The whole chunk is durable, so the file's header has the length.
                self._store.acknowledged.pop(writer.chunk, None)
            else:
                previous_length = self._store.acknowledged.get(writer.chunk, 0)
                self._store.acknowledged[writer.chunk] = max(previous_length, min(length, writer.length))

    def end(self, writer: ChunkWriter) -> None:
        """Make the pipeline's data durable, remove its marker, and close the writer."""
        with writer:
            writer.take()

    def _marker(self, writer: ChunkWriter) -> Path:
        """Return the path of the hard link that marks the writer's file as open."""
        return (self._folder / writer.temporary).with_suffix(_OPEN)

    def _fence(self, chunk: int) -> Path:
        """Return the path of the file whose existence forbids pipelines to write `chunk`."""
        return self._folder / f"{chunk:d}{_FENCED}"

    # -- what the NameNode asks

    def visible(self, chunk: int) -> ReplicaState:
        """Return how many bytes of a chunk a new reader should get.

        Normally this is the length that this DataNode has acknowledged. That length includes every byte for which the client got an
        acknowledgement, and every DataNode of the pipeline has that many bytes.
        If the acknowledged length is unknown or exceeds the replica, return the replica's length, marked as not intact.

        Raises:
            ChunkUnreadable: the replica's length is unknown.
        """
        acknowledged = self._store.acknowledged.get(chunk)
        length = self._store.length(chunk)
        if acknowledged is None or acknowledged > length:
            return ReplicaState(length, False)
        return ReplicaState(acknowledged, True)

    def recover(self, chunk: int, generation: int) -> ReplicaState:
        """Stop the writer of `chunk` permanently, and make all its bytes durable under the new chunk number `generation`.

        Return the state of the recovered replica. Repeating the call changes nothing.

        Raises:
            ChunkDamaged: the replica cannot be read, so its length is unknown.
            ChunkTaken: another writer has continued the chunk since this recovery.
        """
        store = self._store
        with self._recovering:
            self._set_fence(chunk)
            if not store.has(generation):
                try:
                    writer = store.resume(generation, chunk, None)
                except FileNotFoundError:
                    return ReplicaState(0, False)
                with writer:
                    writer.flush()
            with store.open(generation) as reader:
                acknowledged = store.acknowledged.get(chunk)
                # One intact answer lets the NameNode outdate the replicas of silent DataNodes, so a rotten replica must not give it.
                is_intact = False
                with suppress(ChunkUnreadable):
                    is_intact = acknowledged is not None and acknowledged <= reader.whole(0)
                return ReplicaState(reader.length, is_intact)

    def _set_fence(self, chunk: int) -> None:
        """Durably forbid new pipelines for a chunk.

        The old writer may not have reached this DataNode yet, and must be rejected when it does.
        """
        self._files.ensure_directory(self._folder)
        self._files.open_file(self._fence(chunk), "wb").close()
        self._sync_folder()

    def _sync_folder(self) -> None:
        """Make all markers and fences durable."""
        # The parent directory needs an fsync too, because the subdirectory may have just been created.
        for directory in (self._folder, self._store.directory):
            self._files.fsync(directory)

    def expire_fences(self) -> None:
        """Remove the fences that are older than a ticket's lifetime.

        A writer needs a ticket (an access token) from the NameNode. Once the old writer's ticket has expired, the fence is no longer
        needed.
        """
        for fence in paths_in(self._folder, f"*{_FENCED}"):
            if self._store.machine.time() - self._files.stat(fence).st_mtime > VALID_S:
                self._files.unlink(fence)

    # -- starting

    def restore(self) -> None:
        """Recover the data that pipelines had written when the previous process was killed. Call this before any write."""
        numbers = {marker: marker.name.partition(".")[0] for marker in paths_in(self._folder, f"*{_OPEN}")}
        chunks = {marker: int(number) for marker, number in numbers.items() if number.isascii() and number.isdigit()}
        # Several generations may share a file. Its last bytes belong to the latest generation, so we restore that generation first.
        for marker in sorted(chunks, key=chunks.__getitem__, reverse=True):
            try:
                self._restore(marker, chunks[marker])
            except ChunkDamaged as error:
                log.error("%s was being written when the DataNode ended, and is damaged: %s", marker, error)
                # Keep the damaged file, so that lease recovery does not conclude that the replica never existed.
                with suppress(FileExistsError):
                    self._store.adopt(marker, chunks[marker])
            self._files.unlink(marker)

    def _restore(self, marker: Path, chunk: int) -> None:
        """Repair the header of a marked file, and give the file the chunk's name.

        Do nothing if an append has already continued the chunk under a newer number.
        """
        with naming_file(marker), self._files.open_file(marker, "r+b") as file:
            if salvage(self._store.machine, file.fileno(), chunk, is_named=self._store.has(chunk)):
                with suppress(FileExistsError):
                    self._store.adopt(marker, chunk)
