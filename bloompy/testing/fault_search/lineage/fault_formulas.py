"""Boolean formulas over faults, and the search for fault sets that make these formulas false.

A formula says which messages and nodes a test's expected result depends on.

A `Formula` is made of AND and OR over two kinds of leaves: "this message arrives", and "this node is still up at this time".
Formulas are monotone: they are true without faults, and a further fault can never make a false formula true again.

A *proof* is a set of leaves that is enough to make a formula true. A fault *cuts* a proof if it makes one of these leaves false.
A fault set makes a formula false if it cuts every proof, so it is a *hitting set* of the proofs. `HittingSetEnumerator` finds these sets:
it takes a proof that is still intact, and tries each fault that cuts this proof.

Source: Reiter, "A theory of diagnosis from first principles", AIJ 1987. Proofs are computed on demand, as in Alvaro et al. 2015.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import combinations

from attrs import field, frozen

from bloompy.base.human_readable_text import time_text
from bloompy.sim.schedule import nth


@frozen
class OmissionFault:
    """A fault that loses all messages that one node sends to another at one virtual time."""

    source: str
    target: str
    time: float

    def __str__(self) -> str:
        return f"messages from {self.source} to {self.target} at {time_text(self.time)} are lost"


@frozen
class CrashFault:
    """A fault that crashes a node for good, after the node has finished its work at one virtual time.

    Attributes:
        round: how many times the node had already become idle at this virtual time. It is usually 0.
            It is higher if the test gives an idle node more work without advancing the clock, for example after `settle`.
    """

    node: str
    time: float
    round: int = 0

    def __str__(self) -> str:
        again = f", when it has no work left for the {nth(self.round + 1)} time" if self.round else ""
        return f"{self.node} crashes after {time_text(self.time)}{again}"


type Fault = OmissionFault | CrashFault
type Faults = frozenset[Fault]
"""A fault set. This is not the class `bloompy.sim.Faults`, which has the rates of random faults."""

type Links = frozenset[tuple[str, str]]
"""Some links, each as (sender, receiver)."""


@frozen
class Outage:
    """The loss of all messages that are sent on some links from `start_s` on, and before `end_s`.

    In a run, an outage turns into one `OmissionFault` for each time at which a link is used.
    """

    links: Links
    start_s: float
    end_s: float

    def covers(self, loss: OmissionFault) -> bool:
        """Return whether this loss is part of the outage."""
        return (loss.source, loss.target) in self.links and self.start_s <= loss.time < self.end_s


type FaultPlan = frozenset[Fault | Outage]
"""The faults for a run. Unlike a fault set, a plan with outages still fits if other faults change the times of the messages."""


def crashed_nodes(faults: Faults) -> set[str]:
    """Return the addresses of the nodes that crash."""
    return {fault.node for fault in faults if isinstance(fault, CrashFault)}


def in_order(faults: Iterable[Fault]) -> list[Fault]:
    """Sort faults by time. A crash comes after the losses of the same time, because the node first finishes its work."""
    return sorted(faults, key=lambda fault: (fault.time, isinstance(fault, CrashFault), str(fault)))


@frozen
class MessageLeaf:
    """A leaf of a formula: the messages that `source` sends to `target` at this time must arrive."""

    source: str
    target: str
    time: float

    def holds(self, faults: Faults) -> bool:
        """Return whether the messages still arrive under these faults."""
        return OmissionFault(self.source, self.target, self.time) not in faults


@frozen
class NodeAliveLeaf:
    """A leaf of a formula: the node must still be up at this time."""

    node: str
    time: float

    def holds(self, faults: Faults) -> bool:
        """Return whether the node is still up under these faults. A crash at the same time is harmless: it comes after the node's work."""
        return not any(isinstance(fault, CrashFault) and fault.node == self.node and fault.time < self.time for fault in faults)


type Leaf = MessageLeaf | NodeAliveLeaf


