"""Checks the option `default=` of a collection, and builds default rows. `self.c[key]` yields a default row if the key is missing."""

from __future__ import annotations

from typing import Any

from bloompy.base.human_readable_text import counted
from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError, RowError
from bloompy.lattices import is_lattice
from bloompy.schema import Key, KeylessRow, Schema
from bloompy.schema.type_checks import hashable

NONE: Any = ...
"""Means that the declaration has no `default=`. We cannot use None for this, because None is a valid default."""


def default_values(schema: Schema, default: Any, span: Span) -> tuple[Any, ...] | None:
    """Check the option `default=`, and return one value for each non-key column. Return None if the declaration has no default.

    Args:
        schema: the schema of the collection.
        default: the option. It is a bare value if there is one value column, and otherwise a tuple.
            For a `KeylessRow` class, it can be a row of that class. Without the option, such a class gives the row of its own defaults.
        span: the position of the declaration, for errors.

    Raises:
        DeclarationError: the default does not fit the value columns.
    """
    is_keyless_class = issubclass(schema.row, KeylessRow)
    if default is NONE:
        if not is_keyless_class or len(schema.field_defaults) < schema.width:
            return None
        default = schema.row.make(tuple(schema.field_defaults.values()))
    columns = [column for column in schema.columns if not column.key]
    names = ", ".join(column.name for column in columns)
    if not columns:
        hint = "write `key in self.collection`, or mark the key columns with -> or key()"
        raise DeclarationError("only a collection with value columns can have a default", span, hint=hint)
    lattice = next((column.name for column in columns if is_lattice(column.type)), None)
    if lattice is not None:
        raise DeclarationError(
            f"the column {lattice} is a lattice, so it always starts at the lattice's bottom value", span, hint="remove the default"
        )
    is_whole_row = is_keyless_class and isinstance(default, schema.row)
    values = (default,) if len(columns) == 1 and not is_whole_row else default
    if not isinstance(values, tuple) or len(values) != len(columns):
        number = len(values) if isinstance(values, tuple) else 1
        message = f"the default has {counted(number, 'value')}, but the value columns are {names}"
        raise DeclarationError(message, span, hint=f"write default=({', '.join(column.name for column in columns)})")
    return tuple(_checked_default(schema, column.name, value, span) for column, value in zip(columns, values, strict=True))


def _checked_default(schema: Schema, column: str, value: Any, span: Span) -> Any:
    """Return a default value as the column would store it. Raise DeclarationError if the column cannot hold it."""
    try:
        return schema.fitting(column, value)
    except RowError:
        if not hashable(value):
            hint = "use a number, a string, an enum, a tuple, a frozenset, a frozendict, or an instance of a frozen class"
            raise DeclarationError(f"the default of {column}, {value!r}, is not hashable", span, hint=hint) from None
        message = f"the default of {column}, {value!r}, is not of type {schema.columns[schema.index[column]].text}"
        raise DeclarationError(message, span, hint=f"the columns are {schema}") from None


def default_row(schema: Schema, key: Key, values: tuple[Any, ...]) -> tuple[Any, ...]:
    """Return the default row for a key that has no row.

    Args:
        schema: the schema of the collection.
        key: a bare value if the key has one column, and otherwise a tuple.
        values: the defaults of the value columns, from `default_values`.

    Raises:
        RowError: the key has the wrong number of columns.
    """
    width = len(schema.key_indexes)
    if width != 1 and not (isinstance(key, tuple) and len(key) == width):
        raise RowError(f"{key!r} is not a key of {schema}", hint=f"write {schema.key_text}")
    key_values = iter((key,) if width == 1 else key)
    defaults = iter(values)
    return tuple(next(key_values) if column.key else next(defaults) for column in schema.columns)
