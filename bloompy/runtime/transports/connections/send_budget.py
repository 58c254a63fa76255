"""`SendBudget`: limits the frames that wait for slow peers, for each peer and for the node as a whole.

A peer that stops reading must not use up the room of the others. Bytes that a connection has buffered can't be taken back without cutting
a frame in two, so the only way to make room is to end that connection.

uvloop frees the buffers of an ended connection only when the event loop runs again. Until then, the new frames come on top of the discarded
ones. A tick with replies for many peers could thus push out one queue after another, and keep all of them in memory. So the budget stops
discarding at `_DISCARDED_SHARE`, until the loop has run.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Protocol

from attrs import Factory, define

from bloompy.base.heap_trim import trim_heap

FREE_BYTES = 16 * 1024
"""A frame of at most this size needs no room if nothing else waits for its peer, because the kernel nearly always takes it at once."""
SAMPLE_S = 0.25
"""While frames wait, the budget checks at this interval which queues have moved."""
_STALLED_SAMPLES = 2
"""One sample without progress proves nothing, because this node itself may have been in a long tick."""
_DISCARDED_SHARE = 0.25
"""Once this share of the budget has been discarded in one pass of the event loop, later frames of that pass push out no queue."""
_TRIM_BYTES = 16_000_000
"""While the queues are this large, each sample trims the heap, which their frames would leave full of holes."""


class SendQueue(Protocol):
    """Frames that wait to be sent, usually to one peer."""

    @property
    def queued_bytes(self) -> int:
        """Their total size."""

    def discard_queue(self, why: str) -> None:
        """Drop all of them, and end the connection if that is necessary."""


@define
class _Usage:
    """What the budget knows about a queue.

    Attributes:
        unmoved_bytes: the size that the queue has if nothing has left it since the last sample.
        idle_samples: for how many samples in a row nothing has left it.
        frames: the sizes of the latest frames, oldest first.
        frames_bytes: their sum.
    """

    unmoved_bytes: int
    idle_samples: int = 0
    frames: deque[int] = Factory(deque)
    frames_bytes: int = 0

    def add(self, frame_bytes: int) -> None:
        """Count a new frame."""
        self.unmoved_bytes += frame_bytes
        self.frames.append(frame_bytes)
        self.frames_bytes += frame_bytes

    def held_bytes(self, queued_bytes: int) -> int:
        """Return the memory of the queue at this size. A frame stays in memory as a whole until its last byte has left."""
        while self.frames and self.frames_bytes - self.frames[0] >= queued_bytes:
            self.frames_bytes -= self.frames.popleft()
        return max(self.frames_bytes, queued_bytes)


class SendBudget:
    """Lets one queue take `peer_bytes`, and all queues together `total_bytes`."""

    def __init__(self, peer_bytes: int, total_bytes: int) -> None:
        self._peer_bytes = peer_bytes
        self._total_bytes = total_bytes
        self._usage: dict[SendQueue, _Usage] = {}
        self._used_bytes = 0  # an upper bound, since the queues don't report what leaves them
        self._discarded_bytes = 0  # in this pass of the event loop
        self._timer: asyncio.TimerHandle | None = None

    def tighten(self) -> None:
        """Give all queues together only the room of one. A server whose clients retry does this, since a dropped reply is not lost."""
        self._total_bytes = self._peer_bytes

    def admits(self, queue: SendQueue, frame_bytes: int) -> bool:
        """Return whether a frame may join a queue, and count it if so. This may discard other queues."""
        queued_bytes = queue.queued_bytes
        # An empty queue accepts even a frame above the limit for one peer.
        if queued_bytes and queued_bytes + frame_bytes > self._peer_bytes:
            return False
        if self._used_bytes + frame_bytes > self._total_bytes and not self._make_room(queue, frame_bytes):
            return False
        if not queued_bytes or queue not in self._usage:
            self._usage[queue] = _Usage(queued_bytes)
        self._usage[queue].add(frame_bytes)
        self._used_bytes += frame_bytes
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(SAMPLE_S, self._sample)
        return True

    def _make_room(self, queue: SendQueue, frame_bytes: int) -> bool:
        """Discard other queues until a frame fits, and return whether it does.

        Stalled queues go first. A queue that still moves goes only if it has far more than its share, since otherwise peers with equal
        queues would push each other out, and none would get its frames.
        """
        sizes = {other: size for other, usage in self._usage.items() if (size := usage.held_bytes(other.queued_bytes))}
        self._used_bytes = sum(sizes.values())
        fair_bytes = 2 * (sizes.pop(queue, 0) + frame_bytes)
        stalled = {other for other in sizes if self._usage[other].idle_samples >= _STALLED_SAMPLES}
        victims = [other for other in sizes if other in stalled or sizes[other] > fair_bytes]
        victims.sort(key=lambda other: (other in stalled, sizes[other]))
        may_discard = self._discarded_bytes < _DISCARDED_SHARE * self._total_bytes
        while self._used_bytes and self._used_bytes + frame_bytes > self._total_bytes:
            if not (victims and may_discard):
                return False
            victim = victims.pop()
            del self._usage[victim]
            self._used_bytes -= sizes[victim]
            victim.discard_queue("it reads too slowly, and other peers need the room of its queue")
            if not self._discarded_bytes:
                asyncio.get_running_loop().call_soon(self._forget_discarded)
            self._discarded_bytes += sizes[victim]
        return True

    def _forget_discarded(self) -> None:
        self._discarded_bytes = 0

    def _sample(self) -> None:
        """Note which queues have moved, and forget the empty ones."""
        for queue, usage in list(self._usage.items()):
            queued_bytes = queue.queued_bytes
            usage.idle_samples = 0 if queued_bytes < usage.unmoved_bytes else usage.idle_samples + 1
            usage.unmoved_bytes = queued_bytes
            if not queued_bytes:
                del self._usage[queue]
        self._used_bytes = sum(usage.held_bytes(usage.unmoved_bytes) for usage in self._usage.values())
        if self._used_bytes >= _TRIM_BYTES:
            trim_heap()
        self._timer = asyncio.get_running_loop().call_later(SAMPLE_S, self._sample) if self._usage else None

    def close(self) -> None:
        """Stop watching the queues."""
        if self._timer is not None:
            self._timer.cancel()
