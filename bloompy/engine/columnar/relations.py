"""The relations of one evaluation on columns, and their indexes.

`ReadOnlyRelation` holds an input, and `HeadRelation` holds a relation that the rules fill. Joins use a `SortedIndex`, and
membership tests on inputs use a `MembershipIndex`. All values are integers, and a batch of keys is passed as one array for each column.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

import numpy as np

from bloompy.engine.columnar.dictionary_encoding import Array
from bloompy.engine.columnar.distinct import KeySet
from bloompy.engine.columnar.key_packing import KeyPacking, value_range
from bloompy.engine.columnar.unsupported import ColumnarUnsupported

type ColumnReader = Callable[[int], Array]
"""A function that takes the position of a column, and returns the column's values."""

_BITMAP_LIMIT = 1 << 30
"""With up to this many possible keys, a `MembershipIndex` may use one bit for each possible key (128 MB)."""


class SortedIndex:
    """A join index that sorts rows by some of their columns, so that the rows with equal keys are adjacent.

    `probe` finds the positions of matching rows, and `column` returns the values at these positions.

    Args:
        length: the number of rows.
        columns: the positions of the columns that form the index's key.
        read: a function that returns a column of the unsorted rows.
    """

    def __init__(self, length: int, columns: tuple[int, ...], read: ColumnReader) -> None:
        self.length = length
        self._read = read
        key_columns = [read(i) for i in columns]
        self.packing = KeyPacking.of([value_range(column) for column in key_columns])
        keys = self.packing.pack(key_columns, length)
        # This is the permutation that sorts the rows, or None if they are already sorted.
        self._order = None if bool(np.all(keys[1:] >= keys[:-1])) else np.argsort(keys, kind="stable")
        if self._order is not None:
            keys = keys[self._order]
        # The rows of bucket b lie from `_starts[b]` up to `_starts[b + 1]`. If the keys are dense, each possible key is its own bucket
        # number. Otherwise `_keys` lists the distinct keys, and a key's position in that list is its bucket number.
        self._keys: Array | None = None
        if self.packing.size <= 8 * length + 1024:
            counts = np.bincount(keys, minlength=self.packing.size)
        else:
            starts = np.flatnonzero(np.concatenate(([True], keys[1:] != keys[:-1])))
            self._keys = keys[starts]
            counts = np.diff(np.append(starts, length))
        self._starts = np.zeros(len(counts) + 1, np.int64)
        np.cumsum(counts, out=self._starts[1:])
        self._column_cache: dict[int, Array] = {}

    def probe(self, key: Sequence[Array], length: int) -> tuple[Array, Array]:
        """Look up `length` keys. Return two arrays: the position of each key's first row, and the number of its rows."""
        # `may_match` marks the keys that may be in the index. None stands for all keys.
        may_match = self.packing.within(key)
        if may_match is not None:
            # A key outside the ranges cannot be packed. Look up a harmless key in its place, and set its count to 0 at the end.
            key = [np.where(may_match, column, low) for column, low in zip(key, self.packing.lows, strict=True)]
        keys = self.packing.pack(key, length)
        if self._keys is None:
            buckets = keys
        else:
            buckets = np.searchsorted(self._keys, keys)
            # A key above all stored keys gets a position past the end. Replace it by 0: the comparison below then finds that the key is not
            # stored.
            buckets[buckets == len(self._keys)] = 0
            is_stored = self._keys[buckets] == keys
            may_match = is_stored if may_match is None else may_match & is_stored
        starts = self._starts[buckets]
        counts = self._starts[buckets + 1] - starts
        return starts, counts if may_match is None else np.where(may_match, counts, 0)

    def column(self, i: int) -> Array:
        """Return column `i` in the order of the index."""
        column = self._column_cache.get(i)
        if column is None:
            column = self._read(i)
            if self._order is not None:
                column = column[self._order]
            self._column_cache[i] = column
        return column


