"""Finds a row of a column for each of many values. `index_of` chooses the fastest way.

pyarrow's `index_in` builds its hash table anew in each call. That suits a short column, or one search. For a long column that many batches
search, this module keeps a table in numpy.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import numpy as np
import pyarrow as pa

from bloompy_mr.flows.columns.arrays.array_conversion import Array, NumpyArray, as_numpy, from_numpy, is_dictionary
from bloompy_mr.flows.columns.arrays.mixed_arrays import is_mixed
from bloompy_mr.flows.columns.joins.hash_partitions import MULTIPLIER, wide_hashes_of
from bloompy_mr.flows.columns.joins.join_keys import as_integers, converted_kind, require_no_nan
from bloompy_mr.flows.columns.joins.odd_keys import divided_keys
from bloompy_mr.flows.formats import arrow_compute as pc

type Find = Callable[[Array], NumpyArray]
"""Returns the number of a row for each value, or -1. Equal values get the same row. As in Python, None equals None."""

SHORT_ROWS = 1 << 14
"""Up to this length, building a hash table costs less than searching it for one batch."""
MAX_SPAN = 1 << 25
"""Integers within this span get a table with a slot for each possible value."""
_SHORT_SPAN = 1 << 19
_MAX_SLOTS_PER_ROW = 6
"""Beyond `_SHORT_SPAN`, a table with more slots for each row is mostly empty. Each of its slots then takes one byte instead of four."""
_BLOCK_BITS = 7
_ABSENT = from_numpy(np.array([-1], np.int32))[0]


def index_of(column: Array, is_reused: bool) -> Find:
    """Index a column. `is_reused` says whether many batches will search it. All arrays may be mixed, or dictionary-encoded."""
    if is_dictionary(column):
        find_code = index_of(column.dictionary, is_reused)
        row_of_code = np.full(len(column.dictionary) + 1, -1)  # The last slot is for the code -1.
        row_of_code[as_numpy(column.indices)] = np.arange(len(column))
        return lambda values: row_of_code[find_code(values)]
    if kind := converted_kind(column):
        require_no_nan(column)
        find_integers = _usual_index(as_integers(column, kind), is_reused)
        return lambda values: find_integers(as_integers(values, kind))
    if not is_mixed(column):
        return _with_odd_keys(_usual_index(column, is_reused), {})
    rows, usual, odd = divided_keys(column)
    find_usual = _usual_index(usual, is_reused)
    rows_or_absent = np.append(rows, -1)
    return _with_odd_keys(lambda values: rows_or_absent[find_usual(values)], {key: row for row, key in odd.items()})


def _with_odd_keys(find_usual: Find, rows_by_odd_key: dict[object, int]) -> Find:
    """Extend an index to mixed arrays."""

    def find(values: Array) -> NumpyArray:
        if not is_mixed(values):
            return find_usual(values)
        positions, usual, odd = divided_keys(values)
        rows = np.empty(len(values), np.int64)
        if len(positions):
            rows[positions] = find_usual(usual)
        rows[list(odd)] = [rows_by_odd_key.get(key, -1) for key in odd.values()]
        return rows

    return find


def _usual_index(column: Array, is_reused: bool) -> Find:
    find: Find = partial(_find_by_arrow, column)
    if is_reused and len(column) > column.null_count:
        find_valid = _kept_index(pc.drop_null(column) if column.null_count else column)
        find = _with_nulls(column, find_valid) if find_valid else find
    return lambda values: find(values.dictionary).take(as_numpy(values.indices)) if is_dictionary(values) else find(values)


def _find_by_arrow(column: Array, values: Array) -> NumpyArray:
    return as_numpy(pc.coalesce(pc.index_in(values, column), _ABSENT)) if len(column) else np.full(len(values), -1)


def _with_nulls(column: Array, find_valid: Find) -> Find:
    """Extend an index of the column's other values to None."""
    null_row = -1
    valid_rows = None
    if column.null_count:
        is_valid = as_numpy(pc.is_valid(column))
        null_row = int(is_valid.argmin())
        valid_rows = np.append(np.flatnonzero(is_valid), -1)

    def find(values: Array) -> NumpyArray:
        if not values.null_count:
            return find_valid(values) if valid_rows is None else valid_rows[find_valid(values)]
        rows = np.full(len(values), null_row)
        rows[as_numpy(pc.is_valid(values)).view(bool)] = find(pc.drop_null(values))
        return rows

    return find


