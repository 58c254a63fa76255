"""Checks the rows and keys that callers insert, upsert and delete, before a machine or a group stages them."""

from __future__ import annotations

from typing import Any

from bloompy.engine.location_specifier_checks import check_here
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import RowError, UsageError
from bloompy.language.ir.nodes import Collection
from bloompy.schema import Key, Schema

type StagedRow = tuple[Key, PlainRow | None]
"""The key and the row that a caller inserts, upserts or deletes. The row is None for a delete by key. Only a table has keys."""


def check_stageable(declared: Collection) -> None:
    """Raise UsageError if only the program itself may fill a collection."""
    if declared.kind in ("periodic", "expired", "temporary", "output") or declared.name == "dead_letter":
        raise UsageError(f"rows cannot be staged into {declared.kind} {declared.name!r}", hint="the program itself fills it")


def staged_rows(declared: Collection, operation: str, rows: tuple[Any, ...], me: str) -> list[StagedRow]:
    """Check the arguments of an insert, upsert or delete at the node `me`, as `Machine.stage` does, and return their keys and rows."""
    schema = declared.schema
    checked: list[StagedRow]
    if declared.kind == "table":
        checked = [key_and_row(schema, declared.name, operation, row) for row in rows]
    else:
        checked = [(None, row) for row in schema.check_all(declared.name, rows)]
    if schema.address is not None:
        check_here(declared, (row for _, row in checked if row is not None), me)
    return checked


def key_and_row(schema: Schema, collection: str, operation: str, argument: Any) -> tuple[Key, PlainRow | None]:
    """Check the argument of an insert, delete or upsert, and return its key and its row. The row is None for a delete by key."""
    if operation == "delete" and not _is_row(schema, argument):
        key = schema.normal_key(collection, argument)
        if len(schema.key_indexes) != 1 and (not isinstance(key, tuple) or len(key) != len(schema.key_indexes)):
            raise _bad_key(schema, collection, argument)
        return key, None
    row = schema.check(collection, argument)
    return schema.key_of(row), row


def _is_row(schema: Schema, argument: Any) -> bool:
    """Return whether the argument of a delete is a whole row, and not a key."""
    if not isinstance(argument, tuple):
        return schema.width == 1
    return len(argument) == schema.width


def _bad_key(schema: Schema, collection: str, argument: Any) -> Exception:
    return RowError(f"{collection}: {argument!r} is neither a row nor a key", hint=f"its columns are {schema}")