class MembershipIndex:
    """The set of keys that an input relation has in the given columns. It is built once, and never changes."""

    def __init__(self, length: int, columns: Sequence[Array]) -> None:
        self._packing = KeyPacking.of([value_range(column) for column in columns])
        keys = self._packing.pack(columns, length)
        size = self._packing.size
        self._bits: Array | None = None
        # A `KeySet` takes one byte for each possible key. If that is more than 4 MB, use a bitmap instead.
        # Do not use a bitmap for very sparse keys, where it would take more than 512 bytes per row.
        if 1 << 22 < size <= _BITMAP_LIMIT and size <= 4096 * length:
            self._bits = np.zeros((size >> 3) + 1, np.uint8)
            np.bitwise_or.at(self._bits, keys >> 3, _BIT[keys & 7])
        else:
            self._keys = KeySet(size)
            self._keys.add(keys)

    def contains(self, key: Sequence[Array], length: int) -> Array:
        """Return a mask that says which of `length` keys are in the set."""
        in_range = self._packing.within(key)
        if in_range is not None:
            # A key outside the ranges cannot be packed. Look up a harmless key in its place, and mask the answer at the end.
            key = [np.where(in_range, column, low) for column, low in zip(key, self._packing.lows, strict=True)]
        keys = self._packing.pack(key, length)
        is_member = (self._bits[keys >> 3] & _BIT[keys & 7]) != 0 if self._bits is not None else self._keys.contains(keys)
        return is_member if in_range is None else is_member & in_range


_BIT = np.left_shift(1, np.arange(8)).astype(np.uint8)
"""`_BIT[n]` is the byte in which only bit `n` is set."""


class ReadOnlyRelation:
    """An input relation, which does not change during the evaluation. Each index is built on first use, and then cached.

    Args:
        columns: the columns that the rules read, by position.
        length: the number of rows.
    """

    def __init__(self, columns: Mapping[int, Array], length: int) -> None:
        self._columns = columns
        self.length = length
        self._indexes: dict[tuple[int, ...], SortedIndex] = {}
        self._membership_indexes: dict[tuple[int, ...], MembershipIndex] = {}

    def column(self, i: int) -> Array:
        """Return column `i` of all rows."""
        return self._columns[i] if self.length else np.empty(0, np.int64)

    def indexes(self, columns: tuple[int, ...]) -> Sequence[SortedIndex]:
        """Return a sequence with one index on `columns`, or an empty sequence if there are no rows."""
        if not self.length:
            return ()
        index = self._indexes.get(columns)
        if index is None:
            index = self._indexes[columns] = SortedIndex(self.length, columns, self.column)
        return (index,)

    def contains(self, columns: tuple[int, ...], key: Sequence[Array], length: int) -> Array:
        """Return a mask that says, for each of `length` keys, whether some row has that key in `columns`."""
        if not self.length:
            return np.zeros(length, bool)
        index = self._membership_indexes.get(columns)
        if index is None:
            index = self._membership_indexes[columns] = MembershipIndex(self.length, [self.column(i) for i in columns])
        return index.contains(key, length)


