"""`Attempts`: runs the drafts that shrinking proposes, and keeps the smallest one that still fails in the same way."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from attrs import evolve

from bloompy.base.human_readable_text import counted
from bloompy.base.progress_line import ProgressLine
from bloompy.errors import NoProgress
from bloompy.sim.schedule import Decision, is_change
from bloompy.testing.fault_search.running import Outcome, Test, run_in
from bloompy.testing.fault_search.shrink_budget import ShrinkBudget
from bloompy.testing.fault_search.shrink_candidates import complexity
from bloompy.testing.fault_search.shrink_drafts import Draft
from bloompy.testing.fault_search.shrink_limits import FaultLimits
from bloompy.testing.fault_search.shrink_simulation import DraftSimulation, is_numbered

_LENGTH_FACTOR = 4
_SPARE_EVENTS = 2_000
"""An attempt is given up when it has so many times the events of the best run, plus a few. It may be in a livelock."""

_SMALL_OVERHANG_S = 0.01
"""In a shrunk run, a pause or a delay may continue for this long after the test has ended the faults.

It may continue for longer only if a fault of the original run did so too.
"""

# The size of a failing run. The function `weight` explains the five numbers.
type Weight = tuple[int, int, int, float, int]


class ShrinkLimitReached(Exception):
    """Shrinking has used up its runs or its budget."""


class Attempts:
    """The runs that shrink one failure. Call `repeats` first, and make attempts only if the failure repeats.

    Attributes:
        original: the run before shrinking.
        best: the smallest failing run so far, or None until the failure has been repeated.
        draft: the draft of that run. It changes with each successful attempt, even in the middle of a pass.
        limits: the faults that the test allows.
        simulation: the class in which an attempt runs.
        runs: the number of runs so far.
        progress: the line that shows how far shrinking has come. The caller enters it.
    """

    draft: Draft
    limits: FaultLimits

    def __init__(self, test: Test, outcome: Outcome, max_runs: int, budget: ShrinkBudget) -> None:
        self._test = test
        self.original = outcome
        self._max_runs = max_runs
        self._budget = budget
        # `trace=False` means the same as the default: runs keep no trace unless the test reads it.
        options = {name: value for name, value in outcome.plan.options.items() if name != "trace" or value}
        # The schedule has all faults and delays, so the attempts need neither random faults nor a random order.
        self._plan = evolve(outcome.plan, faults=None, order="latency", options=options, untraced="trace" not in options)
        self._tried_drafts: set[str] = set()
        self._misses_goal: dict[str, bool] = {}  # The answers of `_fails_by_omission`, by the identity of the draft without faults.
        self._max_events = math.inf
        self.simulation: type[DraftSimulation] = DraftSimulation
        self.best: Outcome | None = None
        self.runs = 0
        self.progress = ProgressLine("shrinking a failing run", self._status)

    def _status(self) -> str:
        return f"{counted(self.runs, 'run')}, {counted(fault_count(self.best or self.original), 'fault')} left"

    def repeats(self) -> bool:
        """Replay the original schedule, and return whether it fails in the same way. If so, this run becomes `best`."""
        outcome, draft = self._run(None, self.simulation)
        if outcome.kind != self.original.kind:
            outcome.sim.close()
            return False
        self.limits = FaultLimits(self.original, draft.faults)
        self._keep(outcome, draft)
        return True

    def attempt(self, draft: Draft) -> bool:
        """Run a draft. If the run fails in the same way and is smaller, make it the best run and return True."""
        return self.outcome_of(draft, self.simulation) is self.best

    def outcome_of(self, draft: Draft, simulation: type[DraftSimulation]) -> Outcome | None:
        """Run a draft as `attempt` says, and return its outcome. Return None if the draft is not allowed, or has run before."""
        assert self.best is not None
        draft = self.limits.fitted(draft)
        identity = draft.identity
        if identity in self._tried_drafts or not self.limits.allow(draft):
            return None
        self._tried_drafts.add(identity)
        outcome, actual = self._run(draft, simulation)
        is_same_failure = outcome.kind == self.original.kind and not outcome.sim._is_given_up and not self._fails_by_overhang(outcome)
        # A fault may have hit later than the draft intended, so check the limits again.
        is_smaller = is_same_failure and weight(outcome) < weight(self.best) and self.limits.allow(actual)
        if is_smaller and not self._fails_by_omission(outcome, actual):
            self._keep(outcome, actual)
        else:
            outcome.sim.close()
        return outcome

    def check_limits(self) -> None:
        """Raise ShrinkLimitReached if no further run may begin."""
        if self.runs >= self._max_runs or self._budget.has_used(1.0):
            raise ShrinkLimitReached

    def _run(self, draft: Draft | None, simulation: type[DraftSimulation]) -> tuple[Outcome, Draft]:
        """Run a draft, or the original schedule for None. Return the outcome, and a draft of what really happened."""
        self.check_limits()
        self.progress.update()
        self.runs += 1
        make = partial(simulation, draft, max_events=self._max_events)
        outcome = run_in(make, self._test, evolve(self._plan, schedule=self.original.schedule))
        assert isinstance(outcome.sim, DraftSimulation)
        self._budget.charge(outcome.sim)
        return evolve(outcome, plan=evolve(outcome.plan, schedule=outcome.schedule)), outcome.sim.as_draft()

    def _keep(self, outcome: Outcome, draft: Draft) -> None:
        self.best = outcome
        self.draft = draft
        self._tried_drafts.add(draft.identity)
        self._max_events = _LENGTH_FACTOR * outcome.sim._event_count + _SPARE_EVENTS
        # If the test has read its trace, later attempts keep a trace from the start, and need not run twice.
        self._plan = evolve(self._plan, untraced=outcome.plan.untraced)

    def _fails_by_overhang(self, outcome: Outcome) -> bool:
        """Return whether a run may have missed its goal only because a pause or a delay now ends later than in the original run.

        The *overhang* of a run is how long its pauses and delays continue after the test has ended the faults.
        """
        return isinstance(outcome.error, NoProgress) and outcome.sim.overhang_s > max(self.original.sim.overhang_s, _SMALL_OVERHANG_S)

    def _fails_by_omission(self, outcome: Outcome, draft: Draft) -> bool:
        """Return whether the run of a model may have missed its goal only because shrinking has left out an input that isn't optional.

        A correct barrier does that too, so the run would neither show the bug nor pass once it is fixed. We rule this out only if the
        same inputs reach all goals without the faults.
        """
        if not isinstance(outcome.error, NoProgress) or outcome.sim._missing_input_kinds <= self.original.sim._missing_input_kinds:
            return False
        if not draft.faults:
            return True
        faultless = draft.with_faults(())
        if faultless.identity not in self._misses_goal:
            control, _ = self._run(faultless, DraftSimulation)
            control.sim.close()
            self._misses_goal[faultless.identity] = isinstance(control.error, NoProgress) or control.sim._is_given_up
        return self._misses_goal[faultless.identity]


def chunks[T](remaining: Callable[[], Sequence[T]]) -> Iterator[Sequence[T]]:
    """Yield parts of a list that gets shorter meanwhile: halves, then quarters, and so on down to single items. The latest comes first."""
    size = (len(remaining()) + 1) // 2
    while size:
        end = len(remaining())
        while (end := min(end, len(remaining()))) > 0:
            yield remaining()[max(end - size, 0) : end]
            end -= size
        size //= 2


def fault_count(outcome: Outcome) -> int:
    """Return how many decisions of a run change the network or a node. The test's own choices do not count."""
    return sum(map(is_change, outcome.schedule.decisions))


def operation_count(outcome: Outcome) -> int:
    """Return how many steps of `sim.operations` a run has, apart from those that it skips."""
    return outcome.sim.operation_count - sum(decision.kind == "skip" for decision in outcome.schedule.decisions)


def weight(outcome: Outcome) -> Weight:
    """Return the size of a failing run, as a tuple. Tuples compare from the left, so the first number counts most.

    The five numbers are: faults, steps of the test, random choices, how hard the values are to read, and the length of the run.
    """
    decisions = outcome.schedule.decisions
    counts = Counter("change" if is_change(decision) else decision.kind for decision in decisions)
    # The number of a fault's frame, tick or fsync adds a little to the score, so that an earlier fault counts as simpler.
    difficulty = sum(complexity(decision.value) + point_number(decision) / 100 for decision in decisions if decision.kind != "skip")
    return counts["change"], operation_count(outcome), counts["draw"], difficulty, outcome.length


def point_number(decision: Decision) -> int:
    """Return the number of the frame, tick or fsync at which a fault happens. Return 0 for a decision without such a number."""
    return int(decision.at[-1]) if is_numbered(decision) else 0
