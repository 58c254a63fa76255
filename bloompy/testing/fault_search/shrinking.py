"""Make a failing run smaller, so that it is easier to understand.

The smaller run has fewer faults, fewer steps of the test and simpler random choices, but fails in the same way.

This is delta debugging (Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", TSE 2002), followed by a short random
search. Both edit the run as a draft (`shrink_drafts.py`), in which leaving out one part does not change the meaning of the others.
A long workload is bisected first (`shrink_workload.py`), and counted work limits the whole (`shrink_budget.py`).
Drafts are less reliable in a cluster, so its failure first gets a search that adds faults to a run without any (`shrink_from_below.py`).
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator
from functools import partial
from itertools import combinations, islice
from random import Random
from typing import TYPE_CHECKING, cast

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import counted
from bloompy.base.interrupts import InterruptHold, stopping_point, uninterrupted
from bloompy.base.notebook_cells import print_as_text
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.base.runner_signals import is_timeout, keeping_failure
from bloompy.sim.schedule import is_change
from bloompy.testing.fault_search.running import IS_DECORATOR_RUNNING, Outcome, Test, run_once, traced
from bloompy.testing.fault_search.shrink_attempts import (
    Attempts,
    ShrinkLimitReached,
    Weight,
    chunks,
    fault_count,
    operation_count,
    point_number,
    weight,
)
from bloompy.testing.fault_search.shrink_budget import ShrinkBudget
from bloompy.testing.fault_search.shrink_candidates import candidates, complexity
from bloompy.testing.fault_search.shrink_drafts import Draft, DrawPlace, Fault
from bloompy.testing.fault_search.shrink_merging import merged_drafts
from bloompy.testing.fault_search.shrink_mutations import mutated
from bloompy.testing.fault_search.shrink_simulation import DraftSimulation, is_numbered
from bloompy.testing.fault_search.shrink_workload import bisect_workload, leave_out_operations, thin_out_workload

# Every campaign imports this module, but only a failure needs timelines and the groups that they import. So the methods import them late.
if TYPE_CHECKING:
    from bloompy.testing.fault_search.shrink_timeline import RunTimeline

__all__ = ["ORDER", "RUNS", "Shrunk", "TIME_LIMIT_S", "Weight", "fault_count", "is_change", "shrink", "weight"]


ORDER = (
    *("inputs", "overtime", "must_overtime", "fsync", "split", "busy"),
    *("link", "delay", "duplicate", "corrupt", "skew", "drift", "jump", "slow_disk", "starve"),
    *("pause", "rot", "disk", "drop", "partition", "crash"),
)
"""The order in which shrinking tries to leave out kinds of faults and choices."""

RUNS = 2_000
"""How many runs shrinking makes at most, by default."""

TIME_LIMIT_S = math.inf
"""By default, the clock doesn't limit shrinking, so that its result is the same on every machine."""

FEW_FAULTS = 3
"""A failure with more faults gets extra effort: shrinking searches a cluster's from below, and a campaign also tries other seeds."""

_ATTEMPTS_FROM_BELOW = 40
"""The search from below makes this many attempts before shrinking leaves out whole kinds of faults, and as many after that."""

_ATTEMPTS_AFTER_SUCCESS = 4
"""How many attempts with fewer faults follow a success of that search."""

_MAX_FAULTS_FOR_PAIRS = 10
"""If a run has at most this many faults, shrinking also tries to leave them out in pairs, and to keep only one."""

_EARLIEST_POINTS = 3
"""Shrinking tries to move a fault to the 1st, 2nd, … frame, tick or fsync, up to this number."""

_MAX_DRAWS_TO_LOWER = 6
"""Shrinking looks for the lowest value of each random choice only if at most this many are left. That takes many runs for each."""

_MUTATIONS_PER_PART = 12
_MAX_MUTATIONS = 48
"""The random search gives up after so many edits in a row without success: for each fault and operation, and at most."""


