"""`Overtime`: makes a run longer than its test says, so that a fault can outlast a long timeout of the program.

A campaign gives overtime to some of its runs. It is a decision in the schedule, so a replay repeats it, and shrinking can leave it out.

A test of a `sim` has its own times, and its assertions may rely on them. So its overtime begins only where it ends the faults, or returns.
The rest of the test is then left out, and only invariants and `always` check the run. The exception is a `must` whose limit already
allows for so much time.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal, Protocol, TypeVar

from bloompy.errors import CallTimeout
from bloompy.sim.schedule import DecisionLog

_RECOVERY_SHARE = 0.5
"""After the faults, the run goes on for this share of its overtime. The harm of a timeout often shows only at the next retry."""


class _Run(Protocol):
    """The parts of a simulation that its overtime needs."""

    failure: BaseException | None

    def run(self, *, for_s: float) -> None: ...

    def calm(self, *, restart: Sequence[str] | None) -> None: ...

    def raise_unseen_errors(self) -> None: ...

    def _has_waiting_code(self) -> bool: ...


Sim = TypeVar("Sim", bound=_Run)


class _TestLeft(BaseException):
    """Ends a test whose run has passed its overtime. No `except Exception` of the test may catch it."""


class Overtime:
    """The overtime of one run.

    Attributes:
        seconds: how much longer the faults go on. It is 0 in most runs.
        has_inputs: whether a model spreads its inputs over this time, too.
        length_from: what sets the length of the run: the test's own calls, the `for_s` of a model, or the default for models.
        has_left_test: whether the rest of the test was left out.
    """

    def __init__(self, decisions: DecisionLog) -> None:
        self._decisions = decisions
        self._is_used = False
        self.seconds = 0.0
        self.has_inputs = False
        self.length_from: Literal["test", "for_s", "default"] = "test"
        self.has_left_test = False
        for decision in decisions.given("overtime"):
            self.grant(decision.value, has_inputs=decision.at == ("inputs",))

    def grant(self, seconds: float, *, has_inputs: bool) -> None:
        """Give overtime to a run that has not begun, and record this."""
        self.seconds = seconds
        self.has_inputs = has_inputs
        self._decisions.note("overtime", ("inputs" if has_inputs else "faults",), seconds)

    @property
    def recovery_s(self) -> float:
        """For how long the run goes on after the faults, even if it has reached its goals."""
        return self.seconds * _RECOVERY_SHARE

    def before_goal(self, sim: _Run, within_s: float) -> float:
        """Use the overtime if a `must` would wait so long anyway. Return the time for the goal, which allows for a grown back-off."""
        return within_s + self.seconds if self.seconds <= within_s and self._use(sim) else within_s

    def before_calm(self, sim: _Run, restart: Sequence[str] | None) -> None:
        """If the run has overtime left, finish the run, and leave the test."""
        if self._finish(sim, restart):
            raise _TestLeft

    def added_to(self, test: Callable[[Sim], object]) -> Callable[[Sim], object]:
        """Return a function that runs a test, and then uses the overtime that is left."""

        def longer_test(sim: Sim) -> None:
            __tracebackhide__ = True
            try:
                test(sim)
                self._finish(sim, "none")  # The test may have crashed a node for good.
                sim.raise_unseen_errors()
            except (_TestLeft, CallTimeout, TimeoutError):  # The test has chosen the patience of its clients for the usual faults.
                self.has_left_test = True

        return longer_test if self.seconds else test

    def _finish(self, sim: _Run, restart: Sequence[str] | None) -> bool:
        """Use the overtime, end the faults, and let the nodes recover. Return False if there is no overtime to use."""
        if not self._use(sim):
            return False
        sim.calm(restart=restart)
        sim.run(for_s=self.recovery_s)
        return True

    def _use(self, sim: _Run) -> bool:
        """Let the faults go on, unless code of the test would run meanwhile. Return whether time has passed."""
        if not self.seconds or self._is_used or self.length_from != "test":
            return False
        if self._decisions.is_calm or sim.failure is not None or sim._has_waiting_code():
            return False
        self._is_used = True
        sim.run(for_s=self.seconds)
        return True
