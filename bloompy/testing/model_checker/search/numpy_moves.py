"""Applies the moves of `move_tables.py` to thousands of states at once.

It looks up each actor in one of two ways. As a *whole*, an actor has one key in each state, which is quickest while there are few keys.
*By lanes*, it has a key for each of its lanes with steps (`lanes.py`). That costs more for each state, but needs far fewer keys, and each
new key is work for Python. A node begins as a whole, and changes over when its keys have become too many.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from bloompy.testing.model_checker.search.edits import Edit, Edits
from bloompy.testing.model_checker.search.move_tables import MoveTables, progress_bits_of
from bloompy.testing.model_checker.search.numpy_code_table import (
    MISSING,
    CodeTable,
    Positions,
    Words,
    differ,
    masked,
    select,
    to_codes,
    to_words,
)
from bloompy.testing.model_checker.search.numpy_growing_array import GrowingArray, GrowingWords
from bloompy.testing.model_checker.search.numpy_histories import extend_histories
from bloompy.testing.model_checker.search.state_packing import SPECIAL, WORD_BITS, StatePacking

FREE_WHOLE_KEYS = 500
WHOLE_KEYS_PER_LANE_KEY = 3
"""A node may have `FREE_WHOLE_KEYS` keys as a whole, and this many more for each key of its lanes."""

_SURE_PROGRESS = 1 << 32
"""An entry adds this to its number of steps if it makes progress from every state. One sum for each state then tells both."""


class Expansion(NamedTuple):
    """The steps from a batch of states.

    Attributes:
        successors: the state after each move, in the order of the plain loop. Moves that change nothing may be missing.
        origins: for each successor, the position of the state before it.
        step_counts: the number of steps from each state.
        final: the positions of the states after which nothing can happen, except a fault.
    """

    successors: Words
    origins: Positions
    step_counts: Positions
    final: Positions


class _Move(NamedTuple):
    """A move of an entry. The attributes are as in `LaneStep`."""

    rank: int
    add: int
    put: int
    edits: Sequence[Edit]


class _Entry(NamedTuple):
    """The moves of one actor for one key. The other attributes are as in `ActorMoves`."""

    moves: Sequence[_Move]
    step_count: int
    progress_bits: int


class _ActorKeys:
    """The keys of one actor so far, with the number of the entry for each."""

    def __init__(self, word_count: int, by_lanes: bool) -> None:
        self.by_lanes = by_lanes
        self.table = CodeTable(word_count)
        self.entries = GrowingArray(np.intp, 1)


class _Lookup(NamedTuple):
    """The keys of one actor in a batch of states, and for each the position of its state. `origins` is None if each state has one key."""

    keys: Words
    origins: Positions | None


class NumpyMoves:
    """A copy of the search's `MoveTables` in arrays. An *entry* has the moves of one actor for one key."""

    def __init__(self, tables: MoveTables) -> None:
        self._tables = tables
        self._packing = packing = tables.packing
        self._lanes = lanes = tables.lanes
        space = packing.space
        # The key of time as a whole would have nearly all bits of a state.
        self._actors = [_ActorKeys(1, by_lanes=lanes is not None and actor == space.node_count) for actor in range(space.actor_count)]
        # These have an item for each entry. Entry 0 has no moves.
        self._first_move = GrowingArray(np.intp, 1)
        self._move_count = GrowingArray(np.intp, 1)
        self._step_count = GrowingArray(np.intp, 1)
        self._progress_bits = GrowingWords(1)
        # These have an item for each move. `_order` sorts the moves of one state.
        self._add = GrowingWords()
        self._put = GrowingWords()
        self._order = GrowingArray(np.uint16)
        self._is_time = GrowingArray(np.bool_)
        self._edits = None if lanes is None else _NumpyEdits(packing, lanes.edits)
        self._orders: list[tuple[int, int]] = []  # The pairs of an actor and a rank that moves have so far, sorted.

    def widen(self, word_count: int) -> None:
        """Make room for longer codes."""
        for actor in self._actors:
            actor.table.widen(word_count)
        for words in (self._progress_bits, self._add, self._put):
            words.widen(word_count)
        if self._edits is not None:
            self._edits.widen(word_count)

    def expand(self, states: Words) -> Expansion | None:
        """Take all steps from a batch of states.

        Return None if new moves have made the codes longer. The caller must then widen everything, and try again.
        """
        try:
            return self._expand(states)
        except _CodesGrew:
            return None

    def _expand(self, states: Words) -> Expansion:
        state_count = len(states[0])
        lookups = [self._lookup(actor, states) for actor in range(len(self._actors))]
        entries = self._entries_of(states, lookups)
        step_counts = np.zeros(state_count, np.intp)
        for lookup, own_entries in zip(lookups, entries, strict=True):
            counts = self._step_count.items.take(own_entries)
            step_counts += counts if lookup.origins is None else np.bincount(lookup.origins, counts, state_count).astype(np.intp)
        is_final = step_counts < _SURE_PROGRESS
        step_counts &= _SURE_PROGRESS - 1
        move_numbers, origins = self._moves_of(lookups, entries, state_count)
        successors, is_kept = self._successors(states, move_numbers, origins)
        self._rule_out_progress(is_final, states, lookups, entries)
        is_impossible = None if self._edits is None else self._edits.apply(successors, move_numbers)
        if self._actors[-1].by_lanes and self._packing.space.timing is not None:
            # Only the edits tell whether a step of time is possible, and whether it changes anything.
            times = self._is_time.items.take(move_numbers).nonzero()[0]
            is_progress = differ(select(successors, times), select(states, origins.take(times)))
            if is_impossible is not None:
                step_counts -= np.bincount(origins.compress(is_impossible), minlength=state_count)
                is_progress &= ~is_impossible.take(times)
            is_final[origins.take(times.compress(is_progress))] = False
            is_kept = np.ones(len(origins), np.bool_) if is_kept is None else is_kept
            is_kept[times] = is_progress
        if is_kept is not None:
            kept = is_kept.nonzero()[0]
            successors = select(successors, kept)
            origins = origins.take(kept)
        return Expansion(successors, origins, step_counts, is_final.nonzero()[0])

    # -- keys and entries

    def _lookup(self, actor: int, states: Words) -> _Lookup:
        """Return the keys of an actor in some states. The keys of one state are in the order of their lanes."""
        lanes = self._lanes
        if lanes is not None and lanes.are_split and not self._actors[actor].by_lanes:
            max_keys = FREE_WHOLE_KEYS + WHOLE_KEYS_PER_LANE_KEY * len(lanes.steps[actor])
            if len(self._actors[actor].table) > max_keys:
                self._actors[actor] = _ActorKeys(len(states), by_lanes=True)
        if lanes is None or not self._actors[actor].by_lanes:
            return _Lookup(masked(states, self._packing.masks[actor]), None)
        own_keys = masked(states, lanes.own_mask(actor))
        source_masks = lanes.source_masks(actor)
        if not source_masks:
            return _Lookup(own_keys, None)
        masks = to_words(source_masks, len(states))
        # This has a row for each source, and a column for each state.
        offers = np.zeros((len(source_masks), len(states[0])), np.bool_)
        for array, mask in zip(states, masks, strict=True):
            for source in mask.nonzero()[0].tolist():
                offers[source] |= (array & mask[source]).astype(np.bool_)
        sources, origins = np.divmod(offers.ravel().nonzero()[0], len(states[0]))
        keys = [
            np.concatenate([own, own.take(origins) | (array.take(origins) & mask.take(sources))])
            for own, array, mask in zip(own_keys, states, masks, strict=True)
        ]
        return _Lookup(keys, np.concatenate([np.arange(len(states[0])), origins]))

    def _entries_of(self, states: Words, lookups: Sequence[_Lookup]) -> list[Positions]:
        """Return the entries for the keys of each actor. Raise _CodesGrew if new moves have made the codes longer."""
        numbers_by_actor = [actor.table.find(lookup.keys) for actor, lookup in zip(self._actors, lookups, strict=True)]
        new_keys: list[list[int]] = []
        needs: dict[tuple[int, int], None] = {}  # The position of a state and an actor for each new key.
        for actor, (lookup, numbers) in enumerate(zip(lookups, numbers_by_actor, strict=True)):
            positions = self._actors[actor].table.first_missing(lookup.keys, numbers)
            new_keys.append(to_codes(select(lookup.keys, positions)) if len(positions) else [])
            origins = positions if lookup.origins is None else lookup.origins.take(positions)
            needs |= dict.fromkeys([(origin, actor) for origin in origins.tolist()])
        if needs:
            self._compute(states, sorted(needs))
        entries = []
        for actor, (lookup, numbers) in enumerate(zip(lookups, numbers_by_actor, strict=True)):
            if new_keys[actor]:
                self._copy_entries(actor, new_keys[actor])
                missing = (numbers == MISSING).nonzero()[0]
                numbers[missing] = self._actors[actor].table.find(select(lookup.keys, missing))
            entries.append(self._actors[actor].entries.items.take(numbers))
        return entries

    def _compute(self, states: Words, needs: Sequence[tuple[int, int]]) -> None:
        """Compute the steps of some actors in some states, in the order of the plain loop. New messages then get the same numbers."""
        codes = to_codes(select(states, np.array([origin for origin, _ in needs])))
        for code, (_, actor) in zip(codes, needs, strict=True):
            if self._lanes is not None and self._actors[actor].by_lanes:
                for key in self._lanes.keys_of(actor, code):
                    self._lanes.steps[actor][key]
            else:
                self._tables.by_actor[actor][code & self._packing.masks[actor]]
        if self._packing.bit_count > WORD_BITS * len(states):
            raise _CodesGrew

    def _entry(self, actor: int, key: int) -> _Entry:
        if self._lanes is None or not self._actors[actor].by_lanes:
            moves, step_count, progress_bits = self._tables.by_actor[actor][key]
            return _Entry([_Move(0, add, put, ()) for add, put in moves], step_count, progress_bits)
        steps = self._lanes.steps[actor][key]
        # The edits of a node always change the state. Whether those of time do is not known yet.
        node_steps = [] if actor == self._packing.space.node_count else steps
        progress_bits = progress_bits_of((step.action, step.add or len(step.edits), step.put) for step in node_steps)
        return _Entry([_Move(*step[:4]) for step in steps if step.add or step.put or step.edits], len(steps), progress_bits)

    def _copy_entries(self, actor: int, keys: list[int]) -> None:
        """Add an entry for each of these keys."""
        entries = [self._entry(actor, key) for key in keys]
        counts = np.array([len(entry.moves) for entry in entries])
        self._actors[actor].table.add(to_words(keys, len(self._add.words)))
        self._actors[actor].entries.extend(np.arange(len(keys)) + self._first_move.length, len(keys))
        self._first_move.extend(self._order.length + counts.cumsum() - counts, len(keys))
        self._move_count.extend(counts, len(keys))
        self._step_count.extend([entry.step_count + _SURE_PROGRESS * (entry.progress_bits & SPECIAL) for entry in entries], len(keys))
        self._progress_bits.extend([entry.progress_bits for entry in entries])
        before = [key for key, entry in zip(keys, entries, strict=True) for _ in entry.moves]
        moves = [move for entry in entries for move in entry.moves]
        self._add.extend_by_differences([key + move.add for key, move in zip(before, moves, strict=True)], before)
        self._put.extend([move.put for move in moves])
        self._is_time.extend(actor == self._packing.space.node_count, len(moves))
        self._add_orders([(actor, move.rank) for move in moves])
        if self._edits is not None:
            self._edits.add_moves([move.edits for move in moves])

    def _add_orders(self, orders: Sequence[tuple[int, int]]) -> None:
        """Append the position of each new move's actor and rank in `_orders`. Such small numbers are quick to sort."""
        all_orders = sorted({*self._orders, *orders})
        positions = {order: position for position, order in enumerate(all_orders)}
        if self._orders and len(all_orders) > len(self._orders):
            self._order.items[:] = np.array([positions[order] for order in self._orders]).take(self._order.items)
        self._orders = all_orders
        self._order.extend([positions[order] for order in orders], len(orders))

    # -- moves

    def _moves_of(self, lookups: Sequence[_Lookup], entries: Sequence[Positions], state_count: int) -> tuple[Positions, Positions]:
        """Return the numbers of all moves in the order of the plain loop, and for each move the position of its state."""
        positions = np.arange(state_count)
        if not any(actor.by_lanes for actor in self._actors[: self._packing.space.node_count]):
            all_entries = np.stack(entries, axis=1).ravel()
            counts = self._move_count.items.take(all_entries)
            ends = counts.cumsum()
            moves_by_state = np.diff(ends[len(entries) - 1 :: len(entries)], prepend=0)
            return self._move_numbers(all_entries, counts, ends), positions.repeat(moves_by_state)
        all_entries = np.concatenate(entries)
        counts = self._move_count.items.take(all_entries)
        move_numbers = self._move_numbers(all_entries, counts, counts.cumsum())
        origins = np.concatenate([positions if lookup.origins is None else lookup.origins for lookup in lookups]).repeat(counts)
        # Both sorts are stable, so moves of one state and rank stay in the order of their lanes. numpy sorts 16 bits by counting.
        by_rank = self._order.items.take(move_numbers).argsort(kind="stable")
        by_state = by_rank.take(origins.take(by_rank).astype(np.min_scalar_type(state_count)).argsort(kind="stable"))
        return move_numbers.take(by_state), origins.take(by_state)

    def _move_numbers(self, entries: Positions, counts: Positions, ends: Positions) -> Positions:
        """Return the numbers of the moves of some entries. `counts` has the number of moves of each, and `ends` its running sum."""
        # The moves of an entry are consecutive. So a move's number is its position here, plus an offset that is fixed for the entry.
        move_numbers: Positions = (self._first_move.items.take(entries) - (ends - counts)).repeat(counts)
        move_numbers += np.arange(len(move_numbers))
        return move_numbers

    def _successors(self, states: Words, move_numbers: Positions, origins: Positions) -> tuple[Words, NDArray[np.bool_] | None]:
        """Apply some moves, but not their edits. In a "set", also return for each successor whether it differs from its state.

        Many steps there only send messages again that are in the set already. A step with edits changes its node, too, or is one of time.
        """
        successors = []
        is_set = bool(self._packing.set_bits)
        is_changed = np.zeros(len(origins), np.bool_) if is_set else None
        for i, array in enumerate(states):
            before = array.take(origins)
            after = self._add.words[i].items.take(move_numbers)
            after += before
            if is_set or i == 0:  # In the other networks, `put` can only be the flag of an error, which is in the first word.
                after |= self._put.words[i].items.take(move_numbers)
            if is_changed is not None:
                is_changed |= after != before
            successors.append(after)
        return successors, is_changed

    def _rule_out_progress(
        self, is_final: NDArray[np.bool_], states: Words, lookups: Sequence[_Lookup], entries: Sequence[Positions]
    ) -> None:
        """Clear `is_final` for each state that lacks a progress bit of its entries."""
        for lookup, own_entries in zip(lookups, entries, strict=True):
            if not is_final.any():
                return
            candidates = (is_final if lookup.origins is None else is_final.take(lookup.origins)).nonzero()[0]
            origins = candidates if lookup.origins is None else lookup.origins.take(candidates)
            for array, progress_bits in zip(states, self._progress_bits.words, strict=True):
                missing_bits = progress_bits.items.take(own_entries.take(candidates)) & ~array.take(origins)
                is_final[origins.compress(missing_bits != 0)] = False