class HeadRelation:
    """A relation that the rules fill. It stores each row as one packed integer, and ignores duplicates.

    In each round, call `offer` any number of times, and then call `end_round`. The offered rows become visible only then.
    The rows that were new in the last round are the delta, which drives the next round.

    Args:
        width: the number of columns.
        key: the positions of the key columns.
        ranges: the least and greatest value of each column, or None for a column whose range is not known in advance.

    Attributes:
        length: the number of visible rows.
        rounds: the number of new rows in each round so far.
    """

    def __init__(self, width: int, key: tuple[int, ...], ranges: Sequence[tuple[int, int] | None]) -> None:
        self.width = width
        self.length = 0
        # If the key is the whole row, two rows cannot conflict. None then turns off the check for conflicts.
        self._key = key if len(key) < width else None
        self._range_is_known = [bounds is not None for bounds in ranges]
        self._packing = KeyPacking.of([bounds or (0, 0) for bounds in ranges])
        self._row_set = KeySet(self._packing.size)
        # The batches hold all visible rows, packed, in the order in which they were derived.
        self._batches: list[Array] = []
        self.rounds: list[int] = []
        self._delta = np.empty(0, np.int64)
        # `_check_keys` packs the key columns alone, and remembers the keys that it has seen.
        self._key_packing: KeyPacking | None = None
        self._keys: KeySet | None = None
        # For each tuple of indexed columns, there is a list of indexes. Each is paired with the packed rows that it covers.
        self._indexes: dict[tuple[int, ...], list[tuple[SortedIndex, Array]]] = {}

    def offer(self, columns: Sequence[Array], length: int) -> None:
        """Add `length` derived rows, which are given column by column. They may include duplicates and known rows."""
        if not all(self._range_is_known):
            self._widen_packing(columns)
        self._row_set.offer(self._packing.pack(columns, length))

    def end_round(self) -> int:
        """Make the new rows of this round visible, and make them the delta for the next round. Return their number.

        Raises:
            ColumnarUnsupported: if two different rows have the same key.
        """
        self._delta = self._row_set.take()
        self.rounds.append(len(self._delta))
        if len(self._delta):
            if self._key is not None:
                self._check_keys(self._key)
            self._batches.append(self._delta)
            self.length += len(self._delta)
        return len(self._delta)

    def delta_column(self, i: int) -> Array:
        """Return column `i` of the rows that were new in the last round."""
        return self._packing.unpack(self._delta, i)

    @property
    def delta_length(self) -> int:
        """The number of rows that were new in the last round."""
        return len(self._delta)

    def column(self, i: int) -> Array:
        """Return column `i` of all rows."""
        return self._packing.unpack(self._packed_rows(), i)

    def indexes(self, columns: tuple[int, ...]) -> Sequence[SortedIndex]:
        """Return indexes on `columns` that together cover all rows.

        Sorting all rows again in every round would be slow. So new rows get an index of their own, and small indexes are merged,
        as in an LSM tree. Each index is at least twice as large as the next, which keeps their number logarithmic.
        """
        levels = self._indexes.setdefault(columns, [])
        indexed = sum(len(rows) for _, rows in levels)
        if indexed < self.length:
            rows = self._packed_rows()[indexed:]
            while levels:
                _, last_rows = levels[-1]
                if len(last_rows) >= 2 * len(rows):
                    break
                levels.pop()
                rows = np.concatenate((last_rows, rows))
            levels.append((SortedIndex(len(rows), columns, lambda i: self._packing.unpack(rows, i)), rows))
        return [index for index, _ in levels]

    def contains(self, columns: tuple[int, ...], key: Sequence[Array], length: int) -> Array:
        """Return a mask that says, for each of `length` keys, whether some row has that key in `columns`."""
        has_row = np.zeros(length, bool)
        for index in self.indexes(columns):
            _, counts = index.probe(key, length)
            has_row |= counts > 0
        return has_row

    def _packed_rows(self) -> Array:
        """Return all rows as one packed array. The array replaces the batches, so the next call need not concatenate them again."""
        if len(self._batches) != 1:
            self._batches = [np.concatenate(self._batches) if self._batches else np.empty(0, np.int64)]
        return self._batches[0]

    def _check_keys(self, key: tuple[int, ...]) -> None:
        """Raise `ColumnarUnsupported` if a row of the delta shares its key with another row. Call this before the delta is stored."""
        columns = [self.delta_column(i) for i in key]
        packing = self._key_packing
        if packing is None or packing.within(columns) is not None:
            # This is the first check, or the new keys do not fit the packing. Start a new key set, and check all rows.
            columns = [self._column_with_delta(i) for i in key]
            packing = self._key_packing = KeyPacking.of([(self._packing.lows[i], self._packing.highs[i]) for i in key])
            self._keys = KeySet(packing.size)
        assert self._keys is not None
        # Without key columns, all rows have the same empty key.
        row_count = len(columns[0]) if columns else self.length + len(self._delta)
        keys = packing.pack(columns, row_count)
        if len(self._keys.add(keys)) < len(keys):
            raise ColumnarUnsupported("two rows of one key")

    def _column_with_delta(self, i: int) -> Array:
        """Return column `i` of the stored rows, followed by column `i` of the delta."""
        return np.concatenate((self.column(i), self.delta_column(i)))

    def _widen_packing(self, columns: Sequence[Array]) -> None:
        """If the values in `columns` do not fit the packing, switch to a wider packing and repack all rows."""
        if self._packing.within(columns) is None:
            return
        ranges = []
        for i, column in enumerate(columns):
            low = self._packing.lows[i]
            high = self._packing.highs[i]
            least, greatest = value_range(column)
            # Add half of the range as a reserve, so that steadily growing values do not force us to repack in every round.
            if least < low:
                low = least - (high - least) // 2
            if greatest > high:
                high = greatest + (greatest - low) // 2
            ranges.append((low, high))
        old_packing, self._packing = self._packing, KeyPacking.of(ranges)

        def repack(rows: Array) -> Array:
            return self._packing.pack([old_packing.unpack(rows, i) for i in range(self.width)], len(rows))

        offered = [repack(rows) for rows in self._row_set.offered()]
        self._batches = [repack(batch) for batch in self._batches]
        self._delta = repack(self._delta)
        self._indexes = {}
        self._row_set = KeySet(self._packing.size)
        for batch in self._batches:
            self._row_set.add(batch)
        # The rows of the current round are offered last, so that `end_round` still treats them as new.
        for rows in offered:
            self._row_set.offer(rows)
