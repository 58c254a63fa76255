"""Fits the length of a campaign's runs to the program: the faults meet its slowest timer, and the first run reaches a long timeout.

Both lengths are decisions in the schedule, so a replay uses the same ones, and a token without them keeps the usual length.
Neither applies to a test with a `main` or with our servers, whose code has chosen its timeouts for that usual length.
"""

from __future__ import annotations

from bloompy.sim.simulation import Simulation
from bloompy.sim.vacuity.evidence import note_case
from bloompy.testing.fault_search.nemesis.declared_timeouts import LONGEST_TIMEOUT_S, Timeout, affordable_lengths_s, is_our_server
from bloompy.testing.fault_search.nemesis.timeout_lengths import FROM_INPUT, names_of
from bloompy.testing.playing.patience import Patience
from bloompy.testing.playing.tick_budget import TickBudget

WINDOW_PERIODS = 3
"""The inputs and faults last for so many periods of the slowest timer."""

_WINDOW_BEATS = 100
"""A timer counts for that only if those periods take at most so many beats of the fastest timer, which sets the cost of a run."""

_LINGER_TICKS = 30_000
"""How many ticks the first run may spend on a timeout that no fault outlasts."""

_LINGER_FACTOR = 1.1
"""It waits this many times as long as the timeout, which may begin a little after the last input."""


class RunLength:
    """The length of one run.

    Args:
        patience: the timeouts of the run, whose nodes have started.
        for_s: the test's time for inputs and faults, or the default one.
        may_run_longer: whether it is the default one.

    Attributes:
        window_s: for how long the run gets inputs and faults, apart from any overtime.
    """

    def __init__(self, patience: Patience, for_s: float, *, may_run_longer: bool) -> None:
        self._patience = patience
        self._sim = sim = patience.sim
        self._may_run_longer = may_run_longer
        # A test that can't get overtime may rely on the end of its faults, for example by giving up after three retries.
        self._has_overtime = may_run_longer and sim._overtime.is_allowed
        self.window_s: float = sim._decisions.decide("play", ("window",), lambda _: self._longer_window_s(for_s)) or for_s

    def linger(self, calm_s: float) -> bool:
        """In a campaign's first run, go on until a timeout that no fault outlasts has ended. Return whether time has passed.

        Args:
            calm_s: when the faults and the workload ended.
        """
        __tracebackhide__ = True
        sim = self._sim
        length_s = sim._decisions.decide("play", ("linger",), lambda _: self._linger_s(sim.now - calm_s))
        if length_s is None:
            return False
        sim._overtime.is_lingering = True
        TickBudget(sim, _LINGER_TICKS).run_until(lambda: False, calm_s + length_s, length_s)
        return True

    def note_unreached_inputs(self, calm_s: float) -> None:
        """Tell the verdict line about the timeouts out of reach whose lengths come with inputs. The campaign knows all the others."""
        if self._sim._overtime.is_first_run:
            unreached = (timeout for timeout in self._beyond_faults() if timeout.length_s > self._sim.now - calm_s)
            if names := names_of(timeout for timeout in unreached if timeout.source == FROM_INPUT):
                note_case(f"a possible timeout of {names}", is_covered=False)

    def _longer_window_s(self, usual_s: float) -> float | None:
        if not self._has_overtime or _has_own_times(self._sim):
            return None
        periods_s = self._periods_s()
        limit_s = _WINDOW_BEATS * min(periods_s, default=0.0)
        windows_s = [round(WINDOW_PERIODS * period_s, 6) for period_s in periods_s if period_s <= LONGEST_TIMEOUT_S]
        return max((window_s for window_s in windows_s if usual_s < window_s <= limit_s), default=None)

    def _linger_s(self, waited_s: float) -> float | None:
        """Return for how long the run must go on after the faults, or None if `waited_s` is enough."""
        if not (self._sim._overtime.is_first_run and self._may_run_longer) or _has_own_times(self._sim):
            return None
        if not (timeouts := self._beyond_faults()):
            return None
        timeout_s = timeouts[0].length_s
        # A node notices a deadline only at the next beat of a timer.
        beat_s = max((period_s for period_s in self._periods_s() if period_s < timeout_s), default=0.0)
        length_s = round(_LINGER_FACTOR * timeout_s + beat_s, 3)
        return length_s if length_s > waited_s else None

    def _beyond_faults(self) -> list[Timeout]:
        """Return the timeouts that the faults of no run outlast, with the shortest first."""
        timeouts = self._patience.effects.timeouts
        # The planner of the faults doesn't see the inputs.
        planned_s = affordable_lengths_s(timeout for timeout in timeouts if timeout.source != FROM_INPUT) if self._has_overtime else []
        outlasted_s = max([self.window_s, *planned_s])
        return [timeout for timeout in timeouts if timeout.source and timeout.length_s > outlasted_s]

    def _periods_s(self) -> list[float]:
        return [period_s for host in self._patience.hosts for period_s in host.machine.timetable.periods().values()]


def _has_own_times(sim: Simulation) -> bool:
    """Return whether some code beside the rules has chosen its timeouts for the usual length of a run."""
    return any(host.main is not None or is_our_server(host) for host in sim.hosts.values())
