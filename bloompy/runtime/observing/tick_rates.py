"""Defines a ring buffer with one entry per half second. Its subclass `Pace` counts a node's ticks and frames.

`usage_history.py` keeps processor time, memory and request times in a second ring. The two rings cannot be merged, because they
advance differently. Every node and client has a `Pace`, which advances when it ticks or sends. Only a live node has a usage ring, which
advances on a timer. A node's answer to the introspection question "who" contains a list from each ring.
The cluster's page joins the two lists by the number of the half second.
"""

from __future__ import annotations

import math
import time
from collections import deque
from collections.abc import Callable

from bloompy.base.throttled_failure_log import only_watches

HALF_S = 0.5
RING_ENTRIES = 360
"""A ring keeps this many entries, which cover three minutes on a busy node."""

type Half = tuple[int, int, dict[str, int], int, bool]
"""What a node did in one half second. The positions are:

0. the number of the half second, counted from 1970;
1. how many ticks ran;
2. how many frames the node sent, by receiver;
3. how many rows changed (counted only while an observer is watching);
4. whether the node was the leader at the end.
"""


class HalfSecondRing[Entry]:
    """The bounds of the current half second, and the entries of past half seconds. A subclass decides what an entry holds.

    When the clock is outside the current half second, the subclass appends an entry to `_past` and then calls `_begin`.
    Half seconds in which nothing happened get no entry, so each entry begins with the number of its half second.

    Attributes:
        since: when the current half second began.
        until: when it ends.
    """

    def __init__(self) -> None:
        self.since = self.until = 0.0
        self._past: deque[Entry] = deque(maxlen=RING_ENTRIES)

    def _current_number(self) -> int:
        """Return the number of the current half second, counted from 1970."""
        return round(self.since / HALF_S)

    def _begin(self, now: float) -> None:
        """Make the half second that contains the time `now` the current one."""
        self.since = now // HALF_S * HALF_S
        self.until = self.since + HALF_S


class Pace(HalfSecondRing[Half]):
    """What a node did in each half second of the last three minutes.

    Args:
        clock: a function that returns the time in seconds.

    Attributes:
        since: when the current half second began.
        until: when the current half second ends.
        frames: how many frames the node sent in the current half second, by receiver.
        changed: how many rows changed in the current half second. They are counted only while an observer is watching.
        leads: a function that returns whether the node is the leader.
    """

    def __init__(self, clock: Callable[[], float] = time.time) -> None:
        super().__init__()
        self._clock = clock
        self.frames: dict[str, int] = {}
        self.changed = 0
        self.leads: Callable[[], bool] = _never
        self._ticks_at_start = 0  # the node's total of ticks when the current half second began

    @only_watches
    def turn(self, now: float, ticks: int) -> None:
        """Begin a new half second at the time `now`.

        `ticks` is the node's total number of ticks so far. The half second that ends gets an entry only if it had ticks or frames.
        """
        if ticks > self._ticks_at_start or self.frames:
            self._past.append((self._current_number(), ticks - self._ticks_at_start, self.frames, self.changed, self.leads()))
            self.frames = {}
        self._ticks_at_start = ticks
        self.changed = 0
        self._begin(now)

    def look(self, ticks: int) -> float:
        """Begin a new half second if the current one is over, and return the time. `ticks` is the node's total number of ticks so far."""
        try:
            now = self._clock()
            if not self.since <= now < self.until:
                self.turn(now, ticks)
        except MemoryError:  # the node calls this before it sends, and statistics must never stop it from sending
            return self.since
        return now

    def after(self, number: int) -> list[Half]:
        """Return the entries of all past half seconds whose number is above `number`, oldest first."""
        return [half for half in self._past if half[0] > number]


class UnwatchedPace(Pace):
    """The pace of a node that no observer can ask, such as a simulated one. Its first interval never ends, so it keeps no history."""

    def __init__(self) -> None:
        super().__init__()
        self.since = -math.inf
        self.until = math.inf

    def look(self, ticks: int) -> float:
        """Return 0, without reading a clock."""
        return 0.0


def _never() -> bool:
    return False
