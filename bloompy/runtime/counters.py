"""Defines `Counters`, the statistics of a node or client: its ticks, fsyncs, frames, and the input that it rejected."""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Callable

from attrs import define, field

from bloompy.base.human_readable_text import printable
from bloompy.errors.rule_notes import rule_note
from bloompy.runtime.observing.tick_rates import Pace

_LOG = logging.getLogger("bloompy.node")
_LOG_EVERY_S = 1.0
_WHAT_HAPPENED = {"unreachable": "cannot send to", **dict.fromkeys(("incompatible", "overloaded", "slow"), "no connection with")}
"""How the log line for a rejection begins, by reason. "no connection with" is neutral, because either side may have rejected the other."""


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
            _LOG.warning("%s %r: %s: %s (%d so far)", prefix, peer, reason, printable(str(error)[:500]), self.refused[reason])

    def set_aside(self, channel: str, error: Exception) -> None:
        """Count and log a dead letter."""
        self.dead_letters += 1
        if self._may_log(channel):
            description = f"{type(error).__name__}: {printable(str(error)[:500])}"
            if rule := rule_note(error):
                description += f", {printable(rule)}"
            _LOG.warning("moved to dead_letter: a row of %r: %s (%d so far)", channel, description, self.dead_letters)

    def _may_log(self, topic: str) -> bool:
        """Return whether a line about this topic may be logged now. The limit is one per second, so that no peer can flood the log."""
        now = self.clock()
        if now - self._logged.get(topic, -_LOG_EVERY_S) < _LOG_EVERY_S:
            return False
        self._logged[topic] = now
        return True
