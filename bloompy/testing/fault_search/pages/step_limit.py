"""Limits the length of a what-if run, which repeats a run with one fault added or removed.

With an extra fault, a test may wait forever for something that no longer happens.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

from bloompy.base.human_readable_text import time_text
from bloompy.errors import SimulationError
from bloompy.sim.core.simulation import SimulationCore

_EXTRA_EVENTS = 10_000
"""A what-if run may have ten times as many events as the original run, plus this many.

Each call that advances the simulation, such as `run`, also counts as an event.
"""


@contextmanager
def limit_steps(sim: SimulationCore, original: SimulationCore) -> Iterator[None]:
    """Within this context, make a simulation raise SimulationError once it is far longer than the original run.

    Args:
        sim: the simulation to limit. Its lock `sim.turn` is replaced while the context is active.
        original: the run that it varies, with its trace.
    """
    sim.turn = _StepLimitGuard(sim, 10 * len(original.trace) + _EXTRA_EVENTS)
    # The guard can't end a livelock, which happens within a single call.
    sim._max_events = 10 * original._event_count + _EXTRA_EVENTS
    try:
        yield
    finally:
        sim.turn = nullcontext()


class _StepLimitGuard:
    """Stands in for the lock `sim.turn`, which is acquired whenever the test advances the simulation.

    The limit is checked only on entry, so a call that has begun always runs to its end.
    """

    def __init__(self, sim: SimulationCore, max_events: int) -> None:
        self._sim = sim
        self._budget = max_events

    def __enter__(self) -> None:
        self._budget -= 1
        if len(self._sim.trace) > self._budget:
            hint = "it waits for something that does not happen in this run"
            raise SimulationError(f"the test is still running at {time_text(self._sim.now)}", hint=hint)

    def __exit__(self, *exception: object) -> None:
        """Do nothing, since the guard holds no lock."""
