"""The history of a node's resource usage and request times, for each half second of the last three minutes."""

from __future__ import annotations

import time
from collections.abc import Callable
from itertools import takewhile
from typing import Any

from bloompy.base.os_compat import own_memory_bytes, thread_time
from bloompy.runtime.counters import Counters
from bloompy.runtime.observing.request_timing import TimedRequest
from bloompy.runtime.observing.tick_rates import HALF_S, RING_ENTRIES, HalfSecondRing

DOTS = 12
"""The maximum number of request durations that are kept for one half second. The cluster's page draws each as a dot."""

_IDLE_S = 0.002
"""A half second without ticks or requests is idle if its processor time and disk wait add up to less than this."""
_FRESH_S = 2.0
"""A `ThrottledMeasurement` caches its result for at least this many seconds."""
_MAX_TIME_SHARE = 0.001
"""The largest fraction of the node's time that a `ThrottledMeasurement` may take."""

type Figure = tuple[int, float, float, int, int, list[float], dict[str, Any] | None]
"""What a node used in one half second. The positions are:

0. the number of the half second, counted from 1970;
1. seconds of processor time of the whole process;
2. seconds of waiting for the store's disk;
3. bytes of memory of the process;
4. how many requests the node answered;
5. the durations of some of these requests, in seconds;
6. the slowest timed request, as `TimedRequest.as_json` returns it, or None.
"""


class ThrottledMeasurement[T]:
    """Caches the result of a slow measurement. It measures at most every two seconds, and spends at most 0.1 % of the time measuring."""

    def __init__(self, measure: Callable[[], T]) -> None:
        self._measure = measure
        self._until = float("-inf")
        self._value: T

    def __call__(self) -> T:
        """Return the cached value. If it has expired, measure again first."""
        if (now := time.monotonic()) >= self._until:
            start = thread_time()
            self._value = self._measure()
            self._until = now + max(_FRESH_S, (thread_time() - start) / _MAX_TIME_SHARE)
        return self._value


class UsageHistory(HalfSecondRing[Figure]):
    """Keeps a `Figure` for each half second of the last three minutes. Idle half seconds are skipped.

    Args:
        counters: the node's counters, from which ticks and fsync time are read.
        now: the time by the node's clock.
        cpu: a function that returns the processor time of the process.

    Attributes:
        timed: the requests that were timed in the current half second.
        memory_bytes: a function that returns how much memory the process uses.
    """

    def __init__(self, counters: Counters, now: float, cpu: Callable[[], float] = time.process_time) -> None:
        super().__init__()
        self._counters = counters
        self._cpu = cpu
        # The totals when the current half second began: processor time, fsync time, ticks and answered requests.
        self._totals_at_start = cpu(), counters.sync_s, counters.ticks, 0
        self.memory_bytes = ThrottledMeasurement(own_memory_bytes)
        self._begin(now)

    def _begin(self, now: float) -> None:
        self.timed: list[TimedRequest] = []
        super()._begin(now)

    def turn(self, now: float, answers: int) -> None:
        """Finish the current half second, and begin a new one. `answers` is the number of requests answered since the node started.

        This call can be late, for example after a long tick. The usage is then spread evenly over all half seconds that have passed.
        """
        totals = self._cpu(), self._counters.sync_s, self._counters.ticks, answers
        cpu_s, disk_s, ticks, requests = (after - before for after, before in zip(totals, self._totals_at_start, strict=True))
        first_number = self._current_number()
        half_count = min(max(1, int((now - self.since) / HALF_S)), RING_ENTRIES)
        usage_per_half = round(cpu_s / half_count, 5), round(disk_s / half_count, 5)
        was_busy = sum(usage_per_half) >= _IDLE_S
        if ticks or requests or self.timed or was_busy:
            self._past.append((first_number, *usage_per_half, self.memory_bytes(), int(requests), *self._request_times()))
        if was_busy:
            self._past.extend((first_number + offset, *usage_per_half, self.memory_bytes(), 0, [], None) for offset in range(1, half_count))
        self._totals_at_start = totals
        self._begin(now)

    def _request_times(self) -> tuple[list[float], dict[str, Any] | None]:
        """Return a sample of the request durations in this half second, and a description of the slowest request.

        The sample is evenly spaced. The description is None if no request was timed.
        """
        timed = self.timed
        dots = min(DOTS, len(self.timed))
        slowest = max(timed, key=lambda request: request.s).as_json() if timed else None
        return [round(timed[i * len(timed) // dots].s, 6) for i in range(dots)], slowest

    def after(self, number: int) -> list[Figure]:
        """Return the figures of all past half seconds whose number is above `number`, oldest first."""
        newest_first = takewhile(lambda figure: figure[0] > number, reversed(self._past))
        return list(newest_first)[::-1]
