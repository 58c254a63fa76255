"""Choose the next fault set that blocks all known derivations, in a lineage-driven search.

Each run that passes adds one formula for each expected row. The formula says which messages and nodes the row depended on.
A *hypothesis* is a fault set that makes all known formulas of one row false. If the row has no other derivation, a run with these faults
will fail. Small hypotheses are tried first.

Fault set A "includes" fault set B if A has every fault of B. If B crashes a node, A may also crash that node earlier: see `is_harder`.
The search builds a hypothesis by adding faults to a *base*: a fault set under which the test expected the row.
Under some faults the test does not expect the row at all, for example because the row's node has crashed.
Such a fault set is called *spared*, and the search adds no faults to it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from attrs import define, evolve, field

from bloompy.engine.provenance.answers import Fact
from bloompy.sim.provenance import SimulationProvenance
from bloompy.testing.fault_search.lineage.derivations import LineageFormulaBuilder
from bloompy.testing.fault_search.lineage.fault_formulas import (
    CrashFault,
    FaultBounds,
    Faults,
    Formula,
    FormulaFactory,
    HittingSetEnumerator,
    MessageLeaf,
    NodeAliveLeaf,
    OmissionFault,
    is_harder,
)

type Goal = tuple[str, str, Any]
"""An expected row, as (node, collection, pattern). The pattern is a sorted tuple of (column position, value)."""

_MAX_HYPOTHESIS_SIZE = 64
"""The largest number of faults that a hypothesis adds to its base."""


@define
class _FaultSetCursor:
    """The progress of the search for the hypotheses of one row.

    Attributes:
        least: the smallest size at which there may be untried hypotheses. A new formula only rules hypotheses out, so smaller sizes need
            no second search.
        closed: whether there are no untried hypotheses of any size.
    """

    least: int = 1
    closed: bool = False


@define
class _RowLineage:
    """What the runs so far have shown about one expected row.

    Attributes:
        born: how many runs came before the first one that expected the row.
        formulas: one formula for each run that had the row.
        alive: the same formulas, but each also requires that the row's own node is up.
        spared: the fault sets of the runs in which the test did not expect the row. The search adds no faults to these sets.
        expected: the fault sets of the runs in which the test did expect the row.
        bases: the fault sets from which the search for hypotheses starts. The smallest sets in `expected` are bases.
            A larger set in `expected` is also a base if the search would stop at a spared set before reaching the larger set.
        searches: the cursor for `formulas`, and the cursor for `alive`.
    """

    born: int
    formulas: list[Formula] = field(factory=list)
    alive: list[Formula] = field(factory=list)
    spared: list[Faults] = field(factory=list)
    expected: list[Faults] = field(factory=list)
    bases: list[Faults] = field(factory=list)
    searches: tuple[_FaultSetCursor, _FaultSetCursor] = field(init=False)

    def __attrs_post_init__(self) -> None:
        self.reopen()

    def cursor(self, crash_own_node: bool) -> _FaultSetCursor:
        """Return the cursor for `alive` if the row's own node may crash, and otherwise the cursor for `formulas`."""
        return self.searches[1 if crash_own_node else 0]

    def reopen(self) -> None:
        """Reset both cursors, because there may be new hypotheses of any size."""
        self.searches = _FaultSetCursor(), _FaultSetCursor()

    def expect(self, faults: Faults) -> None:
        """Record that the test expected the row in a run with these faults."""
        self.expected.append(faults)
        self._add_unreachable_bases([faults])

    def spare(self, faults: Faults) -> None:
        """Record that the test did not expect the row in a run with these faults."""
        self.spared.append(faults)
        # The search adds no faults to a spared set. So it may no longer reach the larger sets in `expected`, which must then become bases.
        self._add_unreachable_bases([expected for expected in self.expected if expected not in self.bases and is_harder(expected, faults)])

    def _add_unreachable_bases(self, candidates: list[Faults]) -> None:
        """Add each candidate to `bases` if the search cannot reach it from any existing base.

        The search adds faults to a base, and stops at spared sets. So it cannot get from a base to a candidate if a spared set lies between
        the two.
        """
        for faults in candidates:
            included_spared = [spared for spared in self.spared if is_harder(faults, spared)]
            included_bases = [base for base in self.bases if is_harder(faults, base)]
            if all(any(is_harder(spared, base) for spared in included_spared) for base in included_bases):
                self.bases.append(faults)
                self.reopen()