class Formula:
    """A leaf, or the AND or OR of other formulas. Create formulas with `FormulaFactory`, so that equal ones are the same object.

    Args:
        every: True for AND, and False for OR. An AND without parts is true, and an OR without parts is false.
        parts: the operands.
        leaf: the leaf, if this formula is one.
    """

    def __init__(self, every: bool, parts: tuple[Formula, ...] = (), leaf: Leaf | None = None) -> None:
        self.every = every
        self.parts = parts
        self.leaf = leaf
        self._proofs: dict[Faults, frozenset[Leaf] | None] = {}  # the cached results of `proof`

    @cached_property
    def order(self) -> tuple[Formula, ...]:
        """This formula and all its subformulas, each once, in post-order: every part comes before the formulas that contain it."""
        ordered: dict[int, Formula] = {}
        stack: list[tuple[Formula, bool]] = [(self, False)]
        while stack:
            formula, parts_are_done = stack.pop()
            if parts_are_done:
                ordered[id(formula)] = formula
            elif id(formula) not in ordered:
                stack.append((formula, True))
                stack += [(part, False) for part in formula.parts if id(part) not in ordered]
        return tuple(ordered.values())

    @cached_property
    def _relevant(self) -> frozenset[Fault | str]:
        """The faults that can affect this formula: an `OmissionFault` for each message, and the address of each node that must be up."""
        return frozenset(
            OmissionFault(leaf.source, leaf.target, leaf.time) if isinstance(leaf, MessageLeaf) else leaf.node for leaf in self.leaves
        )

    def proof(self, faults: Faults) -> frozenset[Leaf] | None:
        """Return the leaves of a small proof that is intact under these faults. Return None if the formula is false under them.

        The result is cached. The cache key has only the faults that can affect the formula. A cache miss costs O(size of the formula · size
        of a proof).
        """
        relevant = self._relevant
        relevant_faults = frozenset([fault for fault in faults if (fault.node if isinstance(fault, CrashFault) else fault) in relevant])
        if relevant_faults not in self._proofs:
            self._proofs[relevant_faults] = self._compute_proof(relevant_faults)
        return self._proofs[relevant_faults]

    def _compute_proof(self, faults: Faults) -> frozenset[Leaf] | None:
        """Compute a proof bottom-up, with one proof for each subformula."""
        proofs: dict[int, frozenset[Leaf] | None] = {}
        for formula in self.order:
            proofs[id(formula)] = _proof_from_parts(formula, proofs, faults)
        return proofs[id(self)]

    @property
    def leaves(self) -> tuple[Leaf, ...]:
        """All leaves in this formula."""
        return tuple(formula.leaf for formula in self.order if formula.leaf is not None)


def _proof_from_parts(formula: Formula, proofs: Mapping[int, frozenset[Leaf] | None], faults: Faults) -> frozenset[Leaf] | None:
    """Return a proof of a formula under these faults, or None if the formula is false.

    `proofs` has the proofs of the formula's parts, by `id`.

    An AND needs the proofs of all its parts. An OR takes the smallest proof of any part.
    """
    if formula.leaf is not None:
        return frozenset([formula.leaf]) if formula.leaf.holds(faults) else None
    part_proofs = [proofs[id(part)] for part in formula.parts]
    if formula.every:
        leaves: set[Leaf] = set()
        for proof in part_proofs:
            if proof is None:
                return None
            leaves |= proof
        return frozenset(leaves)
    return min((proof for proof in part_proofs if proof is not None), key=len, default=None)


class FormulaFactory:
    """Creates formulas and simplifies them. Equal formulas become the same object (hash-consing), so they share their cached proofs.

    Attributes:
        true, false: the two constant formulas.
    """

    def __init__(self) -> None:
        self._interned: dict[object, Formula] = {}
        self.true = Formula(True)
        self.false = Formula(False)

    def leaf(self, leaf: Leaf) -> Formula:
        """Return the formula that consists of one leaf."""
        return self._interned.setdefault(leaf, Formula(True, (), leaf))

    def every(self, parts: Iterable[Formula]) -> Formula:
        """Return the AND of the parts."""
        return self._combine(True, parts)

    def some(self, parts: Iterable[Formula]) -> Formula:
        """Return the OR of the parts."""
        return self._combine(False, parts)

    def _combine(self, every: bool, parts: Iterable[Formula]) -> Formula:
        """Return the AND (if `every`) or the OR of the parts. Flatten nested formulas of the same kind; drop constants and duplicates."""
        neutral, absorbing = (self.true, self.false) if every else (self.false, self.true)
        flat: dict[int, Formula] = {}
        for part in parts:
            if part is absorbing:
                return absorbing
            is_same_kind = part.leaf is None and part.every == every
            inner = part.parts if is_same_kind else (part,)
            flat.update((id(operand), operand) for operand in inner if operand is not neutral)
        operands = _drop_implied_leaves(list(flat.values())) if every else list(flat.values())
        if len(operands) < 2:
            return operands[0] if operands else neutral
        key = every, frozenset(map(id, operands))
        return self._interned.setdefault(key, Formula(every, tuple(operands)))


