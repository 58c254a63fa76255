"""Gives `in` its meaning outside rules, and refuses to look up a value that could never be found.

A test such as `assert (1, "failed") not in node.job` must be able to fail. So, as in `delete`, a tuple with all columns stands for the
whole row, and a value that is neither a key nor a row is an error.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from bloompy.errors import UsageError
from bloompy.schema import Key, Row, Schema
from bloompy.schema.type_checks import may_be_tuple

type RowAt = Callable[[Key], tuple[Any, ...] | None]
"""Returns the row of a collection that has a key, or None. The key is in its normal form."""


def contains(name: str, schema: Schema, value: Any, row_at: RowAt) -> bool:
    """Return whether a collection has this key, or this whole row.

    Raises:
        UsageError: the value is neither, or it is a `Row` for which the two readings disagree.
    """
    __tracebackhide__ = True
    key = schema.normal_key(name, value)
    if (row := row_at(key)) is not None:
        if _is_row_object(schema, value) and value != row:
            message = f"{name} has the key of {value!r:.80} but in the row {tuple(row)!r:.80}, so `in` could mean True or False"
            raise UsageError(message, hint=f"write `tuple(row) in {name}` for the whole row, or `{name}.get(row)` for its key")
        return True
    if (whole_row := as_whole_row(schema, value)) is not None:
        return row_at(schema.key_of(whole_row)) == whole_row
    if not _has_shape_of_key(schema, key) or _is_part_of_row(schema, value, row_at):
        raise UsageError(f"{value!r:.80} is neither a key nor a row of {name}", hint=_hint(name, schema, key))
    return False


def as_whole_row(schema: Schema, value: Any) -> tuple[Any, ...] | None:
    """Return the row that a value stands for, or None if it can only be a key. The `Row` of another collection can only be a key."""
    if isinstance(value, Row):
        return value if _is_row_object(schema, value) else None
    if isinstance(value, tuple) and len(value) == schema.width:
        return value
    is_only_value = schema.width == 1 and not schema.key_indexes and value != ()
    return (value,) if is_only_value else None


def check_missing_key(name: str, schema: Schema, key: Key) -> None:
    """Raise UsageError if a key that a lookup has not found could never be there. The key is in its normal form."""
    __tracebackhide__ = True
    if not _has_shape_of_key(schema, key):
        raise UsageError(f"{key!r:.80} cannot be a key of {name}", hint=_hint(name, schema, key))


def _is_row_object(schema: Schema, value: object) -> bool:
    """Return whether a value is a `Row` with the columns of this schema."""
    return isinstance(value, Row) and type(value).schema.names == schema.names


def _has_shape_of_key(schema: Schema, key: Key) -> bool:
    if len(schema.key_indexes) != 1:
        return isinstance(key, tuple) and len(key) == len(schema.key_indexes)
    return not isinstance(key, tuple) or may_be_tuple(schema.columns[schema.key_indexes[0]].type)


def _is_part_of_row(schema: Schema, value: Any, row_at: RowAt) -> bool:
    """Return whether a tuple of the wrong length has the key of an existing row in the place of the key column.

    A column without a type may hold tuples, so the length alone proves nothing. If there is no such row, the answer of `in` is False
    whatever the caller has meant.
    """
    if len(schema.key_indexes) != 1 or schema.key_is_tuple or type(value) is not tuple:
        return False
    [position] = schema.key_indexes
    return len(value) > max(position, 1) and row_at(value[position]) is not None


def _hint(name: str, schema: Schema, key: Key) -> str:
    hint = f"its key is {schema.key_text} and its columns are ({', '.join(schema.names)}); to test some columns, write {name}(column=value)"
    is_possible_key = len(schema.key_indexes) == 1 and _has_shape_of_key(schema, key)
    return f"{hint}; if this tuple is the key, write `(key,) in {name}`" if is_possible_key else hint
