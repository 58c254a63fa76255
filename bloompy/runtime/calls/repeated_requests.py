"""Resends the requests of a client's calls until they have their replies. This is only safe if the receiver recognizes a copy.

A class asks for it with the attribute `__repeats__`, which maps channels to `Repeats`. The clients of `connect` do.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.calls.pending_call import PendingCall
from bloompy.runtime.calls.reply_matching import PendingCalls
from bloompy.runtime.interfaces import Clock

_STEP_S = 0.25
"""How often we look at the calls. The first pause is at least this long, and each later one is twice as long as the one before."""
_BYTES_PER_S = 1_000_000
"""A request gets the time to travel at this rate before we send it again."""


class Repeats(NamedTuple):
    """How to repeat the requests of a channel.

    Attributes:
        longest_pause_s: the longest time between two copies.
        is_heartbeat: whether the receiver's rules need the copies. Otherwise they only make up for losses, so we send none to a busy
            node, and leave them to the tickets of a replicated group.
    """

    longest_pause_s: float
    is_heartbeat: bool


class RepeatedRequests:
    """One timer for all calls of a client, so that a call which ends in time costs next to nothing."""

    def __init__(self, repeats: Mapping[str, Repeats], calls: PendingCalls, outbox: Outbox, clock: Clock) -> None:
        self._repeats = repeats
        self._calls = calls
        self._outbox = outbox
        self._clock = clock
        self._is_running = False
        self._pauses: dict[PendingCall, tuple[float, float]] = {}  # the length of each call's current pause, and what is left of it

    def start(self) -> None:
        """Take note that a call begins."""
        if not self._is_running:
            self._is_running = True
            self._clock.call_at(self._clock.now() + _STEP_S, self._step)

    def _step(self) -> None:
        self._is_running = False
        if self._outbox.is_closed:
            return
        # Counting steps rather than reading the clock makes this safe against a clock that is set back.
        pauses, self._pauses = self._pauses, {}
        for call in self._calls.in_flight():
            if call.answer.done():
                continue
            pause_s, left_s = pauses.get(call) or (_STEP_S, _STEP_S + _travel_s(call))
            if left_s <= 0:
                repeats = self._repeats[call.request]
                if self._needs_copy(call, repeats):
                    self._outbox.add(call.request, (call.row,))
                pause_s = min(2 * pause_s, repeats.longest_pause_s)
                left_s = pause_s + (0 if repeats.is_heartbeat else _travel_s(call))
            self._pauses[call] = pause_s, left_s - _STEP_S
        if self._outbox.needs_flush:
            self._outbox.flush()
        if self._calls:
            self.start()

    def _needs_copy(self, call: PendingCall, repeats: Repeats) -> bool:
        if call.carrier is not None:
            return repeats.is_heartbeat and call.carrier.is_sent
        node_calls = self._outbox.node_calls
        return repeats.is_heartbeat or node_calls is None or not node_calls.busy_receiver_of(call)


def _travel_s(call: PendingCall) -> float:
    return sum(len(value) for value in call.row if isinstance(value, str | bytes | tuple | frozenset)) // 100_000 * 100_000 / _BYTES_PER_S
