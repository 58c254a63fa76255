"""Decides how long a client with `may_time_out` waits for each generated operation.

If it always waited for a second, a few lost messages would use up the time of the faults. If it never waited long, a run with slow links
would have no answers to check. So it does what TCP does: it goes by the replies so far, and backs off after a timeout.
"""

from __future__ import annotations

from random import Random

from bloompy.sim.simulation import Simulation

LONGEST_TIMEOUT_S = 1.0
"""The timeout of fixed operations, and of a client that has had no reply yet."""

_MARGINS = (1.5, 3, 10, 1_000)
"""In each run, clients wait one of these multiples of the time that replies take."""

_SHORTEST_TIMEOUT_S = 0.002


class ClientTimeout:
    """The timeout of one client. Each that expires is a decision, so it stays the same when shrinking leaves out earlier operations."""

    def __init__(self, sim: Simulation) -> None:
        self._decisions = sim._decisions
        self._margin = Random(f"{sim.seed} timeouts").choice(_MARGINS)
        self._reply_s: float | None = None  # a moving average
        self._next_s = LONGEST_TIMEOUT_S

    def for_step(self, step: int) -> float:
        """Return the timeout for the operation with this number in `sim.operations`."""
        if self._decisions.draws is not None:
            return self._next_s
        return self._decisions.decide("play", ("timeout", step)) or LONGEST_TIMEOUT_S

    def answered(self, after_s: float) -> None:
        """Take note of a reply."""
        self._reply_s = after_s if self._reply_s is None else (self._reply_s + after_s) / 2
        self._set(self._margin * self._reply_s)

    def expired(self, step: int, timeout_s: float) -> None:
        """Take note that the client has given up."""
        if timeout_s < LONGEST_TIMEOUT_S:
            self._decisions.note("play", ("timeout", step), timeout_s)
        self._set(1.5 * timeout_s)

    def _set(self, timeout_s: float) -> None:
        self._next_s = min(round(max(timeout_s, _SHORTEST_TIMEOUT_S), 6), LONGEST_TIMEOUT_S)
