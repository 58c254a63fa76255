"""The default partition function, which assigns each key to a reduce task.

Python's `hash()` is salted, so it differs between processes. So this module instead encodes each key as bytes, and the CRC-32 of these
bytes selects the reduce task. Equal keys have the same encoding on every machine. The first byte of an encoding marks the type, such as `s`
for text and `t` for tuples.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable
from dataclasses import fields, is_dataclass
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from itertools import repeat
from typing import Any
from zlib import crc32

from bloompy_mr.data.class_registry import name_of
from bloompy_mr.data.key_order import ALL_TEXT, BYTES, NUMBER, OTHER, TEXT, TUPLE, OpaqueKey, compared_fields, place
from bloompy_mr.errors import DataError

_LONG = 1 << 4096
"""Integers of this magnitude or more are encoded in binary, because Python refuses to format numbers with thousands of digits."""


def stable_partition(key: Any, reduces: int) -> int:
    """Return the reduce task for a key: a CRC-32 of the key, modulo the number of reduce tasks. This is the default partition function.

    Args:
        key: None, a number, str, bytes, a date or time, a UUID, an enum, an `ipaddress` address, a data class or attrs class that is
            compared by its fields, or a tuple, frozenset or frozen mapping of these.
            Keys that are equal in Python go to the same task.
        reduces: the number of reduce tasks, at least 1. With a single task, keys of any type are allowed.

    Raises:
        DataError: the key has another type.
    """
    # The two most common types are handled inline, to save calls.
    if type(key) is str:
        return crc32(key.encode("utf-8", "surrogatepass")) % reduces
    if type(key) is int and -_LONG < key < _LONG:
        return crc32(b"i%d" % key) % reduces
    return stable_hash(key) % reduces if reduces > 1 else 0


def partitions(partition: Callable[[Any, int], int], keys: Iterable[Any], kind: str, reduces: int) -> Iterable[int]:
    """Return the reduce task of each key, as `partition` assigns it. `kind` is the result of `key_order.kind_of(keys)`."""
    # Text and tuples each have a fast path. It gives the same results as `stable_partition`, without a call for each key.
    if partition is stable_partition and kind == ALL_TEXT:
        return [crc32(key.encode("utf-8", "surrogatepass")) % reduces for key in keys]
    if partition is stable_partition and kind[0] in "([":
        part_bytes = _KeyPartBytes()
        return [crc32(b"".join([b"t", *[part_bytes[part] for part in key]])) % reduces for key in keys]
    return map(partition, keys, repeat(reduces))


class _KeyPartBytes(dict[Any, bytes]):
    """Caches the length-prefixed encoding of each item of the tuple keys. This pays off because most items occur in many keys."""

    def __missing__(self, part: Any) -> bytes:
        # Nested tuples are not cached, because long ones seldom repeat.
        if type(part) is tuple:
            encoded = b"".join(map(self.__getitem__, part))
            return b"%d:t%b" % (len(encoded) + 1, encoded)
        if len(self) >= _PARTS:
            self.clear()
        encoded = _bytes_of(part)
        prefixed = self[part] = b"%d:" % len(encoded) + encoded
        return prefixed


_PARTS = 1_000_000
"""`_KeyPartBytes` is cleared when it has this many entries."""


def stable_hash(key: Any) -> int:
    """Return a 32-bit hash that depends only on the value of the key."""
    encoded = _bytes_of(key)
    # Text is hashed without its type mark, to agree with the fast path in `stable_partition`.
    return crc32(encoded[1:] if encoded[:1] == b"s" else encoded)


def _bytes_of(key: Any) -> bytes:
    """Encode a key as bytes. Equal keys have the same encoding, and few others do."""
    kind = type(key)
    if kind is str:
        return b"s" + str.encode(key, "utf-8", "surrogatepass")
    if kind is int and -_LONG < key < _LONG:
        return b"i%d" % key
    if kind is float and key == key:
        return _bytes_of_number(key)
    if kind is tuple:
        return _bytes_of_all(b"t", key)
    if kind is bytes:
        return b"b" + bytes(key)
    if key is None:
        return b"n"
    return _bytes_of_place(key)


def _bytes_of_place(key: Any) -> bytes:
    """Encode a key whose type `_bytes_of` does not handle itself, using the sort key from `key_order.place`.

    A key that equals a plain value gets the encoding of that value. For example, `Decimal(1)` is encoded like 1.
    """
    if isinstance(key, OpaqueKey):  # The sort key of a set or a mapping has the sort keys of its items.
        key = key.key
    if isinstance(key, Enum) and type(key).__eq__ is object.__eq__:
        return _bytes_of_all(b"o%d" % OTHER, ("Enum", name_of(type(key)), str(key.name)))
    rank, *parts = place(key)
    if rank == NUMBER:
        return _bytes_of_number(parts[0])
    if rank == TEXT:
        return _bytes_of(str.__str__(parts[0]))
    if rank == BYTES:
        return _bytes_of(bytes(parts[0]))
    if rank == TUPLE:
        return _bytes_of_all(b"t", key)
    if parts and isinstance(parts[-1], OpaqueKey):
        return _bytes_of_all(b"d", _fields(key))
    return _bytes_of_all(b"o%d" % rank, parts)


def _bytes_of_all(mark: bytes, parts: Any) -> bytes:
    """Encode a sequence: the type mark, and then each part with a length prefix."""
    encoded_parts = [_bytes_of(part) for part in parts]
    return mark + b"".join(b"%d:" % len(part) + part for part in encoded_parts)


def _bytes_of_number(key: int | float | Decimal | Fraction) -> bytes:
    """Encode a number so that equal numbers get the same bytes.

    For example, 1, 1.0, True and Decimal(1) are equal, and so are 0.5 and Fraction(1, 2).
    """
    if isinstance(key, Decimal | Fraction):
        try:
            as_float = float(key)
        except OverflowError:
            as_float = 0.0
        if as_float != key:
            numerator, denominator = key.as_integer_ratio()
            if denominator == 1:
                return _bytes_of_number(numerator)
            return b"q" + _bytes_of_number(numerator) + b"/" + _bytes_of_number(denominator)
        key = as_float
    if isinstance(key, float):
        if not key.is_integer():
            return b"f" + struct.pack(">d", key)
        key = int(key)
    return b"i%d" % key if -_LONG < key < _LONG else b"I" + key.to_bytes(key.bit_length() // 8 + 1, "big", signed=True)


def _fields(key: Any) -> tuple[Any, ...]:
    """Return the values of the fields by which a record is hashed or compared. Raise DataError for any other key."""
    if is_dataclass(key):
        values = tuple(getattr(key, field.name) for field in fields(key) if (field.compare if field.hash is None else field.hash))
        # The class may define its own hash. If the key hashes like the tuple of its fields, then equal keys have equal fields, so the
        # fields can stand for the key.
        if hash(values) == hash(key):
            return values
    if isinstance(key, tuple) and hash(tuple(key)) == hash(key):  # The same holds for a named tuple with its own `==`.
        return tuple(key)
    if record := compared_fields(type(key)):
        return tuple(record.compared_values(key))
    raise DataError(
        f"the default partition function does not support keys of type {type(key).__name__}: {key!r}",
        hint="emit a str, a number or a tuple; or give the job a partition function, or a single reduce task",
    )
