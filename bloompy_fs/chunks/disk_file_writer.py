"""Appends data to one chunk file, and controls when that data becomes readable and durable.

An append to an existing chunk gives the result a new chunk number, but uses the same file. We say that the new chunk continues the old one.
The file's header lists an extent for each chunk: its number and its length. The data is stored in blocks of 1 MiB.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Self

from bloompy.base.file_errors import naming_file
from bloompy.base.os_compat import name_file_in
from bloompy.runtime.machine import Machine
from bloompy_fs.chunks.checksums import PIECE_BYTES, SUM_BYTES, sums_of
from bloompy_fs.chunks.file_format import (
    BLOCK_BYTES,
    ChunkExtent,
    ChunkReader,
    data_offset,
    file_size_for,
    sums_offset,
    write_head,
)
from bloompy_fs.chunks.free_space import FreeSpace

_WRITE_BACK_BYTES = 8 * BLOCK_BYTES
"""Each time the chunk's length reaches a multiple of this, the writer asks the OS to start writing the new data to disk."""


class ChunkTaken(Exception):
    """Another writer has taken over the chunk, and continues it under another number."""


class ChunkWriter:
    """Appends to a chunk. Get a writer from `ChunkStore.write` or `ChunkStore.resume`, and use it as a context manager.

    Data from `write` or `put` is invisible at first. `flush` makes it durable and readable. `share` makes it readable without an fsync.
    Closing the writer keeps all flushed or shared data, and discards the rest.
    Another thread may stop the writer with `take`. Writing, flushing and sharing then raise ChunkTaken.

    Args:
        machine: the machine that has opened the file.
        free_space: guards the disk's reserve, and learns of the writes that the disk refuses.
        file: an open file descriptor, which the writer now owns.
        chunk: the number of the chunk.
        name: a callback that renames the file to the chunk's number. The first flush calls it.
        leave: a callback that runs when the writer closes, after the unflushed data has been discarded.
        base: when appending, the extent of the older chunk that this chunk continues.
        tail: the bytes of the partial last piece of `base`. A piece is the 512 bytes that one checksum covers.
        given_up: the numbers of the chunks that were dropped from the file when this writer took it over.
        temporary: the file's temporary name, which it has until the first flush.

    Attributes:
        length: the number of bytes written.
        flushed: the number of bytes that are durable.
        tail: the bytes of the partial last piece. Its checksum changes when more data is appended.
        extents: the extents in the file's header.
        is_named: whether the file has been renamed to the chunk's number.
        shared: the extent that readers may see although it may not be durable yet. If None, they see only flushed data.
        on_stopped: a callback that `take` calls when the shared data is durable.
        on_replaced: a callback that the store calls, from any thread, when another writer takes over the chunk.
    """

    def __init__(
        self,
        machine: Machine,
        free_space: FreeSpace,
        file: int,
        chunk: int,
        name: Callable[[], None],
        leave: Callable[[ChunkWriter], None],
        base: ChunkExtent | None = None,
        tail: bytes = b"",
        given_up: Sequence[int] = (),
        temporary: str = "",
    ) -> None:
        self._machine = machine
        self._files = machine.files
        self._free_space = free_space
        self.file = file
        self.chunk = chunk
        self.tail = tail
        self.temporary = temporary
        self.length = self.flushed = base.length if base else 0
        self.given_up = given_up
        self.extents: tuple[ChunkExtent, ...] = (base,) if base else ()
        self._last = base.last if base else 0  # the checksum of `tail`
        self._name = name
        self._leave = leave
        self.is_named = False
        self.shared: ChunkExtent | None = None
        self.on_stopped: Callable[[], None] = lambda: None
        self.on_replaced: Callable[[], None] = lambda: None
        self._lock = machine.lock()  # held while the file changes, so that `take` never interrupts a write
        self._closing = machine.lock()  # keeps `reader` from duplicating a descriptor that is being closed
        self._is_taken = False

    def erase_leftovers(self) -> None:
        """Durably erase what earlier writers have left beyond the chunk's end, so that `salvage` cannot mistake it for new data.

        Their bytes are already truncated, but perhaps not durably. Their checksums are still there, because these precede the block.
        Call this before the first write. Raise ChunkTaken if the writer was stopped.
        """
        with self.held():
            if self.extents:
                if self.length % BLOCK_BYTES:
                    start = sums_offset(self.length)  # The header has the checksum of a partial last piece.
                    end = data_offset(self.length // BLOCK_BYTES * BLOCK_BYTES)
                    self._files.write_at(self.file, bytes(end - start), start)
                # The header may still list chunks that this writer has given up. After a crash, lease recovery would keep the oldest
                # of those, and drop the chunk that the NameNode has committed.
                write_head(self._machine, self.file, self.extents)
                self._files.fdatasync(self.file)

    def write(self, data: bytes) -> None:
        """Append data of any length, and compute its checksums."""
        data = self.tail + data
        while data:
            block_rest = BLOCK_BYTES - (self.length - len(self.tail)) % BLOCK_BYTES
            self.put(data[:block_rest], sums_of(data[:block_rest]))
            data = data[block_rest:]

    def put(self, data: bytes, sums: bytes) -> None:
        """Append data whose checksums the caller already has.

        `data` must begin with `tail`, so that it starts at a piece boundary. It must not cross a block boundary.

        Raises:
            ChunkTaken: another writer has taken over the chunk.
            ValueError: `data` does not begin with `tail`, or crosses a block boundary.
            OSError: ENOSPC if the disk is nearly full. The remaining space is left to other users of the disk, such as a NameNode.
        """
        start = self.length - len(self.tail)
        if not data.startswith(self.tail) or start % BLOCK_BYTES + len(data) > BLOCK_BYTES:
            raise ValueError(f"{len(data)} bytes do not fit on chunk {self.chunk} at byte {self.length}")
        tail_bytes = len(data) % PIECE_BYTES
        with self.held():
            self._free_space.check_reserve(self.file)
            self._files.write_at(self.file, data, data_offset(start))
            # Crash recovery (`salvage`) relies on the checksums being written last.
            self._files.write_at(self.file, sums, sums_offset(start))
            self.length = start + len(data)
            if tail_bytes:
                self.tail = data[-tail_bytes:]
                self._last = int.from_bytes(sums[-SUM_BYTES:], "big")
            else:
                self.tail = b""
                self._last = 0
        if not self.length % _WRITE_BACK_BYTES:
            self._write_back()

    def flush(self) -> int:
        """Make all written data durable and readable, and return the length in bytes. Raise ChunkTaken if the writer was stopped."""
        with self.held():
            self._flush()
        return self.length

    def _flush(self) -> None:
        """Record the current length in the header, fsync, and give the file its final name. The caller must hold `_lock`."""
        if not self.is_named or self.length > self.flushed:
            # If the file already holds a durable chunk, the data must reach the disk before the header that claims it.
            # A new file needs no such fsync, because it has no final name yet.
            if self.extents:
                self._files.fdatasync(self.file)
            self.extents = (*[extent for extent in self.extents if extent.chunk != self.chunk], self._current_extent())
            write_head(self._machine, self.file, self.extents)
            self._files.fdatasync(self.file)
            if not self.is_named:
                self._name()
            self.is_named = True
            self.flushed = self.length

    def _current_extent(self) -> ChunkExtent:
        return ChunkExtent(self.chunk, self.length, self._last)

    def share(self) -> None:
        """Let readers see all written data, without waiting for an fsync. Shared data is kept when the writer closes.

        Raises:
            ChunkTaken: another writer has taken over the chunk.
        """
        with self.held():
            self.shared = self._current_extent()

    def reader(self) -> ChunkReader | None:
        """Return a reader for the shared data.

        Return None if nothing is shared; the caller then gets the chunk's length from the file's header.
        """
        with self._closing:
            shared = self.shared  # Read the attribute only once, because another thread may reset it.
            return ChunkReader(self._machine, self._files.dup(self.file), shared) if shared else None

    def take(self) -> None:
        """Make the shared data durable, and stop this writer permanently. Any thread may call this."""
        with self._lock, naming_file(self.file):
            self._flush_shared()
            self._is_taken = True
            self.on_stopped()

    def _flush_shared(self) -> None:
        """Make the shared data durable, and discard the data written after it. The caller must hold `_lock`."""
        shared = self.shared
        if shared is not None and not self._is_taken and (not self.is_named or shared.length > self.flushed):
            has_unshared_data = shared.length < self.length
            self.length = shared.length
            self._last = shared.last
            self._flush()
            # The stored checksum of the last piece may cover unshared bytes. So they must stay until the header has its own checksum.
            if has_unshared_data:
                self._files.ftruncate(self.file, file_size_for(shared.length))
        self.shared = None  # From now on, readers get the length from the file's header.

    @contextmanager
    def held(self) -> Iterator[None]:
        """Keep other threads from taking the chunk during a `with` block. Raise ChunkTaken if it has already been taken."""
        with self._lock:
            if self._is_taken:
                raise ChunkTaken(f"chunk {self.chunk} goes on under another number")
            try:
                yield
            except OSError as error:
                name_file_in(error, self.file)
                # Closing the writer will free the unflushed bytes, so a retry needs room for those too.
                self._free_space.note_failure(error, self.length - self.flushed + BLOCK_BYTES)
                raise

    def _write_back(self) -> None:
        """Ask the OS to start writing the newest data to disk, so that the final fsync is shorter.

        Pages that have not reached the disk yet stay in memory.
        """
        start = data_offset(self.length - _WRITE_BACK_BYTES)
        self._files.write_back(self.file, start, file_size_for(self.length) - start)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        try:
            with self._lock, naming_file(self.file):
                self._flush_shared()
        finally:
            try:
                self._discard_unflushed()
            finally:
                with self._closing:
                    self.shared = None
                    self._files.close(self.file)

    def _discard_unflushed(self) -> None:
        """Truncate the data that the header does not list, and tell the store that this writer is done."""
        try:
            with self._lock, naming_file(self.file):
                # `flushed` may be too small: a flush that failed may have written its header already.
                header_length = max((extent.length for extent in self.extents), default=self.flushed)
                # After a takeover, the file belongs to the new writer and must not be truncated.
                if not self._is_taken and self.length > header_length:
                    self._files.ftruncate(self.file, file_size_for(header_length))
        finally:
            self._leave(self)
