"""Chooses how long each fault lasts.

The test's `Faults` has a range for the length of each kind of fault. If `Faults.long_tail` names a range, that range has a *long tail*:
some faults exceed it. These long faults last a little longer than a timeout of the program, or for much of the remaining run.
"""

from __future__ import annotations

import math
from random import Random

from bloompy.sim.faults import Faults, Range, between
from bloompy.sim.node_host import SimHost
from bloompy.testing.fault_search.nemesis.declared_timeouts import declared_timeouts
from bloompy.testing.fault_search.nemesis.fault_plan import Kind, Length

RANGE_OF: dict[Kind, str] = {
    "crash": "down_s",
    "disk": "down_s",
    "pause": "pause_s",
    "starve": "starvation_s",
    "slow_disk": "slow_disk_s",
    "partition": "partition_s",
    "blackout": "partition_s",
    "cutoff": "partition_s",
    "drop": "delay_s",
    "delay": "delay_s",
    "duplicate": "delay_s",
    "stall": "delay_s",
}
"""For each kind of fault, the attribute of `Faults` that has the range of its length. The jump of a clock takes no time."""

_LATE_FRAME_S = 2.0
"""If delays have a long tail, the nemesis may delay a frame by this many seconds, even in a short test.

The value matches the default upper limit for crashes, pauses and partitions.
"""


class FaultDurations:
    """Draws the lengths of the faults of one run.

    Args:
        mix: the faults that the test allows.
        random: the source of random numbers.

    Attributes:
        outlast_s: the seconds that the length "timeout" stands for. With 0, it means the same as "long".
        timetable_end_s: the time at which the test will probably end the faults, judging by the first run.
            Normally, a fault that exceeds its range must end before this time.
        wait_end_s: while the test waits for a condition, the time until which faults may exceed their ranges. Otherwise None.
        is_strict: while this is true, no new fault exceeds its range.
    """

    def __init__(self, mix: Faults, random: Random, timetable_end_s: float, outlast_s: float) -> None:
        self.outlast_s = outlast_s
        self._mix = mix
        self._random = random
        self._timeouts_s: set[float] = set()
        self._new_nodes: list[SimHost] = []  # those whose timeouts are not among `_timeouts_s` yet
        self.timetable_end_s = timetable_end_s
        self.wait_end_s: float | None = None
        self.is_strict = False

    def learn_timeouts(self, node: SimHost) -> None:
        """Take the timeouts that a node declares into account. They are read on first use, when the node's `main` has started too."""
        self._new_nodes.append(node)

    def _declared_timeouts_s(self) -> set[float]:
        while self._new_nodes:
            self._timeouts_s.update(timeout.length_s for timeout in declared_timeouts(self._new_nodes.pop()))
        return self._timeouts_s

    def range_of(self, kind: Kind) -> Range:
        """Return the shortest and the longest length that the test has set for this kind of fault."""
        if kind == "jump":
            return 0.0, 0.0
        low, high = getattr(self._mix, RANGE_OF[kind])
        return low, high

    def has_tail(self, kind: Kind) -> bool:
        """Return whether a fault of this kind may exceed its range now.

        A blackout loses all frames of a link or channel for a while. It never exceeds its range, because it may drop only a limited share
        of the run's frames.
        """
        return RANGE_OF.get(kind) in self._mix.long_tail and kind != "blackout" and not self.is_strict

    def draw(self, kind: Kind, length: Length, now: float) -> float:
        """Return the length in seconds of a fault that begins now. `length` says from which part of the range to draw."""
        random = self._random
        low, high = self.range_of(kind)
        if self.has_tail(kind):
            if length == "timeout" and self.outlast_s:
                return self.outlast_s
            if RANGE_OF[kind] == "delay_s":
                # With a long tail, the range of a planned delay begins where the test's range ends.
                low, high = high, max(high, min(_LATE_FRAME_S, self._seconds_until_faults_stop(now)))
            # "rest" takes 30 to 100 % of the remaining time.
            if length == "rest" and self.timetable_end_s - now > high:
                return round(max(high, (self.timetable_end_s - now) * (0.3 + 0.7 * random.random())), 6)
            if length == "tail" and (longer_s := self._draw_beyond_range(high, now)) is not None:
                return round(longer_s, 6)
        if length == "short" and random.random() < 0.5:
            # The shortest length is worth trying often. A node that restarts at once still gets the answers to the messages that it sent
            # before its crash.
            return low
        if length == "short":
            return between(random, (low, low + (high - low) * 0.05))
        if length == "any":
            return between(random, (low, high))
        # "long" comes from the upper 60 % of the range. The same holds for "tail" and "rest" if they cannot exceed the range.
        return round(high - (high - low) * 0.6 * random.random(), 6)

    def draw_for_frame(self, now: float) -> float:
        """Return the delay of a frame on a channel that the plan has singled out for faults."""
        low, high = self.range_of("delay")
        if self.has_tail("delay") and self._random.random() < 0.6:
            high = max(high, min(1.0, self._seconds_until_faults_stop(now)), self.timetable_end_s - now)
        return between(self._random, (low, high))

    def draw_for_held_frame(self, now: float, cutoff_end_s: float) -> float:
        """Return the delay of a frame that a cutoff holds. It arrives after the cutoff's planned end, and before the faults end."""
        latest_s = max(cutoff_end_s, self.timetable_end_s)
        return round(cutoff_end_s + (latest_s - cutoff_end_s) * self._random.random() - now, 6)

    def limit_delay(self, wanted_s: float, now: float) -> float:
        """Return the upper end of the test's range of delays. With a long tail, return `wanted_s` instead if that is longer."""
        _, high = self.range_of("delay")
        return round(max(high, min(wanted_s, self._seconds_until_faults_stop(now))), 6) if self.has_tail("delay") else high

    def longest_delay(self, now: float) -> float:
        """Return the longest delay that a frame may get now."""
        return self.limit_delay(max(_LATE_FRAME_S, self.timetable_end_s - now), now)

    def _seconds_until_faults_stop(self, now: float) -> float:
        """Return the seconds until `Faults.until_s`, after which no new faults begin. Without such a limit, return infinity."""
        return math.inf if self._mix.until_s is None else self._mix.until_s - now

    def _draw_beyond_range(self, high: float, now: float) -> float | None:
        """Return a length for the long tail of a range that ends at `high`, or None if the run has no time for such a fault.

        The length is either a little more than a timeout of the program, or any time from `high` to the remaining time.
        """
        random = self._random
        remaining_s = self.timetable_end_s - now
        # While the test waits for a condition, a longer fault makes the run longer. So a fault may exceed `remaining_s` only in order to
        # outlast a known timeout.
        if self.wait_end_s is None:
            limit_s = remaining_s
        else:
            limit_s = max(remaining_s, min(self.wait_end_s - now, self._seconds_until_faults_stop(now)))
        timeouts_s = sorted(timeout_s for timeout_s in self._declared_timeouts_s() if high / 2 < timeout_s < limit_s)
        if timeouts_s and (remaining_s <= high or random.random() < 0.5):
            timeout_s = timeouts_s[int(random.random() * len(timeouts_s))]
            return min(timeout_s * (1.05 + 0.7 * random.random()), limit_s)
        return high + (remaining_s - high) * random.random() if remaining_s > high else None
