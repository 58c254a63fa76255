"""An event loop whose clock stands still while the machine stalls.

It suits a test whose clients and servers all run in one loop. A short timeout then expires only if the answer really does not come.
"""

from __future__ import annotations

import asyncio
import selectors
import time

import pytest

_LONGEST_WAIT_S = 0.02
"""A stall inside a wait counts for at most this long."""
_TURN_S = 1e-6
"""Each turn of the loop takes this long, so that timers also expire in a loop that never waits."""


class _TimingSelector(selectors.DefaultSelector):
    """Has a clock that counts only the waits that the loop has asked for."""

    def __init__(self) -> None:
        super().__init__()
        self.now = time.monotonic()

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        wait_s = _LONGEST_WAIT_S if timeout is None else min(timeout, _LONGEST_WAIT_S)
        began = time.monotonic()
        events = super().select(wait_s)
        self.now += min(time.monotonic() - began, wait_s) + _TURN_S
        return events


class SteadyLoop(asyncio.SelectorEventLoop):
    """An event loop with real sockets, in which time passes only while all tasks wait."""

    def __init__(self) -> None:
        self._timing = _TimingSelector()
        super().__init__(self._timing)

    def time(self) -> float:
        return self._timing.now


without_stalls = pytest.mark.parametrize("anyio_backend", [("asyncio", {"loop_factory": SteadyLoop})], ids=["steady"])
"""Runs a test with the marker `anyio` in a `SteadyLoop`."""
