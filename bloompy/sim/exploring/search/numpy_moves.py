"""Applies the moves of `move_tables.py` to thousands of states at once."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from bloompy.sim.exploring.search.move_tables import MoveTables
from bloompy.sim.exploring.search.numpy_code_table import MISSING, CodeTable, Positions, Words, masked, select, to_codes, to_words
from bloompy.sim.exploring.search.state_packing import OBSERVED, WORD_BITS


class _GrowingArray:
    """An array to which items can be appended in amortized O(1). `items` has spare room at its end."""

    def __init__(self, dtype: type[np.generic], length: int = 0) -> None:
        self.length = length
        self.items = np.zeros(max(length, 1024), dtype)

    def extend(self, values: object, count: int) -> None:
        """Append `count` values."""
        end = self.length + count
        if end > len(self.items):
            self.items = np.concatenate([self.items, np.zeros(end, self.items.dtype)])
        self.items[self.length : end] = values
        self.length = end


class Expansion(NamedTuple):
    """The steps from a batch of states.

    Attributes:
        successors: the state after each move, in the order of the plain loop. Moves that change nothing may be missing.
        origins: for each successor, the position of the state before it.
        step_counts: the number of steps from each state, with a row for each state and a column for each actor.
        final: the positions of the states after which nothing can happen, except a fault.
    """

    successors: Words
    origins: Positions
    step_counts: Positions
    final: Positions


class NumpyMoves:
    """A copy of the search's `MoveTables` in arrays. An *entry* has the moves of one actor for one key.

    Attributes:
        first_move, move_count, step_count, progress_bits: these have an item for each entry. Entry 0 has no moves.
        add, put: these have an item for each move.
    """

    def __init__(self, tables: MoveTables) -> None:
        self._tables = tables
        self._keys = [CodeTable(1) for _ in tables.by_actor]
        self._entries = [_GrowingArray(np.intp, 1) for _ in self._keys]  # For each actor, the entry of each key, by the key's number.
        self.first_move = _GrowingArray(np.intp, 1)
        self.move_count = _GrowingArray(np.intp, 1)
        self.step_count = _GrowingArray(np.intp, 1)
        self.progress_bits: list[_GrowingArray] = []
        self.add: list[_GrowingArray] = []
        self.put: list[_GrowingArray] = []
        self._move_total = 0

    def widen(self, word_count: int) -> None:
        """Make room for longer codes."""
        for table in self._keys:
            table.widen(word_count)
        while len(self.add) < word_count:
            self.progress_bits.append(_GrowingArray(np.uint64, self.first_move.length))
            self.add.append(_GrowingArray(np.uint64, self._move_total))
            self.put.append(_GrowingArray(np.uint64, self._move_total))

    def expand(self, states: Words) -> Expansion | None:
        """Take all steps from a batch of states.

        Return None if new moves have made the codes longer. The caller must then widen everything, and try again.
        """
        entries = self._entries_of(states)
        if entries is None:
            return None
        successors, origins = self._successors(states, entries)
        return Expansion(successors, origins, self.step_count.items.take(entries), self._final_positions(states, entries))

    def _entries_of(self, states: Words) -> Positions | None:
        """Return the entry for each state and actor, with a row for each state.

        Return None if new moves have made the codes longer. The caller must then widen everything, and try again.
        """
        keys_by_actor = [masked(states, mask) for mask in self._tables.packing.masks[:OBSERVED]]
        numbers_by_actor = [table.find(keys) for table, keys in zip(self._keys, keys_by_actor, strict=True)]
        new_keys: list[tuple[int, int, int]] = []
        for actor, (keys, numbers) in enumerate(zip(keys_by_actor, numbers_by_actor, strict=True)):
            positions = self._keys[actor].first_missing(keys, numbers)
            if len(positions):
                codes = to_codes(select(keys, positions))
                new_keys += [(position, actor, key) for position, key in zip(positions.tolist(), codes, strict=True)]
        # Compute the new moves in the order in which the plain loop would. New messages then get the same numbers as there.
        for _, actor, key in sorted(new_keys):
            self._tables.by_actor[actor][key]
        if self._tables.packing.bit_count > WORD_BITS * len(states):
            return None
        entries = np.empty((len(states[0]), len(self._keys)), np.intp)
        for actor, (keys, numbers) in enumerate(zip(keys_by_actor, numbers_by_actor, strict=True)):
            if own_keys := [key for _, owner, key in new_keys if owner == actor]:
                self._copy_moves(actor, own_keys)
                missing = np.flatnonzero(numbers == MISSING)
                numbers[missing] = self._keys[actor].find(select(keys, missing))
            entries[:, actor] = self._entries[actor].items.take(numbers)
        return entries

    def of_entries(self, entries: Positions) -> tuple[Positions, Positions]:
        """Return the numbers of all moves for a result of `entries`, in order. Also return for each move the row to which it belongs."""
        state_count, actor_count = entries.shape
        counts = self.move_count.items.take(entries.ravel())
        ends = counts.cumsum()
        # The moves of an entry are consecutive. So a move's number is its position here, plus an offset that is fixed for the entry.
        offsets = self.first_move.items.take(entries.ravel()) - (ends - counts)
        move_numbers = offsets.repeat(counts)
        move_numbers += np.arange(len(move_numbers))
        return move_numbers, np.arange(state_count).repeat(np.diff(ends[actor_count - 1 :: actor_count], prepend=0))

    def _copy_moves(self, actor: int, keys: list[int]) -> None:
        """Add an entry for each of these keys."""
        word_count = len(self.add)
        actor_moves = [self._tables.by_actor[actor][key] for key in keys]
        counts = np.array([len(entry.moves) for entry in actor_moves])
        self._keys[actor].add(to_words(keys, word_count))
        self._entries[actor].extend(np.arange(len(keys)) + self.first_move.length, len(keys))
        self.first_move.extend(self._move_total + counts.cumsum() - counts, len(keys))
        self.move_count.extend(counts, len(keys))
        self.step_count.extend([entry.step_count for entry in actor_moves], len(keys))
        progress_bits = to_words([entry.progress_bits for entry in actor_moves], word_count)
        moves = [(key, add, put) for key, entry in zip(keys, actor_moves, strict=True) for add, put in entry.moves]
        before = to_words([key for key, _, _ in moves], word_count)
        after = to_words([key + add for key, add, _ in moves], word_count)
        puts = to_words([put for _, _, put in moves], word_count)
        for i in range(word_count):
            self.progress_bits[i].extend(progress_bits[i], len(keys))
            # `add` may be negative, and then borrows across words. So we subtract word by word, and let the difference wrap around.
            self.add[i].extend(after[i] - before[i], len(moves))
            self.put[i].extend(puts[i], len(moves))
        self._move_total += len(moves)

    def _successors(self, states: Words, entries: Positions) -> tuple[Words, Positions]:
        """Apply all moves, in the order of the plain loop. Return the successors, and for each the position of the state before it."""
        move_numbers, origins = self.of_entries(entries)
        successors = []
        is_changed = np.zeros(len(origins), np.bool_)
        is_set = self._tables.packing.space.network.keeps_delivered
        for i, array in enumerate(states):
            before = array.take(origins)
            after = self.add[i].items.take(move_numbers)
            after += before
            if is_set or i == 0:  # In the other networks, `put` can only be the flag of an error, which is in the first word.
                after |= self.put[i].items.take(move_numbers)
            if is_set:
                is_changed |= after != before
            successors.append(after)
        if not is_set:
            return successors, origins
        # In a "set", many steps only send messages again that are in the set already.
        changed = np.flatnonzero(is_changed)
        return select(successors, changed), origins.take(changed)

    def _final_positions(self, states: Words, entries: Positions) -> Positions:
        """Return the positions of the states after which nothing can happen, except a fault."""
        candidates = np.arange(len(entries))
        # Most states drop out at one of the first actors.
        for actor_entries in entries.T:
            for array, progress_bits in zip(states, self.progress_bits, strict=True):
                missing_bits = progress_bits.items.take(actor_entries[candidates]) & ~array.take(candidates)
                candidates = candidates.take(np.flatnonzero(missing_bits == 0))
        return candidates
