"""Warns of channels and durable tables whose values would not come back equal.

These are no errors, because a program that only calls `tick()` sends and stores nothing.
"""

from __future__ import annotations

import warnings
from collections.abc import Iterator

from bloompy.base.notebook_cells import file_for_warnings
from bloompy.language.declarations import Collection
from bloompy.schema import Column
from bloompy.schema.annotations import type_of_values
from bloompy.schema.sendable_types import SENDABLE_TYPES_HINT, declared_classes, has_classes, type_problem
from bloompy.values.records import record_class


def warn_of_unsendable_types(name: str, declaration: object) -> None:
    """Issue a `SyntaxWarning` for each doubtful column of a declaration."""
    if not isinstance(declaration, Collection):
        return
    if declaration.durable or declaration.kind == "channel":
        span = declaration.span
        for column in filter(has_classes, declaration.schema.columns):
            for doubt in _doubts(column, declaration.durable):
                text = f"column {column.name!r} of {name!r} has type {column.text}, {doubt}"
                warnings.warn_explicit(text, SyntaxWarning, file_for_warnings(span.file), span.line)


def _doubts(column: Column, is_durable: bool) -> Iterator[str]:
    annotation = type_of_values(column.type)
    try:
        problem = type_problem(annotation)
    except NameError, TypeError:  # A field may name a class further down in its module. The node looks again when it starts.
        return
    if problem:
        yield f"whose values cannot be sent or stored: {problem}; {SENDABLE_TYPES_HINT}"
        return
    for record in map(record_class, declared_classes(annotation)):
        if record is None or record.is_compared_by_fields:
            continue
        class_name = record.cls.__qualname__
        if not record.has_own("__eq__"):
            yield f"but a {class_name} equals only itself, so none comes back equal; leave out eq=False"
        elif is_durable and column.key:
            yield f"but {class_name} has its own __eq__, and stores compare keys by their fields; use field(compare=False) instead"
