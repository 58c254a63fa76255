"""A store in memory, for tests and simulations. Its rows outlive a node, but not the process."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from bloompy.engine.rows.tick_types import DurableChanges, PlainRow
from bloompy.errors import StoreError
from bloompy.runtime.stores.migration.table_renames import Notes, StoredTable, plan
from bloompy.schema import Schema


class MemoryStore:
    """A `Store` in memory, for tests, and for a node whose durable rows may be lost.

    If you pass the same store to a new node, that node starts with the stored rows.

    Args:
        adopt: use the rows even if they seem to belong to another program.

    Attributes:
        accept_rows, converts_tables, earlier_notes: as for `EmbeddedStore`.
    """

    def __init__(self, *, adopt: bool = False) -> None:
        self.accept_rows: Callable[[dict[str, list[PlainRow]]], None] | None = None
        self.converts_tables = False
        self.earlier_notes: Notes = {}
        self._adopt = adopt
        self._stored_schemas: dict[str, str] = {}  # the schema of each stored table, as text
        self._notes: Notes = {}
        self._schemas: dict[str, Schema] = {}  # the tables of the program that opened the store last
        self._rows: dict[str, dict[Any, PlainRow]] = {}  # by table and key
        self._pending_ticks: list[DurableChanges] = []  # the ticks that wait for `sync`
        self._open = False

    @property
    def is_new(self) -> bool:
        """Whether no node has stored a table here yet."""
        return not self._stored_schemas

    def open(self, tables: Mapping[str, Schema]) -> None:
        """Lock the store, and convert its rows to the tables of the program."""
        if self._open:
            raise StoreError("this store is in use by another node", hint="stop that node first")
        stored = {name: StoredTable(schema, bool(self._rows.get(name))) for name, schema in self._stored_schemas.items()}
        rename_plan = plan("this store", tables, stored, self._notes, self._adopt)
        # Convert all rows before changing anything. If a row does not fit, the store stays as it was.
        converted = {table.name: [table.row(row) for row in self._rows.get(table.source, {}).values()] for table in rename_plan.changed}
        not_renamed = {name: rows for name, rows in self._rows.items() if name not in rename_plan.moved}
        adapted = not_renamed | {name: {tables[name].key_of(row): row for row in rows} for name, rows in converted.items()}
        self.converts_tables = rename_plan.converts_tables
        self.earlier_notes = self._notes
        if self.accept_rows is not None:
            self.accept_rows({name: list(adapted.get(name, {}).values()) for name in tables})
        self._rows = adapted
        self._stored_schemas |= rename_plan.schemas
        self._schemas = dict(tables)
        self._notes = rename_plan.notes
        self._open = True

    def load(self) -> dict[str, list[PlainRow]]:
        """Return all rows, by table."""
        return {name: list(self._rows.get(name, {}).values()) for name in self._schemas}

    def write(self, change: DurableChanges) -> None:
        """Remember the changes of a tick until `sync`."""
        self._pending_ticks.append(change)

    def sync(self) -> None:
        """Apply the changes of all ticks since the last `sync`."""
        written, self._pending_ticks = self._pending_ticks, []
        for change in written:
            for name, keys in change.deleted.items():
                for key in keys:
                    self._rows.get(name, {}).pop(key, None)
            for name, rows in change.upserted.items():
                rows_by_key = self._rows.setdefault(name, {})
                rows_by_key.update((self._schemas[name].key_of(row), row) for row in rows)

    def close(self) -> None:
        """Release the store for the next node. Changes that were not synced are lost."""
        self._open = False
        self._pending_ticks = []
