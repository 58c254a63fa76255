"""The Python file objects that `Client.open` returns, for reading and for writing."""

from __future__ import annotations

import asyncio
import errno
import io
import logging
import os
import warnings
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from bloompy.errors import ClientClosed
from bloompy.runtime.clients.blocking_wrappers import keep_from_collector
from bloompy_fs.blocking.exception_exit_detection import current_exception_id, is_left_by_exception
from bloompy_fs.errors import ChunkLost
from bloompy_fs.files import Layout

if TYPE_CHECKING:
    from bloompy_fs.blocking import Client
    from bloompy_fs.client.file_writer import AsyncFileWriter


_LOG = logging.getLogger("bloompy.client")

READ_BUFFER_BYTES = 64 * 1024
"""The buffer of a file that is open for reading. Even the smallest read after a seek fetches this much."""
_AHEAD_FACTOR = 8
"""A new stream goes beyond the current read by this many times what has been read since the last seek."""
_WRITE_BUFFER_BYTES = 1024 * 1024
_WRITE_BYTES = 4 * 1024 * 1024


class RawFileReader(io.RawIOBase):
    """An unbuffered, seekable reader of one file.

    The first read fetches only the requested bytes. The same is true for a read after a seek to another position.
    A read that continues the previous one opens a longer stream, so that sequential reads benefit from read-ahead. Its length is in
    proportion to what has been read in sequence, which limits the bytes that the next seek wastes.

    Attributes:
        layout: the chunks that the file had when it was opened.
        name: the path of the file.
    """

    def __init__(self, client: Client, layout: Layout) -> None:
        self._client = client
        self.layout = layout
        self.name = layout.path
        self._size = layout.size
        self._position = 0
        self._stream: AsyncGenerator[bytes] | None = None  # the open stream of blocks, if any
        self._release_stream: Callable[[], object] = lambda: None
        self._stream_in_use = asyncio.Lock()
        self._unread = memoryview(b"")  # the part of the stream's last block that has not been returned yet
        self._stream_end = 0  # the offset at which the open stream ends
        self._sequence_start = 0  # where the last read after a seek began
        self._last_read_end = -1  # where the last successful read ended; -1 before the first read and after a failure

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        base = {os.SEEK_SET: 0, os.SEEK_CUR: self._position, os.SEEK_END: self._size}.get(whence)
        if base is None:
            raise ValueError(f"whence={whence!r} must be os.SEEK_SET, os.SEEK_CUR or os.SEEK_END")
        if base + offset < 0:
            raise ValueError("the position is before the beginning of the file")
        self._position = base + offset
        return self._position

    def tell(self) -> int:
        return self._position

    def readall(self) -> bytes:
        return b"".join(self._read_parts(max(0, self._size - self._position)))

    def readinto(self, buffer: Any) -> int:
        view = memoryview(buffer).cast("B")[: max(0, self._size - self._position)]
        done = 0
        # Copy in the caller's thread. If the event loop did the copying, it could write to a buffer that no longer exists after Ctrl-C.
        for part in self._read_parts(len(view)):
            view[done : done + len(part)] = part
            done += len(part)
        return done

    def _read_parts(self, count: int) -> list[memoryview]:
        """Read the next `count` bytes, advance the position, and return the bytes as a list of pieces."""
        if not count:
            return []
        is_sequential = self._position == self._last_read_end
        self._last_read_end = -1  # if the read fails, the position of the stream is unknown, so the next read must open a new one
        if is_sequential and count <= len(self._unread):  # This spares most small reads a round trip to the event loop.
            parts = [self._unread[:count]]
            self._unread = self._unread[count:]
        else:
            parts = self._use_stream(self._fetch_parts, count, is_sequential)
        self._position += count
        self._last_read_end = self._position
        return parts

    def _use_stream[T](self, operation: Callable[..., Awaitable[T]], *args: Any) -> T:
        """Run an operation in the client's event loop, after the previous one has ended.

        After Ctrl-C, the cancelled read may still be cleaning up inside the stream, and Python cannot close a generator that runs.
        """

        async def in_turn() -> T:
            async with self._stream_in_use:
                return await operation(*args)

        return self._client._run(in_turn)

    async def _fetch_parts(self, count: int, is_sequential: bool) -> list[memoryview]:
        """Fetch `count` bytes from the DataNodes, in the client's event loop. Only a sequential read leaves the stream open."""
        if not is_sequential:
            await self._close_stream()
            self._sequence_start = self._position
        parts = []
        position, end = self._position, self._position + count
        while position < end:
            if self._stream is None or position == self._stream_end:
                await self._close_stream()
                ahead = _AHEAD_FACTOR * (self._position - self._sequence_start)
                self._open_stream(position, min(end + ahead, self._size))
            self._unread = self._unread or await self._next_block()
            parts.append(self._unread[: end - position])
            self._unread = self._unread[end - position :]
            position += len(parts[-1])
        if not is_sequential:
            await self._close_stream()
        return parts

    async def _next_block(self) -> memoryview:
        """Return the next block of the open stream. Raise ChunkLost if the stream has ended."""
        assert self._stream is not None
        async for block in self._stream:
            return memoryview(block)
        raise ChunkLost(errno.EIO, f"it ends too early, at byte {self._position}; this is a bug in the file system", self.name)

    def _open_stream(self, start: int, end: int) -> None:
        """Open a stream of the bytes between two offsets."""
        self._stream = self._client._client.blocks_in(self.layout, start, end - start)
        self._stream_end = end
        self._release_stream = keep_from_collector(self._stream, self)

    async def _close_stream(self) -> None:
        """Close the stream, and drop the bytes that were read ahead."""
        if self._stream is not None:
            await self._stream.aclose()
            self._release_stream()
        self._stream = None
        self._unread = memoryview(b"")

    def close(self) -> None:
        if not self.closed and self._stream is not None:
            with suppress(ClientClosed):  # The end of the client's event loop has closed the stream.
                self._use_stream(self._close_stream)
        super().close()

    def __del__(self) -> None:
        """Do nothing. The inherited finalizer would call `close`, and make the garbage collector wait for the event loop."""


