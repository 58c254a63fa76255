"""Counts the rows that an instance handles. Unlike a time, that count is the same in every run and on every computer."""

from __future__ import annotations

from collections.abc import Iterable, Iterator


class RowMeter:
    """A count of handled rows. With a meter in its `Environment`, an evaluator counts each row that a loop of a rule reads.

    Attributes:
        rows: the count since the last call of `take`.
    """

    def __init__(self) -> None:
        self.rows = 0

    def counted[T](self, rows: Iterable[T]) -> Iterator[T]:
        """Yield the rows, and count each. A loop that ends early pays only for the rows that it has read."""
        for row in rows:
            self.rows += 1
            yield row

    def take(self) -> int:
        """Return the count, and begin again at zero."""
        rows, self.rows = self.rows, 0
        return rows
