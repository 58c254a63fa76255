"""Make a failing run smaller, so that it is easier to understand.

The smaller run has fewer faults, fewer steps of the test and simpler random choices, but fails in the same way.

This is delta debugging (Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", TSE 2002) on the decisions of
the run's schedule. Each decision is named by its place in the run, such as "the 3rd frame from a to b". So leaving out one
decision does not change the others.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import combinations
from typing import Any, TypeAlias

from attrs import evolve, field, frozen

from bloompy.base.human_readable_text import counted
from bloompy.base.notebook_cells import print_as_text
from bloompy.base.progress_line import ProgressLine
from bloompy.errors import NoProgress
from bloompy.search.running import Outcome, Test, run_once, traced
from bloompy.search.shrink_candidates import candidates, complexity
from bloompy.sim.schedule import Decision, Schedule, is_change

ORDER = ("link", "delay", "duplicate", "corrupt", "skew", "drift", "jump", "pause", "rot", "disk", "drop", "partition", "crash")
"""The order in which shrinking tries to leave out kinds of faults and choices."""

RUNS = 2_000
"""How many runs shrinking makes at most, by default."""

TIME_LIMIT_S = 30.0
"""How many seconds shrinking takes at most, by default."""

_MAX_FAULTS_FOR_PAIRS = 10
"""If a run has at most this many faults, shrinking also tries to leave them out in pairs."""

_EARLIEST_POINTS = 3
"""Shrinking tries to move a fault to the 1st, 2nd, … frame, tick or fsync, up to this number."""

_SMALL_OVERHANG_S = 0.01
"""In a shrunk run, a pause or a delay may continue for this long after the test has ended the faults.

It may continue for longer only if a fault of the original run did so too.
"""

# The size of a failing run. The function `weight` explains the five numbers.
Weight: TypeAlias = "tuple[int, int, int, float, int]"


@frozen(kw_only=True, eq=False)
class Shrunk:
    """The result of `shrink`.

    Attributes:
        outcome: the smallest failing run that was found.
        before: the run before shrinking.
        runs: how many runs were tried.
        seconds: how long shrinking took.
        complete: False if a limit or Ctrl-C ended shrinking.
        repeats: False if the failure could not be repeated. Then nothing was shrunk: the test is not deterministic.
        interrupted: whether Ctrl-C ended shrinking, or the run that records the trace.
    """

    outcome: Outcome
    before: Outcome
    runs: int
    seconds: float
    complete: bool = True
    repeats: bool = True
    interrupted: bool = field(default=False)

    @property
    def _summary(self) -> str:
        """A sentence that says what shrinking did, or "" if there was nothing to shrink."""
        if not self.runs or (self.repeats and not len(self.before.schedule)):
            return ""
        if not self.repeats:
            return "it did not fail again with the same faults: the test is not deterministic (try --bloompy-twice)"
        if self.complete:
            unfinished = ""
        elif self.interrupted:
            unfinished = " (stopped by Ctrl-C)"
        else:
            unfinished = " (not finished)"
        faults = f"{counted(fault_count(self.before), 'fault')} to {fault_count(self.outcome)}"
        return f"shrunk from {faults} in {counted(self.runs, 'run')}, {self.seconds:.2g} s{unfinished}"

    def __str__(self) -> str:
        return "; ".join(filter(None, (str(self.outcome), self._summary)))

    _repr_pretty_ = print_as_text

    def _repr_html_(self) -> str:
        return self.outcome._card(f"the run with seed {self.outcome.plan.seed}", self._summary)


def fault_count(outcome: Outcome) -> int:
    """Return how many decisions of a run change the network or a node. The test's own choices do not count."""
    return sum(map(is_change, outcome.schedule.decisions))


class _ShrinkLimitReached(Exception):
    """Shrinking has used up its runs or its time."""


