"""Says which partition owns a value. Stores of partitions depend on the answer, so it must never change."""

from __future__ import annotations

from collections.abc import Sequence, Set
from contextlib import suppress
from enum import Enum
from numbers import Integral
from typing import Any, NamedTuple, SupportsComplex, SupportsFloat
from uuid import UUID

from bloompy.errors import UsageError
from bloompy.values.frozen_mappings import is_frozen_mapping
from bloompy.values.hashing import digest
from bloompy.values.records import record_class


class PartitionKey(NamedTuple):
    """The part of a row that decides at which partition the row lives.

    Attributes:
        column: the position of a column.
        path: the indexes that lead to an item of a tuple in that column. It is empty for the whole value.
    """

    column: int
    path: tuple[int, ...] = ()

    def owner(self, row: Sequence[Any], partitions: int) -> int:
        """Return the index of the partition that owns a row."""
        value = row[self.column]
        for index in self.path:
            value = item_of(value, index)
        return partition_of(value, partitions)


def item_of(value: Any, index: int) -> Any:
    """Return `value[index]`, or None if the value has no such item. So a row of an unexpected form still has an owner."""
    try:
        return value[index]
    except TypeError, LookupError:
        return None


def partition_of(value: Any, partitions: int) -> int:
    """Return the index of the partition that owns a value, from 0. Equal values, such as 1 and 1.0, have the same owner."""
    if partitions == 1:
        return 0
    try:
        hashed = digest(value)
    except UsageError:
        hashed = digest(_with_plain_types(value))
    return int.from_bytes(hashed, "big") % partitions


def _with_plain_types(value: Any) -> Any:
    """Replace the parts of a value that `digest` does not accept. Equal values stay equal."""
    if isinstance(value, tuple):
        return tuple(map(_with_plain_types, value))
    if isinstance(value, Set):  # A rule can compare a stored frozenset with any other set.
        return frozenset(map(_with_plain_types, value))
    try:
        digest(value)
    except UsageError:
        return _stand_in(value)
    return value


def _stand_in(value: Any) -> Any:
    """Return a plain value that stands for an object of another type. We assume that records are equal if their fields are."""
    if isinstance(value, Enum):
        # Stores and messages hold the value of a member. So a member keeps its owner if somebody renames it.
        return _with_plain_types(value.value)
    if isinstance(value, bytearray | memoryview):
        return bytes(value)
    if isinstance(value, UUID):
        return value.bytes
    if isinstance(value, Integral):
        return int(value)
    if isinstance(value, SupportsFloat | SupportsComplex):
        # Other kinds of numbers, such as those of numpy, can equal a float.
        with suppress(TypeError, ValueError):
            number = complex(value)
            if number == value:
                return (number.real, number.imag) if number.imag else number.real
    record = record_class(type(value))
    if record is not None:
        names = [field.name for field in record.fields if field.is_compared and field.compared_by is None]
        return tuple(_with_plain_types(getattr(value, name)) for name in names)
    if is_frozen_mapping(type(value)):
        return frozenset(map(_with_plain_types, value.items()))
    # We do not know when two such objects are equal. It is always right to give all of them the same owner.
    return ()
