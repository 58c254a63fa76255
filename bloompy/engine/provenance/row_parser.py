"""The parser for rows that people type in a `why` or `why_not` question, such as `a,c,_`."""

from __future__ import annotations

import ast
from collections.abc import Collection, Mapping
from typing import Any

from bloompy.base.comma_splitting import between_commas
from bloompy.base.human_readable_text import closest
from bloompy.errors import UsageError
from bloompy.language.ir.program import suggestible
from bloompy.schema import Schema


def row_of_text(schemas: Mapping[str, Schema], collection: str, text: str) -> Any:
    """Parse a row or a key of a collection from comma-separated values. `_` stands for any value.

    Return a tuple. As an exception, a single-column key of a wider collection is returned as a bare value.

    Raises:
        UsageError: if the collection does not exist, or the number of values fits neither a row nor a key.
    """
    schema = schema_named(schemas, collection)
    parts = between_commas(text)
    columns = schema.columns if len(parts) == schema.width else [schema.columns[i] for i in schema.key_indexes]
    if len(parts) != len(columns):
        raise UsageError(f"{collection}: {text!r} is neither a row nor a key", hint=f"its columns are {schema}")
    values = tuple(value_of_text(part, column.type) for part, column in zip(parts, columns, strict=True))
    return values[0] if len(values) == 1 and schema.width > 1 else values


def schema_named(schemas: Mapping[str, Schema], collection: str) -> Schema:
    """Return the schema of a collection. If there is no such collection, raise a `UsageError` that lists the valid names."""
    if collection not in schemas:
        raise UsageError(f"there is no collection {collection!r}", hint=unknown_name_hint(collection, suggestible(schemas)))
    return schemas[collection]


def unknown_name_hint(name: str, valid_names: Collection[str]) -> str:
    """Return the hint for an unknown name. It suggests the most similar valid name, if there is one, and then lists all valid names."""
    suggestion = closest(name, valid_names)
    return (f"did you mean {suggestion}? " if suggestion else "") + f"there are {', '.join(valid_names) or 'none'}"


def value_of_text(text: str, column_type: Any) -> Any:
    """Parse one value. `_` and `...` become `...`, which stands for any value.

    A Python literal is evaluated, and any other text is taken as a string. In a column of type `str`, only a quoted text is evaluated.
    """
    if text in ("_", "..."):
        return ...
    if column_type is str and text[:1] not in "'\"":
        return text
    try:
        return ast.literal_eval(text)
    except ValueError, SyntaxError, MemoryError, RecursionError:
        return text
