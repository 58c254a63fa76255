"""Parses the column types of a stored schema from its text. The text is never evaluated, because a store file must not run code.

The store has each type as the program spelled it when the table was created: `int | None`, `Optional[int]`, `colours.Colour`.
A class is looked up by the last part of its name, among the classes in the table's current declaration.
So a class may move to another module, or be imported in another way.

A class may even be renamed. The stored text then contains an unknown name. The parser looks for declared classes that the text does not
mention. If there is exactly one such class, the parser assumes that this is the renamed class.
"""

from __future__ import annotations

import ast
import datetime
import decimal
import re
import types
import typing
import uuid
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import attrs

from bloompy.lattices import NAMES
from bloompy.schema import Schema, parse_schema
from bloompy.schema.sendable_types import declared_classes
from bloompy.schema.type_texts import plain_type_text
from bloompy.values.frozen_mappings import frozendict

_BUILTINS = (int, str, float, bool, bytes, tuple, frozenset, object)
_CLASSES = (datetime.datetime, datetime.date, datetime.time, datetime.timedelta, decimal.Decimal, uuid.UUID, frozendict)
_STANDARD_TYPES: Mapping[str, Any] = {
    **{cls.__name__: cls for cls in (*_BUILTINS, *_CLASSES)},
    "Tuple": tuple,
    "FrozenSet": frozenset,
    **{name: getattr(typing, name) for name in ("Any", "Optional", "Union", "Literal")},
    **NAMES,
}
"""The type names that every stored schema may use, including the lattices."""


def stored_schema(text: str, declared: Schema) -> Schema:
    """Parse the text of a stored schema.

    Args:
        text: the result of `str(schema)` when the table was stored.
        declared: the current schema of the table. The text may name the classes of its columns.

    Raises:
        SchemaError: if the text cannot be parsed.
    """
    names = _TypeNamespace({cls.__name__: cls for column in declared.columns for cls in classes_of(column.type)}, text)
    # The text may also name a subclass of a class that is declared now, or a generic class.
    for column in declared.columns:
        for cls in declared_classes(column.type):
            if names.get(cls.__name__, frozendict) is frozendict:  # The frozendict of a library hides ours.
                names[cls.__name__] = cls
    by_text = {plain_type_text(column.type).strip(): column.type for column in declared.columns}
    by_text |= {column.text: column.type for column in declared.columns if column.text}

    def resolve(written: str) -> Any:
        # A type that is spelled as in the current declaration is taken to be that type. This also covers type aliases.
        return by_text[written] if written in by_text else _build_type(_parse_type(written), names)

    return parse_schema(text, resolve)


def stored_type(text: str, classes: Iterable[type]) -> Any:
    """Parse the result of `plain_type_text`, which may name these classes. Return None if it names another class."""
    try:
        return _build_type(_parse_type(text), {**_STANDARD_TYPES, **{cls.__name__: cls for cls in classes}})
    except LookupError, SyntaxError, TypeError, ValueError:
        return None


def plain_text(schema: Schema) -> str:
    """Return the text of a schema with type aliases resolved, so that it can be parsed without the program's own names."""
    columns = tuple(attrs.evolve(column, text=plain_type_text(column.type)) for column in schema.columns)
    return str(attrs.evolve(schema, columns=columns))


class _TypeNamespace(dict[str, Any]):
    """Maps the names in a stored schema to types.

    If exactly one declared class is missing from the text, an unknown name is assumed to be the old name of that class.

    Args:
        classes: the classes in the current declaration, by name.
        text: the stored schema.
    """

    def __init__(self, classes: Mapping[str, type], text: str) -> None:
        super().__init__({**_STANDARD_TYPES, **classes})
        self._unmentioned_classes = [cls for name, cls in classes.items() if name not in re.findall(r"\w+", text)]

    def __missing__(self, name: str) -> type:
        if len(self._unmentioned_classes) != 1:
            raise NameError(f"{name} is not known")
        self[name] = renamed_class = self._unmentioned_classes.pop()
        return renamed_class


def classes_of(annotation: Any) -> Iterator[type]:
    """Yield the classes that occur in a type, except for builtins."""
    if isinstance(annotation, type) and typing.get_origin(annotation) is None:
        if annotation not in (*_BUILTINS, types.NoneType, Any):
            yield annotation
    elif typing.get_origin(annotation) is not typing.Literal:
        for argument in typing.get_args(annotation):
            yield from classes_of(argument)


def _parse_type(written: str) -> ast.expr:
    """Parse the text of a type into a syntax tree."""
    # A class that was defined inside a function has "<locals>." in its name, which is not valid syntax.
    return ast.parse(written.replace("<locals>.", ""), mode="eval").body


def _build_type(node: ast.expr, names: Mapping[str, Any]) -> Any:
    """Build the type that a syntax tree describes, looking up its names in `names`. Raise ValueError for syntax that is not a type."""
    match node:
        case ast.Constant(None):
            return None
        case ast.Constant(constant) if constant is ...:
            return ...
        case ast.Name(name) | ast.Attribute(_, name):
            return names[name]
        case ast.BinOp(left, ast.BitOr(), right):
            return _build_type(left, names) | _build_type(right, names)
        case ast.Subscript(generic_node, index):
            generic = _build_type(generic_node, names)
            if generic is typing.Literal:
                return typing.Literal[ast.literal_eval(index)]
            parts = index.elts if isinstance(index, ast.Tuple) else [index]
            arguments = tuple(_build_type(part, names) for part in parts)
            return generic[arguments if len(arguments) != 1 else arguments[0]]
    raise ValueError(f"{ast.unparse(node)} is not a type")
