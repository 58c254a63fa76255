"""Replays the overtime that release 0.5.0 gave to tests of a `sim`. No new run has it.

That overtime began at a long `must`, as it does today, but also at any other `must`, at `calm`, or when the test returned. In those cases,
the rest of the test was left out. Saved replay tokens depend on every step here, so do not change this file.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from bloompy.sim.core.overtime import Overtime, OvertimeRun
from bloompy.sim.schedule import DecisionLog


def overtime_of(decisions: DecisionLog) -> Overtime:
    """Return the overtime for a run with these decisions."""
    return OvertimeOfOldToken(decisions) if decisions.given("overtime") else Overtime(decisions)


class _TestLeft(BaseException):
    """Ends a test whose run has passed its overtime. No `except Exception` of the test may catch it."""


class OvertimeOfOldToken(Overtime):
    """The overtime of a replayed decision of the kind "overtime". Models still get that kind, and for them this class changes nothing."""

    _is_used = False

    def before_goal(self, sim: OvertimeRun, within_s: float) -> float:
        """Use the overtime if a `must` would wait so long anyway. Return the time for the goal."""
        return within_s + self.seconds if self.seconds <= within_s and self._use(sim) else within_s

    def before_calm(self, sim: OvertimeRun, restart: Sequence[str] | None) -> None:
        """If the run has overtime left, finish the run, and leave the test."""
        if self._finish(sim, restart):
            raise _TestLeft

    def added_to[Sim: OvertimeRun](self, test: Callable[[Sim], object]) -> Callable[[Sim], object]:
        """Return a function that runs a test, and then uses the overtime that is left."""

        def longer_test(sim: Sim) -> None:
            __tracebackhide__ = True
            try:
                test(sim)
                self._finish(sim, "none")  # The test may have crashed a node permanently.
                sim.raise_unseen_errors()
            except _TestLeft, TimeoutError:  # The test has chosen the patience of its clients for the usual faults.
                self.has_left_test = True

        return longer_test

    def _finish(self, sim: OvertimeRun, restart: Sequence[str] | None) -> bool:
        """Use the overtime, end the faults, and let the nodes recover. Return False if there is no overtime to use."""
        if not self._use(sim):
            return False
        sim.calm(restart=restart)
        sim.run(for_s=self.recovery_s)
        return True

    def _use(self, sim: OvertimeRun) -> bool:
        """Let the faults go on, unless code of the test would run meanwhile. Return whether time has passed."""
        if self._is_used or not self._may_begin(sim):
            return False
        self._is_used = True
        sim.run(for_s=self.seconds)
        return True
