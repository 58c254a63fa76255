"""Continues a large breadth-first search with numpy, which expands thousands of states at once.

It finds the same states as `breadth_first.py`, in the same order. So the counts and the counterexample do not depend on whether numpy is
installed.

This module does not know how to stop a search. It first examines a *chunk* of states without changing the search. If the chunk has a
failure, or exceeds `max_states`, it hands the chunk back to the plain loop, which then stops at exactly the right step.
"""

from __future__ import annotations

import numpy as np
from numpy.typing import NDArray

from bloompy.sim.exploring.search.breadth_first import BreadthFirstSearch
from bloompy.sim.exploring.search.numpy_code_table import (
    MISSING,
    CodeTable,
    Positions,
    Words,
    first_occurrences,
    masked,
    select,
    to_codes,
    to_words,
)
from bloompy.sim.exploring.search.numpy_moves import NumpyMoves
from bloompy.sim.exploring.search.numpy_parent_list import ParentList
from bloompy.sim.exploring.search.state_packing import OBSERVED, WORD_BITS, PackingOutgrown

CHUNK_STATES = 8_192
"""How many states are expanded at once. Their successors should fit into the processor's cache."""

_FIRST_CAPACITY = 1 << 18
"""The table of states begins with room for this many. The allocator then maps each array on its own, where it can grow without a copy.

A small array would begin in the heap, and leave a hole there whenever it moves. Room that is never written costs no memory.
"""


class _StoredCodes:
    """The codes of all states as an `IntegerList`. They are in a table, except for those that the plain loop adds in the last chunk."""

    def __init__(self, table: CodeTable) -> None:
        self._table = table
        self._added: list[int] = []

    def __len__(self) -> int:
        return len(self._table) + len(self._added)

    def __getitem__(self, index: int) -> int:
        if index >= len(self._table):
            return self._added[index - len(self._table)]
        return sum(array.item(index + 1) << (WORD_BITS * i) for i, array in enumerate(self._table.words))

    def append(self, code: int) -> None:
        """Add the code of a new state."""
        self._added.append(code)


