"""Reads columns from the fields of a `Row` class, and makes them readable as attributes of its rows."""

from __future__ import annotations

import inspect
import keyword
from collections.abc import Mapping
from importlib import import_module
from operator import itemgetter
from typing import Any

from bloompy.base.source_span import Span
from bloompy.errors import SchemaError
from bloompy.schema.column_parser import Resolve, resolve_type
from bloompy.schema.columns import TUPLE_ATTRIBUTES, Column

_CLASS_DUNDERS = frozenset(name for name in dir(type) if name.startswith("__"))

CLASS_ONLY_ATTRIBUTES = _CLASS_DUNDERS - TUPLE_ATTRIBUTES - {"__doc__", "__module__", "__annotations__"}
"""The attributes that exist on every class but not on its instances, such as `__name__`.

A class cannot have properties with these names.
"""


class _FieldFlags:
    """The arguments of `key(…)` or `private()` for one field of a `Row` class."""

    # This is not an attrs class, because generating one takes most of a millisecond at every import of bloompy.
    def __init__(self, key: bool = False, at: bool = False, private: bool = False) -> None:
        self.key = key
        self.at = at
        self.private = private


def key(*, at: bool = False, private: bool = False) -> Any:
    """Mark a field of a `Row` class as a key column: `src: str = key()`.

    Args:
        at: the column holds the address of a node: the receiver of a message, or the node that stores the row.
            In a text schema, write `@src`.
        private: the column is also private, as with `private()`.
    """
    return _FieldFlags(True, at, private)


def private() -> Any:
    """Mark a field of a `Row` class as private.

    Recordings, incident files and the live web page then show keyed hashes instead of the field's values.

        from bloompy import Row, key, private

        class Account(Row):
            user: str = key()
            password: str = private()

    You can leave out the parentheses, but type checkers need them. In a text schema, write `"user: str -> password: str = private"`.
    Rules, stores and messages still use the real values. The recorder also hides copies of the values in other columns, and all values
    computed from them. Equal values get equal hashes, so joins can be replayed. `bloompy check` lists the rules that cannot be replayed.

    - For a key column, write `key(private=True)`, and for a param, `param("", private=True)`. A store needs no migration.
    - Mark the column in channels too, because the receiver may have other rules.
    - Hashes are equal on all nodes with the same secret; without a secret, only within one process. Anyone with the secret can test
      guesses against them.
    - The recorder also hashes the values that rules compare with a private value, or compute it from. It hides the texts of errors and
      the rows in `dead_letter`, since they may quote any value.
    - A rule cannot be replayed if it computes with a private value, orders by it, or compares it with a constant.
    - These stay visible: `None`, empty values, the lengths of tuples, which rows exist, and the addresses that the node talks to.
    """
    return _FieldFlags(private=True)


def annotations_of(cls: type) -> Mapping[str, Any]:
    """Return the annotations in the body of a class, without the inherited ones. Each is a type, or the text of a type."""
    try:
        return inspect.get_annotations(cls)
    except NameError:
        # In Python 3.14 and later, the call above evaluates the annotations, and fails if one has an unknown name. Return them as text, so
        # that `resolve_type` raises an error that names the column.
        annotationlib = import_module("annotationlib")
        texts: Mapping[str, Any] = annotationlib.get_annotations(cls, format=annotationlib.Format.STRING)
        return texts


def columns_of_fields(cls: type, annotations: Mapping[str, Any], resolve: Resolve, span: Span) -> tuple[list[Column], bool]:
    """Return a column for each field of a `Row` class, and whether any field is marked with `key()`.

    If no field is marked, all columns are part of the key.

    Raises:
        SchemaError: a field has a default value, or a type that cannot be used.
    """
    names = [name for name, annotation in annotations.items() if "ClassVar" not in str(annotation)]
    flags_by_name = {name: _field_value(cls, name) for name in names}
    has_marked_key = any(isinstance(flags, _FieldFlags) and flags.key for flags in flags_by_name.values())
    columns = []
    for name, flags in flags_by_name.items():
        if not isinstance(flags, _FieldFlags):
            raise SchemaError(f"column {name!r} has a default", span, hint="leave it out: each row must give every column")
        annotation = annotations[name]
        if isinstance(annotation, str):
            column_type = resolve_type(name, annotation, resolve, span)
            type_text = annotation
        else:
            column_type = annotation
            type_text = annotation.__name__ if isinstance(annotation, type) else str(annotation)
        if column_type is Any:
            type_text = ""
        is_key = not has_marked_key or flags.key
        columns.append(Column(name, column_type, type_text, is_key, flags.at, private=flags.private))
    return columns, has_marked_key


def _field_value(cls: type, name: str) -> object:
    """Return the value that the class body assigns to a field, which should be a `_FieldFlags`. A field without a value has no flags."""
    value = cls.__dict__.get(name, _FieldFlags())
    # Users may write `private` without parentheses.
    return private() if value is private else value


def add_properties(cls: type, names: tuple[str, ...]) -> None:
    """Make the columns of a row class readable as attributes of its rows, as in `row.cost`.

    Most columns get a property. But for a few names, a property would hide an attribute that the class itself needs.
    A column such as `make` therefore gets a special descriptor, and a column such as `__name__` is read through `__getattr__`.
    A column named "schema" gets its descriptor later, from `schema_of`.
    """
    fallback_positions = {}
    for position, name in enumerate(names):
        if name in CLASS_ONLY_ATTRIBUTES:
            fallback_positions[name] = position
        elif name in ("make", "make_all"):
            setattr(cls, name, ColumnOrClassAttribute(getattr(cls, name), position))
        elif name.isidentifier() and not keyword.iskeyword(name) and name != "schema":
            setattr(cls, name, property(itemgetter(position)))
    if fallback_positions:
        # `setattr` hides this assignment from type checkers.
        setattr(cls, "__getattr__", lambda row, name: _read_column(row, name, fallback_positions))  # noqa: B010


def _read_column(row: tuple[Any, ...], name: str, positions: Mapping[str, int]) -> Any:
    """Return the value of a column that cannot have a property. This is the `__getattr__` of rows with such columns."""
    if name not in positions:
        raise AttributeError(name)
    return row[positions[name]]


class ColumnOrClassAttribute:
    """A descriptor for a name that is both a column and an attribute of the row class, such as `schema` or `make`.

    On a row, the name gives the value of the column. On the class, it gives the class attribute.
    """

    def __init__(self, class_attribute: Any, position: int) -> None:
        self.class_attribute = class_attribute
        self.position = position

    def __get__(self, row: tuple[Any, ...] | None, owner: type) -> Any:
        return self.class_attribute if row is None else row[self.position]