def shrink(test: Test, outcome: Outcome, *, runs: int = RUNS, time_limit_s: float = TIME_LIMIT_S) -> Shrunk:
    """Shrink a failing run, and return the smallest run that fails in the same way.

    The same way means the same class of error, and the same invariant, goal or line. Shrinking leaves out faults, delays and steps of the
    test. It also tries one partition instead of many lost messages, and earlier and rounder times. While more than three faults are left,
    it tries other seeds too.

    Args:
        test: the test that failed.
        outcome: the failing run.
        runs: how many runs to try at most.
        time_limit_s: how many seconds to take at most.
    """
    start = time.monotonic()
    shrinker = _Shrinker(test, outcome, runs, start + time_limit_s)
    complete = False
    interrupted = False
    try:
        with shrinker.progress:
            if shrinker.repeats():
                shrinker.improve()
        complete = True
    except _ShrinkLimitReached:
        pass
    except KeyboardInterrupt:
        interrupted = True
    best = shrinker.best or outcome
    try:
        best = traced(test, best)
    except KeyboardInterrupt:  # This skips the trace, but keeps the result. The caller must still learn that the user wants to stop.
        interrupted = True
    return Shrunk(
        outcome=best,
        before=outcome,
        runs=shrinker.runs,
        seconds=time.monotonic() - start,
        complete=complete,
        repeats=shrinker.best is not None or not complete,
        interrupted=interrupted,
    )


def _at_earliest_points(decision: Decision) -> Iterator[Decision]:
    """Yield copies of a fault that are moved to the first few frames, ticks or fsyncs. No copy is later than the original.

    If the fault's `at` does not end in the number of a frame, tick or fsync, yield the fault unchanged.
    """
    own_number = decision.at[-1] if len(decision.at) > 1 else None
    if not isinstance(own_number, int):
        yield decision
        return
    for number in range(1, min(own_number, _EARLIEST_POINTS) + 1):
        yield evolve(decision, at=(*decision.at[:-1], number))