def _drop_implied_leaves(parts: list[Formula]) -> list[Formula]:
    """Keep only the latest `NodeAliveLeaf` of each node among the parts of an AND.

    A crashed node never restarts, so the latest leaf implies the earlier ones.
    """
    latest: dict[str, float] = {}
    for part in parts:
        leaf = part.leaf
        if isinstance(leaf, NodeAliveLeaf):
            latest[leaf.node] = max(leaf.time, latest.get(leaf.node, leaf.time))
    return [part for part in parts if not isinstance(part.leaf, NodeAliveLeaf) or part.leaf.time == latest[part.leaf.node]]


@frozen
class FaultBounds:
    """The limits for the faults of a search.

    Attributes:
        end_s: all faults happen before this time. Alvaro et al. call it the "end of finite failures".
        crashes: how many nodes may crash.
        omissions: whether messages may be lost.
        points: for each address, the virtual times at which the node may crash, right after it finishes its work.
    """

    end_s: float
    crashes: int
    omissions: bool
    points: Mapping[str, Sequence[float]] = field(factory=dict)

    def cuttable(self, leaf: Leaf) -> bool:
        """Return whether the bounds allow a kind of fault that could make this leaf false."""
        if isinstance(leaf, MessageLeaf):
            return self.omissions and leaf.time < self.end_s
        return self.crashes > 0

    def cuts(self, leaf: Leaf, faults: Faults) -> Iterator[Fault]:
        """Yield each fault that makes the leaf false, if the bounds allow adding it to `faults`. Later crashes come first."""
        if isinstance(leaf, MessageLeaf):
            if self.cuttable(leaf):
                yield OmissionFault(leaf.source, leaf.target, leaf.time)
            return
        crashed = crashed_nodes(faults)
        if leaf.node not in crashed and len(crashed) < self.crashes:
            for time in sorted(self.points.get(leaf.node, ()), reverse=True):
                if time < leaf.time and time < self.end_s:
                    yield CrashFault(leaf.node, time)