@frozen(kw_only=True, eq=False)
class Shrunk:
    """The result of `shrink`.

    Attributes:
        outcome: the smallest failing run that was found.
        before: the run before shrinking.
        runs: how many runs were tried.
        seconds: how long shrinking took.
        complete: False if a limit, Ctrl-C or pytest-timeout ended shrinking.
        repeats: False if the failure could not be repeated. Then nothing was shrunk: the test is not deterministic.
        interrupted: whether Ctrl-C ended shrinking, or the run that records the trace.
        timeout: the exception with which pytest-timeout ended shrinking, or None.
    """

    outcome: Outcome
    before: Outcome
    runs: int
    seconds: float
    complete: bool = True
    repeats: bool = True
    interrupted: bool = field(default=False)
    timeout: BaseException | None = None

    @property
    def _summary(self) -> str:
        """A sentence that says what shrinking did, or "" if it has finished without removing a fault or an operation."""
        stopper = "Ctrl-C" if self.timeout is None else "pytest-timeout"
        is_stopped = self.interrupted or self.timeout is not None
        if is_stopped and not self.runs:
            return f"Shrinking was stopped by {stopper} before it began."
        if not self.runs or (self.repeats and not len(self.before.schedule)):
            return ""
        if not self.repeats:
            return "The same faults did not make it fail again, so the test is not deterministic. Use --bloompy-twice to find the cause."
        effort = f"{counted(self.runs, 'run')} ({self.seconds:.2g} s)"
        counters = {"fault": fault_count, "operation": operation_count}
        sizes = [(noun, count(self.before), count(self.outcome)) for noun, count in counters.items()]
        if self.complete:
            gains = [f"{counted(old, noun)} to {new}" for noun, old, new in sizes if new < old]
            return f"Shrinking reduced {' and '.join(gains)} in {effort}." if gains else ""
        end = f"was stopped by {stopper}" if is_stopped else "reached its limit"
        left = " and ".join(f"{new} of {counted(old, noun)}" for noun, old, new in sizes if old)
        return f"Shrinking {end} after {effort}, with {left} left." if left else f"Shrinking {end} after {effort}."

    @fitted_to_stdout
    def __str__(self) -> str:
        return "\n".join(filter(None, (str(self.outcome), self._summary)))

    _repr_pretty_ = print_as_text

    def _repr_html_(self) -> str:
        return self.outcome._card(f"This is the run with seed {self.outcome.plan.seed}.", self._summary)


def shrink(test: Test, outcome: Outcome, *, runs: int = RUNS, time_limit_s: float = TIME_LIMIT_S) -> Shrunk:
    """Shrink a failing run, and return the smallest run that fails in the same way.

    The same way means the same class of error, and the same invariant, goal or line. Shrinking leaves out faults, delays and steps of the
    test. It also tries one fault instead of several, and earlier and rounder times. The test's random choices stay within their ranges,
    and the faults stay within the `Faults` of the run. A smaller run that the test skips counts as one that does not fail.

    Args:
        test: the test that failed.
        outcome: the failing run.
        runs: how many runs to try at most. Long runs end shrinking sooner, because it also counts their ticks and messages.
        time_limit_s: how many seconds to take at most. If this limit is reached, the result depends on the speed of your machine.
    """
    return shrink_within(test, outcome, runs, ShrinkBudget(time_limit_s))


def shrink_within(test: Test, outcome: Outcome, runs: int, budget: ShrinkBudget) -> Shrunk:
    """Shrink a failing run as `shrink` does, with a budget that several failures may share."""
    from bloompy.testing.fault_search.shrink_timeline import TimelineSimulation, has_cluster

    start = time.monotonic()
    attempts = Attempts(test, outcome, runs, budget)
    if has_cluster(outcome.sim) and fault_count(outcome) > FEW_FAULTS:
        attempts.simulation = TimelineSimulation  # The search from below needs the timeline of the best run.
    complete = False
    interrupted = False
    traced_best = None
    timeout = None
    try:
        with InterruptHold(is_atomic=False), keeping_failure():
            try:
                with attempts.progress:
                    if attempts.repeats():
                        _Shrinker(attempts).improve()
                complete = True
            except ShrinkLimitReached:
                pass
            except KeyboardInterrupt:
                interrupted = True
            traced_best = traced(test, outcome) if attempts.best is None else _replayed(test, attempts.best)
            stopping_point()
    except KeyboardInterrupt:  # A forced interrupt skips the trace, but keeps the result. The caller must learn of any interrupt.
        interrupted = True
    except BaseException as error:
        if not is_timeout(error):
            raise
        timeout = error
        if attempts.best is not None and weight(attempts.best) >= weight(outcome):
            traced_best = outcome  # No run may record a trace now, and the original may have one.
    shrunk = Shrunk(
        outcome=traced_best or attempts.best or outcome,
        before=outcome,
        runs=attempts.runs,
        seconds=time.monotonic() - start,
        complete=complete,
        repeats=attempts.best is not None or not complete,
        interrupted=interrupted,
    )
    return shrunk if timeout is None else stopped_by_timeout(shrunk, timeout)


