"""The layout of a recording file: the line `MAGIC`, and then blocks, each with its length and a checksum.

A file holds a checkpoint (a copy of all tables), and then notes (one tuple for each event, such as a tick or a frame of messages).
A node appends without `fsync`, and may be killed in the middle of a write. A reader therefore stops at the first block that is incomplete.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Iterator
from enum import IntEnum
from typing import BinaryIO, NamedTuple
from zlib import crc32

MAGIC = b"bloompy recording 2\n"
READABLE_MAGICS = (b"bloompy recording 1\n", MAGIC)
"""Version 1 differs only in that its notes hold no batch frames."""

_HEAD = struct.Struct("<BIIqdd")
"""The head of a block: `kind`, `size`, `check`, `step`, `since` and `until`, as in `RecordingBlock`."""
_HEAD_CHECKSUM = struct.Struct("<I")
"""The checksum that follows the head. With it, a reader can trust a head without reading the content of the block."""
_HEAD_BYTES = _HEAD.size + _HEAD_CHECKSUM.size


class BlockKind(IntEnum):
    """The kinds of content that a block can have."""

    HEADER = 1
    """The first block of a file: a `RecordingHeader`."""
    ROWS = 2
    """A piece of the checkpoint: the pair `(table name, rows)`. A large table takes several pieces."""
    COMPLETE = 3
    """An empty block that marks the end of the checkpoint."""
    NOTES = 4
    """The notes since the previous block of this kind, as one list for each tick. `event_tuple_format.py` describes the notes."""


class RecordingBlock(NamedTuple):
    """The head and the position of a block. They let a reader decide whether to read the content or skip it.

    Attributes:
        kind: a `BlockKind`.
        size: the length of the content, in bytes.
        crc: the CRC-32 of the content.
        step: for a block of notes, the number of the node's last tick when it wrote the block.
        since, until: for a block of notes, the time span that the notes cover, by the node's monotonic clock.
        at: the position of the content in the file.
    """

    kind: int
    size: int
    crc: int
    step: int
    since: float
    until: float
    at: int

    @property
    def end(self) -> int:
        """The position of the next block."""
        return self.at + self.size

    def content(self, file: BinaryIO) -> bytes | None:
        """Read the content of this block from its file. Return None if the checksum does not match."""
        file.seek(self.at)
        data = file.read(self.size)
        return data if crc32(data) == self.crc else None


def encode_block(kind: BlockKind, content: bytes = b"", step: int = 0, since: float = 0.0, until: float = 0.0) -> bytes:
    """Return the bytes of a block: its head, the checksum of the head, and its content."""
    head = _HEAD.pack(kind, len(content), crc32(content), step, since, until)
    return b"".join((head, _HEAD_CHECKSUM.pack(crc32(head)), content))


def read_blocks(file: BinaryIO, position: int) -> Iterator[RecordingBlock]:
    """Yield the blocks, starting at `position`, without reading their content. Stop at a damaged head or a truncated block."""
    file_size = file.seek(0, os.SEEK_END)
    while position + _HEAD_BYTES <= file_size:
        file.seek(position)
        head = file.read(_HEAD_BYTES)
        block = RecordingBlock._make((*_HEAD.unpack_from(head), position + _HEAD_BYTES))
        (head_checksum,) = _HEAD_CHECKSUM.unpack_from(head, _HEAD.size)
        if head_checksum != crc32(head[: _HEAD.size]) or block.end > file_size:
            return
        yield block
        position = block.end
