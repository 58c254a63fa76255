"""Computes and verifies data checksums in the format of HDFS: one CRC32C for each piece of 512 bytes.

The public functions are pure. Each call takes at most 1 MiB of data.
"""

from __future__ import annotations

import sys
import threading
from array import array
from operator import ne

from google_crc32c import value

from bloompy.base.os_compat import after_fork_in_child

PIECE_BYTES = 512
"""The size of a piece, the unit of data that has its own checksum. The last piece of the data may be shorter."""
SUM_BYTES = 4
_BUFFER_BYTES = 1024 * 1024


class _ChecksumBuffer:
    """A reusable buffer that is sliced into pieces in advance. Using it takes a third less time than slicing the data in every call.

    Attributes:
        lock: lets one thread at a time use the buffer.
        data: the buffer, into which each call copies its input.
        pieces: a view of each piece of `data`.
        words: a view of `data` as 32-bit integers.
    """

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.data = memoryview(bytearray(_BUFFER_BYTES))
        self.pieces = [self.data[start : start + PIECE_BYTES] for start in range(0, _BUFFER_BYTES, PIECE_BYTES)]
        self.words = self.data.cast("I")

    def reset_lock(self) -> None:
        """Replace the lock after a fork, because a thread that held it does not exist in the child process."""
        self.lock = threading.Lock()

    def sums(self, data: memoryview) -> array[int]:
        """Return the checksum of each piece of `data`, whose length must be a multiple of the piece size."""
        with self.lock:
            self.data[: len(data)] = data
            return array("I", map(value, self.pieces[: len(data) // PIECE_BYTES]))

    def sum_of_sums(self, data: memoryview, sums: bytes) -> int:
        """Return a CRC that equals the last piece's checksum, provided that all earlier pieces match their checksums in `sums`.

        This verifies all pieces with one CRC call. A CRC over several pieces carries its state from one piece into the next.
        That has the same effect as XORing the CRC so far into the first four bytes of the next piece.
        We XOR each piece's expected checksum into the same four bytes. If the checksum is right, the two XORs cancel out, and the CRC
        starts afresh at the next piece.

        The length of `data` must be a multiple of the piece size.
        """
        with self.lock:
            self.data[: len(data)] = data
            # This is a view of the first four bytes of every piece except the first piece.
            first_words = self.words[PIECE_BYTES // SUM_BYTES : len(data) // SUM_BYTES : PIECE_BYTES // SUM_BYTES]
            previous_sums = array("I", sums[: len(first_words) * SUM_BYTES])
            previous_sums.byteswap()  # Checksums are stored big-endian, but CRC32C consumes its input little-endian.
            # One XOR of two large integers handles all words without a Python loop.
            xored = int.from_bytes(first_words.tobytes(), "big") ^ int.from_bytes(previous_sums.tobytes(), "big")
            first_words[:] = memoryview(xored.to_bytes(first_words.nbytes, "big")).cast("I")
            checksum: int = value(self.data[: len(data)])
            return checksum


_buffer = _ChecksumBuffer()
after_fork_in_child(_buffer.reset_lock)


def sums_of(data: bytes | memoryview) -> bytes:
    """Return the checksums of all pieces of `data` (at most 1 MiB), concatenated as big-endian 32-bit integers."""
    view = memoryview(data)
    full_pieces_end = len(data) // PIECE_BYTES * PIECE_BYTES
    sums = _buffer.sums(view[:full_pieces_end])
    if full_pieces_end < len(data):
        sums.append(value(view[full_pieces_end:]))
    if sys.byteorder == "little":
        sums.byteswap()
    return sums.tobytes()


def matches_checksums(data: bytes | memoryview, sums: bytes) -> bool:
    """Return whether `data` (at most 1 MiB) matches the checksums `sums`.

    This takes a third of the time of `sums_of`. Damage to one piece is detected just as if that piece were checked alone.
    Damage to several pieces is no more likely to go unnoticed than damage to a single piece.
    """
    view = memoryview(data)
    full_pieces_end = len(data) // PIECE_BYTES * PIECE_BYTES
    piece_count = -(-len(data) // PIECE_BYTES)  # rounded up
    if len(sums) != piece_count * SUM_BYTES:
        return False
    # A partial last piece is checked separately, because `sum_of_sums` takes only full pieces.
    if full_pieces_end < len(data) and value(view[full_pieces_end:]) != int.from_bytes(sums[-SUM_BYTES:], "big"):
        return False
    if not full_pieces_end:
        return True
    sums_end = full_pieces_end // PIECE_BYTES * SUM_BYTES
    return _buffer.sum_of_sums(view[:full_pieces_end], sums) == int.from_bytes(sums[sums_end - SUM_BYTES : sums_end], "big")


def wrong_piece(data: bytes, sums: bytes) -> int | None:
    """Return the index of the first piece of `data` (at most 1 MiB) that does not match its checksum, or None if all match.

    Return 0 if the only fault is that `sums` has too few or too many checksums.
    """
    if matches_checksums(data, sums):
        return None
    mismatches = map(ne, array("I", sums_of(data)), array("I", sums), strict=False)
    return next((index for index, differs in enumerate(mismatches) if differs), 0)
