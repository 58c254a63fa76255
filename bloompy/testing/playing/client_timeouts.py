"""Decides how long a client with `may_time_out` waits for each generated operation.

If it always waited for a second, a few lost messages would use up the time of the faults. If it never waited long, a run with slow links
would have no answers to check. So it goes by the replies so far, and waits longer after each timeout until it has had one.
"""

from __future__ import annotations

from random import Random

from bloompy.sim.simulation import Simulation

LONGEST_TIMEOUT_S = 1.0
"""The timeout of fixed operations, and the longest for any other."""

_MARGINS = (1.5, 1.5, 2, 2, 4, 100)
"""In each run, clients wait one of these multiples of the time that a reply takes."""

_LEAST_REPLY_LATENCIES = 50
"""We assume that a reply takes at least this many times the latency of a link, because faults delay many frames."""


class ClientTimeout:
    """The timeout of one client. Each that expires is a decision, so it stays the same when shrinking leaves out earlier operations."""

    def __init__(self, sim: Simulation) -> None:
        self._decisions = sim._decisions
        self._margin = Random(f"{sim.seed} timeouts").choice(_MARGINS)
        self._least_reply_s = _LEAST_REPLY_LATENCIES * (sim.network.default_latency_s or 0.001)
        self._reply_s = self._least_reply_s  # a moving average
        self._has_had_reply = False

    def for_step(self, step: int) -> float:
        """Return the timeout for the operation with this number in `sim.operations`. After the faults, a client has no reason to hurry."""
        if self._decisions.draws is not None and not self._decisions.is_calm:
            return min(round(self._margin * max(self._reply_s, self._least_reply_s), 6), LONGEST_TIMEOUT_S)
        return self._decisions.decide("play", ("timeout", step)) or LONGEST_TIMEOUT_S

    def answered(self, after_s: float) -> None:
        """Take note of a reply."""
        self._reply_s = (self._reply_s + after_s) / 2 if self._has_had_reply else after_s
        self._has_had_reply = True

    def expired(self, step: int, timeout_s: float) -> None:
        """Take note that the client has given up. Many protocols answer no request that meets a conflict, so this needn't be too early."""
        if timeout_s < LONGEST_TIMEOUT_S:
            self._decisions.note("play", ("timeout", step), timeout_s)
        if not self._has_had_reply:
            self._reply_s = timeout_s
