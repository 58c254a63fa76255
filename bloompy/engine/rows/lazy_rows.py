"""A long sequence of rows that is computed only as far as somebody reads it, because an existence test usually stops at the first row."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import tee

from bloompy.engine.rows.tick_types import PlainRow


class LazyRows:
    """The rows of an iterator, which any number of loops can read. Each row is computed only once.

    Args:
        rows: the iterator.
        estimate: the result of `len`. It only serves to tell many rows from a few, so it doesn't have to be exact.
    """

    __slots__ = ("_estimate", "_start")

    def __init__(self, rows: Iterator[PlainRow], estimate: int) -> None:
        [self._start] = tee(rows, 1)
        self._estimate = estimate

    def __iter__(self) -> Iterator[PlainRow]:
        return tee(self._start, 1)[0]  # This is a copy, so `_start` never advances.

    def __len__(self) -> int:
        return self._estimate