def stopped_by_timeout(shrunk: Shrunk, timeout: BaseException) -> Shrunk:
    """Return the smallest failure so far, after pytest-timeout has fired. A decorator then fails its test with that.

    Any other caller might go on without a time limit, or even pass. So it gets the timeout itself, with the failure as a note.
    """
    if IS_DECORATOR_RUNNING.get():
        return evolve(shrunk, complete=False, timeout=timeout)
    note = f"It had already found a failure: {shrunk.outcome}\nIts replay token is {shrunk.outcome.word}"
    if note not in getattr(timeout, "__notes__", ()):
        timeout.add_note(note)
    raise timeout


@uninterrupted
def _replayed(test: Test, outcome: Outcome) -> Outcome:
    """Repeat the run of a draft from its schedule, with a trace. If it does not fail in the same way, return the old outcome."""
    repeated = run_once(test, evolve(outcome.plan, untraced=False))
    return repeated if repeated.kind == outcome.kind else outcome


class _Shrinker:
    """Shrinks a failure that has been repeated.

    Each *pass* proposes edited copies of the best run's draft. `Attempts` runs each copy, and keeps it if it is smaller and still fails.
    The passes use these terms:

    - A *fault* is a decision that changes the network or a node (`is_change`).
    - A *draw* is a random choice of the test. Its simplest value is 0.
    - An *operation* is a step of `sim.operations`.
    """

    def __init__(self, attempts: Attempts) -> None:
        self._attempts = attempts
        self._attempt = attempts.attempt
        self._limits = attempts.limits

    @property
    def _draft(self) -> Draft:
        return self._attempts.draft

    def improve(self) -> None:
        """Leave out as much as possible, and simplify the rest. The most useful passes come first, because a limit may end shrinking."""
        attempts = self._attempts
        operations = partial(leave_out_operations, attempts)
        removals = (self._leave_out_faults, self._merge_faults, self._keep_one_fault, operations, self._leave_out_pairs)
        # The whole workload has the best chance to fail without faults. The search from below makes this attempt itself.
        if attempts.simulation is DraftSimulation:
            self._attempt(self._draft.with_faults(()))
        bisect_workload(attempts)
        from_below = self._attempts_from_below()
        attempts.simulation = DraftSimulation
        self._add_faults(from_below)
        self._leave_out_kinds()
        self._add_faults(from_below)
        thin_out_workload(attempts)
        self._repeat(*removals, self._simplify_faults)
        self._search_at_random()
        self._repeat(self._move_faults_earlier, self._simplify_draws, self._simplify_faults, *removals)

    def _repeat(self, *passes: Callable[[], None]) -> None:
        """Apply some passes again and again, until they remove no more faults or operations."""
        previous_size = None
        while previous_size != (size := (len(self._draft.faults), len(self._draft.operations))):
            previous_size = size
            for run_pass in passes:
                run_pass()

    # -- the search from below

    def _attempts_from_below(self) -> Iterator[None]:
        """Return an iterator that makes one attempt for each item. It is empty unless the best run has a timeline."""
        from bloompy.testing.fault_search.shrink_from_below import SearchFromBelow
        from bloompy.testing.fault_search.shrink_timeline import TimelineSimulation

        best = self._attempts.best
        assert best is not None
        if not isinstance(best.sim, TimelineSimulation) or not best.sim.timeline.events:
            return iter(())
        return SearchFromBelow(self._draft, best.sim.timeline, self._limits, self._timeline_of).attempts()

    def _add_faults(self, search: Iterator[None]) -> None:
        """Search from below, if many faults are left. After a success with several faults, briefly look for one with fewer."""
        before = self._attempts.best
        if len(self._draft.faults) > FEW_FAULTS and any(self._attempts.best is not before for _ in islice(search, _ATTEMPTS_FROM_BELOW)):
            for _ in range(_ATTEMPTS_AFTER_SUCCESS):
                if len(self._draft.faults) > 1:
                    next(search, None)

    def _timeline_of(self, draft: Draft) -> RunTimeline | None:
        """Attempt a draft whose faults have exact points. Return its timeline, or None if it has not run."""
        from bloompy.testing.fault_search.shrink_timeline import TimelineSimulation

        self._attempts.check_limits()  # The search may propose many drafts in a row that do not run.
        if len(draft.faults) >= len(self._draft.faults) or not self._limits.allow(draft):
            return None
        outcome = self._attempts.outcome_of(draft.without_aims(), TimelineSimulation)
        return None if outcome is None else cast(TimelineSimulation, outcome.sim).timeline

    # -- passes that leave something out

    def _leave_out_kinds(self) -> None:
        """Try to leave out all faults, then all faults of each kind, and then all faults except those of one kind."""
        self._attempt(self._draft.with_faults(()))
        for kind in ORDER:
            self._attempt(self._draft.replacing(self._faults_of(kind)))
        # A failure often needs only one kind of fault.
        for kind in reversed(ORDER):
            self._attempt(self._draft.with_faults(self._faults_of(kind)))

    def _faults_of(self, kind: str) -> list[Fault]:
        return [fault for fault in self._draft.faults if fault.kind == kind]

    def _leave_out_faults(self) -> None:
        """Try to leave out some faults of each kind. The other faults keep their times, or else the numbers of their frames and ticks."""
        for kind in ORDER:
            for chunk in chunks(partial(self._faults_of, kind)):
                draft = self._draft.replacing(chunk)
                if not self._attempt(draft):
                    self._attempt(draft.without_aims())

    def _leave_out_pairs(self) -> None:
        """Try to leave out two faults at once, which can work even if neither can be left out alone. Stop at the first success."""
        if len(self._draft.faults) <= _MAX_FAULTS_FOR_PAIRS:
            any(self._attempt(self._draft.replacing(pair)) for pair in combinations(self._draft.faults, 2))

    def _merge_faults(self) -> None:
        """Try to replace several faults by one. Stop at the first success."""
        best = self._attempts.best
        assert best is not None
        any(map(self._attempt, merged_drafts(self._draft, best.sim.members, best.sim.now)))

    def _keep_one_fault(self) -> None:
        """Try each fault alone, also at earlier points, in a run without pauses. The others may only have made operations overlap."""
        if 1 < len(self._draft.faults) <= _MAX_FAULTS_FOR_PAIRS:
            hurried = self._draft.without_pauses().without_aims()
            singles = [single for fault in hurried.faults for single in (fault, *self._at_earlier_points(fault))]
            any(self._attempt(hurried.with_faults([single])) for single in singles)

    def _search_at_random(self) -> None:
        """Try random edits until many in a row have not helped. One fault and two operations are small enough."""
        random = Random(0)
        misses = 0
        while len(self._draft.faults) > 1 or len(self._draft.operations) > 2:
            if misses >= min(_MAX_MUTATIONS, _MUTATIONS_PER_PART * (len(self._draft.faults) + len(self._draft.operations))):
                return
            misses = 0 if self._attempt(mutated(self._draft, random)) else misses + 1

    # -- passes that simplify

    def _move_faults_earlier(self) -> None:
        """Try to move each fault to an earlier frame, tick or fsync. The operations after it may then be needless."""
        self._simplify_each_fault(self._at_earlier_points)

    def _at_earlier_points(self, fault: Fault) -> Iterator[Fault]:
        if is_numbered(fault.decision):
            own_number = point_number(fault.decision)
            occupied = {other.decision.at for other in self._faults_of(fault.kind)}
            for number in (*range(1, _EARLIEST_POINTS + 1), own_number // 2, own_number - 1):
                point = (*fault.decision.at[:-1], number)
                if 0 < number < own_number and point not in occupied:
                    yield Fault(evolve(fault.decision, at=point))

    def _simplify_faults(self) -> None:
        """Try simpler values for each fault, such as rounder times."""
        self._simplify_each_fault(self._with_simpler_values)

    def _with_simpler_values(self, fault: Fault) -> Iterator[Fault]:
        for value in candidates(fault.decision, self._attempts.original.plan.faults):
            if complexity(value) <= complexity(fault.decision.value):
                yield fault.with_value(value)

    def _simplify_each_fault(self, simpler_than: Callable[[Fault], Iterator[Fault]]) -> None:
        """Replace each fault by a simpler one for as long as that succeeds."""
        position = 0
        while position < len(faults := self._draft.faults):
            before = faults[:position]
            after = faults[position + 1 :]
            drafts = (self._draft.with_faults((*before, simpler, *after)) for simpler in simpler_than(faults[position]))
            if not any(map(self._attempt, filter(self._limits.allow, drafts))):
                position += 1

    def _simplify_draws(self) -> None:
        """Try to reset random choices of the test to 0, and to lower those that remain."""
        for chunk in chunks(self._nonzero_draws):
            self._attempt(self._draft.drawing(dict.fromkeys(chunk, 0)))
        if len(places := self._nonzero_draws()) <= _MAX_DRAWS_TO_LOWER:
            for place in places:
                self._lower_draw(place)

    def _nonzero_draws(self) -> list[DrawPlace]:
        return [place for place, draw in self._draft.draws.items() if draw.value]

    def _lower_draw(self, place: DrawPlace) -> None:
        """Search by bisection for the lowest value of a draw with which the run fails."""
        too_low = 0
        while place in self._draft.draws and (middle := (too_low + self._draft.draws[place].value) // 2) > too_low:
            if not self._attempt(self._draft.drawing({place: middle})):
                too_low = middle
