"""Computes what a tick must write to the store."""

from __future__ import annotations

from collections.abc import Mapping

from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.table_change_applier import Moved, durable_changes
from bloompy.engine.rows.tick_types import Commit, DurableChanges, PlainRow, TickBatch
from bloompy.engine.rule_codegen.prepared_program import PreparedProgram
from bloompy.schema import Key

_NO_ROWS: Moved = {}


class DurableTables:
    """The durable tables among the relations of one instance."""

    def __init__(self, prepared: PreparedProgram, relations: Mapping[str, Relation]) -> None:
        self._relations = relations
        self._names = prepared.durable_tables
        self._exact = prepared.lowered.exact_tables
        self._derived = sorted(name for name in self._names if name in prepared.component_numbers)  # the tables that `<=` rules fill

    def commit(self, batch: TickBatch, moves: Mapping[str, Moved], stored_moves: Mapping[str, Moved], commit: Commit | None) -> None:
        """Call `commit` with the changes of durable tables, if there are any.

        The changes include `moves`, the effect of this tick's pending changes. So the store is one step ahead of the tables.
        `stored_moves` is the effect of the last tick's pending changes.
        """
        deleted: dict[str, list[Key]] = {}
        upserted: dict[str, list[PlainRow]] = {}
        # A table can change in three ways: staged changes, `<=` rules, and the last tick's pending changes.
        # The last tick has already stored its pending changes, so only the first two remain.
        if self._derived or batch.changes:
            table_changes: dict[str, Moved] = {}
            for name in (*self._derived, *batch.changes):
                table = self._relations[name]
                if (table.inserted or table.deleted or name in moves or name in stored_moves) and name in self._names:
                    stored = stored_moves.get(name, _NO_ROWS)
                    table_changes[name] = durable_changes(table, moves.get(name, _NO_ROWS), stored, name in self._exact)
            if table_changes:
                for name, moved in moves.items():
                    table_changes.setdefault(name, moved)
                moves = table_changes
        for name, changes in moves.items():
            if name in self._names:
                if new_rows := [*filter(None, changes.values())]:
                    upserted[name] = new_rows
                if len(new_rows) < len(changes):
                    deleted[name] = [key for key, row in changes.items() if row is None]
        if commit is not None and (deleted or upserted):
            commit(DurableChanges(deleted, upserted))
