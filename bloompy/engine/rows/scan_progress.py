"""Remembers which rows of a relation an existence test has rejected, so that the test doesn't have to read them again.

The rows of each long bucket are kept in a *log*, in the order of the bucket. An inserted row is appended, and a deleted row leaves a gap.
For each *question* (the values that the test takes from its enclosing query), a *cursor* says that the test has rejected all rows before
a position. Both classes here are stored in `Relation.indexes`, so they see every change, including the changes that a rollback makes.
`rule_codegen/resumed_scans.py` moves the cursors.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Hashable, Iterable, Sized
from operator import itemgetter, length_hint
from typing import Any

from bloompy.engine.rows.tick_types import PlainRow


class ScanLog:
    """The rows of one bucket, with None in place of each deleted row.

    Attributes:
        positions: the position of each row in `rows`.
        is_partial: whether the log leaves out the rows that it began with. It then only serves the questions that have rejected these.
    """

    def __init__(self, rows: Iterable[PlainRow], is_partial: bool) -> None:
        self.positions = {row: position for position, row in enumerate(rows)}
        self.rows: list[PlainRow | None] = [*self.positions]
        self.is_partial = is_partial


class ScanProgress:
    """The logs and cursors of one existence test. Each dictionary has the value of a bucket as its key.

    Args:
        all_rows: the rows of the relation.
        columns: the columns that select a bucket. Without columns, the whole relation is the bucket `()`.

    Attributes:
        cursors: the cursor of each question.
        retest_from: where the rows begin that the latest change of another relation has put back into a log.
        watched: the `ChangedRows` of each other relation that the test reads.
        rejected: how many rows the cursors have passed, which is what `restart` would waste.
        questions: the number of cursors.
    """

    def __init__(self, all_rows: Sized, columns: tuple[int, ...]) -> None:
        self._all_rows = all_rows
        self._value_of = itemgetter(*columns) if columns else itemgetter(slice(0))
        self.logs: dict[Any, ScanLog] = {}
        self.watched: dict[int, ChangedRows] = {}
        self.restart()

    def restart(self) -> None:
        """Forget all cursors."""
        self.cursors: dict[Any, dict[Hashable, int]] = {}
        self.retest_from: dict[Any, int] = {}
        self.rejected = self.questions = 0

    def drop(self, value: Any) -> None:
        """Forget the log of a bucket, with its cursors."""
        self.logs.pop(value, None)
        self.questions -= len(self.cursors.pop(value, ()))

    def _to_follow(self, rows: Iterable[PlainRow]) -> Iterable[PlainRow]:
        """Return the changed rows that the logs must follow. If most of the relation changes, it is faster to drop the logs instead."""
        if self.logs and length_hint(rows) > 8 + len(self._all_rows) // 2:
            self.logs = {}
            self.restart()
        return rows if self.logs else ()

    def extend(self, rows: Iterable[PlainRow]) -> None:
        """Append rows to their logs. A row that is already there moves to the end."""
        for row in self._to_follow(rows):
            value = self._value_of(row)
            if value in self.logs and row in self.logs[value].positions:
                self.take_out((row,))
            if (log := self.logs.get(value)) is not None:
                log.positions[row] = len(log.rows)
                log.rows.append(row)
                # Partial logs exist to save memory, so one that has grown large is no longer worth keeping.
                if log.is_partial and len(log.rows) > 8 + len(self._all_rows) // 8:
                    self.drop(value)

    def take_out(self, rows: Iterable[PlainRow]) -> None:
        """Remove rows that were deleted from the relation."""
        for row in self._to_follow(rows):
            value = self._value_of(row)
            # As with any index, a KeyError tells the relation that the hash of a row has changed.
            if (log := self.logs.get(value)) is not None and (row in log.positions or not log.is_partial):
                log.rows[log.positions.pop(row)] = None
                if not (log.positions or log.is_partial):
                    self.drop(value)
                elif len(log.rows) > 2 * len(log.positions):
                    self._close_gaps(value, log)

    def retest(self, rows: Iterable[PlainRow]) -> None:
        """Move rows to the ends of their logs, because another relation has changed in a way that may let them pass the test."""
        self.retest_from = {}
        for row in rows:
            value = self._value_of(row)
            if (log := self.logs.get(value)) is not None:
                self.retest_from.setdefault(value, len(log.rows))
                self.extend((row,))

    def _close_gaps(self, value: Any, log: ScanLog) -> None:
        """Remove the gaps from a log, and move each cursor along with its row."""
        old_positions = [*log.positions.values()]  # A row is taken out before it is added again, so these are ascending.
        self.logs[value] = ScanLog(log.positions, log.is_partial)
        cursors = self.cursors.get(value, {})
        cursors.update({question: bisect_left(old_positions, cursor) for question, cursor in cursors.items()})
        if value in self.retest_from:
            self.retest_from[value] = bisect_left(old_positions, self.retest_from[value])


class ChangedRows:
    """Collects the rows that are inserted into a relation or deleted from it. `rows` becomes None once there are more than `limit`."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.rows: list[PlainRow] | None = []

    def extend(self, rows: Iterable[PlainRow]) -> None:
        """Note some changed rows."""
        if self.rows is not None:
            self.rows += rows
            if len(self.rows) > self.limit:
                self.rows = None

    take_out = extend
