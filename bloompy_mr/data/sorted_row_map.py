"""Sorts rows by key, and presents them as a mapping whose index is built only at the first lookup."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence, ValuesView
from functools import cached_property
from typing import Any

from bloompy_mr.data.key_order import MIXED, kind_of, ordered, place


def in_order[R](rows: Sequence[R], key_of: Callable[[R], Any]) -> list[R]:
    """Return the rows in ascending order of their keys, which must be distinct.

    Raises:
        DataError: two keys cannot be compared.
    """
    keys = list(map(key_of, rows))
    kind = kind_of(keys)
    if kind != MIXED:
        # Python can compare these keys directly. Sorting is fast, because the rows mostly arrive as a few sequences that are already
        # sorted.
        return sorted(rows, key=key_of)
    try:
        return sorted(rows, key=lambda row: place(key_of(row)))
    except TypeError:
        ordered(keys, kind)  # This raises an error that names the two keys.
        raise


class SortedRowMap[R](Mapping[Any, R]):
    """A read-only mapping from keys to rows, which keeps the order of the rows. It builds its dict at the first lookup.

    Args:
        rows: one row for each key.
    """

    def __init__(self, rows: Sequence[R], key_of: Callable[[R], Any]) -> None:
        self._rows = rows
        self._key_of = key_of

    @cached_property
    def _by_key(self) -> dict[Any, R]:
        return dict(zip(map(self._key_of, self._rows), self._rows, strict=True))

    def __getitem__(self, key: Any) -> R:
        return self._by_key[key]

    def __iter__(self) -> Iterator[Any]:
        return map(self._key_of, self._rows)

    def __len__(self) -> int:
        return len(self._rows)

    def values(self) -> ValuesView[R]:
        """Return a view of the rows, without building the dict."""
        return _SortedRowsView(self._rows)


class _SortedRowsView[R](ValuesView[R]):
    """The values of a `SortedRowMap`. Unlike the default view, it reads the rows directly and looks up no keys."""

    def __init__(self, rows: Sequence[R]) -> None:
        self._rows = rows

    def __len__(self) -> int:
        return len(self._rows)

    def __iter__(self) -> Iterator[R]:
        return iter(self._rows)

    def __contains__(self, row: object) -> bool:
        return row in self._rows
