"""The catalog of a store's main (SQLite) file: the names and schemas of its tables, and notes about the program that wrote it.

When a program opens a store, `table_renames.plan` decides which tables must be created, renamed or converted.
This module carries out that plan in SQL. Rows are stored under the number of their table, so a rename does not touch them.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from functools import partial

from bloompy.base.version import version
from bloompy.errors import StoreError
from bloompy.runtime.stores.canonical_key_bytes import key_bytes
from bloompy.runtime.stores.change_codec import Encoded
from bloompy.runtime.stores.main_file import FORMAT, RESTORE_HINT, MainFile
from bloompy.runtime.stores.migration.class_keys import key_repairs
from bloompy.runtime.stores.migration.equal_keys import migrated_rows
from bloompy.runtime.stores.migration.field_changes import NOTE, field_repairs, with_field_note
from bloompy.runtime.stores.migration.key_upgrade import rekeyed
from bloompy.runtime.stores.migration.schema_changes import SchemaMigration
from bloompy.runtime.stores.migration.table_renames import Notes, StoredTable, TableOrigin, TableRenamePlan, plan
from bloompy.runtime.stores.stored_row_decoding import checked_rows
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import PlainRow, Schema

_TEMPORARY_PREFIX = "\0"
"""The prefix of a table's temporary name while tables are being renamed."""


