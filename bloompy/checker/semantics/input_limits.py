"""Counts how often the inputs and timers of one node may still happen, and derives the rows of `Model.timer` from these counts."""

from __future__ import annotations

from collections.abc import Sequence

from bloompy.checker.description.stimuli import ExternalInput, Stimuli, TimerFiring
from bloompy.checker.semantics.timing import NUMBER_COLUMN, timer_columns
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.ir.nodes import Program


class InputLimits:
    """The limits that `times=` gives to the inputs and timers of one node.

    In all methods, `left` is as in `LocalState`. It has one item for each input or timer with a limit.

    Attributes:
        at_start: the value of `left` before anything has happened.
    """

    def __init__(self, inputs: Sequence[ExternalInput | TimerFiring], program: Program) -> None:
        self._limited = [stimulus.no for stimulus in inputs if stimulus.times is not None]
        self.at_start = tuple(stimulus.times for stimulus in inputs if stimulus.times is not None)
        self._timers = [stimulus for stimulus in inputs if type(stimulus) is TimerFiring]
        limited_timers = [timer for timer in self._timers if timer.times is not None]
        self._counts_seconds = 0 < len(limited_timers) == len(self._timers)
        # The rules read the numbers of these timers' firings.
        self._numbered_timers = [timer for timer in limited_timers if NUMBER_COLUMN in timer_columns(program, timer.collection)]

    def remaining(self, left: tuple[int, ...], no: int) -> int | None:
        """Return how often the input or timer with this number may still happen, or None if it has no limit."""
        return left[self._limited.index(no)] if no in self._limited else None

    def after(self, left: tuple[int, ...], stimuli: Stimuli) -> tuple[int, ...]:
        """Return `left` after a tick has taken some stimuli."""
        if not self._limited or not stimuli or min(stimuli) >= 0:
            return left
        return tuple(count - stimuli.count(no) for no, count in zip(self._limited, left, strict=True))

    def seconds(self, left: tuple[int, ...]) -> float:
        """Return the node's clock in a model without `until_s`: one second for each firing so far. It is 0 if a timer has no limit."""
        return float(sum(self._firing_count(left, timer) for timer in self._timers)) if self._counts_seconds else 0.0

    def firings_at_crash(self, left: tuple[int, ...]) -> tuple[int, ...]:
        """Return what a crashed node must remember so that its timers count from 1 again. The tuple is empty if that is nothing."""
        firings = tuple([self._firing_count(left, timer) for timer in self._numbered_timers])
        return firings if any(firings) else ()

    def timer_row(self, left: tuple[int, ...], timer: TimerFiring, firings_at_crash: tuple[int, ...], now: float) -> PlainRow:
        """Return the row of a timer's next firing. The state does not count the firings of a timer without a limit: each is the first."""
        if timer.times is None:
            return 1, now
        earlier_lives = firings_at_crash[self._numbered_timers.index(timer)] if firings_at_crash and timer in self._numbered_timers else 0
        return self._firing_count(left, timer) - earlier_lives + 1, now

    def _firing_count(self, left: tuple[int, ...], timer: TimerFiring) -> int:
        """Return how often a timer with a limit has fired, in all lives of the node."""
        assert timer.times is not None
        return timer.times - left[self._limited.index(timer.no)]
