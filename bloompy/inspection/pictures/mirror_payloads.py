"""Unpacks the messages of the mirror protocol (`std/mirror.py`), which copies rows from one node to another.

The protocol sends batches of changed rows in `news` messages. A diagram shows only those rows, and hides the protocol's bookkeeping.
A *view* is a mirrored collection. A *frame* is a batch of messages from one node to another.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from bloompy.language.ir.nodes import Program
from bloompy.language.ir.program import MIRROR

type Rows = Mapping[str, Sequence[Any]]
"""The rows of a frame, by channel."""


class MirrorPayloads:
    """Replaces the mirror protocol's `news` messages by the rows that they carry. `programs` are the programs of all nodes."""

    def __init__(self, programs: Iterable[Program]) -> None:
        # The index of the column `changes`, for each `news` channel.
        self._changes_column: dict[str, int] = {}
        # The number of columns of each collection.
        self._widths: dict[str, int] = {}
        for program in programs:
            for collection in program.collections:
                if collection.owner == MIRROR and collection.name.endswith(".news"):
                    self._changes_column[collection.name] = collection.schema.names.index("changes")
            self._widths |= {collection.name: collection.schema.width for collection in program.collections}

    def rows(self, rows: Rows) -> dict[str, Sequence[Any]]:
        """Return the rows of a frame, with each `news` message unpacked. A heartbeat carries no rows, so it disappears."""
        if self._changes_column.keys().isdisjoint(rows):
            return dict(rows)
        unpacked: dict[str, list[Any]] = {}
        for name, messages in rows.items():
            if name in self._changes_column:
                pairs = self._unpack_news(self._changes_column[name], messages)
            else:
                pairs = ((name, row) for row in messages)
            for view, row in pairs:
                unpacked.setdefault(view, []).append(row)
        return dict(unpacked)

    def _unpack_news(self, changes_column: int, rows: Iterable[Any]) -> Iterator[tuple[str, Any]]:
        """Yield a pair (view name, row) for each change in `news` messages, insertions first.

        For a deleted row, the name is prefixed with "no ". If the change is a node's request for a view, the name ends with a question
        mark.
        """
        changes = [change for row in rows for change in row[changes_column]]
        for view, is_inserted, view_rows in sorted(changes, key=lambda change: not change[1]):
            yield from ((view if is_inserted else f"no {view}", tuple(row[: self._widths.get(view)])) for row in view_rows)
