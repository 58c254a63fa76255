"""Tracks the most recently changed rows of each table, so that the web page can show them first."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from bloompy.engine.rows.tick_types import PlainRow, Tick
from bloompy.language.ir.program import Collection, Program
from bloompy.schema import Key

type Changed = tuple[float, str, PlainRow]
"""A change of one row: its time, "+" for an insertion or "-" for a deletion, and the row."""

_MAX_CHANGES = 200
"""How many changes are kept for each table."""
_SHOW_DELETED_S = 10.0
"""A deleted row is still shown for this many seconds."""


def persistent_collections(program: Program) -> Iterator[Collection]:
    """Yield the collections whose rows outlast a tick: tables and lattices."""
    return (collection for collection in program.collections if collection.kind == "table" or collection.lattice)


class RecentChanges:
    """The latest changes of each table. For each key, only the last change is kept."""

    def __init__(self, program: Program) -> None:
        self._key_functions = {table.name: table.schema.key_of for table in persistent_collections(program)}
        self._changes: dict[str, dict[Key, Changed]] = {}  # by table and key, oldest change first

    def take(self, tick: Tick) -> int:
        """Record the changes of a tick. Return how many rows it inserted into tables and deleted from them."""
        # Deletions come first, so that a key whose row was replaced ends up as an insertion.
        return self._note(tick.now, "-", tick.deleted) + self._note(tick.now, "+", tick.inserted)

    def _note(self, now: float, how: str, rows_by_collection: Mapping[str, list[PlainRow]]) -> int:
        """Record rows as inserted (`how` is "+") or deleted ("-"). Skip collections that are not tables, and return the number of rows."""
        count = 0
        for name, rows in rows_by_collection.items():
            key_of = self._key_functions.get(name)
            if key_of is None:
                continue
            count += len(rows)
            changes = self._changes.setdefault(name, {})
            for row in rows[-_MAX_CHANGES:]:
                key = key_of(row)
                # Removing the key first moves it to the end of the dict.
                changes.pop(key, None)
                changes[key] = (now, how, row)
            while len(changes) > _MAX_CHANGES:
                del changes[next(iter(changes))]
        return count

    def last(self, table: str) -> float | None:
        """Return the time of the last recorded change of a table, or None if there is none."""
        changes = self._changes.get(table)
        if not changes:
            return None
        time, _, _ = changes[next(reversed(changes))]
        return time

    def window(self, table: str, rows: Mapping[Key, PlainRow], now: float, limit: int) -> list[tuple[float | None, str, PlainRow]]:
        """Return up to `limit` rows of a table, as (time of change, "+" or "-", row), with the latest change first.

        `rows` is the current content of the table. If there are too few recent changes, unchanged rows fill the list, as (None, "", row).
        """
        changes = self._changes.get(table, {})
        shown: list[tuple[float | None, str, PlainRow]] = []
        for time, how, row in reversed(changes.values()):
            if len(shown) < limit and (how == "+" or now - time < _SHOW_DELETED_S):
                shown.append((time, how, row))
        for key, row in rows.items():
            if len(shown) >= limit:
                break
            if key not in changes:
                shown.append((None, "", row))
        return shown
