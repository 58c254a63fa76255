"""Warns if an output turns objects into plain data. That is no error, because the file may be meant for other programs."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import Any

from bloompy.schema import Column
from bloompy.values.records import record_class
from bloompy_mr.text.input_warnings import LOG


def object_class_in(values: Sequence[Any]) -> type | None:
    """Return the class of a record or enum among these values or within their tuples and sets. Return None if there is none.

    Members that equal a plain value, as those of an `IntEnum` do, do not count.
    """
    kinds = set(map(type, values))
    for kind in sorted(kinds, key=str):
        if record_class(kind) or (issubclass(kind, Enum) and not issubclass(kind, int | str)):
            return kind
    containers = {kind for kind in kinds if issubclass(kind, tuple | frozenset)}
    return object_class_in([item for value in values if type(value) in containers for item in value]) if containers else None


def warn_of_objects(column: Column, values: Sequence[Any]) -> bool:
    """Warn if a column without a type has objects. Return whether it has."""
    kind = object_class_in(values) if column.type in (Any, object) else None
    if kind is not None:
        remedy = "to read them again, declare the type of the column, or write a .rows file"
        LOG.warning("the column %s has objects of the class %s, and the file gets only their data: %s", column.name, kind.__name__, remedy)
    return kind is not None
