"""The graph of a large search in numpy arrays. Python then looks only at the few states that may be on a fair loop.

It may return other sets of states than the plain `StateGraph`, but all that matter are among both. So neither the verdict nor the
counterexample depends on whether numpy is installed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import cached_property
from itertools import zip_longest

import numpy as np

from bloompy.base.memo_dict import Memo
from bloompy.testing.model_checker.search.breadth_first import BreadthFirstSearch
from bloompy.testing.model_checker.search.loop_conditions import ALWAYS, LoopConditions
from bloompy.testing.model_checker.search.numpy_code_table import (
    MISSING,
    CodeTable,
    Positions,
    Words,
    differ,
    select,
    split_code,
    to_codes,
    to_words,
)
from bloompy.testing.model_checker.search.numpy_edges import NO_COMPONENT, Booleans, Edges, Vertices
from bloompy.testing.model_checker.search.numpy_moves import NumpyMoves
from bloompy.testing.model_checker.search.numpy_search import CHUNK_STATES
from bloompy.testing.model_checker.search.state_flags import Flags, both
from bloompy.testing.model_checker.search.state_graph import StateGraph, VisiblePart
from bloompy.testing.model_checker.search.state_packing import WORD_BITS

FEW_STATES = 500
"""Python finds the components of this many states sooner than another round of numpy does."""

_MIN_SPLIT_SHARE = 0.1
"""If a round finds the components of a smaller share of the remaining states, Python takes over."""

_NUMBERING_BATCH = 1 << 15


class NumpyStateGraph(StateGraph):
    """The graph of a search, with its edges in arrays."""

    _edges: Edges

    def __init__(self, search: BreadthFirstSearch) -> None:
        super().__init__(search)
        self._moves, self._table = _arrays_of(search)
        self._words = [array[1 : self._state_count + 1] for array in self._table.words]
        self._parts: Memo[int, tuple[Vertices, list[int]]] = Memo(lambda mask: _numbered_part(self._words, mask))

    @cached_property
    def codes(self) -> Sequence[int]:
        """The code of each state."""
        return to_codes(self._words)

    def codes_of(self, indexes: Sequence[int]) -> list[int]:
        """Return the codes of some states."""
        return to_codes(select(self._words, np.array(indexes)))

    def _where(self, is_true: Callable[[int], bool], parts: Sequence[VisiblePart]) -> Flags:
        keys = np.zeros(self._state_count, np.uint64)  # Each key has a digit for each part.
        key_count = 1
        for mask, appearance in parts:
            numbers, patterns = self._parts[mask]
            digits = np.array([appearance(bits) for bits in patterns], np.uint64)
            base = int(digits.max()) + 1
            if key_count * base >> 64:
                keys = _numbered([keys])[0].astype(np.uint64)
                key_count = self._state_count
            keys *= np.uint64(base)
            keys += digits.take(numbers)
            key_count *= base
        inside = np.flatnonzero(_booleans(self.inside))
        groups, firsts = _numbered([keys.take(inside)])
        flags = np.zeros(self._state_count, np.bool_)
        flags[inside] = np.array([is_true(index) for index in inside.take(firsts).tolist()]).take(groups)
        return flags.tobytes()

    # -- edges

    def prepare_steps(self, sources: Flags) -> None:
        """Compute the edges from these states."""
        self._edges = self._edges_from(sources)

    def _edges_from(self, sources: Flags) -> Edges:
        indexes = np.flatnonzero(_booleans(sources))
        counts = np.zeros(self._state_count, np.int32)
        targets = [np.zeros(0, np.int32)]
        for begin in range(0, len(indexes), CHUNK_STATES):
            chunk = indexes[begin : begin + CHUNK_STATES]
            expansion = self._moves.expand(select(self._words, chunk))
            assert expansion is not None  # The search has taken all these steps, so no code gets longer.
            successors = self._table.find(expansion.successors) - 1
            changing = np.flatnonzero(successors != chunk.take(expansion.origins))
            targets.append(successors.take(changing).astype(np.int32))
            counts[chunk] = np.bincount(expansion.origins.take(changing), minlength=len(chunk))
        return Edges(counts, np.concatenate(targets))

    def successors(self, index: int) -> list[int]:
        """Return the other states to which a step leads from a state, in the order of the steps."""
        return self._edges.targets_of(index)

    def predecessors(self, index: int) -> list[int]:
        """Return the other states from which a step leads to a state, in ascending order. The first call computes all edges."""
        return list(dict.fromkeys(self._reversed_edges.targets_of(index)))

    @cached_property
    def _reversed_edges(self) -> Edges:
        return self._edges_from(self.inside).reversed()

    def reached(self, starts: Flags, among: Flags) -> Flags:
        """Return the states to which a run gets from `starts` without leaving `among`. They include the starts."""
        return among if starts == among else self._edges.reached(_booleans(starts), _booleans(among)).tobytes()

    def exits(self, states: Flags) -> Iterable[int]:
        """Return the states outside a set to which a step leads from within the set, in the order of the steps. They may repeat."""
        is_member = _booleans(states)
        targets = self._edges.targets
        return map(int, targets.compress(is_member.repeat(self._edges.counts) & ~is_member.take(targets)))

    # -- loops

    def resting(self, conditions: LoopConditions, among: Flags) -> list[int]:
        """Return the states of `among` in which some conditions allow a run to rest."""
        indexes = self._resting(conditions, np.flatnonzero(_booleans(among)))
        codes = to_codes(select(self._words, indexes))
        return [index for index, code in zip(indexes.tolist(), codes, strict=True) if conditions.may_loop(code, 0)]

    def components(self, conditions: LoopConditions, among: Flags, through: Flags) -> list[list[int]]:
        """Return strongly connected sets of states of `among`. They include each component with a fair loop and a state of `through`."""
        is_through = _booleans(through)
        remaining = _booleans(among).copy()
        components = [[index] for index in self.resting(conditions, both(among, through))]
        edges = self._edges
        while True:
            for _ in edges.peel(remaining):
                pass
            if not (remaining & is_through).any():
                return components
            count_before = np.count_nonzero(remaining)
            if count_before <= FEW_STATES:
                break
            edges = edges.among(remaining)
            components += self._looping(conditions, edges.split_off_components(remaining), is_through)
            if np.count_nonzero(remaining) > count_before * (1 - _MIN_SPLIT_SHARE):
                break
        return components + self._components_of(np.flatnonzero(remaining).tolist())

    def _resting(self, loop_conditions: LoopConditions, indexes: Positions) -> Positions:
        """Return those of some states that pass the conditions of each single node on their own."""
        zero = to_words([0], len(self._words))
        for mask, by_bits in loop_conditions.by_node:
            words = select(self._words, indexes)
            numbers, patterns = _numbered_part(words, mask)
            conditions = [by_bits[bits] for bits in patterns]
            words[0] |= np.uint64(ALWAYS)
            is_restless = differ(_common_bits(words, [condition.restless_bits for condition in conditions], numbers), zero)
            absent = [~array for array in words]
            for replies in zip_longest(*(condition.replies for condition in conditions), fillvalue=(0, 0)):
                triggers, sent = zip(*replies, strict=True)
                is_restless |= differ(_common_bits(words, triggers, numbers), zero) & differ(_common_bits(absent, sent, numbers), zero)
            indexes = indexes.compress(~is_restless)
        return indexes

    def _looping(self, conditions: LoopConditions, roots: Vertices, is_through: Booleans) -> list[list[int]]:
        """Return those components that have several states, one of them in `is_through`, and that may have a fair loop.

        `roots` has for each state one state of its component, or `NO_COMPONENT`.
        """
        members = np.flatnonzero(roots != NO_COMPONENT)
        member_roots = roots.take(members)
        is_kept = np.zeros_like(is_through)  # By the root of the component.
        is_kept[member_roots.compress(is_through.take(members))] = True
        is_kept &= np.bincount(member_roots, minlength=len(roots)) > 1
        kept_roots = np.flatnonzero(is_kept)
        changed_bits = []
        for array in self._words:
            by_root = np.zeros(len(roots), np.uint64)
            np.bitwise_or.at(by_root, member_roots, array.take(members) ^ array.take(member_roots))
            changed_bits.append(by_root.take(kept_roots))
        is_kept[kept_roots] = list(map(conditions.may_loop, to_codes(select(self._words, kept_roots)), to_codes(changed_bits), strict=True))
        kept = members.compress(is_kept.take(member_roots))
        components: defaultdict[int, list[int]] = defaultdict(list)
        for index, root in zip(kept.tolist(), roots.take(kept).tolist(), strict=True):
            components[root].append(index)
        return list(components.values())

    # -- deadlines

    def may_wait_longer(self, causes: Flags, waiting: Flags, max_wait: int) -> bool:
        """Return False only if no run from `causes` lets more than `max_wait` steps of time pass while it is among `waiting`."""
        # Every waiting state lies behind a cause. So a path from any of them is the end of a path from a cause.
        space = self.search.packing.space
        timing = space.timing
        assert timing is not None
        is_waiting = _booleans(waiting)
        if timing.until is not None or (timing.skew and len(space.clocked_nodes) > 1):
            return self._edges.has_heavier_path(is_waiting, self._moves_slowest_clock(), max_wait)
        # All clocks of the states are 0. A step of time then shows only in the local states, and perhaps not even there.
        is_timeless = is_waiting.copy()
        may_be_time = np.ones(len(self._edges.targets), np.bool_)
        for node in space.clocked_nodes:
            now, later = self._local_numbers(node)
            is_timeless &= now == later
            may_be_time &= later.repeat(self._edges.counts) == now.take(self._edges.targets)
        return bool(is_timeless.any()) or self._edges.has_heavier_path(is_waiting, may_be_time, max_wait)

    def _moves_slowest_clock(self) -> Booleans:
        """Return for each edge whether it advances the slowest clock, in a model whose states show that in their clocks."""
        packing = self.search.packing
        numbers, patterns = self._parts[packing.part_masks()["clocks", None]]
        clocks = np.array([packing.unpack(bits).clocks for bits in patterns], np.int32)[:, packing.space.clocked_nodes]
        # Without a horizon, the slowest clock stays at 0. When it advances, the other clocks go back instead, so their sum falls.
        has_horizon = packing.space.timing is not None and packing.space.timing.until is not None
        measures = (clocks.min(axis=1) if has_horizon else -clocks.sum(axis=1, dtype=np.int32)).take(numbers)
        is_advanced: Booleans = measures.take(self._edges.targets) > measures.repeat(self._edges.counts)
        return is_advanced

    def _local_numbers(self, node: int) -> tuple[Vertices, Vertices]:
        """Return for each state the number of a node's local state, and that number after a step of time, or -1 if time cannot pass."""
        packing = self.search.packing
        numbers, patterns = self._parts[packing.part_masks()["node", node]]
        local_states = [packing.space.local(packing.unpack(bits), node) for bits in patterns]
        now = np.array([local.no for local in local_states], np.int32)
        later = np.array([-1 if local.later is None else local.later for local in local_states], np.int32)
        return now.take(numbers), later.take(numbers)


