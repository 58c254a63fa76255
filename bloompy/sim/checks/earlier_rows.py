"""`EarlierRows`: the rows of a node after a tick that other ticks have followed.

A simulation checks a tick only after its fsync, because a check with a memory must not see rows that a crash takes back.
By then, the node has run all ticks that share this fsync.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import PlainRow, Tick
from bloompy.schema import Key


class EarlierRows:
    """A `RowSource` that shows a machine as it was after `tick`. It undoes the `later_ticks` in a copy of each collection that is read."""

    def __init__(self, machine: Machine, tick: Tick, later_ticks: Sequence[Tick]) -> None:
        self._machine = machine
        self._tick = tick
        self._later_ticks = later_ticks
        self._rows: dict[str, Mapping[Key, PlainRow]] = {}

    def read(self, collection: str) -> Mapping[Key, PlainRow]:
        """Return the rows of a collection, by key."""
        if collection not in self._rows:
            self._rows[collection] = self._undo_later_ticks(collection)
        return self._rows[collection]

    def _undo_later_ticks(self, collection: str) -> Mapping[Key, PlainRow]:
        latest_rows = self._machine.evaluator.read(collection)
        changes = [tick.changes_of((collection,)) for tick in reversed(self._later_ticks)]
        if not any(collection in inserted or collection in deleted for inserted, deleted in changes):
            return latest_rows
        key_of = self._machine.program.by_name[collection].schema.key_of
        rows = dict(latest_rows)
        for inserted, deleted in changes:
            for row in inserted.get(collection, ()):
                rows.pop(key_of(row), None)
            rows.update((key_of(row), row) for row in deleted.get(collection, ()))
        # A row of a scratch counts as inserted in every tick that has it. So the loop may have removed rows that our tick had, too.
        rows.update((key_of(row), row) for row in self._tick.inserted_into(collection))
        return rows
