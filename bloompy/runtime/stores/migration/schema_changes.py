"""Converts stored rows when the declaration of their table has changed.

Three changes need no `@migration`: reordering columns, widening a type (`type_widening.py`), and adding a column with `added=`.
For any other change the store is rejected, and the error says what to do.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from attrs import frozen

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import RowError, SchemaError, StoreError
from bloompy.errors.private_values import summarized
from bloompy.runtime.stores.migration.type_parser import stored_schema
from bloompy.runtime.stores.migration.type_widening import can_hold
from bloompy.schema import Key, Schema, schema_of


@frozen
class SchemaMigration:
    """The conversion of one table's rows from the stored schema to the declared schema.

    Attributes:
        store_name: the name of the store, for messages.
        name: the name of the table.
        old: the stored schema.
        new: the declared schema.
        added: the value that old rows get in each new column.
    """

    store_name: str
    name: str
    old: Schema
    new: Schema
    added: Mapping[str, Any]

    @property
    def changes_rows(self) -> bool:
        """Whether the rows must be rewritten. No rewrite is needed if the schemas differ only in how their types are spelled."""
        old_columns = [(column.name, column.type) for column in self.old.columns]
        new_columns = [(column.name, column.type) for column in self.new.columns]
        return old_columns != new_columns

    def key(self, stored: Key) -> Key:
        """Convert the key of a stored row to the new schema."""
        names = [self.old.names[index] for index in self.old.key_indexes]
        values = {**self.added, **dict(zip(names, (stored,) if len(names) == 1 else stored, strict=True))}
        return self.new.key_of(tuple(map(values.get, self.new.names)))

    def row(self, stored: PlainRow) -> PlainRow:
        """Convert a stored row to the new schema.

        Raises:
            StoreError: if the new type of a column cannot hold its value exactly.
        """
        values = {**self.added, **dict(zip(self.old.names, stored, strict=True))}
        arranged = tuple(values[name] for name in self.new.names)
        try:
            converted = self.new.check(self.name, arranged)
            # A conversion can lose precision, as from a large int to a float.
            if converted == arranged:
                return converted
            reason = f"{converted!r:.200} would not be equal"
        except (RowError, OverflowError) as error:
            reason = getattr(error, "message", str(error))
        message = f"{self.store_name}: {self.name!r} holds {arranged!r:.200}, which does not fit {str(self.new)!r}: {reason}"
        summary = f"{self.store_name}: a row of {self.name!r} does not fit {str(self.new)!r}"
        raise summarized(StoreError(message, hint=MIGRATION_HINT), summary)


def plan_migration(
    place: str, name: str, stored: str, declared: Schema, added: Mapping[str, Any], plain: str = "", order: Sequence[str] = ()
) -> SchemaMigration:
    """Return the conversion for a table whose stored schema differs from its declared schema.

    Args:
        place: the name of the store, for messages.
        name: the name of the table.
        stored: the stored schema, as text.
        declared: the schema that the program declares.
        added: the value for old rows in each new column, from `table(…, added=…)`.
        plain: the stored schema with its type aliases resolved, or "" if the store has not recorded that.
        order: the names of the stored columns in the order of a row, or () if the store has not recorded them.

    Raises:
        StoreError: if the rows cannot be converted without a `@migration` or further `added=` values.
    """
    message = f"{place}: table {name!r} was stored as {stored!r}, but the program declares {str(declared)!r}"
    try:
        old = stored_schema(plain or stored, declared)
    except SchemaError:
        raise StoreError(message, hint=MIGRATION_HINT) from None
    old_columns = {column.name: column for column in old.columns}
    if order:
        old = schema_of([old_columns[column] for column in order])
    missing = [column.name for column in declared.columns if column.name not in old_columns and column.name not in added]
    # If the program has only added columns, the simplest remedy is to give their values.
    if missing and old_columns.keys() <= declared.index.keys():
        values = ", ".join(f"{column!r}: …" for column in missing)
        raise StoreError(message, hint=f"give the values for old rows with table(…, added={{{values}}}), or {MIGRATION_HINT}")
    shared = [column for column in declared.columns if column.name in old_columns]
    keeps_columns_and_key = len(shared) == len(old_columns) and all(column.key == old_columns[column.name].key for column in shared)
    if missing or not keeps_columns_and_key or not all(can_hold(column.type, old_columns[column.name].type) for column in shared):
        raise StoreError(message, hint=MIGRATION_HINT)
    return SchemaMigration(place, name, old, declared, {column: value for column, value in added.items() if column not in old_columns})


MIGRATION_HINT = "declare it as it was, or declare a new table and fill it in a @migration (docs/nodes.md)"
"""The advice for rows that cannot be converted automatically."""
