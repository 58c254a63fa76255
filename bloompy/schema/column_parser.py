"""Parses the text of a schema, such as `"src, dst -> cost: int"`, into columns, and evaluates the types in it."""

from __future__ import annotations

import re
import types
from collections import ChainMap
from collections.abc import Callable
from typing import Any

from bloompy.base.comma_splitting import between_commas
from bloompy.base.lazy_imports import resolve_lazy_import
from bloompy.base.source_span import Span
from bloompy.errors import SchemaError
from bloompy.lattices import NAMES
from bloompy.schema.columns import Column
from bloompy.schema.type_checks import check_of
from bloompy.schema.type_texts import plain_type_text
from bloompy.values.frozen_mappings import frozendict
from bloompy.values.type_aliases import concrete_type

type Resolve = Callable[[str], Any]
"""A function that evaluates the text of a type in the scope of the declaration. It raises whatever `eval` raises, such as NameError."""

_KNOWN_TYPES: dict[str, Any] = {**NAMES, "frozendict": frozendict}
"""The types that a schema can name without an import."""

_MODULE_OF_TYPE = {
    **dict.fromkeys(("date", "datetime", "time", "timedelta"), "datetime"),
    "Decimal": "decimal",
    "UUID": "uuid",
    "Any": "typing",
}
"""The module of each common column type. If a user forgets to import such a type, the error suggests the import."""


def parse_columns(text: str, resolve: Resolve, span: Span | None) -> list[Column]:
    """Return the columns in the text of a schema: the key columns before the arrow, then the value columns.

    Raises:
        SchemaError: the text is malformed, or a type cannot be used. The error points to `span`.
    """
    keys_text, arrow, values_text = text.partition("->")
    columns = [_parse_column(part, True, resolve, span) for part in between_commas(keys_text) if keys_text.strip()]
    if arrow:
        columns += [_parse_column(part, False, resolve, span) for part in between_commas(values_text) if values_text.strip()]
        if "->" in values_text:
            raise SchemaError(f"schema {text!r} has two arrows", span, hint="write key columns -> value columns")
    if not columns:
        raise SchemaError(f"schema {text!r} has no columns", span, hint='write for example "src, dst -> cost: int"')
    return columns


def _parse_column(text: str, is_key: bool, resolve: Resolve, span: Span | None) -> Column:
    """Parse one column, which has the form `[@]name[: type][ = private]`."""
    text, private_marks = re.subn(r"=\s*private(\(\))?\s*$", "", text) if "=" in text else (text, 0)
    name, colon, type_text = map(str.strip, text.partition(":"))
    is_address = name.startswith("@")
    if is_address:
        name = name[1:].strip()
    if len(name.split()) != 1:
        raise SchemaError(f"{text!r} is not a column", span, hint='write "name" or "name: type", with commas between columns')
    if colon and not type_text:
        raise SchemaError(f"column {name!r} has a colon but no type", span, hint=f'write "{name}: int" or just "{name}"')
    column_type, type_text = resolve_type(name, type_text, resolve, span)
    return Column(name, column_type, type_text, is_key, is_address, private=bool(private_marks))


def resolve_type(name: str, written: Any, resolve: Resolve, span: Span | None) -> tuple[Any, str]:
    """Return the type of the column `name`, and the text of that type. Neither has aliases or type variables.

    Args:
        written: a type, or its text. An empty text gives `Any`.

    Raises:
        SchemaError: the text cannot be evaluated, or its value is not a type.
    """
    if written == "":
        return Any, ""
    is_text = isinstance(written, str)
    text = written if is_text else _printed(written)
    try:
        annotation = resolve(text) if is_text else written
        column_type = concrete_type(annotation)
        # The result is not needed here. The call raises TypeError if the annotation is not a type.
        check_of(column_type)
    except Exception as error:
        hint = "use a Python type, such as str, int or `float | None`, or a class that is imported or defined above"
        if isinstance(error, NameError) and error.name in _MODULE_OF_TYPE:
            hint = f"write `from {_MODULE_OF_TYPE[error.name]} import {error.name}` at the top of the module"
        elif isinstance(error, NameError):
            hint += "; an import under `if TYPE_CHECKING:` is not enough"
        raise SchemaError(f"type {text!r} of column {name!r} cannot be used: {error}", span, hint=hint) from None
    if column_type is not annotation:
        text = plain_type_text(column_type) if is_text else _printed(column_type)
    return column_type, text


def _printed(annotation: Any) -> str:
    return annotation.__name__ if isinstance(annotation, type) else str(annotation)


def resolver(frame: types.FrameType) -> Resolve:
    """Return a function that evaluates the text of a type as if it were code in this stack frame.

    A name is looked up in the locals of the frame, then in those of its callers in the same module, and then in the module's globals.
    The names of the built-in lattices, such as `lmax`, and `frozendict` need no import.
    """

    def resolve(text: str) -> Any:
        namespaces: list[Any] = []
        # A class body inside a function can use the types that the function defines. Those types are in the function's frame, further up
        # the stack.
        current_frame: types.FrameType | None = frame
        while current_frame is not None and current_frame.f_globals is frame.f_globals:
            namespaces.append(current_frame.f_locals)
            current_frame = current_frame.f_back
        # Most types are one name. To look it up is many times faster than to merge the namespaces, and to compile the text.
        for namespace in (*namespaces, frame.f_globals, _KNOWN_TYPES, frame.f_builtins):
            if text in namespace:
                return resolve_lazy_import(namespace[text])
        return eval(text, _KNOWN_TYPES | frame.f_globals, ChainMap(*namespaces))

    return resolve
