"""A small static type check: it decides whether the value of an expression can be stored in a typed column.

The check is optimistic. It reports a mismatch only if the types can never agree, and accepts any value whose type is unknown.
"""

from __future__ import annotations

import typing
from collections.abc import Mapping
from typing import Any

from bloompy.language.ir.aggregate_kinds import PICKING
from bloompy.language.ir.nodes import (
    Aggregate,
    Collection,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Lookup,
    Member,
    Python,
    RowVariable,
    TickValue,
    Variable,
)
from bloompy.language.ir.value_types import OF_AGGREGATES, OF_TICK, Types, declared_types
from bloompy.lattices import lbool
from bloompy.schema import Column
from bloompy.schema.type_checks import check_of


def type_of(expression: Expression, collections: Mapping[str, Collection], variables: Mapping[str, Any]) -> Any:
    """Return the type of an expression, or Any if it is unknown. `variables` maps each variable of the query to its type."""
    match expression:
        case Const(value):
            return type(value)
        case Field(row, _, index):
            return collections[row.collection].schema.columns[index].type
        case RowVariable() | Lookup() | Get():
            return tuple
        case Variable(name):
            return variables.get(name, Any)
        case TickValue(name):
            return OF_TICK[name]
        case Member() | Exists():
            return bool
        case Aggregate(function, arguments, False):
            # This is a built-in aggregate. Those in PICKING, such as `agg.min`, return one of their inputs.
            return type_of(arguments[0], collections, variables) if function in PICKING else OF_AGGREGATES.get(function, Any)
        case Python("not _0"):
            return bool
        case Python(template) if template.startswith(("f'", 'f"')):
            return str
    return Any


def misfit(expression: Expression, column: Column, collections: Mapping[str, Collection], variables: Mapping[str, Any]) -> str | None:
    """Return the reason why the expression's value cannot be stored in the column, or None if the value may fit."""
    if column.type is Any:
        return None
    if isinstance(expression, Const):
        # We know a constant's value, so we can run the column's real check on it.
        try:
            check_of(column.type)(expression.value)
        except (TypeError, ValueError) as error:
            return f"{expression.value!r} is not of type {column.text}" + (f": {error}" if str(error) else "")
        return None
    value_type = type_of(expression, collections, variables)
    if fits(value_type, column.type):
        return None
    return f"a value of type {_type_name(value_type)} is not of type {column.text}"


def elements_of(annotation: Any) -> list[Any]:
    """Return the possible element types of a str, tuple or frozenset type, or of a union of them. Return [Any] for any other type."""
    if annotation is str:
        return [str]
    origin = typing.get_origin(annotation)
    arguments = typing.get_args(annotation)
    if origin is typing.Union:
        return [element_type for argument in arguments for element_type in elements_of(argument)]
    return [argument for argument in arguments if argument is not Ellipsis] if origin in (tuple, frozenset) else [Any]


def fits(source: Any, target: Any) -> bool:
    """Return whether a value of the type `source` may also be of the type `target`, by the rules of `Schema.check`.

    Either type can be a union.
    """
    return any(_class_fits(source_class, target_class) for source_class in _classes_of(source) for target_class in _classes_of(target))


def _class_fits(source: type, target: type) -> bool:
    """Return whether a value declared as the class `source` may be accepted as the class `target`."""
    if object in (source, target) or source is target:
        return True
    # Python makes bool a subclass of int, but a column does not accept one for the other.
    if bool in (source, target) and {source, target} & {int, float}:
        return False
    if target is float and issubclass(source, int):
        return True
    try:
        # A value that is declared as a base class may be an instance of the subclass, so both directions count.
        return issubclass(source, target) or issubclass(target, source)
    except TypeError:
        # Some classes, such as protocols, do not support `issubclass`. We cannot rule them out.
        return True


def _classes_of(annotation: Any) -> Types:
    """Return the classes that a value with this annotation can have. The values of the lattice `lbool` are plain bools."""
    return frozenset({bool}) if annotation is lbool else declared_types(annotation)


def _type_name(annotation: Any) -> str:
    """Return the text of a type for messages, such as "int" or "tuple[int, ...]"."""
    return annotation.__name__ if isinstance(annotation, type) and not typing.get_args(annotation) else str(annotation)
