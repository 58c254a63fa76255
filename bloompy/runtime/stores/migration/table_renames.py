"""Matches the tables of a program to the tables of a store, following renames. Every kind of store uses this module.

`plan` finds each declared table under its name, or under a former name from `was=`. It only decides; the store makes the changes.

For each table, the store records which former names it has tried, and does not try them again.
So rows are taken over only once, and a later version of the program may use the old name for another table.

A renamed table leaves a tombstone: its old name, with "renamed to …" in place of a schema.
If an earlier version of the program opens the store, it sees the tombstone and stops with an error, instead of finding its table empty.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from attrs import field, frozen

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import StoreError
from bloompy.language.collection_options.durability import TableHistory
from bloompy.language.ir.migration_rules import is_migrations_table
from bloompy.runtime.stores.durable_table_schemas import ProgramTables
from bloompy.runtime.stores.migration.orphan_tables import check_has_classes, check_orphans
from bloompy.runtime.stores.migration.program_identity import check_program, check_server
from bloompy.runtime.stores.migration.schema_changes import SchemaMigration, plan_migration
from bloompy.schema import Schema

_TOMBSTONE_PREFIX = "renamed to "

type Notes = dict[str, Any]
"""What a store records besides its tables. All values can be written as JSON.

- "program": the class that opened the store last, followed by its base classes.
- "sought": for each table, the former names under which the store has already looked for it.
- "types": for each table, its schema as the program wrote it, and the same schema with type aliases resolved.
- "order": for each table, its schema, and the names of its columns in the order of a row. The text of a schema has the key first, but a
  `Row` class may have it anywhere.
