"""`LineIndex` keeps the lines of `call_lines.py`, and finds those for which one row could be the reply."""

from __future__ import annotations

from typing import Any

from bloompy.runtime.calls.pending_call import ReplyColumns, ReplyKey


class LineIndex[Line]:
    """The lines of a node or client. Two lines *overlap* if they match different columns of one reply, and agree in the common ones.

    Attributes:
        by_columns: the lines, by their correlation columns and then by the values in these columns.
        common: for each reply that calls match in several ways, the positions that all of them match. It is usually empty.
    """

    def __init__(self) -> None:
        self.by_columns: dict[ReplyColumns, dict[tuple[Any, ...], Line]] = {}
        self.common: dict[str, frozenset[int]] = {}
        # The lines of those replies, by their columns and their values at the common positions, and then by all their values.
        self._buckets: dict[ReplyKey, dict[tuple[Any, ...], Line]] = {}

    def get(self, key: ReplyKey) -> Line | None:
        """Return the line with a key, or None."""
        lines = self.by_columns.get(key[0])
        return lines.get(key[1]) if lines else None

    def add(self, key: ReplyKey, line: Line) -> None:
        """Add a line."""
        columns, values = key
        if columns not in self.by_columns:
            self._add_columns(columns)
        self.by_columns[columns][values] = line
        if columns[0] in self.common:
            self._buckets.setdefault((columns, self._common_values(key)), {})[values] = line

    def remove(self, key: ReplyKey) -> None:
        """Remove a line."""
        columns, values = key
        del self.by_columns[columns][values]
        if columns[0] in self.common:
            bucket = columns, self._common_values(key)
            del self._buckets[bucket][values]
            if not self._buckets[bucket]:
                del self._buckets[bucket]

    def overlapping(self, key: ReplyKey) -> list[Line]:
        """Return the lines that overlap with the line of a key."""
        (reply, positions), values = key
        if reply not in self.common:
            return []
        wanted = dict(zip(positions, values, strict=True))
        return [
            line
            for columns in self.by_columns
            if columns[0] == reply and columns[1] != positions
            for other_values, line in self._buckets.get((columns, self._common_values(key)), {}).items()
            if all(wanted.get(position, value) == value for position, value in zip(columns[1], other_values, strict=True))
        ]

    def _common_values(self, key: ReplyKey) -> tuple[Any, ...]:
        (reply, positions), values = key
        return tuple([value for position, value in zip(positions, values, strict=True) if position in self.common[reply]])

    def _add_columns(self, added: ReplyColumns) -> None:
        reply, positions = added
        others = [other_positions for other_reply, other_positions in self.by_columns if other_reply == reply]
        self.by_columns[added] = {}
        if others:
            self.common[reply] = frozenset(positions).intersection(*others)
            self._buckets.clear()
            for columns, lines in self.by_columns.items():
                for values, line in lines.items():
                    self.add((columns, values), line)
