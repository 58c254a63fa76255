"""`ReceiveBudget`: limits the large frames that are arriving at a node at the same time.

A connection must buffer a frame until its last byte has come, so a hundred peers with large requests could take gigabytes. A large frame
therefore needs room for its whole length, which its first bytes announce. Until it has that, its connection doesn't read, and TCP makes the
peer wait. Nothing is lost, unless a peer stops in the middle of its frame while others are waiting.
"""

from __future__ import annotations

import asyncio
from typing import Protocol

from attrs import define

SMALL_BYTES = 64 * 1024
"""A frame of at most this size needs no room, so heartbeats and ordinary requests never wait for those of other peers."""
SAMPLE_S = 1.0
"""While frames wait for room, the budget checks at this interval whether the others are still arriving."""
_STALLED_SAMPLES = 10
"""A peer that is merely in a long tick sends nothing either, so we are patient."""


class Reader(Protocol):
    """A connection that has read the beginning of a large frame."""

    @property
    def progress(self) -> int | None:
        """A count that grows with each byte from the peer, or None while this node doesn't read for reasons of its own."""

    def wait_for_room(self, must_wait: bool) -> None:
        """Pause reading, or resume it."""

    def end_stalled_frame(self) -> None:
        """End the connection."""


@define
class _Arrival:
    """A frame that has room, with its reader's `progress` at the last sample, and the number of samples since that has changed."""

    size_bytes: int
    progress: int | None = None
    idle_samples: int = 0


class ReceiveBudget:
    """Gives frames room in the order in which they have begun, up to `total_bytes`. A frame that is alone always has room."""

    def __init__(self, total_bytes: int) -> None:
        self._total_bytes = total_bytes
        self._used_bytes = 0
        self._arriving: dict[Reader, _Arrival] = {}
        self._waiting: dict[Reader, int] = {}  # the size of each frame, oldest first
        self._timer: asyncio.TimerHandle | None = None

    def begin(self, reader: Reader, size_bytes: int) -> None:
        """Give a frame room, or let its reader wait."""
        if not self._waiting and self._has_room(size_bytes):
            self._give_room(reader, size_bytes)
            return
        self._waiting[reader] = size_bytes
        reader.wait_for_room(True)
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(SAMPLE_S, self._sample)

    def end(self, reader: Reader) -> None:
        """Pass on the room of a reader whose frame is complete, or whose connection has ended."""
        self._waiting.pop(reader, None)
        if (arrival := self._arriving.pop(reader, None)) is not None:
            self._used_bytes -= arrival.size_bytes
        while self._waiting and self._has_room(self._waiting[oldest := next(iter(self._waiting))]):
            self._give_room(oldest, self._waiting.pop(oldest))
            oldest.wait_for_room(False)

    def _has_room(self, size_bytes: int) -> bool:
        return not self._arriving or self._used_bytes + size_bytes <= self._total_bytes

    def _give_room(self, reader: Reader, size_bytes: int) -> None:
        self._arriving[reader] = _Arrival(size_bytes)
        self._used_bytes += size_bytes

    def _sample(self) -> None:
        """End the connections whose frames have stopped arriving, if others are still waiting."""
        self._timer = None
        if not self._waiting:
            return
        for reader, arrival in list(self._arriving.items()):
            progress = reader.progress
            arrival.idle_samples = arrival.idle_samples + 1 if progress is not None and progress == arrival.progress else 0
            arrival.progress = progress
            if arrival.idle_samples >= _STALLED_SAMPLES:
                reader.end_stalled_frame()
        self._timer = asyncio.get_running_loop().call_later(SAMPLE_S, self._sample)
