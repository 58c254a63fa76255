"""Reads columns from the fields of a `Row` class, and makes them readable as attributes of its rows."""

from __future__ import annotations

import inspect
import keyword
from collections.abc import Mapping
from functools import lru_cache
from operator import itemgetter
from typing import Any, get_origin, overload

from attrs import evolve

from bloompy.base.source_span import Span
from bloompy.errors import SchemaError
from bloompy.lattices import Lattice
from bloompy.schema.column_parser import Resolve, resolve_type
from bloompy.schema.columns import TUPLE_ATTRIBUTES, Column, as_identifier
from bloompy.schema.type_checks import check_of, hashable
from bloompy.schema.type_texts import plain_type_text
from bloompy.values.type_aliases import concrete_type, spelled_out

_CLASS_DUNDERS = frozenset(name for name in dir(type) if name.startswith("__"))

CLASS_ONLY_ATTRIBUTES = _CLASS_DUNDERS - TUPLE_ATTRIBUTES - {"__doc__", "__module__", "__annotations__"}
"""The attributes that exist on every class but not on its instances, such as `__name__`.

A class cannot have properties with these names.
"""

_NO_DEFAULT: Any = ...
"""Means that a field has no default. None cannot mean that, because it is a valid default."""

_DECLARING_MODULES = ("dataclasses.", "attr.", "msgspec._core.", "pydantic.fields.", "bloompy.language.declarations.")
"""An object from these modules, such as the result of `field(…)` or `param(…)`, declares something. It is never meant as a default."""


class _FieldFlags:
    """The arguments of `key(…)` or `private()` for one field of a `Row` class."""

    # This is not an attrs class, because generating one takes most of a millisecond at every import of bloompy.
    def __init__(self, key: bool = False, at: bool = False, private: bool = False, default: Any = _NO_DEFAULT) -> None:
        self.key = key
        self.at = at
        self.private = private
        self.default = default


@overload
def key(*, at: bool = False, private: bool = False) -> Any: ...
@overload
def key[T](*, at: bool = False, private: bool = False, default: T) -> T: ...
def key(*, at: bool = False, private: bool = False, default: Any = _NO_DEFAULT) -> Any:
    """Mark a field of a `Row` class as part of the key.

        class Account(Row):
            owner: str = key()
            balance: int

    Args:
        at: whether this column holds the address of the node that receives the message or stores the row. This is equivalent to the `@`
            prefix in a schema string.
        private: whether to keep the column's values out of recordings, as `private()` does for other columns.
        default: the value to use when a new row omits this column.
    """
    return _FieldFlags(True, at, private, default)