class HittingSetEnumerator:
    """Enumerates the fault sets that make all of the given formulas false.

    The *result* is a row that the test expects. Under some faults, the test does not expect the result at all, for example because the
    client has crashed. The arguments `spared`, `bases` and `expected` keep the search away from such fault sets.
    One fault set *includes* another if it has all the other set's faults. A crash also includes any later crash of the same node.

    Args:
        formulas: one formula for each earlier run that had the result. It says which messages and nodes the result depended on.
        bounds: the limits for faults.
        spared: fault sets under which the test did not expect the result. The search skips every set that includes one of them.
        bases: the fault sets from which the search starts. It only adds faults to them.
        expected: fault sets under which the test did expect the result. They are exceptions to `spared`: a larger expected set overrules a
            smaller spared set.
        max_steps: how many fault sets to examine at most. After that, `of_size` yields nothing more.

    Attributes:
        steps_left: how many more fault sets may be examined.
        cut_short: whether the last call of `of_size` hit its limit, so that a larger size could find more.
    """

    def __init__(
        self,
        formulas: Sequence[Formula],
        bounds: FaultBounds,
        spared: Iterable[Faults] = (),
        bases: Iterable[Faults] = (frozenset(),),
        expected: Iterable[Faults] = (),
        max_steps: float = math.inf,
    ) -> None:
        self.formulas = formulas
        self.bounds = bounds
        self.spared = list(spared)
        self.bases = list(bases)
        self.expected = list(expected)
        self.steps_left = max_steps
        self.cut_short = False
        self._seen: set[Faults] = set()

    def of_size(self, size: int) -> Iterator[Faults]:
        """Yield the fault sets that add at most `size` faults to a base, in a fixed order. Each added fault cuts an intact proof."""
        self._seen.clear()
        self.cut_short = False
        for base in self.bases:
            yield from self._search(base, size)

    def _is_spared(self, faults: Faults) -> bool:
        """Return whether the test probably does not expect the result under these faults.

        Consider only the spared sets and expected sets that `faults` includes. A spared set overrules an expected set if it includes the
        expected set. The answer is True if there is at least one spared set, and every expected set is overruled.
        """
        included_spared = [spared for spared in self.spared if is_harder(faults, spared)]
        if not included_spared:
            return False
        included_expected = (expected for expected in self.expected if is_harder(faults, expected))
        return all(any(is_harder(spared, expected) for spared in included_spared) for expected in included_expected)

    def _search(self, faults: Faults, budget: int) -> Iterator[Faults]:
        """Yield the fault sets that make all formulas false, searching depth-first. Each set adds at most `budget` faults to `faults`."""
        if faults in self._seen or not self.steps_left:
            return
        self._seen.add(faults)
        self.steps_left -= 1
        if self._is_spared(faults):
            return
        proof = next((proof for formula in self.formulas if (proof := formula.proof(faults)) is not None), None)
        if proof is None:
            yield faults
            return
        cuts = [cut for leaf in sorted(proof, key=_late_first) for cut in self.bounds.cuts(leaf, faults)]
        if budget == 0:
            self.cut_short = self.cut_short or bool(cuts)
            return
        for cut in dict.fromkeys(cuts):
            yield from self._search(faults | {cut}, budget - 1)


def latest_cuts(formula: Formula, faults: Faults, bounds: FaultBounds) -> list[Faults]:
    """Return fault sets that make a formula false, and begin as late as possible. The set that begins last is first in the list.

    There is at most one set for each choice of the nodes that may crash. No set has a needless fault.

    Args:
        formula: the formula of a row in one run.
        faults: the faults of that run. Their crashes count towards the limit.
        bounds: the limits for faults.
    """
    leaves = formula.leaves
    losses = [loss for leaf in leaves if isinstance(leaf, MessageLeaf) for loss in bounds.cuts(leaf, faults)]
    crashed = crashed_nodes(faults)
    nodes = sorted({leaf.node for leaf in leaves if isinstance(leaf, NodeAliveLeaf)} - crashed)
    cuts: dict[Faults, None] = {}
    for victims in combinations(nodes, min(len(nodes), bounds.crashes - len(crashed))):
        crashes = [CrashFault(node, time) for node in victims for time in bounds.points.get(node, ())]
        if cut := _latest_cut(formula, in_order([*losses, *crashes])):
            cuts[cut] = None
    return sorted(cuts, key=lambda cut: sorted(fault.time for fault in cut), reverse=True)


def _latest_cut(formula: Formula, candidates: list[Fault]) -> Faults | None:
    """Choose faults that make a formula false, and prefer those at the end of the list. Return None if even all of them are too few."""
    if formula.proof(frozenset(candidates)) is not None:
        return None
    cut: Faults = frozenset()

    def survives_faults_after(position: int) -> bool:
        return formula.proof(cut.union(candidates[position + 1 :])) is not None

    while formula.proof(cut) is not None:
        # Formulas are monotone. So bisection finds the first candidate that the later ones cannot replace.
        needed = bisect_left(range(len(candidates)), True, key=survives_faults_after)
        cut |= {candidates[needed]}
        candidates = candidates[needed + 1 :]
    return cut


def is_harder(faults: Faults, other: Faults) -> bool:
    """Return whether `faults` includes every fault of `other`. A crash also counts as included if the same node crashes earlier."""
    crash_times = {fault.node: fault.time for fault in faults if isinstance(fault, CrashFault)}
    return all(crash_times.get(fault.node, math.inf) <= fault.time if isinstance(fault, CrashFault) else fault in faults for fault in other)


def _late_first(leaf: Leaf) -> tuple[float, str]:
    """Return a sort key that puts late leaves first. A late fault is the most promising, because it leaves no time for a retry."""
    return -leaf.time, str(leaf)
