"""`CallWindow` limits the calls that a client has on their way to one partition of a group. Further calls wait in the client.

A call leaves the window when the group has committed its request, even without a reply. Otherwise the calls that wait at a barrier
could keep out those that open it.
"""

from __future__ import annotations

from math import inf

from bloompy.runtime.calls.overload_policy import SendLimit, WaitingRequests

WINDOW_CALLS = 256
"""The size of a window, unless the partition is busy."""
_PAUSE_S = 0.1
"""After a refusal, no call enters for this long. Otherwise the refused ones would bounce back and forth."""


class CallWindow:
    """Knows calls by their numbers.

    Attributes:
        inside: the calls that have been sent, and are not known to be committed.
        waiting: the calls that wait for room.
        limit: makes the window smaller while the partition is busy.
    """

    def __init__(self) -> None:
        self.inside: dict[int, None] = {}
        self.waiting: WaitingRequests[int] = WaitingRequests()
        self.limit = SendLimit()
        self._refused_at = -inf

    def _room(self, now: float, timeout_s: float) -> int:
        if not self.limit.is_active:
            return WINDOW_CALLS - len(self.inside)
        if 0 <= now - self._refused_at < _PAUSE_S:
            return 0
        return min(self.limit.allowed(now, timeout_s), WINDOW_CALLS) - len(self.inside)

    def enter(self, number: int, began_at: float, timeout_s: float, now: float) -> bool:
        """Return whether a call may be sent now. If not, it waits."""
        if self.limit.is_active and not self.waiting:
            self.limit.lift_if_calm(now)
        if number not in self.inside and (self.waiting or self._room(now, timeout_s) <= 0):
            self.waiting.add(number, began_at, timeout_s)
            return False
        self.inside[number] = None
        return True

    def leave(self, number: int) -> None:
        """Forget a call."""
        if number in self.inside:
            del self.inside[number]
        else:
            self.waiting.discard(number)

    def admit(self, now: float) -> list[int]:
        """Let waiting calls enter while there is room, and return them."""
        numbers = [self.waiting.pop(now) for _ in range(min(self._room(now, self.waiting.timeout_s), len(self.waiting)))]
        self.inside.update(dict.fromkeys(numbers))
        return numbers

    def note_commit(self, number: int, now: float) -> None:
        """Take note that the partition has committed a call. This is only needed while the limit is active."""
        if number in self.inside:
            self.limit.note_answer(now)

    def take_back(self, number: int, began_at: float, timeout_s: float, now: float) -> None:
        """Let a refused call wait again, ahead of all others."""
        if number in self.inside:
            self._refused_at = now
            self.limit.start_again()
            del self.inside[number]
            self.waiting.add(number, began_at, timeout_s, is_oldest=True)
