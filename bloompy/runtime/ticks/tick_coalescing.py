"""Predicts whether a tick can be postponed and merged with the tick for the next input.

Two kinds of tick are candidates. A follow-up tick only applies the pending changes of the tick before it.
A timer tick has only periodic timers as its input. Most ticks of both kinds are *silent*: they only update rows, and nothing outside the
node notices them.

Whether a follow-up tick is silent depends mostly on the input of the tick before it. So the coalescer keeps a history for each kind
of input, much like a branch predictor. A wrong prediction only delays a tick.

`Limits.linger_s` lets a follow-up tick wait for the next input. The tick waits only if recent follow-up ticks were silent.
A request then costs one tick instead of two. Likewise, `Limits.idle_linger_s` lets a timer wait for the next input, if
recent timer ticks were silent. A node that receives only heartbeats then ticks once per heartbeat.
"""

from __future__ import annotations

from bloompy.base.limits import Limits
from bloompy.engine.listeners import Listeners
from bloompy.runtime.calls.reply_matching import PendingCalls
from bloompy.runtime.interfaces import Clock

type Input = frozenset[str]
"""A kind of input: the names of the collections in which a tick had event rows."""

_MIN_SILENT_STREAK = 8
"""After this many consecutive silent ticks, the next tick of the same kind may wait."""
_MAX_INPUT_KINDS = 1_000
"""The history is cleared when it has this many kinds of input."""


class TickCoalescer:
    """Decides how long the next tick of one node waits. The driver reports each tick with the `note_…` methods.

    No tick waits while one of the `calls` or `listeners` in this process could be waiting for exactly the rows that it brings.

    Attributes:
        linger_until: the time until which the pending changes wait for input, or None. The driver clears it before each tick.
    """

    def __init__(self, limits: Limits, clock: Clock, calls: PendingCalls, listeners: Listeners) -> None:
        self._limits = limits
        self._clock = clock
        self._calls = calls
        self._listeners = listeners
        self.linger_until: float | None = None
        self.forget()

    def forget(self) -> None:
        """Clear the history of silent ticks."""
        self._silent_streaks: dict[Input, int] = {}  # by kind of input, how many consecutive follow-up ticks were silent
        self._last_input: Input | None = None  # None if the last tick was itself a follow-up tick
        self._silent_timer_streak = 0

    def linger(self, tick_wrote: bool) -> bool:
        """Let the pending changes of the last tick wait for input, if that is allowed. Return whether they are now waiting."""
        limits = self._limits
        if self.linger_until is None and limits.linger_s and self._last_input is not None:
            streak = self._silent_streaks.get(self._last_input, 0)
            if streak >= _MIN_SILENT_STREAK and not (self._calls or self._listeners.awaited):
                # After a change of the store the wait is short, because a client may be waiting for its consequences.
                wait_s = limits.linger_s if tick_wrote else max(limits.linger_s, limits.idle_linger_s)
                self.linger_until = self._clock.now() + wait_s
        return self.linger_until is not None

    def stop_lingering(self) -> None:
        """Let the pending changes have their tick at once, because something waits for them."""
        self.note_follow_up_tick(silent=False)
        self.linger_until = None

    def next_turn(self, timer_due: float | None) -> float | None:
        """Return when an idle driver must tick, given the time of its next timer. None means never."""
        if timer_due is None:
            return self.linger_until
        if self._silent_timer_streak >= _MIN_SILENT_STREAK and not (self._calls or self._listeners.listen_beyond_dead_letters):
            timer_due += self._limits.idle_linger_s
        return timer_due if self.linger_until is None else min(timer_due, self.linger_until)

    def note_input_tick(self, collections: Input) -> None:
        """Record a tick that had input, with event rows in these collections."""
        self._last_input = collections

    def note_follow_up_tick(self, silent: bool) -> None:
        """Record a tick that had no input, and only applied pending changes.

        Args:
            silent: whether the tick sent nothing, needed no fsync, and left no pending changes of its own.
        """
        if self._last_input is not None:
            if len(self._silent_streaks) >= _MAX_INPUT_KINDS:
                self._silent_streaks.clear()
            streak = self._silent_streaks.get(self._last_input, 0)
            self._silent_streaks[self._last_input] = streak + 1 if silent else 0
        self._last_input = None

    def note_timer_tick(self, silent: bool) -> None:
        """Record a tick whose only input was timers.

        Args:
            silent: whether the tick sent nothing and wrote nothing to the store.
        """
        # If a timer tick runs although timers were allowed to wait, then no input arrived in time. Waiting was useless, so we reset the
        # streak in that case too.
        if silent and self._silent_timer_streak < _MIN_SILENT_STREAK:
            self._silent_timer_streak += 1
        else:
            self._silent_timer_streak = 0