class NumpySearch:
    """Takes over a search that has neither symmetry nor partial-order reduction. From then on, call `expand` of this class.

    Attributes:
        moves: the moves of all actors, in arrays.
        states: the codes of all states. The number of a code in this table is the state's index plus 1.
    """

    def __init__(self, search: BreadthFirstSearch) -> None:
        self._search = search
        self.moves = NumpyMoves(search.tables)
        self.states = CodeTable(1, _FIRST_CAPACITY)
        # These two tables hold codes without their unobserved bits. A step is two codes, with their words interleaved.
        self._checked_states = CodeTable(1)
        self._checked_steps = CodeTable(2)
        self._word_count = 0
        self._widen()
        self.states.add(to_words([search.codes[index] for index in range(len(search.codes))], self._word_count))
        search.codes = _StoredCodes(self.states)
        search.parents = self._parents = ParentList(search.parents)
        search.known = set()
        search.numpy_search = self

    def _widen(self) -> None:
        """Give all arrays as many words as the packing needs now."""
        self._word_count = -(-self._search.packing.bit_count // WORD_BITS)
        self.moves.widen(self._word_count)
        self.states.widen(self._word_count)
        self._checked_states.widen(self._word_count)
        self._checked_steps.widen(2 * self._word_count)

    def expand(self, end: int) -> None:
        """Expand states in the order of their indexes, until `end` states are expanded or none is left."""
        search = self._search
        while search.expanded < min(end, len(self.states)):
            self._expand_chunk(search.expanded, min(end, len(self.states), search.expanded + CHUNK_STATES))

    def _expand_chunk(self, begin: int, end: int) -> None:
        """Expand the states with the indexes from `begin` to `end - 1`. If the codes get longer meanwhile, only widen the arrays."""
        search = self._search
        states = [array[begin + 1 : end + 1].copy() for array in self.states.words]
        indexes = np.arange(begin, end)
        outside_counts: dict[str, int] = {}
        outside = indexes[:0]
        if search.checker.has_limits:
            is_outside, outside_counts = self._outside_limits(states)
            outside = indexes[is_outside]
            indexes = indexes[~is_outside]
            states = [array[~is_outside] for array in states]
        expansion = self.moves.expand(states)
        if expansion is None:
            self._widen()
            return
        successors = expansion.successors
        origins = expansion.origins
        # Neighbouring states share many successors. Removing the repeats is cheaper than looking them up in the large table.
        distinct = first_occurrences(successors)
        numbers = self.states.find(select(successors, distinct))
        new_positions = distinct.take(np.flatnonzero(numbers == MISSING))
        new_states = select(successors, new_positions)
        parents = indexes.take(origins.take(new_positions))
        final = indexes.take(expansion.final)

        try:
            is_uneventful = (
                len(self.states) + len(new_positions) <= search.max_states
                and not any(array.any() for array in masked(new_states, search.packing.alarm_bits))
                and self._final_states_pass(final)
                and self._steps_pass(states, successors, origins)
                and self._new_states_pass(new_states, parents)
            )
        except PackingOutgrown:
            raise
        except Exception:  # A predicate has raised. The plain loop raises the same, unless it meets a failure first.
            is_uneventful = False
        if not is_uneventful:
            # The plain loop only needs to know which successors of this chunk are old. A state can be its own successor.
            search.known = {*to_codes(states), *to_codes(select(self.states.words, np.unique(numbers[numbers != MISSING])))}
            search.expand(end)
            raise AssertionError("the plain loop did not stop in the chunk that it was handed")
        self.states.add(new_states)
        self._parents.extend(parents)
        search.final.frombytes(final.astype(np.intc).tobytes())
        search.outside.frombytes(outside.astype(np.intc).tobytes())
        search.outside_counts.update(outside_counts)
        search.transitions += expansion.step_count
        search.expanded = end

    # -- checks

    def _observed(self, states: Words) -> Words:
        return masked(states, self._search.packing.masks[OBSERVED])

    def _outside_limits(self, states: Words) -> tuple[NDArray[np.bool_], dict[str, int]]:
        """Return for each state whether it is outside a limit of `within`, and for each limit the number of states outside."""
        observed = self._observed(states)
        representatives = first_occurrences(observed)
        exceeded = [self._search.exceeded_limits(code) for code in to_codes(select(states, representatives))]
        table = CodeTable(self._word_count)
        table.add(select(observed, representatives))
        groups = table.find(observed) - 1  # For each state, the position of its representative in `exceeded`.
        counts: dict[str, int] = {}
        for names, count in zip(exceeded, np.bincount(groups).tolist(), strict=True):
            counts |= {name: counts.get(name, 0) + count for name in names}
        return np.array([bool(names) for names in exceeded]).take(groups), counts

    def _final_states_pass(self, indexes: Positions) -> bool:
        """Return whether the `at_end` properties hold in the states with these indexes."""
        search = self._search
        return not search.checker.at_end or not any(map(search.checker.check_final_state, search.states(indexes.tolist())))

    def _steps_pass(self, states: Words, successors: Words, origins: Positions) -> bool:
        """Return whether the `every_step` properties hold for the steps to these successors."""
        if not self._search.checker.has_step_properties:
            return True
        before = select(states, origins)
        steps = [array for pair in zip(self._observed(before), self._observed(successors), strict=True) for array in pair]
        new = self._checked_steps.first_missing(steps, self._checked_steps.find(steps))
        self._checked_steps.add(select(steps, new))
        return not any(map(self._search.check_step, to_codes(select(before, new)), to_codes(select(successors, new))))

    def _new_states_pass(self, states: Words, parents: Positions) -> bool:
        """Check new states in order, and return whether all pass.

        This must be the last check of a chunk. It records examples for `sometimes`, which must not come from beyond a failure.
        """
        observed = self._observed(states)
        new = self._checked_states.first_missing(observed, self._checked_states.find(observed))
        self._checked_states.add(select(observed, new))
        return not any(map(self._search.check_state, to_codes(select(states, new)), parents.take(new).tolist()))
