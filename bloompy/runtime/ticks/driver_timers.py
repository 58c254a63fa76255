"""The three timers of a `Driver`: for its next turn, for the fsync of delayed tables, and for the backoff when the disk is full."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from bloompy.runtime.interfaces import Clock, Timer

_TIMER_SLACK_S = 0.01
"""A timer that is already set is kept if it fires at most this many seconds too early."""

# When the store has no room, the node backs off for ten times as long as the failed attempt took, within these bounds.
_BACKOFF_FACTOR = 10
_MIN_BACKOFF_S = 0.1
_MAX_BACKOFF_S = 2.0


class _Stoppable(Protocol):
    """A driver, as its timers see it."""

    stopped: bool


class _DriverTimer:
    """Calls `on_due` at a time that the subclass chooses."""

    def __init__(self, driver: _Stoppable, clock: Clock, on_due: Callable[[], None]) -> None:
        self._driver = driver
        self._clock = clock
        self._on_due = on_due
        self._timer: Timer | None = None

    @property
    def stopped(self) -> bool:
        """Whether the driver has stopped. `state_fingerprints.py` asks this of the owner of each scheduled method."""
        return self._driver.stopped

    def cancel(self) -> None:
        """Cancel the scheduled call, if there is one."""
        if self._timer is not None:
            self._timer.cancel()


class TurnTimer(_DriverTimer):
    """Starts the next turn of an idle driver."""

    def __init__(self, driver: _Stoppable, clock: Clock, on_due: Callable[[], None]) -> None:
        super().__init__(driver, clock, on_due)
        self._timer_at = 0.0

    def set(self, due: float) -> None:
        """Schedule a turn for the time `due`, or slightly earlier."""
        if self._timer is not None:
            # A turn that comes too early finds nothing to do. That costs less than setting a new timer after each tick.
            if self._timer_at <= due <= self._timer_at + _TIMER_SLACK_S:
                return
            self._timer.cancel()
        self._timer = self._clock.call_at(due, self._timer_over)
        self._timer_at = due

    def _timer_over(self) -> None:
        self._timer = None
        self._on_due()


class DelayedSync(_DriverTimer):
    """Asks for an fsync when a change of a delayed table has waited for `delay_s`, unless the driver has stopped.

    Attributes:
        since: the time of the oldest change that has not been fsynced. `Durability` sets it to None after each fsync.
        rows: how many changes wait. `Durability` counts them.
    """

    def __init__(self, driver: _Stoppable, clock: Clock, on_due: Callable[[], None], delay_s: float) -> None:
        super().__init__(driver, clock, on_due)
        self._delay_s = delay_s
        self.since: float | None = None
        self.rows = 0

    def schedule(self) -> None:
        """Make sure that the changes of delayed tables are fsynced within `Limits.delay_s`."""
        if self.since is None:
            self.since = self._clock.now()
            # The timer of older changes may still be running, because an fsync does not cancel it. Then we need no second timer.
            if self._timer is None:
                self._timer = self._clock.call_at(self.since + self._delay_s, self._delay_over)

    def _delay_over(self) -> None:
        """Fsync the changes of delayed tables if they are due. If they are not due yet, set the timer again."""
        self._timer = None
        since = self.since
        now = self._clock.now()
        if self.stopped or since is None:
            return
        self.since = min(since, now)  # the clock may have been set back
        due = self.since + self._delay_s
        if due > now:
            self._timer = self._clock.call_at(due, self._delay_over)
        else:
            self._on_due()


class Backoff(_DriverTimer):
    """The pause after the store has found the disk full. It ends with a call of `on_due`.

    Attributes:
        is_active: whether the pause is in progress. The driver doesn't repeat the failed attempt meanwhile.
    """

    def __init__(self, driver: _Stoppable, clock: Clock, on_due: Callable[[], None]) -> None:
        super().__init__(driver, clock, on_due)
        self.is_active = False

    def begin(self, attempt_s: float) -> None:
        """Begin the pause, or begin it again, after a failed attempt to write that took `attempt_s` seconds."""
        self.cancel()
        backoff_s = min(max(_BACKOFF_FACTOR * attempt_s, _MIN_BACKOFF_S), _MAX_BACKOFF_S)
        self._timer = self._clock.call_at(self._clock.now() + backoff_s, self._end)
        self.is_active = True

    def cut_short(self) -> None:
        """End the pause now, if one is in progress."""
        if self.is_active:
            self.cancel()
            self._end()

    def _end(self) -> None:
        self._timer = None
        self.is_active = False
        self._on_due()