# -- the edits of `edits.py`, for thousands of states at once


class _CodesGrew(Exception):
    """New moves or edits have made the codes longer than the arrays are."""


class _NumpyEdits:
    """The edits of each move of a `NumpyMoves`, and what they add to the codes that they have met so far.

    A *case* is an edit with one value of the bits that it reads. Its key is the edit's number, followed by the words of these bits.
    """

    def __init__(self, packing: StatePacking, edits: Edits) -> None:
        self._packing = packing
        self._edits = edits
        self._move_count = 0
        # The first column has the number of each move's first edit, and so on. It is 0 if the move has no more edits.
        self._columns: list[GrowingArray] = []
        self._cases = CodeTable(1)
        self._differences = GrowingWords(1)
        self._is_impossible = GrowingArray(np.bool_, 1)

    def widen(self, word_count: int) -> None:
        """Make room for longer codes."""
        self._cases.widen(1 + word_count)
        self._differences.widen(word_count)

    def add_moves(self, edits_by_move: Sequence[Sequence[Edit]]) -> None:
        """Record the edits of some new moves."""
        column_count = max(map(len, edits_by_move), default=0)
        self._columns += [GrowingArray(np.intp, self._move_count) for _ in range(column_count - len(self._columns))]
        for index, column in enumerate(self._columns):
            column.extend([edits[index].number if index < len(edits) else 0 for edits in edits_by_move], len(edits_by_move))
        self._move_count += len(edits_by_move)

    def apply(self, successors: Words, move_numbers: Positions) -> NDArray[np.bool_] | None:
        """Apply the edits of each move to its successor, in place. Return for each whether its step is impossible, or None if none is.

        Raises:
            _CodesGrew: the successors are of no use.
        """
        if not self._columns:
            return None
        part_bits = self._packing.part_bits
        masks = to_words([0, *(part_bits[edit.part] for edit in self._edits.by_number)], len(successors))
        is_impossible = None
        positions = np.arange(len(move_numbers))
        for column in self._columns:
            edit_numbers = column.items.take(move_numbers.take(positions))
            with_edit = edit_numbers.nonzero()[0]
            positions = positions.take(with_edit)
            edit_numbers = edit_numbers.take(with_edit)
            edited = positions
            if self._edits.history_events:
                others = self._extend_histories(successors, positions, edit_numbers)
                edited = positions.take(others)
                edit_numbers = edit_numbers.take(others)
            bits = [array.take(edited) & mask.take(edit_numbers) for array, mask in zip(successors, masks, strict=True)]
            cases = self._cases_of([edit_numbers.view(np.uint64), *bits])
            for array, differences in zip(successors, self._differences.words, strict=True):
                array[edited] += differences.items.take(cases)
            if (prevents := self._is_impossible.items.take(cases)).any():
                is_impossible = np.zeros(len(move_numbers), np.bool_) if is_impossible is None else is_impossible
                is_impossible[edited.compress(prevents)] = True
                positions = positions.compress(~is_impossible.take(positions))
        return is_impossible

    def _extend_histories(self, successors: Words, positions: Positions, edit_numbers: Positions) -> Positions:
        """Apply those edits that extend the history to the successors at `positions`. Return where `edit_numbers` has other edits."""
        events = [self._edits.history_events.get(number, ()) for number in range(len(self._edits.by_number) + 1)]
        is_extension = np.array([bool(appended) for appended in events]).take(edit_numbers)
        extend_histories(self._packing, successors, positions.compress(is_extension), events, edit_numbers.compress(is_extension))
        return (~is_extension).nonzero()[0]

    def _cases_of(self, keys: Words) -> Positions:
        """Return the number of the case with each key, and compute the new cases."""
        cases = self._cases.find(keys)
        new_keys = select(keys, self._cases.first_missing(keys, cases))
        if len(new_keys[0]):
            edits = self._edits.by_number
            before = to_codes(new_keys[1:])
            differences = [edits[number - 1].differences[bits] for number, bits in zip(new_keys[0].tolist(), before, strict=True)]
            if self._packing.bit_count > WORD_BITS * len(self._differences.words):
                raise _CodesGrew
            self._cases.add(new_keys)
            after = [bits + (difference or 0) for bits, difference in zip(before, differences, strict=True)]
            self._differences.extend_by_differences(after, before)
            self._is_impossible.extend([difference is None for difference in differences], len(before))
            missing = (cases == MISSING).nonzero()[0]
            cases[missing] = self._cases.find(select(keys, missing))
        return cases
