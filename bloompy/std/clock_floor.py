"""Keeps the counters behind tokens and ids from repeating themselves after a restore."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_COUNTS_FROM_S = 1_767_225_600
"""The start of 2026. Counting from there keeps the numbers below 2**53 for centuries, and lets them begin at 1 in a simulation."""
_IS_REPLAYING = ContextVar("is_replaying", default=False)


def not_below_clock(number: int, now: float) -> int:
    """Return a counter's next number, or the microseconds on the clock if that is greater.

    A restore sets a counter back, but not the clock. So if a counter issues fewer than a million numbers per second on average, it
    continues above all numbers that the backup doesn't know of.
    """
    return number if _IS_REPLAYING.get() else max(number, int((now - _COUNTS_FROM_S) * 1_000_000))


@contextmanager
def counting_by_one() -> Iterator[None]:
    """Ignore the clock within this block, so that a log of input from release 0.2.0 gives the numbers that it gave then."""
    token = _IS_REPLAYING.set(True)
    try:
        yield
    finally:
        _IS_REPLAYING.reset(token)
