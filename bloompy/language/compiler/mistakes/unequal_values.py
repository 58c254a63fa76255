"""Refuses channels and durable tables whose values would be sent or stored, but would not come back equal.

A type that cannot be encoded at all is left to the node, which refuses to start, because a program that only calls `tick()` may use it.
"""

from __future__ import annotations

from collections.abc import Iterator

from bloompy.errors import MisleadingRule
from bloompy.language.declarations import Collection
from bloompy.schema.annotations import type_of_values
from bloompy.schema.sendable_types import declared_classes, has_classes
from bloompy.values.records import record_class


def unequal_values(name: str, declaration: object) -> Iterator[MisleadingRule]:
    """Yield an error for each class in the columns of a declaration whose equality does not survive encoding."""
    if not isinstance(declaration, Collection) or not (declaration.durable or declaration.kind == "channel"):
        return
    for column in filter(has_classes, declaration.schema.columns):
        for record in map(record_class, declared_classes(type_of_values(column.type))):
            if record is None or record.is_compared_by_fields:
                continue
            subject = f"column {column.name!r} of {name!r} has type {column.text}"
            class_name = record.cls.__qualname__
            if not record.has_own("__eq__"):
                message = f"{subject}, but a {class_name} equals only itself, so none comes back equal"
                yield MisleadingRule(message, declaration.span, hint="leave out eq=False")
            elif declaration.durable and column.key:
                message = f"{subject}, but {class_name} has its own __eq__, and stores compare keys by their fields"
                hint = "remove __eq__, and mark the fields to ignore with field(compare=False)"
                yield MisleadingRule(message, declaration.span, hint=hint)
