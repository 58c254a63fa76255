"""Batches of rows, which the layers of a node handle as a whole, without running any bytecode for each row.

These are only shortcuts for the common case. Wherever one does not apply, the caller goes through the rows one by one.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from operator import itemgetter
from typing import Any

type _Row = tuple[Any, ...]

MANY_ROWS = 32
"""This many rows are a *batch*. With fewer, a shortcut saves too little to pay for the attempts that fail."""


class RowBatch(list[_Row]):
    """Messages together with the frames that hold exactly these rows (`runtime/interfaces/batch_frames.py`).

    A sender encodes a batch once, for both its recording and its peer. The receiver's mailbox, tick and recording then share the frame
    that has arrived. All other code sees a list, and a copy or a slice is a plain one.

    Attributes:
        frames: the encoded rows. A tick's input may combine several frames.
        address: at the sender, the node to which all rows go. Otherwise "".
    """

    __slots__ = ("_encoded_count", "address", "frames")

    def __init__(self, rows: Iterable[_Row], frames: tuple[bytes, ...], address: str = "") -> None:
        super().__init__(rows)
        self.frames = frames
        self.address = address
        self._encoded_count = len(self)

    @property
    def has_grown(self) -> bool:
        """Whether rows have been appended, which `frames` lacks. Only the outbox changes a batch, and only its own copy."""
        return len(self) != self._encoded_count


def differ_in_a_column(rows: Sequence[_Row], positions: Iterable[int]) -> bool:
    """Return True if one of these columns has a different hash in each row, as the numbers of requests do.

    Comparing hashes instead of values takes linear time, even if a peer has chosen the values so that they collide.
    """
    for position in positions:
        varies = hash(rows[0][position]) != hash(rows[-1][position])  # This only saves time.
        if varies and len(set(map(hash, map(itemgetter(position), rows)))) == len(rows):
            return True
    return False