class _Shrinker:
    """Shrinks one failing run. Call `repeats` first, and call `improve` only if the failure repeats.

    Each *pass* proposes edited copies of the best schedule. `_attempt` runs each copy, and keeps it if it is smaller and still fails.
    The passes use these terms:

    - A *fault* is a decision that changes the network or a node (`is_change`).
    - A *draw* is a random choice of the test. If its decision is removed, the choice is 0.
    - An *operation* is a step of `sim.operations`. A "skip" decision leaves it out.
    - The *point* of a decision is its `at`, such as `(sender, receiver, frame number)`. Kind and point together identify a decision.

    Attributes:
        best: the smallest failing run so far, or None until the failure has been repeated.
        runs: the number of runs so far.
        progress: the line that shows how far shrinking has come. The caller enters it.
    """

    def __init__(self, test: Test, outcome: Outcome, max_runs: int, deadline: float) -> None:
        self._test = test
        self._original = outcome
        self._max_runs = max_runs
        self._deadline = deadline
        # `trace=False` means the same as the default: runs keep no trace unless the test reads it.
        options = {name: value for name, value in outcome.plan.options.items() if name != "trace" or value}
        # The schedule has all faults and delays, so the attempts need neither random faults nor a random order.
        self._plan = evolve(outcome.plan, faults=None, order="latency", options=options, untraced="trace" not in options)
        self._tried_schedules: set[str] = set()
        self.best: Outcome | None = None
        self.runs = 0
        self.progress = ProgressLine("shrinking a failing run", self._status)

    def _status(self) -> str:
        return f"{counted(self.runs, 'run')}, {counted(fault_count(self.best or self._original), 'fault')} left"

    @property
    def _decisions(self) -> tuple[Decision, ...]:
        """The decisions of the best run. They change with each successful attempt, even in the middle of a pass."""
        assert self.best is not None
        return self.best.schedule.decisions

    def repeats(self) -> bool:
        """Replay the original schedule, and return whether it fails in the same way. If so, this run becomes `best`."""
        return self._attempt(self._original.schedule.decisions)

    def improve(self) -> None:
        """Apply all passes again and again, until none of them makes the run smaller."""
        passes: Sequence[Callable[[], None]] = (
            self._leave_out_kinds,
            self._leave_out_faults,
            self._leave_out_operations,
            self._leave_out_draws,
            self._replace_drops_by_partition,
            self._leave_out_pairs,
            self._move_faults_earlier,
            self._keep_one_operation,
            self._simplify_values,
        )
        previous_weight: Weight | None = None
        while previous_weight != (current_weight := self._best_weight()):
            previous_weight = current_weight
            for run_pass in passes:
                run_pass()

    # -- passes

    def _leave_out_kinds(self) -> None:
        """Try to leave out all faults, then all faults of each kind, and then all faults except those of one kind."""
        self._attempt(decision for decision in self._decisions if not is_change(decision))
        for kind in ORDER:
            self._attempt(decision for decision in self._decisions if decision.kind != kind)
        # A failure often needs only one kind of fault.
        for kind in reversed(ORDER):
            self._attempt(decision for decision in self._decisions if decision.kind == kind or not is_change(decision))

    def _leave_out_faults(self) -> None:
        """Try to leave out some faults of each kind."""
        for kind in ORDER:
            self._leave_out_chunks(lambda decision, kind=kind: decision.kind == kind)  # type: ignore[misc]

    def _leave_out_draws(self) -> None:
        """Try to reset some random choices of the test to 0."""
        self._leave_out_chunks(lambda decision: decision.kind == "draw")

    def _leave_out_chunks(self, is_candidate: Callable[[Decision], bool]) -> None:
        """Try to leave out chunks of the decisions that `is_candidate` accepts.

        At first, a chunk is half of these decisions. The size is then halved repeatedly, down to one decision.
        The latest chunk is tried first.
        """
        size = (sum(map(is_candidate, self._decisions)) + 1) // 2
        while size:
            end = sum(map(is_candidate, self._decisions))
            while end > 0:
                # A successful attempt changes the decisions, and may remove more than the chunk. So we list them again each time.
                removable = [decision for decision in self._decisions if is_candidate(decision)]
                end = min(end, len(removable))
                chunk = {(decision.kind, decision.at) for decision in removable[max(end - size, 0) : end]}
                self._attempt(decision for decision in self._decisions if (decision.kind, decision.at) not in chunk)
                end -= size
            size //= 2

    def _leave_out_operations(self) -> None:
        """Try to skip chunks of the test's operations, which are numbered from 1.

        At first, a chunk is half of the operations. The size is then halved repeatedly, down to one operation.
        The latest chunk is tried first.
        """
        assert self.best is not None
        total = self.best.sim.operation_count
        size = (total + 1) // 2
        while size:
            for end in range(total, 0, -size):
                skipped = {decision.at for decision in self._decisions if decision.kind == "skip"}
                new_points = [(number,) for number in range(max(end - size, 0) + 1, end + 1) if (number,) not in skipped]
                if new_points:
                    self._attempt((*self._decisions, *(Decision("skip", point, True) for point in new_points)))
            size //= 2

    def _replace_drops_by_partition(self) -> None:
        """Try to replace several lost frames by one partition that loses these frames."""
        for drops in _drop_groups(decision for decision in self._decisions if decision.kind == "drop"):
            replaced = {(drop.kind, drop.at) for drop in drops}
            other_decisions = [decision for decision in self._decisions if (decision.kind, decision.at) not in replaced]
            for partition in self._partitions_covering(drops):
                if self._attempt((*other_decisions, partition)):
                    break

    def _partitions_covering(self, drops: Sequence[Decision]) -> Iterator[Decision]:
        """Yield partitions that could replace these drops, the narrowest first.

        The value of a partition is `[start, end or None, one side, the other side, whether it is one-way]`.
        """
        assert self.best is not None
        # The point of a drop is `(sender, receiver, frame number)`. Only the trace knows when that frame was sent.
        points = {drop.at for drop in drops}
        events = traced(self._test, self.best).sim.trace.events
        times = [event.time for event in events if event.kind == "send" and event.frame_point in points]
        if not times:
            return
        start = min(times)
        end = round(max(times) + 1e-6, 6)
        senders = sorted({str(drop.at[0]) for drop in drops})
        receivers = sorted({str(drop.at[1]) for drop in drops})
        # The point of a partition is a number that no other partition has.
        last_number = max((int(decision.at[0]) for decision in self._decisions if decision.kind == "partition"), default=-1)
        point = (last_number + 1,)
        # First try to separate the senders from the receivers. That needs two disjoint sides.
        if not set(senders) & set(receivers):
            for until in (end, None):
                yield Decision("partition", point, [start, until, senders, receivers, True])
                yield Decision("partition", point, [start, until, senders, receivers, False])
        # If all frames have the same sender or the same receiver, try to isolate each of the nodes involved.
        if len(senders) == 1 or len(receivers) == 1:
            for node in sorted({*senders, *receivers}):
                others = sorted(set(self.best.sim.members) - {node})
                yield Decision("partition", point, [start, end, [node], others, False])

    def _move_faults_earlier(self) -> None:
        """Try to move each fault to an earlier frame, tick or fsync.

        A later pass may then leave out the operations that the fault no longer needs.
        """
        for fault in self._decisions:
            if is_change(fault) and len(fault.at) > 1 and isinstance(own_number := fault.at[-1], int):
                occupied = {other.at for other in self._decisions if other.kind == fault.kind}
                # We try the first few numbers, and then the number just before the fault's own.
                numbers = (*range(1, min(own_number, _EARLIEST_POINTS + 1)), own_number - 1)
                earlier_points = [(*fault.at[:-1], number) for number in numbers if number > 0]
                for point in earlier_points:
                    if point not in occupied and self._replace(fault, evolve(fault, at=point)):
                        break

    def _keep_one_operation(self) -> None:
        """Try to skip all operations but one.

        This pass runs only if at most one fault remains. It also moves that fault to one of the first frames, ticks or fsyncs.

        Some operations may matter only because of how points are numbered. Suppose that the fault hits the 5th frame, and earlier
        operations send the first four. Those operations can be skipped only if the fault moves to the 1st frame.
        These attempts also reset all random choices of the test.
        """
        assert self.best is not None
        total = self.best.sim.operation_count
        skipped = {decision.at[0] for decision in self._decisions if decision.kind == "skip"}
        remaining = [number for number in range(1, total + 1) if number not in skipped]
        faults = [decision for decision in self._decisions if is_change(decision)]
        if len(remaining) < 2 or len(faults) > 1:
            return
        # Each variant is a list with the moved fault. Without a fault, the only variant is the empty list.
        variants = [[moved] for fault in faults for moved in _at_earliest_points(fault)] or [[]]
        for operation in reversed(remaining):
            skips = [Decision("skip", (number,), True) for number in range(1, total + 1) if number != operation]
            if any(self._attempt((*skips, *variant)) for variant in variants):
                return

    def _simplify_values(self) -> None:
        """Try simpler values for each decision: rounder times, shorter faults and smaller draws."""
        visited: set[tuple[str, Any]] = set()
        # A successful attempt changes the decisions, so we cannot loop over a fixed list. Each round looks up the next unvisited decision.
        while (decision := next((other for other in self._decisions if (other.kind, other.at) not in visited), None)) is not None:
            visited.add((decision.kind, decision.at))
            best_value = decision.value
            for value in candidates(decision, self._original.plan.faults):
                if complexity(value) <= complexity(best_value) and self._replace(decision, evolve(decision, value=value)):
                    best_value = value

    def _leave_out_pairs(self) -> None:
        """Try to leave out two faults at once, which can work even if neither can be left out alone. Stop at the first success."""
        faults = [decision for decision in self._decisions if is_change(decision)]
        if len(faults) <= _MAX_FAULTS_FOR_PAIRS:
            for pair in combinations(faults, 2):
                removed = {(fault.kind, fault.at) for fault in pair}
                if self._attempt(decision for decision in self._decisions if (decision.kind, decision.at) not in removed):
                    return

    # -- attempts

    def _replace(self, old: Decision, new: Decision) -> bool:
        """Try the best schedule with one decision replaced. Return whether this run became the best run."""
        return self._attempt(new if (decision.kind, decision.at) == (old.kind, old.at) else decision for decision in self._decisions)

    def _attempt(self, decisions: Iterable[Decision]) -> bool:
        """Run the test with these decisions. If the run fails in the same way and is smaller, make it the best run and return True.

        Raises:
            _ShrinkLimitReached: the runs or the time are used up.
        """
        schedule = Schedule(tuple(decisions))
        key = schedule.encode()
        if key in self._tried_schedules:
            return False
        self._tried_schedules.add(key)
        if self.runs >= self._max_runs or time.monotonic() > self._deadline:
            raise _ShrinkLimitReached
        self.progress.update()
        self.runs += 1
        outcome = run_once(self._test, evolve(self._plan, schedule=schedule))
        is_same_failure = outcome.kind == self._original.kind and not self._fails_by_overhang(outcome)
        if not is_same_failure or (self.best is not None and weight(outcome) >= self._best_weight()):
            outcome.sim.close()
            return False
        self.best = outcome
        # If the test has read its trace, later attempts keep a trace from the start, and need not run twice.
        self._plan = evolve(self._plan, untraced=outcome.plan.untraced)
        # `outcome.schedule` omits the decisions that the run never reached. It would give the same run, so mark it as tried too.
        self._tried_schedules.add(outcome.schedule.encode())
        return True

    def _fails_by_overhang(self, outcome: Outcome) -> bool:
        """Return whether a run may have missed its goal only because a pause or a delay now ends later than in the original run.

        The *overhang* of a run is how long its pauses and delays continue after the test has ended the faults.
        """
        return isinstance(outcome.error, NoProgress) and outcome.sim.overhang_s > max(self._original.sim.overhang_s, _SMALL_OVERHANG_S)

    def _best_weight(self) -> Weight:
        assert self.best is not None
        return weight(self.best)


