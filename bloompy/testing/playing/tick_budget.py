"""Runs a simulation only for as long as that is cheap: a day without any tick costs nothing, but a day of heartbeats would take hours.

The cost is counted in ticks, so a replay gives up at the same event.
"""

from __future__ import annotations

from collections.abc import Callable

from bloompy.sim.simulation import Simulation

_BURST_TICKS = 500
"""By so many ticks, a run may get ahead of the pace that its budget allows."""


class TickBudget:
    """Runs a simulation for as long as a timeout would cost at most `ticks`, judging by the ticks from now on."""

    def __init__(self, sim: Simulation, ticks: int) -> None:
        self._sim = sim
        self._ticks = ticks
        self._start_s = sim.now
        self._start_ticks = tick_count(sim)

    def run_until(self, is_done: Callable[[], bool], end_s: float, timeout_s: float) -> bool:
        """Run until `is_done()` is true, or until a time. Return False if a timeout of this length turns out too costly before that."""
        __tracebackhide__ = True

        def is_too_costly() -> bool:
            allowed_ticks = _BURST_TICKS + self._ticks * (self._sim.now - self._start_s) / timeout_s
            return tick_count(self._sim) - self._start_ticks > allowed_ticks

        return not (run_until(self._sim, lambda: is_too_costly() or is_done(), end_s) and is_too_costly())


def run_until(sim: Simulation, is_done: Callable[[], bool], end_s: float) -> bool:
    """Run until `is_done()` is true, and return whether that happened before a time. It is too late if that time has come already."""
    __tracebackhide__ = True
    return sim.now < end_s and sim.run_while_blocked(is_done, end_s - sim.now)


def tick_count(sim: Simulation) -> int:
    """Return how many ticks all nodes together have had."""
    return sum(host.tick_count for host in sim.hosts.values())
