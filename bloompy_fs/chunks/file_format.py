"""The layout of a chunk file on disk, and a reader for it.

    4 KiB   header: the numbers and lengths of the chunks that the file holds
    8 KiB   checksums of the next block: a big-endian CRC32C for each piece of 512 bytes
    1 MiB   a block of data
    ...     more checksums and blocks, in turn

An append to a chunk produces a longer chunk with a new number, which is said to continue the old chunk.
The old and the new chunk then share one file, which has one hard link per chunk number. The header has one entry per chunk, called an
extent. The old chunk is a prefix of the new one, and the bytes that they share never change.

A chunk may end in the middle of a piece. The header then holds the checksum of that partial piece.
The regular checksum of that piece, stored before the block, cannot be used: it may also cover bytes of a longer chunk in the same file.
"""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Iterator
from copy import copy
from hashlib import md5
from pathlib import Path
from typing import Self

import msgspec
from google_crc32c import value

from bloompy.base.os_compat import name_file_in
from bloompy.runtime.machine import Machine
from bloompy_fs.chunks.checksums import PIECE_BYTES, SUM_BYTES, sums_of, wrong_piece

BLOCK_BYTES = 1024 * 1024
"""The number of data bytes in a block. The last block of a chunk may be shorter."""
_HEAD_BYTES = 4096
_SUMS_BYTES = BLOCK_BYTES // PIECE_BYTES * SUM_BYTES
_BLOCK_STRIDE = _SUMS_BYTES + BLOCK_BYTES
"""The distance in the file from the start of one block to the start of the next."""

_MAGIC = b"chunk\0\0\2"
_HEAD = struct.Struct(">8sIH")
"""The fixed start of the header: the magic bytes, a checksum and a length.

The checksum and the length describe the encoded extents that follow.
"""
_SECTOR_BYTES = 512
"""The size of a write that a disk performs atomically. The used part of the header fits into one such sector."""
_HEAD_TRIES = 5
_RESOURCE_ERRNOS = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM})
"""Errors that mean that the process has run out of resources. They do not indicate a damaged file."""


class ChunkDamaged(Exception):
    """A chunk on disk cannot be served. Unless the error is a `ChunkUnreadable`, it differs from what was written."""


class ChunkUnreadable(ChunkDamaged):
    """The system has failed to read a chunk. The data may well be intact, so nothing may be truncated or discarded because of this."""


class ChunkExtent(msgspec.Struct, frozen=True, array_like=True):
    """A header entry, which says that the first `length` data bytes of the file are a certain chunk.

    Attributes:
        chunk: the number of the chunk.
        length: the length of the chunk in bytes. The file may hold more data.
        last: the checksum of the chunk's partial last piece, or 0 if the chunk ends at a piece boundary.
    """

    chunk: int
    length: int
    last: int


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(tuple[ChunkExtent, ...]).decode


def data_offset(position: int) -> int:
    """Return the file offset of the byte at `position` in the chunk."""
    block, within = divmod(position, BLOCK_BYTES)
    return _HEAD_BYTES + block * _BLOCK_STRIDE + _SUMS_BYTES + within


def sums_offset(position: int) -> int:
    """Return the file offset of the checksum of the piece that begins at `position` in the chunk."""
    block, within = divmod(position, BLOCK_BYTES)
    return _HEAD_BYTES + block * _BLOCK_STRIDE + within // PIECE_BYTES * SUM_BYTES


def file_size_for(length: int) -> int:
    """Return the size of a chunk file that holds `length` data bytes."""
    return data_offset(length - 1) + 1 if length else _SECTOR_BYTES


def read_head(machine: Machine, file: int) -> tuple[ChunkExtent, ...] | None:
    """Return the extents in the file's header, or None if the file is in the legacy format or is not a chunk file.

    Raises:
        ChunkDamaged: the header is corrupt.
    """
    for _ in range(_HEAD_TRIES):
        try:
            sector = machine.files.pread(file, _SECTOR_BYTES, 0)
        except OSError as error:
            name_file_in(error, file)
            raise
        if sector[: len(_MAGIC)] != _MAGIC:
            return None
        if len(sector) == _SECTOR_BYTES:
            _, checksum, length = _HEAD.unpack_from(sector)
            encoded = sector[_HEAD.size : _HEAD.size + length]
            if value(encoded) == checksum:
                return _decode(encoded)
        machine.files.let_writes_finish()  # A writer may be replacing the header right now, so try again.
    raise ChunkDamaged("its header is corrupt")


def write_head(machine: Machine, file: int, cuts: tuple[ChunkExtent, ...]) -> None:
    """Replace the file's header by one that lists the extents `cuts`. The caller must fsync."""
    encoded = _encode(cuts)
    machine.files.write_at(file, (_HEAD.pack(_MAGIC, value(encoded), len(encoded)) + encoded).ljust(_SECTOR_BYTES, b"\0"), 0)


