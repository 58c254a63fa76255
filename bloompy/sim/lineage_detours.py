"""Search for failures that need a *detour*: some faults change how the result is reached, and further faults break that new way.

In Kafka 0.8, lost heartbeats shrink the set of replicas in sync. The leader then acknowledges an entry that it alone has, and crashes.
The derivations of the entry do not lead to this failure. The heartbeats are not needed for the entry, so no hypothesis loses them.
Faults that keep the entry from a follower also prevent the acknowledgement, and then the test expects nothing.

So this search builds on runs. A *base* is a run that passed, and did something new. The search adds two kinds of faults to a base:

- A *cut* blocks the derivations that an expected row has in this very run. It is as late as possible, so that the reason why the test
  expects the row survives. If the row arrives in another way, the search cuts that way too.
- A *provocation* is an outage or a crash (`lineage_provocations.py`). If the program reacts (`lineage_reactions.py`), the run becomes a
  base.

A cut after which the test no longer expects the row is a *near miss*. It becomes a base too, because a provocation may bring the
expectation back. So the search can find the two halves of a failure in either order.

Each possible run has a cost, and the cheapest is next. A base with twice the cost gets half as many runs. The costs only order the runs:
this search proves nothing, and each failure that it reports has happened in a run.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Generator, Hashable, Iterator, Mapping
from functools import partial
from itertools import count
from random import Random
from typing import TypeAlias

from attrs import define, evolve, field, frozen

from bloompy.engine.provenance.answers import Fact
from bloompy.sim.events import Event
from bloompy.sim.fault_formulas import (
    CrashFault,
    FaultBounds,
    FaultPlan,
    Faults,
    FormulaFactory,
    OmissionFault,
    Outage,
    latest_cuts,
)
from bloompy.sim.lineage_formulas import LineageFormulaBuilder
from bloompy.sim.lineage_hypotheses import Goal
from bloompy.sim.lineage_provocations import Provocation, Target, provocations, tick_times
from bloompy.sim.lineage_reactions import Action, Behavior, behavior_of, reactions
from bloompy.sim.provenance import SimulationProvenance

# A new base costs as much as the base that it came from, times one of these factors.
_FIRST_REACTION = 2.0  # the program has done something that it did in no other run
_KNOWN_REACTION = 4.0  # it has reacted, but other runs had each of its actions too
_NEAR_MISS = 3.0
_NO_REACTION = 12.0  # the faults have only delayed or prevented actions
_NOTHING_EXPECTED = 2.0  # a further factor, if the test expects nothing after a provocation

# A cut costs as much as its base or as the cut before it, times one of these factors.
_FURTHER_CUT = 1.2  # it blocks the way that the row took after another cut
_EARLIER_CUT = 8.0  # there is a later cut for the same row, with the crash of another node

_CUTS_FIRST = 3
"""The first provocation of a base costs this many times as much as the base, so that the cuts come before it."""


@frozen
class PassedRun:
    """What the caller reports about a run that passed.

    Attributes:
        faults: the faults that happened.
        events: the trace.
        cluster: the provenance.
        goals: the rows that the test expected, each with a function that returns its fact. That function replays the node, which is slow.
    """

    faults: Faults
    events: list[Event]
    cluster: SimulationProvenance
    goals: Mapping[Goal, Callable[[], Fact]]


@define
class _Base:
    """A run to which the search adds faults.

    Attributes:
        plan: the faults of the run.
        cost: the lower it is, the more runs the base gets.
        behavior: what the nodes did in the run.
        goals: the rows that the test expected.
        untried: the provocations that have not been added yet, by their target.
        tries: how many provocations were added, by their target.
    """

    plan: FaultPlan
    cost: float
    behavior: Behavior
    goals: frozenset[Goal]
    untried: dict[Target, Iterator[Provocation]]
    tries: Counter[Target] = field(factory=Counter)


_Step: TypeAlias = Generator[FaultPlan, PassedRun, None]
"""A part of the search. It yields the plan of each run that it wants, and receives the report about that run."""


class DetourSearch:
    """Proposes runs, and learns from them. Use the generator `plans`.

    Args:
        bounds: the limits for faults.
        seed: decides the order of provocations that are equally promising.
    """

    def __init__(self, bounds: FaultBounds, seed: int) -> None:
        self._bounds = bounds
        self._random = Random(seed)
        self._steps: list[tuple[float, int, Callable[[], _Step]]] = []  # a heap of (cost, sequence number, step)
        self._numbers = count()
        self._tried: set[FaultPlan] = set()
        self._faultless: Behavior = {}
        self._known_actions: dict[bool, set[Action]] = {False: set(), True: set()}  # by whether the test expected anything
        self._behavior_counts: Counter[Hashable] = Counter()  # how many runs had the same actions, and the same reactions among them
        self._tries: Counter[Target] = Counter()  # how many provocations hit each target
        self._successes: Counter[Target] = Counter()  # how many of these led to a reaction and a new behavior
        self._failovers: dict[str, CrashFault] = {}  # by node, its latest crash after which the test expected a further row

    def plans(self) -> _Step:
        """Yield the plan of each run to make. If the run passes, send its report. The generator ends when nothing is left to try."""
        plan: FaultPlan = frozenset()
        run = yield plan
        self._faultless = behavior_of(run.events, run.goals)
        self._known_actions[True].update(self._faultless)
        self._count_behavior(self._faultless)
        base = self._add_base(plan, 1.0, self._faultless, run)
        self._add_cuts(base, base.cost, run, list(run.goals))
        while self._steps:
            _, _, step = heapq.heappop(self._steps)
            yield from step()

    def _push(self, cost: float, step: Callable[[], _Step]) -> None:
        heapq.heappush(self._steps, (cost, next(self._numbers), step))

    def _is_untried(self, plan: FaultPlan) -> bool:
        """Return whether a plan has not been run yet, and record that it will be."""
        is_untried = plan not in self._tried
        self._tried.add(plan)
        return is_untried

    def _bounds_in(self, run: PassedRun) -> FaultBounds:
        """Return the limits for faults, with the times at which the nodes of a run can crash."""
        return evolve(self._bounds, points=tick_times(run.events, self._bounds.end_s))

    # -- bases

    def _add_base(self, plan: FaultPlan, cost: float, behavior: Behavior, run: PassedRun) -> _Base:
        untried = provocations(run.events, run.faults, self._bounds_in(run), self._random)
        base = _Base(plan, cost, behavior, frozenset(run.goals), untried)
        self._push(cost * _CUTS_FIRST, partial(self._provoke, base))
        return base

    def _count_behavior(self, behavior: Behavior) -> int:
        """Record the behavior of a run. Return how many runs have had it so far, if we ignore how long actions were delayed."""
        key = frozenset(behavior), reactions(behavior, self._faultless)
        self._behavior_counts[key] += 1
        return self._behavior_counts[key]

    def _reaction_factor(self, parent: _Base, behavior: Behavior, run: PassedRun) -> float:
        """Return the factor for the cost of a run that adds faults to `parent`, and record the run's actions."""
        # Keep the runs that expect nothing apart. Otherwise they would use up the novelty of an action before it can do harm.
        known = self._known_actions[bool(run.goals)]
        new_or_early = reactions(behavior, parent.behavior)
        is_first = not new_or_early <= known
        known.update(behavior)
        if is_first:
            return _FIRST_REACTION
        return _KNOWN_REACTION if new_or_early else _NO_REACTION

    # -- provocations

    def _provoke(self, base: _Base) -> _Step:
        """Run a base with its next provocation. Keep the run as a base if anything has changed."""
        if not base.untried:
            return
        target = min(base.untried, key=lambda target: (base.tries[target] + 1) ** 2 / self._success_rate(target))
        provocation = next(base.untried[target], None)
        if provocation is None:
            del base.untried[target]
        else:
            base.tries[target] += 1
        self._push(base.cost * (_CUTS_FIRST + base.tries.total()), partial(self._provoke, base))
        if provocation is None or not self._is_untried(plan := base.plan | {provocation}):
            return
        run = yield plan
        self._tries[target] += 1
        behavior = behavior_of(run.events, run.goals)
        if behavior == base.behavior:
            return
        factor = self._reaction_factor(base, behavior, run)
        repetitions = self._count_behavior(behavior)
        if factor != _NO_REACTION and repetitions == 1:
            self._successes[target] += 1
        if isinstance(provocation, CrashFault) and not base.goals.issuperset(run.goals):
            known = self._failovers.get(provocation.node, provocation)
            self._failovers[provocation.node] = max(known, provocation, key=lambda crash: crash.time)
        cost = base.cost * factor * repetitions**2 * (1.0 if run.goals else _NOTHING_EXPECTED)
        new_base = self._add_base(plan, cost, behavior, run)
        self._add_cuts(new_base, cost, run, list(run.goals))
        if run.goals:
            self._push(cost * _FURTHER_CUT, partial(self._fail_over, new_base))

    def _success_rate(self, target: Target) -> float:
        """Estimate how often a provocation of this target leads to something new, in any base. The estimate starts at one half."""
        return (self._successes[target] + 1) / (self._tries[target] + 2)

    # -- cuts

    def _add_cuts(self, base: _Base, cost: float, run: PassedRun, goals: list[Goal]) -> None:
        """Queue the latest cuts of some rows that the test expected in the run of a base."""
        bounds = self._bounds_in(run)
        builder = LineageFormulaBuilder(run.cluster, FormulaFactory(), bounds)
        for number, goal in enumerate(goals):
            cut_cost = cost * (1 + number / _CUTS_FIRST)
            for rank, cut in enumerate(latest_cuts(builder.of(run.goals[goal]()), run.faults, bounds)):
                plan = base.plan | self._against_retries(cut, base.plan)
                self._push(cut_cost * (_EARLIER_CUT if rank else 1.0), partial(self._cut, base, cut_cost, plan, goal))

    def _against_retries(self, cut: Faults, plan: FaultPlan) -> FaultPlan:
        """Extend each loss of a cut to the end of the faults, if its link had a loss before. Otherwise each retry would take a run."""
        lossy_links = {(fault.source, fault.target) for fault in plan if isinstance(fault, OmissionFault)}
        return frozenset(
            Outage(frozenset([(fault.source, fault.target)]), fault.time, self._bounds.end_s)
            if isinstance(fault, OmissionFault) and (fault.source, fault.target) in lossy_links
            else fault
            for fault in cut
        )

    def _fail_over(self, base: _Base) -> _Step:
        """Queue the crashes that made the test expect further rows in other runs, such as the rows of a new leader."""
        for node, crash in self._failovers.items():
            if node in base.untried:
                self._push(base.cost * _FURTHER_CUT, partial(self._cut, base, base.cost, base.plan | {crash}, None))
        yield from ()

    def _cut(self, parent: _Base, cost: float, plan: FaultPlan, goal: Goal | None) -> _Step:
        """Run a plan that adds a cut of `goal` to `parent`. Then cut that row again if it is still there, and all newly expected rows."""
        if not self._is_untried(plan):
            return
        run = yield plan
        behavior = behavior_of(run.events, run.goals)
        factor = self._reaction_factor(parent, behavior, run)
        if goal is not None and goal not in run.goals:
            factor = min(factor, _NEAR_MISS)
        base = self._add_base(plan, cost * factor * self._count_behavior(behavior) ** 2, behavior, run)
        self._add_cuts(base, cost * _FURTHER_CUT, run, [other for other in run.goals if other == goal or other not in parent.goals])
