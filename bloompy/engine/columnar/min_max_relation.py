"""A growing relation whose value columns are `lmin` or `lmax` lattices. It keeps the best values seen so far for each key."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np

from bloompy.engine.columnar.dictionary_encoding import LARGEST, Array
from bloompy.engine.columnar.distinct import distinct
from bloompy.engine.columnar.key_packing import KeyPacking
from bloompy.engine.columnar.relations import SortedIndex
from bloompy.engine.columnar.unsupported import ColumnarUnsupported

_DENSE_LIMIT = 1 << 23
"""With up to this many possible keys, the values are stored in arrays that are indexed by key."""
_ABSENT = 2 * LARGEST - 1
"""The greatest int64, which marks a key without a value. Every real value is smaller, and so replaces it."""


class MinMaxRelation:
    """A derived relation that keeps only the least or greatest value for each key.

    It has the same interface as `HeadRelation`. In each round, call `offer` any number of times, and then call `end_round`.
    The delta of a round consists of the keys that are new or got a better value. An `lmax` column is stored negated, so that
    the storage only needs to find minimums.

    Args:
        width: the number of columns.
        key: the positions of the key columns.
        merged: "min" or "max" for each value column, by position.
        ranges: the least and greatest value of each column, or None for a column whose range is not known in advance.
    """

    def __init__(self, width: int, key: tuple[int, ...], merged: Mapping[int, str], ranges: Sequence[tuple[int, int] | None]) -> None:
        self.width = width
        self._key = key
        self._merged = merged
        key_ranges = [ranges[i] for i in key]
        if None in key_ranges:
            raise ColumnarUnsupported("a calculated key of lattice values")
        self._packing = KeyPacking.of([bounds for bounds in key_ranges if bounds is not None])
        self._best = _DenseValues(self._packing.size, len(merged)) if self._packing.size <= _DENSE_LIMIT else _SparseValues(len(merged))
        self._delta_keys = np.empty(0, np.int64)
        self._column_cache: dict[int, Array] = {}

    @property
    def length(self) -> int:
        """The number of rows."""
        return self._best.count

    @property
    def rounds(self) -> list[int]:
        """The number of rows that each round found. We report all rows as a single round, because later rounds overwrite earlier values."""
        return [self.length]

    @property
    def delta_length(self) -> int:
        """The number of keys that improved in the last round."""
        return len(self._delta_keys)

    def offer(self, columns: Sequence[Array], length: int) -> None:
        """Merge `length` derived rows, which are given column by column, into the best values so far."""
        keys = self._packing.pack([columns[i] for i in self._key], length)
        self._best.offer(keys, [columns[i] if function == "min" else -columns[i] for i, function in self._merged.items()])

    def end_round(self) -> int:
        """Make the keys that improved in this round the delta for the next round. Return their number."""
        self._delta_keys = self._best.take()
        self._column_cache = {}
        return len(self._delta_keys)

    def delta_column(self, i: int) -> Array:
        """Return column `i` of the rows that improved in the last round."""
        return self._column_for_keys(self._delta_keys, i)

    def column(self, i: int) -> Array:
        """Return column `i` of all rows. The result is cached until the round ends."""
        column = self._column_cache.get(i)
        if column is None:
            column = self._column_cache[i] = self._column_for_keys(self._best.keys(), i)
        return column

    def indexes(self, columns: tuple[int, ...]) -> Sequence[SortedIndex]:
        """Return a sequence with one newly built index on `columns`, or an empty sequence if there are no rows."""
        return (SortedIndex(self.length, columns, self.column),) if self.length else ()

    def contains(self, columns: tuple[int, ...], key: Sequence[Array], length: int) -> Array:
        """Return a mask that says, for each of `length` keys, whether some row has that key in `columns`."""
        has_row = np.zeros(length, bool)
        for index in self.indexes(columns):
            _, counts = index.probe(key, length)
            has_row |= counts > 0
        return has_row

    def _column_for_keys(self, keys: Array, i: int) -> Array:
        """Return column `i` of the rows that have the given packed keys."""
        if i in self._key:
            return self._packing.unpack(keys, self._key.index(i))
        values = self._best.values(keys, list(self._merged).index(i))
        return values if self._merged[i] == "min" else -values


class _DenseValues:
    """The least values of each key, in arrays that are indexed by key. There is one array for each value column."""

    def __init__(self, possible_keys: int, column_count: int) -> None:
        self._values = [np.full(possible_keys, _ABSENT) for _ in range(column_count)]
        self._improved: list[Array] = []

    @property
    def count(self) -> int:
        """The number of keys that have values."""
        return int(np.count_nonzero(self._values[0] != _ABSENT))

    def offer(self, keys: Array, values: Sequence[Array]) -> None:
        """Store each offered value that is less than the stored value of its key. `values` has one array for each value column."""
        for stored, offered in zip(self._values, values, strict=True):
            is_better = offered < stored[keys]
            improved = keys[is_better]
            if len(improved):
                # A key may occur several times. `minimum.at` considers each occurrence, whereas an assignment would keep only one.
                np.minimum.at(stored, improved, offered[is_better])
                self._improved.append(improved)

    def take(self) -> Array:
        """Return the keys that are new or have improved since the last call, each once."""
        improved, self._improved = self._improved, []
        return distinct(np.concatenate(improved)) if improved else np.empty(0, np.int64)

    def keys(self) -> Array:
        """Return all keys that have values, sorted."""
        return np.flatnonzero(self._values[0] != _ABSENT)

    def values(self, keys: Array, value_column: int) -> Array:
        """Return the values that `keys` have in one value column."""
        values: Array = self._values[value_column][keys]
        return values


class _SparseValues:
    """The least values of each key, stored as a sorted array of keys and a parallel array for each value column.

    Offered values become visible only when `take` merges them into these arrays.
    """

    def __init__(self, column_count: int) -> None:
        self._keys = np.empty(0, np.int64)
        self._values = [np.empty(0, np.int64) for _ in range(column_count)]
        self._offered: list[tuple[Array, list[Array]]] = []

    @property
    def count(self) -> int:
        """The number of keys that have values."""
        return len(self._keys)

    def offer(self, keys: Array, values: Sequence[Array]) -> None:
        """Reduce a batch to the least values of each key, and queue it for `take`. `values` has one array for each value column."""
        order = np.argsort(keys, kind="stable")
        keys = keys[order]
        starts = np.flatnonzero(np.concatenate(([True], keys[1:] != keys[:-1])))
        self._offered.append((keys[starts], [np.minimum.reduceat(column[order], starts) for column in values]))

    def take(self) -> Array:
        """Merge the queued batches into the stored values. Return the keys that are new or have improved, each once."""
        offered, self._offered = self._offered, []
        if not offered:
            return np.empty(0, np.int64)
        old_keys = self._keys
        old_values = self._values
        keys = np.concatenate([old_keys, *(batch_keys for batch_keys, _ in offered)])
        values = [np.concatenate([old_values[i], *(batch_values[i] for _, batch_values in offered)]) for i in range(len(old_values))]
        order = np.argsort(keys, kind="stable")
        keys = keys[order]
        starts = np.flatnonzero(np.concatenate(([True], keys[1:] != keys[:-1])))
        self._keys = keys[starts]
        self._values = [np.minimum.reduceat(column[order], starts) for column in values]
        # Every new key counts as improved. An old key counts only if one of its values has decreased.
        old_positions = np.searchsorted(self._keys, old_keys)
        improved = np.ones(len(self._keys), bool)
        improved[old_positions] = False
        for new_column, old_column in zip(self._values, old_values, strict=True):
            improved[old_positions] |= new_column[old_positions] < old_column
        improved_keys: Array = self._keys[improved]
        return improved_keys

    def keys(self) -> Array:
        """Return all keys that have values, sorted."""
        return self._keys

    def values(self, keys: Array, value_column: int) -> Array:
        """Return the values that `keys` have in one value column. All keys must be present."""
        values: Array = self._values[value_column][np.searchsorted(self._keys, keys)]
        return values