class _RawFileWriter(io.RawIOBase):
    """The raw stream below a `BufferedFileWriter`. It passes bytes to an `AsyncFileWriter`.

    Attributes:
        is_discarded: the file was discarded, so further writes are dropped, and `close` does not complete the file.
    """

    def __init__(self, client: Client, writer: AsyncFileWriter) -> None:
        self._client = client
        self.writer = writer
        self.is_discarded = False

    def writable(self) -> bool:
        return True

    def tell(self) -> int:
        return self.writer.position

    def write(self, data: Any) -> int:
        """Write at most `_WRITE_BYTES`, and return the number of bytes written.

        The limit saves memory, because the data is copied. The buffered writer calls this method again with the rest.
        """
        if self.is_discarded:
            return len(data)
        return self._client._run(self.writer.write, bytes(data[:_WRITE_BYTES]))

    def close(self) -> None:
        if not self.closed:
            super().close()
            if not self.is_discarded:
                self._client._run(self.writer.close)

    def __del__(self) -> None:
        """Do nothing, because the finalizer of `BufferedFileWriter` handles a file that was not closed."""


class BufferedFileWriter(io.BufferedWriter):
    """A file object for writing. A new file appears under its name when you close it.

    Args:
        client: the client whose event loop runs the writer.
        writer: the asynchronous writer of the file.
        is_appending: whether `flush` makes the data durable and visible to readers. Otherwise `flush` only empties the buffer.
    """

    def __init__(self, client: Client, writer: AsyncFileWriter, is_appending: bool) -> None:
        client._run(writer.begin)
        self._raw_writer = _RawFileWriter(client, writer)
        super().__init__(self._raw_writer, _WRITE_BUFFER_BYTES)
        self._client = client
        self._is_appending = is_appending
        self._exception_at_open = current_exception_id()

    @property
    def name(self) -> str:
        """The path of the file."""
        return self._raw_writer.writer.path

    def flush(self) -> None:
        super().flush()
        if self._is_appending and not self._raw_writer.is_discarded and not self._raw_writer.closed:
            self._client._run(self._raw_writer.writer.flush)

    def close(self) -> None:
        """Complete the file.

        If an exception is leaving the file's `with` block, discard the file instead. The same applies to the `with` block of a wrapper,
        such as `io.TextIOWrapper`.
        """
        if not self.closed and not self._raw_writer.is_discarded and is_left_by_exception(self._exception_at_open):
            self.discard()
        else:
            super().close()

    def discard(self) -> None:
        """Close the file, and drop the data that was not flushed. A new file never appears."""
        if not self.closed:
            self._raw_writer.is_discarded = True
            with suppress(ClientClosed):  # The NameNode removes the unfinished file when its lease runs out.
                self._client._run(self._raw_writer.writer.discard)
            self.close()

    def __exit__(self, kind: Any, error: Any, trace: Any) -> None:
        if kind is None:
            self.close()
        else:
            self.discard()

    def __del__(self) -> None:
        """Discard a file that was not closed, with a warning. The garbage collector does not wait for the discard."""
        if not getattr(self, "_raw_writer", None) or self.closed:
            return
        # Python hides a ResourceWarning by default, but this one means that data is lost.
        _LOG.warning("%s was not closed, so it is discarded; open it in a `with` block, or call its `close`", self.name)
        warnings.warn(f"{self.name} was not closed, so it is discarded", ResourceWarning, stacklevel=2, source=self)
        self._raw_writer.is_discarded = True
        self._client._begin(self._raw_writer.writer.discard)
