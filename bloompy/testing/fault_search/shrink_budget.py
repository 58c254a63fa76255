"""`ShrinkBudget`: limits shrinking by the work that it does, so that a failure gives the same report on a fast and on a slow machine.

Work is counted in *events* of the simulation, such as a tick or the arrival of a frame. On a laptop, an event takes about 0.1 ms at most.
"""

from __future__ import annotations

import time

from bloompy.sim.simulation import Simulation

_EVENTS = 400_000
"""How much work all shrinking of one failure may do."""

_EVENTS_PER_RUN = 100
"""Starting a run and its nodes costs about as much as this many events."""

_CLUSTER_FACTOR = 2
"""An event of a cluster counts this many times, because servers and replicas have far more rules than most programs."""


class ShrinkBudget:
    """The work that is left for shrinking. `time_limit_s` is infinite unless the user has asked for a limit on the clock as well."""

    def __init__(self, time_limit_s: float) -> None:
        self._time_limit_s = time_limit_s
        self._start_s = time.monotonic()
        self._events = 0

    def charge(self, sim: Simulation) -> None:
        """Count the work of a run that has ended."""
        from bloompy.testing.fault_search.shrink_timeline import has_cluster  # Imported here, because only a failure needs timelines.

        self._events += (_EVENTS_PER_RUN + sim._event_count) * (_CLUSTER_FACTOR if has_cluster(sim) else 1)

    def has_used(self, share: float) -> bool:
        """Return whether this share of the budget is gone."""
        return self._events >= share * _EVENTS or time.monotonic() - self._start_s > share * self._time_limit_s