def weight(outcome: Outcome) -> Weight:
    """Return the size of a failing run, as a tuple. Tuples compare from the left, so the first number counts most.

    The five numbers are: faults, steps of the test, random choices, how hard the values are to read, and the length of the run.
    """
    decisions = outcome.schedule.decisions
    counts = Counter("change" if is_change(decision) else decision.kind for decision in decisions)
    # The number of a fault's frame, tick or fsync adds a little to the score, so that an earlier fault counts as simpler.
    difficulty = sum(complexity(decision.value) + _point_number(decision) / 100 for decision in decisions if decision.kind != "skip")
    operations = outcome.sim.operation_count - counts["skip"]
    return counts["change"], operations, counts["draw"], difficulty, outcome.length


def _point_number(decision: Decision) -> int:
    """Return the number of the frame, tick or fsync at which a fault happens. Return 0 for a decision without such a number."""
    return decision.at[-1] if is_change(decision) and len(decision.at) > 1 and isinstance(decision.at[-1], int) else 0


def _drop_groups(drops: Iterable[Decision]) -> Iterator[list[Decision]]:
    """Yield groups of at least two drops that one partition might replace. The point of a drop is `(sender, receiver, frame number)`."""
    all_drops = list(drops)
    groupings: list[Callable[[Decision], Any]] = [
        lambda drop: 0,  # All drops together.
        lambda drop: drop.at[0],  # By sender.
        lambda drop: drop.at[1],  # By receiver.
        lambda drop: drop.at[:2],  # By link.
    ]
    for group_key in groupings:
        for key in dict.fromkeys(map(group_key, all_drops)):
            members = [drop for drop in all_drops if group_key(drop) == key]
            if len(members) > 1:
                yield members
