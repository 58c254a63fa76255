"""Verifies the checksums that HDFS writers send with their packets. Each writer chooses the algorithm and the bytes per checksum."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from zlib import crc32

from attrs import frozen
from google_crc32c import value

from bloompy_fs.chunks.checksums import PIECE_BYTES, SUM_BYTES

# The checksum algorithms, as HDFS numbers them. Spark's checkpoints and Delta's commits use no checksums, and the Go client sends CRC32.
NO_CHECKSUMS = 0
CRC32 = 1
CRC32C = 2

_FUNCTIONS: dict[int, Callable[[Any], int]] = {CRC32: crc32, CRC32C: value}


@frozen
class PacketChecksums:
    """The checksum format that a writer uses for its packets.

    Attributes:
        kind: `NO_CHECKSUMS`, `CRC32` or `CRC32C`.
        piece_bytes: how many bytes of data one checksum covers.

    Raises:
        ValueError: if the kind is unknown, or if checksums are used and `piece_bytes` is less than 1.
    """

    kind: int
    piece_bytes: int

    def __attrs_post_init__(self) -> None:
        if self.kind not in (NO_CHECKSUMS, CRC32, CRC32C):
            raise ValueError(f"the checksum type {self.kind} is unknown; set dfs.checksum.type to CRC32C, CRC32 or NULL")
        if self.kind != NO_CHECKSUMS and self.piece_bytes < 1:
            raise ValueError(f"a checksum cannot cover {self.piece_bytes} bytes; set dfs.bytes-per-checksum to 512")

    def size_for(self, data_bytes: int) -> int:
        """Return the total size of the checksums for `data_bytes` of data. A remainder of less than `piece_bytes` has a checksum, too."""
        return 0 if self.kind == NO_CHECKSUMS else -(-data_bytes // self.piece_bytes) * SUM_BYTES

    def match(self, data: bytes | memoryview, sums: bytes | memoryview) -> bool:
        """Return whether the data of a packet matches these checksums."""
        if self.kind == NO_CHECKSUMS:
            return True
        function = _FUNCTIONS[self.kind]
        size = self.piece_bytes
        pieces = (bytes(data[start : start + size]) for start in range(0, len(data), size))
        return b"".join([function(piece).to_bytes(SUM_BYTES, "big") for piece in pieces]) == sums


AS_STORED = PacketChecksums(CRC32C, PIECE_BYTES)
"""The format in chunk files, and in all packets that a DataNode sends to readers. Other formats are converted when data is stored."""
