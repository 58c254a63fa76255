"""Symmetry reduction (Ip and Dill, 1996): states that differ only in the names of interchangeable nodes count as one state.

The search gives such states the same value, their *canonical form* (`search/canonical_forms.py`). This module says how a renaming changes
the parts of a state. If there are few renamings, the search tries them all, and takes the least result. Otherwise it sorts:

1. It gives each interchangeable node a *signature*: all facts that mention the node, with the names of interchangeable nodes blanked out.
   Renaming moves the signatures between the nodes, but does not change them.
2. Often no fact mentions two interchangeable nodes. The sorted signatures then describe the state completely, up to renaming.
3. Otherwise it renames the nodes in the order of their signatures. Only nodes with equal signatures need to be tried in several orders.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from itertools import groupby, pairwise, permutations, product
from math import factorial, prod
from typing import NamedTuple

from attrs import evolve

from bloompy.base.memo_dict import Memo
from bloompy.errors import UsageError
from bloompy.testing.model_checker.checks.state_reader import ReadSet
from bloompy.testing.model_checker.reductions.node_permutations import NodePermutation, check_preserves_model
from bloompy.testing.model_checker.reductions.state_facts import MAX_CACHED_PARTS, Fact, Part, StateFacts
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

MAX_PERMUTATIONS = 5_040
"""The most renamings that are tried for one state. That allows seven nodes with equal signatures."""

FEW_PERMUTATIONS = 24
"""Trying up to this many renamings is quicker than sorting, and numpy can do it."""

type Order = tuple[int, ...]
"""The numbers of all interchangeable nodes, group after group. As a renaming, it gives the first node the first name, and so on."""


class _Blank(NamedTuple):
    """Stands for the name of an interchangeable node in a signature. `is_self` says whether this is the node whose signature it is."""

    group: int
    is_self: bool
    marker: type = NodePermutation  # No row contains this class, so a blank never equals a user's tuple.


class Signatures(NamedTuple):
    """The contribution of some facts to the signatures. Each different blanked fact counts as a power of two.

    Attributes:
        sums: for each interchangeable node, group after group, the sum of the facts that mention it. The last item is the sum of the facts
            that mention no such node.
        links_nodes: whether a fact mentions several interchangeable nodes.
        hides_names: whether such a node's name may be inside a value that cannot be renamed.
    """

    sums: tuple[int, ...]
    links_nodes: bool
    hides_names: bool


class Symmetry:
    """The renamings of a model's interchangeable nodes.

    Attributes:
        all_permutations: all renamings, beginning with the one that changes nothing. None if there are more than `FEW_PERMUTATIONS`.
        facts: the facts of the states.
        images: for each part, the number of what each of `all_permutations` makes of it. A part that hides a name has only the first.

    Raises:
        UsageError: the nodes are not interchangeable, because their classes, inputs or faults differ.
    """

    def __init__(self, space: StateSpace) -> None:
        model = space.model
        self._groups = model.groups
        self._nodes: Order = tuple(node for group in model.groups for node in group)
        self._addresses = [model.members[node].address for node in self._nodes]
        self._permutations: Memo[Order, NodePermutation] = Memo(
            lambda order: NodePermutation(model, dict(zip(order, self._nodes, strict=True)))
        )
        # Every renaming is a sequence of swaps of neighbours. So it is enough to check these swaps.
        self._swaps = [_swapped(self._nodes, first, second) for group in model.groups for first, second in pairwise(group)]
        for swap in self._swaps:
            check_preserves_model(model, self._permutations[swap])
        self.all_permutations: list[NodePermutation] | None = None
        if prod(factorial(len(group)) for group in model.groups) <= FEW_PERMUTATIONS:
            self.all_permutations = [self._permutations[order] for order in _orders(map(permutations, model.groups))]
        groups_by_address = {model.members[node].address: number for number, group in enumerate(model.groups) for node in group}
        self._blanks = [
            {other: _Blank(group, other == address) for other, group in groups_by_address.items()} for address in self._addresses
        ]
        self.facts = StateFacts(space, self._addresses)
        self._part_numbers: Memo[Hashable, int] = Memo(lambda fact_numbers: len(self._part_numbers))
        self._fact_bits: Memo[int, int] = Memo(lambda fact_number: 1 << len(self._fact_bits))
        self._fact_images: Memo[Fact, list[int]] = Memo(self._images_of_fact)
        self._fact_signatures: Memo[Fact, list[int]] = Memo(self._signatures_of_fact)
        self._renamed_parts: Memo[tuple[Order, Part], int] = Memo(self._renamed_part, MAX_CACHED_PARTS)
        self.images: Memo[Part, list[int]] = Memo(self._images_of_part, MAX_CACHED_PARTS)

    def starts_alike(self, states: Sequence[State]) -> bool:
        """Return whether every renaming turns each initial state into an initial state."""
        all_parts = list(map(self.facts.parts_of, states))
        initial = {self._renamed(parts, self._nodes) for parts in all_parts}
        return all(self._renamed(parts, swap) in initial for parts in all_parts for swap in self._swaps)

    def widened(self, reads: ReadSet) -> ReadSet:
        """Return a read set in which whatever was read of one interchangeable node counts as read of all the others, too."""
        peers = {node: group for group in self._groups for node in group}
        collections = {(peer, name) for node, name in reads.collections for peer in peers.get(node, [node])}
        return evolve(reads, collections=collections, clocks={peer for node in reads.clocks for peer in peers.get(node, [node])})

    # -- all renamings

    def _images_of_fact(self, fact: Fact) -> list[int]:
        assert self.all_permutations is not None
        tried = self.all_permutations[:1] if fact.hides_names else self.all_permutations
        return [self.facts.number_after(fact, permutation.new_addresses) for permutation in tried]

    def _images_of_part(self, part: Part) -> list[int]:
        assert self.all_permutations is not None
        fact_images = [self._fact_images[fact] for fact in self.facts.of_part[part]] or [[-1] * len(self.all_permutations)]
        # `zip` ends with the shortest list, so one fact that hides a name leaves only the first image.
        return [self._part_numbers[tuple(sorted(numbers))] for numbers in zip(*fact_images, strict=False)]

    # -- sorting

    def signatures_of(self, parts: Iterable[Part]) -> Signatures:
        """Return the contribution of some parts to the signatures."""
        facts = [fact for part in parts for fact in self.facts.of_part[part]]
        sums = tuple(map(sum, zip([0] * (len(self._nodes) + 1), *map(self._fact_signatures.__getitem__, facts), strict=True)))
        return Signatures(sums, any(len(fact.mentioned) > 1 for fact in facts), any(fact.hides_names for fact in facts))

    def _signatures_of_fact(self, fact: Fact) -> list[int]:
        """Return the contribution of one fact to `Signatures.sums`."""
        by_node = [
            self._fact_bits[self.facts.number_after(fact, blanks)] if address in fact.mentioned else 0
            for address, blanks in zip(self._addresses, self._blanks, strict=True)
        ]
        return [*by_node, 0 if fact.mentioned else self._fact_bits[self.facts.number_after(fact, {})]]

    def sorted_signatures(self, sums: Sequence[int]) -> list[int]:
        """Sort the signatures of each group. `sums` is `Signatures.sums` for a whole state."""
        result: list[int] = []
        for group in self._groups:
            result += sorted(sums[len(result) : len(result) + len(group)])
        return [*result, sums[-1]]

    def least_renaming(self, parts: Sequence[Part], sums: Sequence[int]) -> tuple[int, ...]:
        """Return a value that is the same for all renamings of a state, and only for these. It leaves out the budget and the history."""
        signatures = dict(zip(self._nodes, sums, strict=False))
        groups = [sorted(group, key=signatures.__getitem__) for group in self._groups]
        ties = [tuple(tied) for group in groups for _, tied in groupby(group, signatures.__getitem__)]
        unchanged = self._renamed(parts, self._nodes) if len(ties) < len(self._nodes) else None

        def order_matters(tied: tuple[int, ...]) -> bool:
            return any(self._renamed(parts, _swapped(self._nodes, first, second)) != unchanged for first, second in pairwise(tied))

        matters = [order_matters(tied) for tied in ties]
        if prod(factorial(len(tied)) for tied, is_tried in zip(ties, matters, strict=True) if is_tried) > MAX_PERMUTATIONS:
            message = f"a state has more than {MAX_PERMUTATIONS:,} ways to rename its nodes that must all be tried"
            raise UsageError(message, hint="name fewer nodes as interchangeable")
        choices = [permutations(tied) if is_tried else [tied] for tied, is_tried in zip(ties, matters, strict=True)]
        return min(self._renamed(parts, order) for order in _orders(choices))

    def _renamed(self, parts: Iterable[Part], order: Order) -> tuple[int, ...]:
        """Return a value that identifies a state after a renaming, apart from its budget and history."""
        return tuple(sorted([self._renamed_parts[order, part] for part in parts]))

    def _renamed_part(self, order_and_part: tuple[Order, Part]) -> int:
        order, part = order_and_part
        new_addresses = self._permutations[order].new_addresses
        return self._part_numbers[tuple(sorted([self.facts.number_after(fact, new_addresses) for fact in self.facts.of_part[part]]))]


def _orders(choices: Iterable[Iterable[tuple[int, ...]]]) -> Iterator[Order]:
    """Yield each way to choose one piece of an order from each of several lists."""
    return (tuple([node for piece in pieces for node in piece]) for pieces in product(*choices))


def _swapped(order: Order, first: int, second: int) -> Order:
    """Return an order in which two nodes have changed places."""
    return tuple([{first: second, second: first}.get(node, node) for node in order])
