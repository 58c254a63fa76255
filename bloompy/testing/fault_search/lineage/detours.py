"""Search for failures that need a *detour*: some faults change how the result is reached, and further faults break that new way.

In Kafka 0.8, lost heartbeats shrink the set of replicas in sync. The leader then acknowledges an entry that it alone has, and crashes.
The derivations of the entry do not lead to this failure. The heartbeats are not needed for the entry, so no hypothesis loses them.
Faults that keep the entry from a follower also prevent the acknowledgement, and then the test expects nothing.

So this search builds on runs. A *base* is a run that passed, and did something new. The search adds two kinds of faults to a base:

- A *cut* (`cuts.py`) blocks the derivations that an expected row has in this very run. It is as late as possible, so that the
  test still has its reason to expect the row. If the row arrives in another way, the search cuts that way too.
- A *provocation* is an outage or a crash (`provocations.py`). If the program reacts (`reactions.py`), the run becomes a
  base.

A cut after which the test no longer expects the row is a *near miss*. It becomes a base too, because a provocation may bring the
expectation back. So the search can find the two halves of a failure in either order.

Cuts and provocations take turns, so that neither can use up the runs. Each possible run has a cost, and the cheapest of its kind is next.
The costs only order the runs: this search proves nothing, and each failure that it reports has happened in a run.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable, Generator, Hashable, Iterator, Mapping
from functools import cached_property, partial
from itertools import count
from random import Random

from attrs import define, evolve, field, frozen

from bloompy.engine.provenance.answers import Fact
from bloompy.runtime.recording.trace_events import Event
from bloompy.sim.provenance import SimulationProvenance
from bloompy.testing.fault_search.lineage.cuts import Cut
from bloompy.testing.fault_search.lineage.derivations import LineageFormulaBuilder
from bloompy.testing.fault_search.lineage.fault_formulas import CrashFault, FaultBounds, FaultPlan, Faults, FormulaFactory, Outage
from bloompy.testing.fault_search.lineage.hypotheses import Goal
from bloompy.testing.fault_search.lineage.provocations import Provocation, Target, provocations, tick_times
from bloompy.testing.fault_search.lineage.reactions import Action, Behavior, behavior_of, reactions

# A new base costs as much as the base that it came from, times one of these factors.
_FIRST_REACTION = 2.0  # the program has done something that it did in no other run
_KNOWN_REACTION = 4.0  # it has reacted, but other runs had each of its actions too
_NEAR_MISS = 3.0
_NO_REACTION = 20.0  # the faults have only delayed or prevented actions
_NOTHING_EXPECTED = 2.0  # a further factor, if the test expects nothing after a provocation

# A cut costs as much as its base or as the cut before it, times one of these factors.
_FURTHER_CUT = 1.2  # it blocks the way that the row took after another cut
_EARLIER_CUT = 8.0  # there is a later cut for the same row, with the crash of another node

_CROWDING = 0.25
"""Each reaction to a base makes the next bases that come from it dearer by this share, but not their first cuts.

Otherwise, if nearly every outage causes a reaction, the many new bases would leave their parent no runs.
"""

_PER_SURVIVAL = 0.5
"""A cut gets dearer by this share for each other base in which the row has survived it. So new ways to a row are cut first."""

_PER_ROW = 0.3
"""The cuts of each further row of a run are dearer by this share, so that a test with many rows still gets to other bases."""

_PER_PROVOCATION = 0.1
"""Each provocation of a base makes the next one dearer by this share."""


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

    @cached_property
    def behavior(self) -> Behavior:
        """What the nodes did, and what the test expected."""
        return behavior_of(self.events, self.cluster.program_of, self.goals)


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
        reacting_children: how many of these provocations made the program react.
        is_novel: whether this run was the first with one of its reactions, or only adds a cut or failover to such a run.
    """

    plan: FaultPlan
    cost: float
    behavior: Behavior
    goals: frozenset[Goal]
    untried: dict[Target, Iterator[Provocation]]
    tries: Counter[Target] = field(factory=Counter)
    reacting_children: int = 0
    is_novel: bool = False


type _Step = Generator[FaultPlan, PassedRun]
"""A part of the search. It yields the plan of each run that it wants, and receives the report about that run."""


class _StepQueue:
    """Steps, ordered by their costs. Of two steps with the same cost, the older one comes first."""

    def __init__(self) -> None:
        self._heap: list[tuple[float, int, Callable[[], _Step]]] = []
        self._numbers = count()

    def __bool__(self) -> bool:
        return bool(self._heap)

    def push(self, cost: float, step: Callable[[], _Step]) -> None:
        heapq.heappush(self._heap, (cost, next(self._numbers), step))

    def pop(self) -> Callable[[], _Step]:
        _, _, step = heapq.heappop(self._heap)
        return step