def _kept_index(column: Array) -> Find | None:
    """Index a column without nulls. Return None if pyarrow should search it."""
    if column.type == pa.string():
        return _text_index(column) if len(column) > SHORT_ROWS else None
    numbers = _integers(column)
    below = int(numbers.min()) - 1
    if abs(below) < 2**62 and (span := int(numbers.max()) - below) <= MAX_SPAN:
        # The first and the last slot stay empty, and take all values outside the span. A difference that overflows is outside, too.
        is_dense = span <= max(_SHORT_SPAN, _MAX_SLOTS_PER_ROW * len(numbers))
        find = (_dense_table if is_dense else _sparse_table)(numbers - below, span + 2)
        return lambda values: find(_integers(values) - below)
    if len(column) <= SHORT_ROWS:
        return None
    table = _HashTable(numbers)
    return lambda values: table.find(_integers(values))


def _dense_table(places: NumpyArray, size: int) -> Callable[[NumpyArray], NumpyArray]:
    """Index numbers below `size` by a table of their rows."""
    slots = np.full(size, -1, np.int32)
    slots[places] = np.arange(len(places), dtype=np.int32)
    return lambda wanted: slots.take(wanted, mode="clip")


def _sparse_table(places: NumpyArray, size: int) -> Callable[[NumpyArray], NumpyArray]:
    """Index numbers below `size` by their ranks. A slot has the rank of its number within a block of 128 slots, or 0 if it is empty."""
    distinct, rows = np.unique(places, return_index=True)
    blocks = distinct >> _BLOCK_BITS
    counts = np.bincount(blocks)
    rank_before = np.cumsum(counts) - counts - 1
    slots = np.zeros(size, np.uint8)
    slots[distinct] = np.arange(len(distinct)) - rank_before[blocks]

    def find(wanted: NumpyArray) -> NumpyArray:
        ranks = slots.take(wanted, mode="clip")
        hits = np.flatnonzero(ranks != 0)
        matches = np.full(len(wanted), -1, np.int32)
        matches[hits] = rows.take(rank_before.take(wanted.take(hits) >> _BLOCK_BITS) + ranks.take(hits))
        return matches

    return find


def _integers(values: Array) -> NumpyArray:
    return as_numpy(values).astype(np.int64, copy=False)


def _text_index(column: Array) -> Find | None:
    """Index texts by their hashes. Return None if two of them have the same hash."""
    hashes = wide_hashes_of([column])
    table = _HashTable(hashes)

    def verified(values: Array, rows: NumpyArray) -> NumpyArray:
        return np.where(as_numpy(pc.equal(values, pc.take(column, from_numpy(np.maximum(rows, 0))))), rows, -1)

    if (verified(column, table.find(hashes)) < 0).any():
        return None
    return lambda values: verified(values, table.find(wide_hashes_of([values])))


class _HashTable:
    """Maps numbers of 64 bits to their positions, with linear probing. Each round moves all unfinished numbers to their next slot."""

    def __init__(self, numbers: NumpyArray) -> None:
        self._numbers = numbers
        self._bits = (3 * len(numbers)).bit_length()
        self._slots = np.full(1 << self._bits, -1, np.int32)
        waiting = np.arange(len(numbers))
        places = self._first_places(numbers)
        while len(waiting):
            is_free = self._slots[places] < 0
            self._slots[places[is_free]] = waiting[is_free]  # If several want one slot, one of them gets it.
            has_lost = numbers[self._slots[places]] != numbers[waiting]
            waiting = waiting[has_lost]
            places = (places[has_lost] + 1) % len(self._slots)

    def _first_places(self, numbers: NumpyArray) -> NumpyArray:
        products = numbers.view(np.uint64) * MULTIPLIER
        return ((products ^ products >> np.uint64(32)) * MULTIPLIER >> np.uint64(64 - self._bits)).view(np.int64)

    def find(self, numbers: NumpyArray) -> NumpyArray:
        """Return a position for each number, or -1."""
        places = self._first_places(numbers)
        rows: NumpyArray = self._slots.take(places)
        waiting = np.flatnonzero(rows >= 0)
        while len(waiting := waiting[self._numbers.take(rows[waiting]) != numbers[waiting]]):
            places[waiting] += 1
            rows[waiting] = self._slots.take(places[waiting], mode="wrap")
            waiting = waiting[rows[waiting] >= 0]
        return rows
