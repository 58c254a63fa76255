"""Reads untagged values whose fields may have been widened since they were stored, for example from `Refund` to its base `Booking`.

An untagged value names no class, so today's annotations could give it another class than it had. `ColumnRewriter` is for a store that
has recorded the former annotations, and `AmbiguityCheck` is for one that hasn't.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Any

from msgspec.msgpack import Ext

from bloompy.runtime.transports.classes.class_table import ClassTable
from bloompy.runtime.transports.classes.column_codec import ClassColumnCodec
from bloompy.runtime.transports.classes.untagged_reader import UntaggedReader
from bloompy.schema import Column
from bloompy.schema.annotations import type_of_values
from bloompy.schema.sendable_types import field_name, stored_name
from bloompy.values.records import RecordClass


class ColumnRewriter(UntaggedReader):
    """Reads the values of one column with the former annotations of some fields, and writes them for today's annotations.

    Args:
        table, column, position: the column, and its place.
        former_types: the former annotations, by `field_name`.
    """

    def __init__(self, table: str, column: Column, position: int, former_types: Mapping[str, Any]) -> None:
        self._type = type_of_values(column.type)
        super().__init__(ClassTable(self._type), guarded=False, is_committed=True)
        self._former_types = former_types
        self._codec = ClassColumnCodec(table, column, position, guarded=False, is_committed=True)

    def rewritten(self, written: Any) -> Any:
        """Take what a decoder without types has found, and return the same value in a form that `ENCODER` takes."""
        return written if type(written) is Ext else self._codec.pack(self.read(written, self._type))

    def _read_field(self, cls: type, name: str, written: Any, annotation: Any, depth: int) -> Any:
        return self.read(written, self._former_types.get(field_name(cls, name), annotation), depth)


class AmbiguityCheck(UntaggedReader):
    """Finds fields in the values of one column that hold a record which fits several classes.

    Args:
        column: the column.
        writers_classes: the `__name__` of each class that the writer is known to have declared. We assume that a field whose class is
            among these hasn't changed.
    """

    def __init__(self, column: Column, writers_classes: Collection[str]) -> None:
        self._type = type_of_values(column.type)
        super().__init__(ClassTable(self._type), guarded=False, is_committed=True)
        self._writers_classes = writers_classes
        self._fields: list[str] = []  # the fields that lead to the part that is being read
        self._ambiguity: tuple[str, list[str]] | None = None

    def ambiguity_in(self, written: Any) -> tuple[str, list[str]] | None:
        """Return an ambiguous field and the names of the classes that fit, or None. `written` is from a decoder without types."""
        self._fields = []
        self._ambiguity = None
        with suppress(Exception):  # The codec reports a value that can't be read at all.
            self.read(written, self._type)
        return self._ambiguity

    def _read_field(self, cls: type, name: str, written: Any, annotation: Any, depth: int) -> Any:
        self._fields.append(field_name(cls, name))
        value = self.read(written, annotation, depth)
        self._fields.pop()
        return value

    def _class_for(self, written: dict[Any, Any], named: list[Any]) -> RecordClass | None:
        new_classes = [cls for cls in named if isinstance(cls, type) and cls.__name__ not in self._writers_classes]
        fitting = [record.cls for record in self._with_these_fields(written) if not set(record.cls.__mro__).isdisjoint(new_classes)]
        if self._fields and len(fitting) > 1:
            self._ambiguity = self._fields[-1], [stored_name(cls) for cls in fitting]
        return super()._class_for(written, named)