class DetourSearch:
    """Proposes runs, and learns from them. Use the generator `plans`.

    Args:
        bounds: the limits for faults.
        seed: decides the order of provocations that are equally promising.
    """

    def __init__(self, bounds: FaultBounds, seed: int) -> None:
        self._bounds = bounds
        self._random = Random(seed)
        self._cuts = _StepQueue()
        self._provocations = _StepQueue()
        self._survivals: Counter[tuple[Goal, FaultPlan]] = Counter()  # in how many bases each row has survived each cut
        self._tried: set[FaultPlan] = set()
        self._faultless: Behavior = {}
        self._known_actions: dict[bool, set[Action]] = {False: set(), True: set()}  # by whether the test expected anything
        self._behavior_counts: Counter[Hashable] = Counter()  # how many runs had the same actions, and the same reactions among them
        self._tries: Counter[Target] = Counter()  # how many provocations hit each target
        self._successes: Counter[Target] = Counter()  # how many of these led to a reaction and a new behavior
        self._provoked_bases: list[_Base] = []  # the bases that came from a provocation
        self._failovers: dict[str, CrashFault] = {}  # by node, its latest crash after which the test expected a further row

    def plans(self) -> _Step:
        """Yield the plan of each run to make. If the run passes, send its report. The generator ends when nothing is left to try."""
        plan: FaultPlan = frozenset()
        run = yield plan
        self._faultless = run.behavior
        self._known_actions[True].update(self._faultless)
        self._count_behavior(self._faultless)
        base = self._add_base(plan, 1.0, run)
        self._add_first_cuts(base, base.cost, run, list(run.goals))
        while self._cuts or self._provocations:
            for queue in (self._cuts, self._provocations):
                runs_before = len(self._tried)
                while queue and len(self._tried) == runs_before:
                    yield from queue.pop()()

    def _is_untried(self, plan: FaultPlan) -> bool:
        """Return whether a plan has not been run yet, and record that it will be."""
        is_untried = plan not in self._tried
        self._tried.add(plan)
        return is_untried

    def _bounds_in(self, run: PassedRun) -> FaultBounds:
        """Return the limits for faults, with the times at which the nodes of a run can crash."""
        return evolve(self._bounds, points=tick_times(run.events, self._bounds.end_s))

    # -- bases

    def _add_base(self, plan: FaultPlan, cost: float, run: PassedRun) -> _Base:
        untried = provocations(run.events, run.faults, self._bounds_in(run), self._random)
        base = _Base(plan, cost, run.behavior, frozenset(run.goals), untried)
        self._provocations.push(cost, partial(self._provoke, base))
        return base

    def _count_behavior(self, behavior: Behavior) -> int:
        """Record the behavior of a run. Return how many runs have had it so far, if we ignore how long actions were delayed."""
        key = frozenset(behavior), reactions(behavior, self._faultless)
        self._behavior_counts[key] += 1
        return self._behavior_counts[key]

    def _reaction_factor(self, parent: _Base, run: PassedRun) -> float:
        """Return the factor for the cost of a run that adds faults to `parent`."""
        known = self._known_actions[bool(run.goals)]
        new_or_early = reactions(run.behavior, parent.behavior)
        if not new_or_early <= known:
            return _FIRST_REACTION
        return _KNOWN_REACTION if new_or_early else _NO_REACTION

    # -- provocations

    def _provoke(self, base: _Base) -> _Step:
        """Run a base with its next provocation."""
        if not base.untried:
            return
        target = min(base.untried, key=lambda target: (base.tries[target] + 1) ** 2 / self._success_rate(target))
        provocation = next(base.untried[target], None)
        if provocation is None:
            del base.untried[target]
        else:
            base.tries[target] += 1
        self._provocations.push(base.cost * (1 + base.tries.total() * _PER_PROVOCATION), partial(self._provoke, base))
        if provocation is not None:
            yield from self._try_provocation(base, target, provocation)

    def _try_provocation(self, parent: _Base, target: Target, provocation: Provocation) -> _Step:
        """Run a base with a provocation. Keep the run as a base if anything has changed."""
        plan = parent.plan | {provocation}
        if not self._is_untried(plan):
            return
        run = yield plan
        self._tries[target] += 1
        if run.behavior == parent.behavior:
            return
        factor = self._reaction_factor(parent, run)
        # Cuts record no actions, and the runs that expect nothing are kept apart. They would use up the novelty of an action in vain.
        self._known_actions[bool(run.goals)].update(run.behavior)
        repetitions = self._count_behavior(run.behavior)
        cost = parent.cost * factor * repetitions**2 * (1.0 if run.goals else _NOTHING_EXPECTED)
        base = self._add_base(plan, cost * (1 + parent.reacting_children * _CROWDING), run)
        base.is_novel = factor == _FIRST_REACTION
        parent.reacting_children += factor != _NO_REACTION
        self._add_first_cuts(base, cost, run, list(run.goals))
        self._provoked_bases.append(base)
        for crash in self._failovers.values():
            self._add_failover(base, crash)
        if isinstance(provocation, CrashFault) and not parent.goals.issuperset(run.goals):
            self._learn_failover(provocation)
        if factor != _NO_REACTION and repetitions == 1:
            self._successes[target] += 1
            if isinstance(provocation, Outage):
                self._add_false_alarm(parent, base, provocation)

    def _add_false_alarm(self, parent: _Base, base: _Base, outage: Outage) -> None:
        """Queue an outage once more, but end it as soon as the program has reacted.

        While the outage lasts, it may keep the result away altogether, or make the program repeat what a cut has blocked.
        """
        times = (base.behavior[action] for action in reactions(base.behavior, parent.behavior))
        reacted_s = min((time for time in times if time > outage.start_s), default=outage.end_s)
        if reacted_s < outage.end_s:
            shorter = evolve(outage, end_s=reacted_s)
            self._provocations.push(parent.cost * _FIRST_REACTION, partial(self._try_provocation, parent, outage.links, shorter))

    def _success_rate(self, target: Target) -> float:
        """Estimate how often a provocation of this target leads to something new, in any base. The estimate starts at one half."""
        return (self._successes[target] + 1) / (self._tries[target] + 2)

    # -- cuts

    def _add_first_cuts(self, base: _Base, cost: float, run: PassedRun, goals: list[Goal]) -> None:
        """Queue the cuts of some rows that the test expected in the run of a base."""
        empty_cut = Cut(run.faults, self._bounds)
        for number, goal in enumerate(goals):
            self._add_next_cuts(base, cost * (1 + number * _PER_ROW), run, goal, empty_cut)

    def _add_next_cuts(self, base: _Base, cost: float, run: PassedRun, goal: Goal, survived: Cut) -> None:
        """Queue the successors of a cut that a row has survived. `run` is the run of the base with that cut."""
        bounds = self._bounds_in(run)
        formula = LineageFormulaBuilder(run.cluster, FormulaFactory(), bounds).of(run.goals[goal]())
        for rank, cut in enumerate(survived.successors(formula, bounds.points)):
            cut_cost = cost * (_EARLIER_CUT if rank else 1.0)
            self._cuts.push(cut_cost, partial(self._try_cut, base, cut_cost, goal, cut))

    def _try_cut(self, base: _Base, cost: float, goal: Goal, cut: Cut, counted_survivals: int = 0) -> _Step:
        """Run a base with a cut. If the row survives, queue the next cuts.

        If the row has survived this cut in other bases since it was queued, only queue it again at a higher cost. A novel base is exempt,
        because the test may expect the row there for a new reason.
        """
        survivals = self._survivals[goal, cut.plan]
        if survivals > counted_survivals and not base.is_novel:
            self._cuts.push(cost * (1 + survivals * _PER_SURVIVAL), partial(self._try_cut, base, cost, goal, cut, survivals))
            return
        plan = base.plan | cut.plan
        if not self._is_untried(plan):
            return
        run = yield plan
        factor = self._reaction_factor(base, run)
        if goal in run.goals:
            self._survivals[goal, cut.plan] += 1
            self._add_next_cuts(base, cost * _FURTHER_CUT, run, goal, cut)
        else:
            factor = min(factor, _NEAR_MISS)
        self._follow_new_goals(base, cost, factor, plan, run)

    # -- failovers: crashes after which the test expects further rows, such as those of a new leader

    def _learn_failover(self, crash: CrashFault) -> None:
        """Add a failover to all bases so far, unless a later crash of the same node is known."""
        known = self._failovers.get(crash.node)
        if known is None or known.time < crash.time:
            self._failovers[crash.node] = crash
            for base in self._provoked_bases:
                self._add_failover(base, crash)

    def _add_failover(self, base: _Base, crash: CrashFault) -> None:
        may_crash = crash.node in base.untried
        if base.goals and may_crash:
            self._cuts.push(base.cost * _FURTHER_CUT, partial(self._try_failover, base, crash))

    def _try_failover(self, base: _Base, crash: CrashFault) -> _Step:
        plan = base.plan | {crash}
        if self._is_untried(plan):
            run = yield plan
            self._follow_new_goals(base, base.cost, self._reaction_factor(base, run), plan, run)

    def _follow_new_goals(self, parent: _Base, cost: float, factor: float, plan: FaultPlan, run: PassedRun) -> None:
        """Keep the run of a cut or failover as a base. If the test now expects further rows, cut them at once, however dull the run is."""
        base = self._add_base(plan, cost * factor * self._count_behavior(run.behavior) ** 2, run)
        base.is_novel = parent.is_novel
        self._add_first_cuts(base, cost * _FURTHER_CUT, run, [goal for goal in run.goals if goal not in parent.goals])
