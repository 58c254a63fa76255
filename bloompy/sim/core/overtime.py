"""`Overtime`: lets the faults of a run go on for longer than its test says, so that a fault can outlast a long timeout of the program.

A campaign gives overtime to some of its runs. It is a decision in the schedule, so a replay repeats it, and shrinking can leave it out.

A test of a `model` leaves the length of a run to us, and `bloompy.testing.playing` uses the overtime. A test of a `sim` has its own times,
and its checks rely on them. So it gets overtime only at a `must` whose limit already allows for so much time.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal, Protocol

from bloompy.sim.schedule import DecisionLog

_RECOVERY_SHARE = 0.5
"""After the faults, the run of a model goes on for this share of its overtime. The harm of a timeout often shows only at the next retry."""


class OvertimeRun(Protocol):
    """The parts of a simulation that its overtime needs."""

    failure: BaseException | None

    def run(self, *, for_s: float) -> None: ...

    def calm(self, *, restart: Sequence[str] | None) -> None: ...

    def raise_unseen_errors(self) -> None: ...

    def _has_waiting_code(self) -> bool: ...


class Overtime:
    """The overtime of one run.

    Attributes:
        seconds: how much longer the faults go on. It is 0 in most runs.
        has_inputs: whether a model spreads its inputs over this time, too.
        length_from: what sets the length of the run: the test's own calls, the `for_s` of a model, or the default for models.
        has_clients: whether a coroutine or a call has begun. Their timeouts were chosen for the usual faults.
        room_s: the longest overtime that the test's `must` has allowed. It is 0 before that call, and if it allowed none.
        is_allowed: whether the run belongs to a campaign whose faults may outlast timeouts. Such a test can't rely on their usual end.
        is_first_run: whether this is the run without faults with which a campaign begins.
        is_lingering: whether that run has reached its goals, and only goes on so that a long timeout can end.
        has_left_test: whether the rest of the test was left out. This happens only in `OvertimeOfOldToken`.
    """

    def __init__(self, decisions: DecisionLog) -> None:
        self._decisions = decisions
        self.seconds = 0.0
        self.has_inputs = False
        self.length_from: Literal["test", "for_s", "default"] = "test"
        self.has_clients = False
        self.room_s = 0.0
        self.is_allowed = False
        self.is_first_run = False
        self.is_lingering = False
        self.has_left_test = False
        for decision in (*decisions.given("overtime"), *decisions.given("must_overtime")):
            self.seconds = decision.value
            self.has_inputs = decision.at == ("inputs",)

    def grant_to_model(self, seconds: float, *, has_inputs: bool) -> None:
        """Give overtime to the run of a model that has not begun, and record this."""
        self.seconds = seconds
        self.has_inputs = has_inputs
        self._decisions.note("overtime", ("inputs" if has_inputs else "faults",), seconds)

    def grant_to_must(self, seconds: float) -> None:
        """Give overtime to the run of a `sim` test that has not begun, and record this."""
        self.seconds = seconds
        self._decisions.note("must_overtime", ("faults",), seconds)

    @property
    def recovery_s(self) -> float:
        """For how long the run goes on after the faults, even if it has reached its goals."""
        return self.seconds * _RECOVERY_SHARE

    def before_goal(self, sim: OvertimeRun, within_s: float) -> float:
        """Use the overtime if a `must` would wait so long anyway. Return the time for the goal, which allows for a grown back-off."""
        if self.has_clients or not self._may_begin(sim):
            return within_s
        self.room_s = within_s
        if not 0 < self.seconds <= within_s:
            return within_s
        sim.run(for_s=self.seconds)
        return within_s + self.seconds

    def _may_begin(self, sim: OvertimeRun) -> bool:
        """Return whether the faults of a `sim` test are still going on, and none of the test's code would run during an overtime."""
        return self.length_from == "test" and not self._decisions.is_calm and sim.failure is None and not sim._has_waiting_code()

    # -- hooks for `OvertimeOfOldToken`

    def before_calm(self, sim: OvertimeRun, restart: Sequence[str] | None) -> None:
        """Do nothing, because `calm` ends the faults at once."""

    def added_to[Sim: OvertimeRun](self, test: Callable[[Sim], object]) -> Callable[[Sim], object]:
        """Return the test itself, because a run ends when its test returns."""
        return test