class StoreCatalog:
    """Reads and changes the SQL tables `collections` and `notes` of a main file.

    Call `take_over` inside a transaction, so that a crash leaves either all its changes or none.
    """

    def __init__(self, main: MainFile) -> None:
        self._main = main
        self._path = main.path
        self.converts_tables = False  # whether `take_over` has renamed or converted a table
        self.earlier_notes: Notes = {}  # the notes that `take_over` has found

    def take_over(self, tables: Mapping[str, Schema], adopt: bool, recovered: Encoded) -> dict[str, int]:
        """Adapt the file to a program: create, rename and convert tables, and update the notes.

        Args:
            tables: the durable tables that the program declares.
            adopt: accept the file even if another program wrote it.
            recovered: the changes that were replayed from the log after a crash, oldest first.

        Returns:
            the number under which the rows of each table are stored, by table name.

        Raises:
            StoreError: if the file belongs to another program, or its rows do not fit the tables.
        """
        rename_plan, numbers, notes = self._plan_changes(tables, adopt)
        self.converts_tables = rename_plan.converts_tables
        self.earlier_notes = notes
        # Keys in the encoding of format 4 or earlier are re-encoded first, while the rows still have their old schema.
        for table in rename_plan.tables:
            if table.source and numbers[table.source] in self._main.seal.former:
                self._rekey(numbers[table.source], table, recovered)
        if repairs := self._field_repairs(rename_plan, numbers, notes, adopt):
            self._main.place(repairs)
        numbers |= self._apply_plan(rename_plan, numbers)
        if repairs := self._key_repairs(tables, numbers, notes):
            self._main.place(repairs)
        new_notes = {**with_field_note(rename_plan.notes, tables), "bloompy": version()}
        if new_notes != notes:
            self._write_notes(new_notes)
        return {name: numbers[name] for name in tables}

    def numbers_if_unchanged(self, tables: Mapping[str, Schema], adopt: bool) -> dict[str, int] | None:
        """Return the number of each table, without writing anything. Return None if the file must change before the program can use it.

        The notes record which version of bloompy last opened the file. If only that version differs, the file counts as unchanged.
        It also does if only the notes "order" and "migrations" differ.
        """
        if self._main.format != FORMAT or self._main.seal.former:
            return None
        rename_plan, numbers, notes = self._plan_changes(tables, adopt)
        ignored: Notes = {"order": {}, "migrations": {}}
        if rename_plan.changed or rename_plan.moved or notes | rename_plan.notes | ignored != notes | ignored:
            return None
        # A missing note about fields can wait, but an outdated one would misdescribe the rows that are stored from now on.
        if NOTE in notes and with_field_note(notes, tables) != notes:
            return None
        if self._field_repairs(rename_plan, numbers, notes, adopt) or self._key_repairs(tables, numbers, notes):
            return None
        return {name: numbers[name] for name in tables}

    def _field_repairs(self, rename_plan: TableRenamePlan, numbers: Mapping[str, int], notes: Notes, adopt: bool) -> Encoded:
        """Return the changes that keep the classes of stored values, if fields have been widened."""
        return {
            (numbers[table.source], key): row
            for table in rename_plan.tables
            if table.source
            for key, row in field_repairs(self._path, table, partial(self._rows_by_key, numbers[table.source]), notes, adopt).items()
        }

    def _rows_by_key(self, number: int) -> dict[bytes, bytes]:
        return {key: row for key, row, _ in self._main.rows(number)}

    def _key_repairs(self, tables: Mapping[str, Schema], numbers: Mapping[str, int], notes: Notes) -> Encoded:
        """Return the changes that give all keys with classes their current bytes."""
        is_early = _is_early(notes)
        return {
            (numbers[name], key): row
            for name, schema in tables.items()
            if schema.has_classes_in_key
            for key, row in key_repairs(self._path, name, schema, self._main.rows(numbers[name]), may_have_twins=is_early).items()
        }

    def _plan_changes(self, tables: Mapping[str, Schema], adopt: bool) -> tuple[TableRenamePlan, dict[str, int], Notes]:
        """Compare the file with the program. Return the plan of changes, the number of each stored table, and the stored notes."""
        listed = self._main.all("SELECT name, id, schema FROM collections")
        if not all(isinstance(name, str) and isinstance(schema, str) for name, _, schema in listed):
            raise StoreError(f"{self._path} is damaged: its list of tables is not text", hint=RESTORE_HINT)
        notes = {name: json.loads(value) for name, value in self._main.all("SELECT name, value FROM notes")}
        stored_tables = {}
        for name, number, schema in listed:
            row_count, _ = self._main.seal.sums.get(number, (0, 0))
            stored_tables[name] = StoredTable(schema, row_count > 0)
        rename_plan = plan(self._path, tables, stored_tables, notes, adopt)
        return rename_plan, {name: number for name, number, _ in listed}, notes

    def _apply_plan(self, rename_plan: TableRenamePlan, numbers: Mapping[str, int]) -> dict[str, int]:
        """Create, rename and convert the tables that the plan changes. Return the numbers of these tables, by their new names."""
        execute = self._main.connection.execute
        new_numbers: dict[str, int] = {}
        changed = rename_plan.changed
        # Names are unique, and one table may take over the name of another. So all tables get temporary names first.
        for table in changed:
            if table.source:
                execute("UPDATE collections SET name = ? WHERE id = ?", (f"{_TEMPORARY_PREFIX}{table.name}", numbers[table.source]))
        for table in changed:
            # If an entry still has this name, it has no rows. Otherwise the plan would have renamed it, or rejected the store.
            execute("DELETE FROM collections WHERE name = ?", (table.name,))
            if table.source:
                new_numbers[table.name] = numbers[table.source]
                execute(
                    "UPDATE collections SET name = ?, schema = ? WHERE id = ?", (table.name, str(table.schema), new_numbers[table.name])
                )
            else:
                new_numbers[table.name] = self._free_number()
                execute(
                    "INSERT INTO collections (id, name, schema) VALUES (?, ?, ?)", (new_numbers[table.name], table.name, str(table.schema))
                )
            if table.migration is not None and table.migration.changes_rows:
                self._convert_rows(new_numbers[table.name], table.migration)
        # Each old name gets a tombstone, unless another table uses that name now. A tombstone has "renamed to …" in place of a schema.
        tombstones = [(source, rename_plan.schemas[source]) for source in rename_plan.moved]
        self._main.connection.executemany("INSERT OR IGNORE INTO collections (name, schema) VALUES (?, ?)", tombstones)
        return new_numbers

    def _free_number(self) -> int:
        """Return a number that no table has."""
        return self._main.number("SELECT coalesce(max(id), 0) + 1 FROM collections")

    def _convert_rows(self, number: int, migration: SchemaMigration) -> None:
        """Convert all rows of table `number` to the new schema."""
        stored = self._main.rows(number)
        old_rows = checked_rows(self._path, RowCodec(migration.name, migration.old), stored)
        self._check_key_positions(migration, [key for key, _, _ in stored], old_rows)
        rows = migrated_rows(migration, [data for _, data, _ in stored], old_rows, may_have_twins=_is_early(self.earlier_notes))
        # The encoding of a key may change, so delete every old key. A new row with the same key replaces that deletion.
        deletions: Encoded = {(number, key): None for key, _, _ in stored}
        new_rows: Encoded = {(number, key): data for key, data in rows.items()}
        self._main.place(deletions | new_rows)

    def _check_key_positions(self, migration: SchemaMigration, keys: list[bytes], rows: list[PlainRow]) -> None:
        """Raise StoreError if the rows have their key elsewhere than we think. Earlier releases did not note the order of the columns."""
        old = migration.old
        if old.has_classes_in_key:
            return  # The class of a key may have changed, and with it the bytes.
        if any(key != key_bytes(migration.name, old, old.key_of(row)) for key, row in zip(keys, rows, strict=True)):
            message = f"{self._path} does not know the order of the columns of {migration.name!r}, so it cannot convert them"
            raise StoreError(message, hint="start the previous version of your program once with this version of bloompy")

    def _rekey(self, number: int, table: TableOrigin, recovered: Encoded) -> None:
        """Re-encode the keys of a table that was written in format 4 or earlier."""
        codec = RowCodec(table.name, table.schema if table.migration is None else table.migration.old)
        recovered_by_key = {key: row for (collection, key), row in recovered.items() if collection == number}
        changes = rekeyed(self._path, codec, self._main.rows(number), recovered_by_key)
        self._main.place({(number, key): row for key, row in changes.items()})
        self._main.seal.former.remove(number)

    def _write_notes(self, notes: Notes) -> None:
        """Store each note as JSON."""
        values = [(name, json.dumps(value, sort_keys=True)) for name, value in notes.items()]
        self._main.connection.executemany("INSERT OR REPLACE INTO notes VALUES (?, ?)", values)


def _is_early(notes: Notes) -> bool:
    """Return whether a release before 0.3.0 was the last to open a store."""
    return notes.get("bloompy") in (None, "0.1.0", "0.2.0")
