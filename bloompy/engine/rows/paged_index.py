"""The indexes of a relation whose rows are in packed pages."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from operator import itemgetter
from typing import Any

from bloompy.engine.rows.lazy_rows import LazyRows
from bloompy.engine.rows.packed_pages import PackedPages
from bloompy.engine.rows.selectivity_estimate import positions, rows_per_value
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.schema import Key

_FREE_REJECTIONS = 8
"""A lookup that rejects at most this many rows is cheaper than the upkeep of another index."""


class PagedIndex:
    """An index on some columns of `PackedPages`. It has the index methods that generated code calls.

    For each row, the index stores an *entry*: the indexed columns, followed by the remaining key columns.
    The entries are stored in a separate `PackedPages`. If the rows are already sorted by the indexed columns, the index needs no entries,
    and searches the rows directly.

    Args:
        rows: the rows to index.
        columns: the positions of the indexed columns.
        keys: the positions of the key columns.
        coarser: an index on a part of `columns`. This index then filters the results of that one. It stores entries only after its lookups
            have rejected as many rows as the relation has. Often they never do, as in `self.replica(chunk=c, state="ok")`.
    """

    def __init__(self, rows: PackedPages, columns: tuple[int, ...], keys: Sequence[int], coarser: PagedIndex | None = None) -> None:
        self._rows = rows
        self._columns = columns
        self._width = len(columns)
        self._coarser = coarser
        self._rejected = 0
        entry_columns = (*columns, *(i for i in keys if i not in columns))
        self._uses_row_order = entry_columns == tuple(keys)  # The indexed columns are the first columns of the key.
        self._entry_of = _tuple_getter(entry_columns)
        self._key_of_entry: Callable[[PlainRow], Key] = itemgetter(*(entry_columns.index(i) for i in keys))
        self._entry_width = len(entry_columns)
        self._entries = None if self._uses_row_order or coarser else self._all_entries()

    def _all_entries(self) -> PackedPages:
        return PackedPages(map(self._entry_of, self._rows.rows()), self._entry_width)

    def get(self, value: Any, default: Any = ()) -> Any:
        """Return the rows that have this value. For an index on several columns, the value is a tuple."""
        prefix = (value,) if self._width == 1 else value
        if self._uses_row_order:
            return self._rows.beginning(prefix)
        if self._entries is None:
            return self._filtered(prefix)
        entries = self._entries.beginning(prefix)
        rows = map(self._rows.get, map(self._key_of_entry, entries))
        return [*rows] if type(entries) is list else LazyRows(rows, len(entries))

    def _filtered(self, values: PlainRow) -> list[PlainRow] | LazyRows:
        """Find the rows with these values through the coarser index."""
        assert self._coarser is not None
        if self._rejected > len(self._rows):
            self._entries = self._all_entries()
        candidates = self._coarser.get(itemgetter(*map(self._columns.index, self._coarser._columns))(values))
        values_of = itemgetter(*self._columns)
        if type(candidates) is not list:
            return LazyRows(self._matching(candidates, values), len(candidates))
        rows = [row for row in candidates if values_of(row) == values]
        self._rejected += max(0, len(candidates) - len(rows) - _FREE_REJECTIONS)
        return rows

    def _matching(self, candidates: Iterable[PlainRow], values: PlainRow) -> Iterator[PlainRow]:
        """Yield the candidates that have these values, and count the others as rejected."""
        values_of = itemgetter(*self._columns)
        for row in candidates:
            if values_of(row) == values:
                yield row
            else:
                self._rejected += 1

    def __bool__(self) -> bool:
        # A rule tests the truth value of the index each time it runs. Without this method, Python would call `__len__`, which unpacks
        # pages.
        return True

    def __len__(self) -> int:
        """Estimate the number of distinct values from a sample of the pages."""
        pages = self._rows if self._uses_row_order else self._entries
        if pages is None:
            size = len(self._rows)
            return max(1, round(size / rows_per_value(self._rows.rows_at(positions(size)), self._columns, size)))
        sampled_rows = 0
        values = set[PlainRow]()
        for page in pages.sample():
            sampled_rows += len(page)
            values.update(row[: self._width] for row in page)
        return max(1, len(self._rows) * len(values) // max(1, sampled_rows))

    def extend(self, rows: Iterable[PlainRow]) -> None:
        """Add rows that were inserted into the relation."""
        if self._entries is not None:
            for entry in map(self._entry_of, rows):
                self._entries[entry] = entry

    def take_out(self, rows: Iterable[PlainRow]) -> None:
        """Remove rows that were deleted from the relation."""
        if self._entries is not None:
            for entry in map(self._entry_of, rows):
                del self._entries[entry]

    def settle(self) -> None:
        """Allow the changed pages of the index to be packed again. Call this when the tick is over."""
        if self._entries is not None:
            self._entries.settle()


def _tuple_getter(columns: Sequence[int]) -> Callable[[PlainRow], PlainRow]:
    """Return a function that extracts these columns from a row. Its result is a tuple, even for one column."""
    if len(columns) > 1:
        return itemgetter(*columns)
    only = columns[0]
    return lambda row: (row[only],)