@overload
def private() -> Any: ...
@overload
def private[T](*, default: T) -> T: ...
def private(*, default: Any = _NO_DEFAULT) -> Any:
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
    - For a field with a default, write `private(default="")`. The default is part of the program, and so is not secret.
    - Mark the column in channels too, because the receiver may have other rules.
    - Hashes are equal on all nodes with the same secret; without a secret, only within one process. Anyone with the secret can test
      guesses against them.
    - The recorder also hashes the values that rules compare with a private value, or compute it from. It hides the texts of errors and
      the rows in `dead_letter`, since they may quote any value.
    - For the same reason, a node's log, its pages and its remote callers get only the type of an error and the rule that raised it.
      So does the code that started a node which fails. You can read the full text in `dead_letter`, or in a simulation.
    - A rule cannot be replayed if it computes with a private value, orders by it, or compares it with a constant.
    - These stay visible: `None`, empty values, the lengths of tuples, which rows exist, and the addresses that the node talks to.
    """
    return _FieldFlags(private=True, default=default)


def columns_of_fields(
    cls: type, annotations: Mapping[str, Any], resolve: Resolve, span: Span, is_keyless: bool
) -> tuple[list[Column], bool]:
    """Return a column for each field of a `Row` class, and whether the class says what its key is.

    If no field is marked with `key()`, all columns are part of the key, unless the class `is_keyless`.

    Raises:
        SchemaError: a field has a type that cannot be used, or a keyless class marks a key.
    """
    names = [name for name, annotation in annotations.items() if "ClassVar" not in str(annotation)]
    flags_by_name = {name: _flags_of(cls, name) for name in names}
    says_key = is_keyless or any(flags.key for flags in flags_by_name.values())
    columns = []
    for name, flags in flags_by_name.items():
        if is_keyless and flags.key:
            hint = f"leave out key(), or write `class {cls.__name__}(Row)`"
            raise SchemaError(f"{cls.__name__} is a KeylessRow, but its column {name!r} is marked as a key", span, hint=hint)
        column_type, type_text = resolve_type(name, annotations[name], resolve, span)
        if column_type is Any:
            type_text = ""
        is_key = not says_key or flags.key
        columns.append(Column(name, column_type, type_text, is_key, flags.at, private=flags.private))
    return columns, says_key


def generic_types(columns: list[Column], annotations: Mapping[str, Any], resolve: Resolve) -> dict[str, Any]:
    """Return the type of each column of a generic `Row` class, with its type variables still in it."""
    written = {column.name: annotations[column.name] for column in columns}
    return {name: spelled_out(resolve(annotation) if isinstance(annotation, str) else annotation) for name, annotation in written.items()}


def columns_with_arguments(row_type: Any) -> list[Column]:
    """Return the columns of a `Row` class. For a generic class such as `Entry[int]`, the arguments replace the type variables."""
    cls = get_origin(row_type) or row_type
    generic = vars(cls).get("_generic_types", {})
    columns = []
    for column in cls.schema.columns:
        column_type = concrete_type(generic.get(column.name, column.type), within=row_type)
        columns.append(column if column_type == column.type else evolve(column, type=column_type, text=plain_type_text(column_type)))
    return columns


def _flags_of(cls: type, name: str) -> _FieldFlags:
    """Return what the class body says about a field, besides its type."""
    return _as_flags(cls.__dict__.get(name, _NO_DEFAULT))


def _as_flags(value: Any) -> _FieldFlags:
    if value is private:  # Users may write `private` without parentheses.
        return _FieldFlags(private=True)
    return value if isinstance(value, _FieldFlags) else _FieldFlags(default=value)


def column_of_argument(parameter: inspect.Parameter, annotation: Any, resolve: Resolve, span: Span) -> tuple[Column, Any]:
    """Return the column for an argument of an operation, and its default or `Parameter.empty`. It may be `private()`, like a field.

    Raises:
        SchemaError: the type cannot be used, or the column cannot hold the default.
    """
    flags = _as_flags(_NO_DEFAULT if parameter.default is parameter.empty else parameter.default)
    column_type, type_text = resolve_type(parameter.name, annotation, resolve, span)
    column = Column(parameter.name, column_type, "" if column_type is Any else type_text, key=False, private=flags.private)
    return column, parameter.empty if flags.default is _NO_DEFAULT else _checked_default(column, flags.default, span)


def defaults_of_fields(cls: type, columns: list[Column], span: Span) -> dict[str, Any]:
    """Return the defaults of a `Row` class by column. Call this before `add_properties` replaces them.

    Raises:
        SchemaError: a column cannot hold its default.
    """
    written = [(column, _flags_of(cls, column.name).default) for column in columns]
    return {column.name: _checked_default(column, value, span) for column, value in written if value is not _NO_DEFAULT}


def _checked_default(column: Column, value: Any, span: Span) -> Any:
    """Return a default as its column would hold it, such as a float for an int."""
    subject = f"the default of column {column.name!r}"
    if value is key:
        raise SchemaError(f"column {column.name!r} has `key` without parentheses", span, hint="write key()")
    if inspect.isroutine(value) or isinstance(value, property):
        hint = "give the value itself; a method needs another name than the column"
        raise SchemaError(f"{subject} is a function", span, hint=hint)
    if isinstance(value, Lattice | _FieldFlags) or f"{type(value).__module__}.".startswith(_DECLARING_MODULES):
        hint = "write the value itself after the =, or key(default=…), or private(default=…)"
        raise SchemaError(f"{subject} is a declaration, not a value", span, hint=hint)
    try:
        value = check_of(column.type)(value)
    except (TypeError, ValueError) as error:
        hint = str(error) or "use a value of that type, or change the type"
        raise SchemaError(f"{subject}, {value!r}, is not of type {column.text}", span, hint=hint) from None
    if not hashable(value):
        raise SchemaError(f"{subject}, {value!r}, is not hashable", span, hint="use a tuple, a frozenset, a frozendict or a frozen class")
    if column.key and value != value:
        raise SchemaError(f"{subject} is NaN, which cannot be in a key", span, hint="use None, or take the column out of the key")
    return value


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
            setattr(cls, name, _column_property(position))
            if (identifier := as_identifier(name)) not in names:
                setattr(cls, identifier, _column_property(position))
    if fallback_positions:
        # `setattr` hides this assignment from type checkers.
        setattr(cls, "__getattr__", lambda row, name: _read_column(row, name, fallback_positions))  # noqa: B010


@lru_cache(maxsize=1_024)
def _column_property(position: int) -> property:
    """Return the property that reads the column at a position. All row classes share it."""
    return property(itemgetter(position))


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