class FaultHypotheses:
    """Learns from the runs that passed, and proposes the next fault set to try. Call `learn` and `next` in turn.

    Args:
        bounds: the limits for faults.
        max_steps: how many fault sets `next` may examine, in all calls together. The number of candidates can grow exponentially.

    Attributes:
        bounds: the limits for faults. `learn` adds the times at which nodes can crash.
        met_message: whether any expected row was derived from a message of another node.
    """

    def __init__(self, bounds: FaultBounds, max_steps: float) -> None:
        self.bounds = bounds
        self.met_message = False
        self._steps_left = max_steps
        self._formulas = FormulaFactory()
        self._lineages: dict[Goal, _RowLineage] = {}
        self._tried: set[Faults] = set()
        self._crash_times: dict[str, dict[float, None]] = {}  # by address, an ordered set of the times at which the node can crash

    @property
    def gave_up(self) -> bool:
        """Whether `next` has used up its steps. Then there may be untried hypotheses, although it returns None."""
        return not self._steps_left

    def learn(self, faults: Faults, cluster: SimulationProvenance, goals: Mapping[Goal, Fact]) -> None:
        """Learn from a run that passed.

        Args:
            faults: the faults of the run.
            cluster: the provenance of the run.
            goals: the rows that the test expected in this run, each with its fact. For every other known row, the run's fault set is
                recorded as spared.
        """
        earlier_runs = len(self._tried)
        self._tried.add(faults)
        self._learn_crash_times(cluster)
        builder = LineageFormulaBuilder(cluster, self._formulas, self.bounds)
        for goal, fact in goals.items():
            lineage = self._lineages.setdefault(goal, _RowLineage(earlier_runs))
            formula = builder.of(fact)
            lineage.formulas.append(formula)
            own_node_is_up = self._formulas.leaf(NodeAliveLeaf(fact.node, round(fact.time, 9)))
            lineage.alive.append(self._formulas.every([formula, own_node_is_up]))
            lineage.expect(faults)
        self.met_message |= builder.met_message
        for goal, lineage in self._lineages.items():
            if goal not in goals:
                lineage.spare(faults)

    def _learn_crash_times(self, cluster: SimulationProvenance) -> None:
        """Add the times of a run's ticks to the times at which nodes can crash. If any time is new, restart the search for every row."""
        for run in cluster.incarnations.values():
            for time in run.times if self.bounds.crashes else ():
                if time < self.bounds.end_s:
                    self._crash_times.setdefault(run.node, {})[round(time, 9)] = None
        points = {name: list(times) for name, times in self._crash_times.items()}
        if points != self.bounds.points:
            self.bounds = evolve(self.bounds, points=points)
            for lineage in self._lineages.values():
                lineage.reopen()

    def next(self) -> Faults | None:
        """Return the smallest hypothesis that has not been tried, or None if there is none or the steps are used up.

        The size of a hypothesis is the number of faults that it adds to its base.

        Crashes of a row's own node come last, because `expect` requires nothing of a node that is down.
        These crashes are still worth trying, because the test may then expect the row at another node.
        """
        faults = self._smallest(crash_own_node=False)
        if faults is None and self.bounds.crashes:
            return self._smallest(crash_own_node=True)
        return faults

    def _smallest(self, *, crash_own_node: bool) -> Faults | None:
        """Return the smallest untried hypothesis of any row, or None.

        With `crash_own_node`, the hypothesis may crash the node of that row.
        """
        for size in range(1, _MAX_HYPOTHESIS_SIZE + 1):
            open_rows = [lineage for lineage in self._lineages.values() if not lineage.cursor(crash_own_node).closed]
            if not open_rows or self.gave_up:
                return None
            # Start with the rows that were discovered last. The test expected these rows only after faults had changed the outcome.
            for lineage in sorted(open_rows, key=lambda lineage: -lineage.born):
                cursor = lineage.cursor(crash_own_node)
                if cursor.least <= size:
                    formulas = lineage.alive if crash_own_node else lineage.formulas
                    enumerator = HittingSetEnumerator(
                        formulas, self.bounds, lineage.spared, lineage.bases, lineage.expected, self._steps_left
                    )
                    untried = next((faults for faults in enumerator.of_size(size) if faults not in self._tried), None)
                    self._steps_left = enumerator.steps_left
                    if untried is not None:
                        return untried
                    cursor.least = size + 1
                    cursor.closed = not enumerator.cut_short
        return None

    def weight(self) -> Callable[[Faults], tuple[int, int]]:
        """Return a function that ranks fault sets for the proof of the search. Lower ranks are tried first.

        The rank is (number of faults that affect no known derivation, number of all faults).
        """
        leaves = {leaf for lineage in self._lineages.values() for formula in lineage.alive for leaf in formula.leaves}
        losses = {OmissionFault(leaf.source, leaf.target, leaf.time) for leaf in leaves if isinstance(leaf, MessageLeaf)}
        nodes = {leaf.node for leaf in leaves if isinstance(leaf, NodeAliveLeaf)}

        def weight(faults: Faults) -> tuple[int, int]:
            unrelated = sum(fault.node not in nodes if isinstance(fault, CrashFault) else fault not in losses for fault in faults)
            return unrelated, len(faults)

        return weight
