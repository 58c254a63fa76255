"""Defines `Counters`, the statistics of a node or client: its ticks, fsyncs, frames, and the input that it rejected."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable

from attrs import define, field

from bloompy.base.human_readable_text import printable
from bloompy.base.traceback_logger import traceback_logger
from bloompy.errors.rule_notes import rule_note
from bloompy.runtime.observing.tick_rates import Pace
from bloompy.runtime.shown_errors import ShownErrors

_LOG = traceback_logger("bloompy.node")
_LOG_EVERY_S = 1.0
_WHAT_HAPPENED = {"unreachable": "cannot send to", **dict.fromkeys(("incompatible", "overloaded", "slow"), "no connection with")}
"""How the log line for a rejection begins, by reason. "no connection with" is neutral, because either side may have rejected the other."""
_ABOUT_ROWS = frozenset({"malformed", "unfit", "forbidden"})
"""The reasons for a rejection whose error may quote the rejected row."""


@define
class Counters:
    """What a node has done since it was created.

    Attributes:
        ticks: how many ticks committed.
        tick_s: how many seconds all ticks took, including failed ticks.
        syncs: how often the node fsynced its store.
        sync_s: how many seconds the fsyncs took.
        frames_received: how many frames arrived from other nodes.
        rows_received: how many messages in the received frames matched a channel of the program.
        frames_sent: how many frames the node sent, whether or not they arrived.
        rows_sent: how many messages were in the sent frames.
        dead_letters: how many messages went to the dead-letter table, because their tick failed or they were too large for a frame.
        callback_errors: how many exceptions the callbacks of `on_insert` raised.
        refused: how many frames and messages the node rejected, by reason: "malformed", "oversized", "undeclared", "unfit" (for the
            schema), "unauthenticated", "forbidden" (for this user), "incompatible" (its version), "overloaded", "unreachable",
            "busy" (too many requests are waiting), "slow" (a handshake has timed out).
        clock: the function that measures the seconds.
        pace: what the node did in each half second of the last minutes.
        shown: takes the private values of the node's program out of an error.
    """

    ticks: int = 0
    frames_received: int = 0
    rows_received: int = 0
    frames_sent: int = 0
    rows_sent: int = 0
    dead_letters: int = 0
    callback_errors: int = 0
    refused: Counter[str] = field(factory=Counter)
    clock: Callable[[], float] = field(default=time.monotonic, repr=False)
    _logged: dict[str, float] = field(factory=dict, repr=False)  # by reason or channel, when it was last logged
    pace: Pace = field(factory=Pace, repr=False)
    tick_s: float = 0.0
    syncs: int = 0
    sync_s: float = 0.0
    shown: ShownErrors = field(default=ShownErrors(), repr=False)

    def count_tick(self, now: float) -> None:
        """Count a tick that has committed at the time `now`."""
        if now >= self.pace.until or now < self.pace.since:
            self.pace.turn(now, self.ticks)
        self.ticks += 1

    def refuse(self, peer: str, reason: str, error: Exception) -> None:
        """Count and log a rejected frame, message or connection."""
        self.refused[reason] += 1
        if self._may_log(reason):
            prefix = _WHAT_HAPPENED.get(reason, "rejected a message from")
            shown = self.shown.of_any_cause(error) if reason in _ABOUT_ROWS else error
            _LOG.warning("%s %r: %s: %s (%d so far)", prefix, peer, reason, printable(str(shown)[:500]), self.refused[reason])

    def set_aside(self, channel: str, error: Exception) -> None:
        """Count and log a dead letter."""
        self.dead_letters += 1
        if self._may_log(channel):
            shown = self.shown(error)
            description = f"{type(shown).__name__}: {printable(str(shown)[:500])}"
            if rule := rule_note(shown):
                description += f", {printable(rule)}"
            _LOG.warning("moved to dead_letter: a row of %r: %s (%d so far)", channel, description, self.dead_letters)

    def note_callback_error(self, error: BaseException) -> None:
        """Count and log the error of an `on_insert` callback."""
        self.callback_errors += 1
        _LOG.error("an on_insert callback raised an error; its tick is committed all the same", exc_info=self.shown(error))

    def _may_log(self, topic: str) -> bool:
        """Return whether a line about this topic may be logged now. The limit is one per second, so that no peer can flood the log."""
        now = self.clock()
        if now - self._logged.get(topic, -_LOG_EVERY_S) < _LOG_EVERY_S:
            return False
        self._logged[topic] = now
        return True
