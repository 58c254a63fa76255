"""`CallWindow` limits the calls that a client has on their way to one partition of a group. Further calls wait in the client.

A call leaves the window when the group has committed its request, even without a reply. Otherwise the calls that wait at a barrier
could keep out those that open it.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable

WINDOW_CALLS = 256
"""The size of a window, unless the partition has refused calls."""


class CallWindow:
    """Knows calls by their numbers.

    Attributes:
        inside: the calls that have been sent, and are not known to be committed.
        waiting: the calls that wait for room, in their order.
    """

    def __init__(self) -> None:
        self.inside: dict[int, None] = {}
        self.waiting: OrderedDict[int, None] = OrderedDict()
        self._size = WINDOW_CALLS

    def enter(self, number: int) -> bool:
        """Return whether a call may be sent now. If not, it waits."""
        if number not in self.inside and (self.waiting or len(self.inside) >= self._size):
            self.waiting[number] = None
            return False
        self.inside[number] = None
        return True

    def leave(self, number: int) -> None:
        """Forget a call."""
        self.inside.pop(number, None)
        self.waiting.pop(number, None)

    def admit(self) -> list[int]:
        """Let waiting calls enter while there is room, and return them."""
        room = min(self._size - len(self.inside), len(self.waiting))
        numbers = [self.waiting.popitem(last=False)[0] for _ in range(room)]
        self.inside.update(dict.fromkeys(numbers))
        return numbers

    def shrink(self, refused: Iterable[int]) -> None:
        """Let refused calls wait again, before all others, and give their room up. One call stays, and is repeated like a lost one."""
        for number in sorted(refused, reverse=True):
            if number in self.inside:
                if len(self.inside) > 1:
                    del self.inside[number]
                    self.waiting[number] = None
                    self.waiting.move_to_end(number, last=False)
                self._size = len(self.inside)

    def grow(self) -> None:
        """Take some room back, because the partition has committed calls."""
        self._size = min(self._size + self._size // 8 + 1, WINDOW_CALLS)