def _arrays_of(search: BreadthFirstSearch) -> tuple[NumpyMoves, CodeTable]:
    """Return the moves and the codes of a search in arrays. Use those of the search if numpy has stored all its states."""
    if search.numpy_search is not None and len(search.numpy_search.states) == len(search.codes):
        return search.numpy_search.moves, search.numpy_search.states
    word_count = -(-search.packing.bit_count // WORD_BITS)
    moves = NumpyMoves(search.tables)
    moves.widen(word_count)
    table = CodeTable(word_count)
    table.add(to_words([search.codes[index] for index in range(len(search.codes))], word_count))
    return moves, table


def _booleans(flags: Flags) -> Booleans:
    """Return a set of states as an array that cannot be changed."""
    return np.frombuffer(flags, np.bool_)


def _common_bits(words: Words, masks: Sequence[int], numbers: Vertices) -> Words:
    """Return `code & masks[number]` for each code of a batch and its number."""
    return [array & bits.take(numbers) for array, bits in zip(words, to_words(masks, len(words)), strict=True)]


def _numbered_part(words: Words, mask: int) -> tuple[Vertices, list[int]]:
    """Number the different values of `code & mask` in a batch of codes. Return the number for each code, and the values."""
    word_masks = zip(words, split_code(mask, len(words)), strict=True)
    numbers, firsts = _numbered([array & np.uint64(bits) for array, bits in word_masks if bits] or [np.zeros_like(words[0])])
    return numbers, [code & mask for code in to_codes(select(words, firsts))]


def _numbered(words: Words) -> tuple[Vertices, Positions]:
    """Number the different codes of a batch from 0. Return the number for each position, and the first position for each number."""
    table = CodeTable(len(words))
    numbers = np.empty(len(words[0]), np.int32)
    firsts = [np.zeros(0, np.intp)]
    for begin in range(0, len(numbers), _NUMBERING_BATCH):
        batch = [array[begin : begin + _NUMBERING_BATCH] for array in words]
        positions = table.find(batch)
        new = table.first_missing(batch, positions)
        if len(new):
            table.add(select(batch, new))
            firsts.append(new + begin)
            missing = np.flatnonzero(positions == MISSING)
            positions[missing] = table.find(select(batch, missing))
        numbers[begin : begin + _NUMBERING_BATCH] = positions - 1
    return numbers, np.concatenate(firsts)
