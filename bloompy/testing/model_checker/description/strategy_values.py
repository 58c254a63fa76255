"""Draws a value from a Hypothesis strategy, with our own random numbers.

Hypothesis' own generator also picks constants from whichever modules are loaded, so a replay in another process would get other values.
Ours depends only on its seed. It prefers small numbers and short texts, because bugs in protocols need requests with equal keys.
"""

from __future__ import annotations

import math
from random import Random
from typing import Any

from hypothesis.control import BuildContext
from hypothesis.errors import StopTest, UnsatisfiedAssumption
from hypothesis.internal.conjecture.data import ConjectureData
from hypothesis.internal.conjecture.providers import PrimitiveProvider
from hypothesis.internal.floats import make_float_clamper
from hypothesis.internal.intervalsets import IntervalSet
from hypothesis.strategies import SearchStrategy

from bloompy.errors import UsageError

_ATTEMPTS = 1_000
"""How often we try to get past the filters of a strategy."""

_UNIFORM_SPAN = 256
"""In a range of at most so many integers, all are equally likely."""

_DISTANCES = (2, 2, 4, 4, 16, 256, 2**16, 2**62)
"""In a larger range, a number is at most one of these distances away from the simplest one."""

_LONGER_CHANCE = 0.6
"""The chance that a text or a byte string gets yet another character."""


def value_of(strategy: SearchStrategy[Any], random: Random) -> Any:
    """Return a value of a strategy. Raise UsageError if its filters let none pass."""
    __tracebackhide__ = True
    for _ in range(_ATTEMPTS):
        data = ConjectureData(random=None, provider=_SeededProvider, provider_kw={"random": random})
        try:
            with BuildContext(data, wrapped_test=value_of):
                return data.draw(strategy)
        except StopTest, UnsatisfiedAssumption:
            continue
    raise UsageError(f"{strategy!r:.200} gave no value in {_ATTEMPTS:,} attempts", hint="build the values with .map instead of .filter")


class _SeededProvider(PrimitiveProvider):
    """A backend of Hypothesis, which makes the five kinds of choices from which all strategies build their values."""

    lifetime = "test_case"

    def __init__(self, data: ConjectureData | None, /, *, random: Random) -> None:
        super().__init__(data)
        self._random = random.random

    def draw_boolean(self, p: float = 0.5) -> bool:
        return self._random() < p

    def draw_integer(
        self, min_value: int | None = None, max_value: int | None = None, *, weights: object = None, shrink_towards: int = 0
    ) -> int:
        low = -math.inf if min_value is None else min_value
        high = math.inf if max_value is None else max_value
        if min_value is None or max_value is None or max_value - min_value > _UNIFORM_SPAN:
            simplest = min(max(shrink_towards, low), high)
            distance = _DISTANCES[self._below(len(_DISTANCES))]
            low = max(low, simplest - distance)
            high = min(high, simplest + distance)
        return int(low) + self._below(int(high - low) + 1)

    def draw_float(
        self, *, min_value: float = -math.inf, max_value: float = math.inf, allow_nan: bool = True, smallest_nonzero_magnitude: float
    ) -> float:
        is_bounded = math.isfinite(max_value - min_value)
        value = min_value + (max_value - min_value) * self._random() if is_bounded else self.draw_integer() / 4
        clamp = make_float_clamper(min_value, max_value, allow_nan=allow_nan, smallest_nonzero_magnitude=smallest_nonzero_magnitude)
        return clamp(value)

    def draw_string(self, intervals: IntervalSet, *, min_size: int = 0, max_size: int = 2**32) -> str:
        length = self._length(min_size, max_size) if len(intervals) else 0
        return "".join(intervals.char_in_shrink_order(self.draw_integer(0, len(intervals) - 1)) for _ in range(length))

    def draw_bytes(self, min_size: int = 0, max_size: int = 2**32) -> bytes:
        return bytes(self._below(256) for _ in range(self._length(min_size, max_size)))

    def _length(self, shortest: int, longest: int) -> int:
        length = shortest
        while length < longest and self.draw_boolean(_LONGER_CHANCE):
            length += 1
        return length

    def _below(self, limit: int) -> int:
        return int(self._random() * limit)