- "migrations": for each migration, the checksums of its rules in the last program that had it.
- "fields": for each table, the annotations of those fields of its classes that name other classes. `field_changes.py` keeps this note.
"""


@frozen
class StoredTable:
    """A stored table: its schema as text (or a tombstone), and whether it has rows."""

    schema: str
    filled: bool = False

    @property
    def successor(self) -> str:
        """The new name of the table if this entry is a tombstone, otherwise ""."""
        return self.schema.removeprefix(_TOMBSTONE_PREFIX) if self.schema.startswith(_TOMBSTONE_PREFIX) else ""


def renamed(name: str) -> str:
    """Return the tombstone text for a table that was renamed to `name`. The store keeps it in place of a schema."""
    return f"{_TOMBSTONE_PREFIX}{name}"


@frozen
class TableOrigin:
    """Says where a declared table gets its rows from.

    Attributes:
        name: the declared name of the table.
        schema: the declared schema.
        source: the name under which the store has the table, or "" for a new table.
        migration: how to convert the stored rows, or None if the schema has not changed.
    """

    name: str
    schema: Schema
    source: str
    migration: SchemaMigration | None = None

    def row(self, stored: PlainRow) -> PlainRow:
        """Convert a stored row to the declared schema."""
        return stored if self.migration is None else self.migration.row(stored)


@frozen
class TableRenamePlan:
    """The changes that a store must make before a program can use it.

    Attributes:
        tables: the origin of each table that the program declares.
        notes: the notes that the store must keep from now on.
    """

    tables: tuple[TableOrigin, ...]
    notes: Notes = field(factory=dict)

    @property
    def changed(self) -> list[TableOrigin]:
        """The tables that are new, are renamed, or have a changed schema."""
        return [table for table in self.tables if table.source != table.name or table.migration is not None]

    @property
    def converts_tables(self) -> bool:
        """Whether a stored table gets another name or schema, so that the previous version may no longer open the store."""
        return any(table.source for table in self.changed)

    @property
    def moved(self) -> dict[str, str]:
        """The new name of each renamed table, by its old name."""
        return {table.source: table.name for table in self.tables if table.source not in ("", table.name)}

    @property
    def schemas(self) -> dict[str, str]:
        """The schema texts and tombstones that the store must record, by table name. Its other entries stay as they are."""
        tombstones = {source: renamed(name) for source, name in self.moved.items()}
        return tombstones | {table.name: str(table.schema) for table in self.tables}


def plan(place: str, tables: Mapping[str, Schema], stored: Mapping[str, StoredTable], notes: Notes, adopt: bool = False) -> TableRenamePlan:
    """Compare a store with the tables that a program declares, and return the changes that the store must make.

    Args:
        place: the name of the store, for messages.
        tables: the schema of each declared table, by name.
            A plain mapping, unlike `ProgramTables`, has no former names, so only current names match.
        stored: the tables of the store, by name.
        notes: the notes of the store.
        adopt: accept the store even if another program wrote it, or if a table seems to have been renamed.

    Raises:
        StoreError: if the store belongs to another program, or its rows cannot be assigned or converted automatically.
    """
    program = tables.program if isinstance(tables, ProgramTables) else ()
    if isinstance(tables, ProgramTables):
        check_server(place, tables.refused_stores, notes.get("program", ()))
    pasts: Mapping[str, TableHistory] = tables.histories if isinstance(tables, ProgramTables) else {}
    sought: dict[str, list[str]] = notes.get("sought", {})
    former = {name: [old_name for old_name in past.names if old_name not in sought.get(name, ())] for name, past in pasts.items()}
    sources = _find_sources(place, tables, stored, former)
    # Any program may have the table that lists finished migrations. It says nothing about the owner of the store, so leave it out.
    filled = {name: table.schema for name, table in stored.items() if table.filled and not is_migrations_table(name)}
    if isinstance(tables, ProgramTables) and program and not adopt:
        declared = {name: sources[name] for name in tables if not is_migrations_table(name) and name not in tables.generic}
        own_filled = {name: schema for name, schema in filled.items() if name not in tables.generic}
        check_program(place, program, notes.get("program", ()), declared.keys(), own_filled.keys(), sum(map(bool, declared.values())))
        check_has_classes(place, tables, notes.get("program", ()))
        check_orphans(place, tables, own_filled, declared)
    origins = []
    for name, source in sources.items():
        stored_schema = stored[source].schema if source else ""
        order = note_about(notes, "order", source, stored_schema) or ()
        schema_changed = source and (stored[source].schema != str(tables[name]) or (order and order != list(tables[name].names)))
        added = dict(pasts[name].added) if name in pasts else {}
        plain = note_about(notes, "types", source, stored_schema) or ""
        migration = plan_migration(place, name, stored[source].schema, tables[name], added, plain, order) if schema_changed else None
        origins.append(TableOrigin(name, tables[name], source, migration))
    # A program without durable tables does not become the owner of the store.
    new_notes: Notes = {**notes, "program": list(program)} if tables and program else dict(notes)
    new_notes["sought"] = {**sought, **{name: list(past.names) for name, past in pasts.items() if past.names}}
    new_notes["types"] = {**notes.get("types", {}), **(tables.plain if isinstance(tables, ProgramTables) else {})}
    new_notes["order"] = {**notes.get("order", {}), **{name: [str(schema), list(schema.names)] for name, schema in tables.items()}}
    if isinstance(tables, ProgramTables) and tables.migrations:
        new_notes["migrations"] = {**notes.get("migrations", {}), **tables.migrations}
    return TableRenamePlan(tuple(origins), new_notes)


def note_about(notes: Notes, kind: str, table: str, stored_schema: str) -> Any:
    """Return a note about a stored table, or None. A note is valid only if it was made for the schema that is stored now."""
    schema, note = notes.get(kind, {}).get(table, ("", None))
    return note if schema == stored_schema else None


def _find_sources(
    place: str, tables: Mapping[str, Schema], stored: Mapping[str, StoredTable], former: Mapping[str, list[str]]
) -> dict[str, str]:
    """Return the name under which the store has each declared table, or "" for a new table.

    Args:
        former: for each table, the former names that the store has not tried yet.

    Raises:
        StoreError: if the renames are ambiguous or would lose rows, or if a later version of the program has renamed a table.
    """
    sources: dict[str, str] = {}
    for name in tables:
        candidates = [old_name for old_name in former.get(name, ()) if old_name in stored and stored[old_name].filled]
        if len(candidates) > 1:
            raise StoreError(f"{place}: {name!r} was both {candidates[0]!r} and {candidates[1]!r}, and both have rows", hint=_MERGE_HINT)
        if candidates:
            sources[name] = candidates[0]
        elif name in stored and not stored[name].filled and any(name in old_names for old_names in former.values()):
            sources[name] = (
                ""  # The stored table is the former self of another one. It has no rows to pass on, and its columns do not matter.
            )
        elif name in stored and not stored[name].successor:
            sources[name] = name
        else:
            sources[name] = ""
    # Now check the renames against each other. `new_names` maps each old name to the table that takes over its rows.
    new_names = {source: name for name, source in sources.items() if source not in ("", name)}
    for name, source in sources.items():
        if source == name and name in new_names:
            sources[name] = ""  # another table takes over the rows under this name, so this table starts empty
        elif source not in ("", name) and new_names[source] != name:
            raise StoreError(
                f"{place}: {name!r} and {new_names[source]!r} both say that they were {source!r}",
                hint="only one of them can take over its rows",
            )
        elif source not in ("", name) and name in stored and stored[name].filled and name not in new_names:
            raise StoreError(f"{place}: {name!r} was {source!r}, but both have rows", hint=_MERGE_HINT)
        elif not source and name in stored:
            _check_successor(place, name, stored[name].successor, tables, stored)
    return sources


def _check_successor(place: str, name: str, successor: str, tables: Mapping[str, Schema], stored: Mapping[str, StoredTable]) -> None:
    """Raise StoreError if the table `name` was renamed to a `successor` that this program does not know.

    In that case the program is an earlier version, and would find its table empty. There is no error if `successor` has no rows.
    """
    if successor and successor not in tables and successor in stored and stored[successor].filled:
        hint = f"start the later version; or, to go back for good, declare table(…, was={successor!r})"
        raise StoreError(f"{place}: a later version of the program renamed the table {name!r} to {successor!r}", hint=hint)


_MERGE_HINT = "declare both, and merge their rows in a @migration (docs/nodes.md)"
