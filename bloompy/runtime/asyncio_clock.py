"""The `Clock` of a live node. It reads the time from the program's clock, and schedules calls in the asyncio event loop."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from bloompy.base.caller_context import callers_context

_ROUNDING_MARGIN_S = 0.0005
"""A margin that we add to each delay, because uvloop rounds to milliseconds.

A timer that fired early would find nothing due, and would have to be set again.
"""


class LoopClock:
    """A `Clock` on the running asyncio loop.

    All callbacks get the context variables of the clock's creator. By default, asyncio would give them those of the code that schedules
    them. A tick would then round decimals in one way after a message, and in another way after an insert.

    Args:
        seconds: the node's clock, such as `time.time`.
    """

    def __init__(self, seconds: Callable[[], float]) -> None:
        self.now = seconds
        self._loop = asyncio.get_running_loop()
        self._context = callers_context()

    def call_soon(self, callback: Callable[[], None]) -> asyncio.Handle:
        """Schedule a callback for the loop's next turn.

        Before the callback runs, the loop reads all ready sockets into the node's mailbox.
        """
        return self._loop.call_soon(callback, context=self._context.copy())

    def call_at(self, when: float, callback: Callable[[], None]) -> asyncio.TimerHandle:
        """Schedule a callback for a time of the node's clock. If that clock is set back meanwhile, the callback comes too early."""
        return self._loop.call_later(max(0.0, when - self.now()) + _ROUNDING_MARGIN_S, callback, context=self._context.copy())