class ChunkReader:
    """Reads one chunk from its file. Use it as a context manager, which closes the file.

    Most methods take a *stretch*: a range of the chunk from `start` to `stop` that lies within one block.
    A stretch begins at a piece boundary, and ends at a piece boundary or at the end of the chunk.
    `stretches` returns the stretches for any range of bytes.

    Args:
        machine: the machine that has opened the file.
        file: an open file descriptor, which the reader now owns.
        cut: the extent of the chunk to read, since a file may hold several chunks.

    Attributes:
        chunk: the number of the chunk.
        length: the length of the chunk in bytes.
        blocks: the number of blocks in the chunk.
        file: the file descriptor.
    """

    def __init__(self, machine: Machine, file: int, cut: ChunkExtent) -> None:
        self._machine = machine
        self.chunk = cut.chunk
        self.length = cut.length
        self.blocks = -(-self.length // BLOCK_BYTES)
        self.file = file
        self._last = cut.last

    def stretches(self, start: int, end: int) -> Iterator[tuple[int, int]]:
        """Yield `(start, stop)` for the stretches that cover the bytes from `start` to `end`. Each stretch is as large as possible."""
        # Widen the range to piece boundaries, because only complete pieces can be verified.
        position = start // PIECE_BYTES * PIECE_BYTES
        end = min(self.length, -(-end // PIECE_BYTES) * PIECE_BYTES)
        while start < end and position < end:
            stop = min(end, (position // BLOCK_BYTES + 1) * BLOCK_BYTES)
            yield position, stop
            position = stop

    def sums(self, start: int, stop: int) -> bytes:
        """Return the stored checksums of a stretch."""
        piece_count = -(-(stop - start) // PIECE_BYTES)  # rounded up
        sums = self._read(piece_count * SUM_BYTES, sums_offset(start), start)
        if stop % PIECE_BYTES:
            # The checksum of a partial piece comes from the header. The one in `sums` may belong to a longer chunk.
            return sums[:-SUM_BYTES] + self._last.to_bytes(SUM_BYTES, "big")
        return sums

    def data(self, start: int, stop: int) -> bytes:
        """Return the bytes of a stretch without verifying them. Raise ChunkDamaged if they are missing or unreadable."""
        return self._read(stop - start, data_offset(start), start)

    def send(self, start: int, stop: int, connection: socket.socket) -> None:
        """Send the bytes of a stretch without verifying them. `sendfile` avoids copying them into this process."""
        place = data_offset(start)
        count = stop - start
        while count:
            try:
                sent = self._machine.send_file(connection, self.file, place, count)
            except OSError as error:
                if error.errno != errno.EIO:  # Only EIO comes from the disk. All other errors concern the connection.
                    raise
                raise read_failure(error, self.file, f"byte {stop - count} of chunk {self.chunk}") from error
            if not sent:
                raise ChunkDamaged(f"chunk {self.chunk} is cut off")
            place = place + sent
            count = count - sent

    def checked(self, start: int, stop: int) -> bytes:
        """Return the bytes of a stretch. Raise ChunkDamaged if they do not match their checksums."""
        data = self.data(start, stop)
        wrong = wrong_piece(data, self.sums(start, stop))
        if wrong is not None:
            raise ChunkDamaged(f"byte {start + wrong * PIECE_BYTES} of chunk {self.chunk}, or one of the {PIECE_BYTES} from there on")
        return data

    def whole(self, length: int) -> int:
        """Verify the bytes from offset `length` to the end of the chunk.

        Return the chunk's full length if they match their checksums, and `length` otherwise. Raise ChunkUnreadable if that is unknown.
        """
        try:
            for start, stop in self.stretches(length, self.length):
                self.checked(start, stop)
        except ChunkUnreadable:
            raise
        except ChunkDamaged:
            return length
        return self.length

    def block(self, number: int) -> bytes:
        """Return the data of a block. Raise ChunkDamaged if it does not match its checksums."""
        return self.checked(number * BLOCK_BYTES, min(self.length, (number + 1) * BLOCK_BYTES))

    def cut(self, length: int) -> tuple[ChunkExtent, bytes]:
        """Describe the chunk's first `length` bytes as a pair (extent, tail).

        The tail holds the bytes of the partial last piece. It is empty if `length` is at a piece boundary.
        """
        start = length // PIECE_BYTES * PIECE_BYTES
        tail = self.checked(start, min(start + PIECE_BYTES, self.length))[: length - start] if start < length else b""
        return ChunkExtent(self.chunk, length, value(tail)), tail

    def first_bytes(self, length: int) -> Self:
        """Return a second reader of the same chunk, which sees only the first `length` bytes. The caller must close both."""
        extent, _ = self.cut(length)
        shorter = copy(self)
        # Copying and reinitializing keeps the reader's subclass, which knows the format of the file.
        ChunkReader.__init__(shorter, self._machine, self._machine.files.dup(self.file), extent)
        return shorter

    def digest(self, length: int) -> bytes:
        """Return the MD5 of the checksums of the first `length` bytes.

        HDFS calls this the block checksum, since its word for a chunk is "block".
        """
        hasher = md5(usedforsecurity=False)
        # If `length` splits a piece, no checksum is stored for that part of the piece, so it must be computed.
        stored_end = length if length == self.length else length // PIECE_BYTES * PIECE_BYTES
        for start, stop in self.stretches(0, stored_end):
            hasher.update(self.sums(start, stop))
        if stored_end < length:
            _, tail = self.cut(length)
            hasher.update(sums_of(tail))
        return hasher.digest()

    def _read(self, count: int, place: int, position: int) -> bytes:
        """Read exactly `count` bytes at the file offset `place`. `position` is the offset in the chunk, for the error message."""
        try:
            data = self._machine.files.pread(self.file, count, place)
        except OSError as error:
            raise read_failure(error, self.file, f"byte {position} of chunk {self.chunk}") from error
        if len(data) < count:
            raise ChunkDamaged(f"chunk {self.chunk} is cut off")
        return data

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self._machine.files.close(self.file)


def read_failure(error: OSError, file: int | Path, what: str) -> Exception:
    """Return the exception to raise if reading `what` from `file` fails: ChunkUnreadable, or `error` if the process lacks resources."""
    name_file_in(error, file)
    if error.errno in _RESOURCE_ERRNOS:
        return error
    return ChunkUnreadable(f"{what} cannot be read from {error.filename or 'its file'}: {error.strerror}")
