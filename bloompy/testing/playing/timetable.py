"""Draws the times at which the inputs and operations of a run are due.

Some bugs need operations that overlap, and others need a timeout between two of them. So each run has its own pace.

All times follow from one seed. If shrinking leaves out an input, the others therefore keep their times, and still meet the same faults.
A replay token has only this seed, so a change of these draws changes the meaning of saved runs.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

MAX_SEED = 2**16 - 1
"""Shrinking searches for a lower seed by bisection, so each further bit would cost it a run."""

_USED_SHARE = 0.9
"""Nothing is due in the last tenth of the time, so that faults can also hit the effects of the last input."""

_MAX_BURSTS = 4
_BURST_SHARES = (0.001, 0.003, 0.01, 0.03, 0.1, 0.3)
"""The lengths that a burst may have, as shares of the whole time."""

_GOLDEN_RATIO = (1 + 5**0.5) / 2


def _delays_s(seed: int, overtime_s: float) -> Iterator[float]:
    """Yield a delay for each piece of work. Most delayed pieces come together, so that they can overlap."""
    while not overtime_s:
        yield 0.0
    random = Random(f"{seed} overtime").random
    late_s = overtime_s * (0.7 + 0.25 * random())
    # Even a model with two inputs must often have one before the timeout and one after it.
    beginnings_s = (0.0, late_s), (0.0, late_s), (0.0,), (late_s, 0.0), (late_s, late_s)
    yield from beginnings_s[int(random() * len(beginnings_s))]
    while True:
        choices_s = 0.0, 0.0, overtime_s * random(), late_s, late_s
        yield choices_s[int(random() * len(choices_s))]


class Timetable:
    """The pace of one run: its work is spread over the whole time, or comes in a few bursts. With the seed 0, all is due at once.

    With `overtime_s`, a part of the work comes up to so much later, when a long timeout has ended.
    """

    def __init__(self, seed: int, for_s: float, overtime_s: float = 0.0) -> None:
        # Of the methods of `Random`, only this one gives the same numbers in all versions of Python.
        self._random = random = Random(seed).random
        span_s = for_s * _USED_SHARE if seed else 0.0
        is_spread = random() < 0.4
        self._burst_s = span_s if is_spread else span_s * _BURST_SHARES[self._below(len(_BURST_SHARES))]
        self._starts_s = [random() * (span_s - self._burst_s) for _ in range(1 + self._below(_MAX_BURSTS))]
        if random() < 0.25:
            self._starts_s[0] = 0.0  # This work meets nodes that have only just started.
        self._delays_s = _delays_s(seed, overtime_s)

    @property
    def stream_start_s(self) -> float:
        """When the inputs that come as streams begin. That is early, because each waits for the one before it."""
        return self._starts_s[0] / 2

    def operation_times(self, count: int) -> list[float]:
        """Return ascending times for the operations of one client."""
        return sorted(self._time_s() for _ in range(count))

    def input_times(self, count: int) -> list[float]:
        """Return times for all inputs. In some runs they ascend, because an input often makes sense only after those above it."""
        return self.operation_times(count) if self._random() < 0.3 else [self._time_s() for _ in range(count)]

    def _time_s(self) -> float:
        return round(self._starts_s[self._below(len(self._starts_s))] + self._random() * self._burst_s + next(self._delays_s), 3)

    def _below(self, limit: int) -> int:
        return int(self._random() * limit)


class EvenTimetable(Timetable):
    """A pace at which work overlaps as little as possible. `livelocks.py` measures a protocol with it."""

    def __init__(self, for_s: float) -> None:
        super().__init__(0, for_s)
        self._span_s = for_s * _USED_SHARE
        self._count = 0

    def _time_s(self) -> float:
        # However many multiples of this number we take, their fractional parts are spread evenly.
        self._count += 1
        return round(self._count * _GOLDEN_RATIO % 1 * self._span_s, 3)
