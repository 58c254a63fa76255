"""A hash that is the same in every process, on every machine and in every version.

`_encoded` turns a value into canonical bytes, and the hash is BLAKE2b of these bytes. So the encoding must never change.
`digests` and `digests_of` produce the same bytes for many tuples at once, column by column, which is faster.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from fractions import Fraction
from functools import cache
from typing import Any

from bloompy.errors import UsageError

BITS = 64
"""How many bits `stable_hash` has."""


def stable_hash(value: Any) -> int:
    """Return a 64-bit hash that depends only on the value. Python's own `hash` of a str differs from process to process.

    Args:
        value: None, a bool, number, str, bytes, date, time or timedelta, or a tuple or frozenset of these. Values that are
            equal in Python have the same hash, such as 1, 1.0 and True.

    Returns:
        a number from 0 to 2**64 - 1: the 8-byte BLAKE2b digest of the value's encoding, big-endian.

    Raises:
        UsageError: the value has another type, or is a NaN, which equals nothing.
    """
    return int.from_bytes(_digest(_encoded(value)), "big")


def digest(value: Any) -> bytes:
    """Return `stable_hash` as 8 bytes. Unlike `stable_hash`, this accepts NaN, and treats all NaNs as one value."""
    return _digest(_encoded(value, nan=b"?"))


def digests(values: Iterable[Any]) -> list[bytes]:
    """Return the `digest` of each value.

    Usually the values are tuples of equal length, and then this is faster than calling `digest` on each.
    """
    items = list(values)
    types = set(map(type, items))
    if types == {int} and min(items) > -_LONG_INT_LIMIT and max(items) < _LONG_INT_LIMIT:
        return _digests(map(b"i%d".__mod__, items))
    if types == {tuple} and len(set(map(len, items))) == 1 and items[0]:
        return digests_of(list(zip(*items, strict=True)))
    return _digests([_encoded(value, nan=b"?") for value in items])


def digests_of(columns: Sequence[Sequence[Any]]) -> list[bytes]:
    """Return the `digest` of each row of a table that is given as a sequence of columns."""
    return _digests(_encoded_rows(columns)) if len(columns[0]) else []


def _digests(encoded: Iterable[bytes]) -> list[bytes]:
    """Hash each of these encoded values."""
    new_hash = _blake2b()(digest_size=BITS // 8).copy  # Copying is faster than the constructor, which parses its keywords.
    results = []
    for data in encoded:
        hashed = new_hash()
        hashed.update(data)
        results.append(hashed.digest())
    return results


def _encoded_rows(columns: Sequence[Sequence[Any]]) -> Iterable[bytes]:
    """Return the encoding of each row of these columns, exactly as `_encoded` would encode the row as a tuple.

    For speed, everything that is the same in all rows goes into one `%` format. Each row then takes a single formatting operation.
    """
    row_format = b"t"
    varying_columns = list[Iterable[Any]]()
    for column in columns:
        types = set(map(type, column))
        if types == {str} and column.count(column[0]) == len(column):
            # The column is constant, so its encoding becomes a part of the format.
            row_format += _joined([_encoded(column[0])]).replace(b"%", b"%%")
        elif types == {int} and (digits := _common_digit_count(min(column), max(column))):
            # All numbers have the same number of digits, so their length prefix is constant. We add 1 because the length includes the type
            # tag "i".
            row_format += b"%d:i%%d" % (digits + 1)
            varying_columns.append(column)
        else:
            row_format += b"%b"
            varying_columns.append(_encoded_column(column, types))
    if not varying_columns:
        return [row_format % ()] * len(columns[0])
    return map(row_format.__mod__, zip(*varying_columns, strict=True))


def _encoded_column(column: Sequence[Any], types: set[type]) -> Iterable[bytes]:
    """Encode each value of a column as an item of a tuple, with its length prefix. `types` holds the types of these values."""
    if types == {str}:
        return map(_EncodedTextCache().__getitem__, column)
    if types == {int} and min(column) > -_LONG_INT_LIMIT and max(column) < _LONG_INT_LIMIT:
        return [b"%d:i%b" % (len(digits) + 1, digits) for digits in map(b"%d".__mod__, column)]
    return [_joined([_encoded(part, nan=b"?")]) for part in column]


def _common_digit_count(least: int, greatest: int) -> int:
    """Return the number of digits that all integers in this range have. Return 0 if that varies, or if some are negative or huge."""
    digits = len(str(greatest)) if least >= 0 and greatest < _SHORT_INT_LIMIT else 0
    return digits if digits == len(str(least)) else 0


class _EncodedTextCache(dict[str, bytes]):
    """Maps each str to its encoding as an item of a tuple. Columns often repeat their texts, so this saves encoding them again."""

    def __missing__(self, text: str) -> bytes:
        if len(self) >= _MAX_CACHED_TEXTS:
            self.clear()
        encoded = self[text] = _joined([_encoded(text)])
        return encoded


_MAX_CACHED_TEXTS = 100_000
"""An `_EncodedTextCache` is cleared when it has this many entries."""
_SHORT_INT_LIMIT = 10**18
"""`_common_digit_count` considers only integers below this bound."""


def lot(value: Any) -> int:
    """Return the priority of a value for `agg.sample`.

    The sample consists of the values with the greatest priorities. The least hash gets the greatest priority.
    """
    return lot_of(digest(value))


def lot_of(digest: bytes) -> int:
    """Return the sampling priority of a value (see `lot`), given its `digest`."""
    return (1 << BITS) - 1 - int.from_bytes(digest, "big")


def _digest(encoded: bytes) -> bytes:
    """Hash one encoded value."""
    hashed: bytes = _blake2b()(encoded, digest_size=BITS // 8).digest()
    return hashed


@cache
def _blake2b() -> Any:
    """Import and return `hashlib.blake2b`."""
    from hashlib import blake2b  # Imported late, because it is slow to load and most programs do not need it.

    return blake2b


def _encoded(value: Any, nan: bytes = b"") -> bytes:
    """Return the canonical encoding of a value. Its first byte is a type tag.

    Equal values get equal bytes, even if their types differ, and different values get different bytes.
    A NaN is encoded as the bytes in the argument `nan`. If that argument is empty, a NaN raises UsageError.
    A value of an unsupported type always raises UsageError.
    """
    match value:
        case str():
            return b"s" + value.encode("utf-8", "surrogatepass")
        case int():
            return (
                b"i%d" % value
                if -_LONG_INT_LIMIT < value < _LONG_INT_LIMIT
                else b"I" + value.to_bytes(value.bit_length() // 8 + 1, "big", signed=True)
            )
        case float() if value == value:
            return b"i%d" % int(value) if value.is_integer() else b"f" + struct.pack(">d", value)
        case bytes():
            return b"b" + value
        case None:
            return b"n"
        case tuple():
            return b"t" + _joined([_encoded(part, nan) for part in value])
        case frozenset():
            return b"e" + _joined(sorted(_encoded(part, nan) for part in value))
        case Decimal() | Fraction() if value == value:
            return _encoded_exact(value)
        case datetime() | date() | time() | timedelta():
            return _encoded_time(value)
        case float() | Decimal() if nan:
            return nan
    raise UsageError(
        f"{value!r} of type {type(value).__name__} has no stable hash",
        hint="give None, a bool, number, str, bytes, date or time, or a tuple or frozenset of these",
    )


_LONG_INT_LIMIT = 1 << 4096
"""Integers of this magnitude or more are encoded in binary, because Python refuses to format thousands of digits."""


def _encoded_exact(value: Decimal | Fraction) -> bytes:
    """Encode a Decimal or Fraction like the int or float that equals it. If there is none, encode its numerator and denominator."""
    if isinstance(value, Decimal) and value.is_infinite():
        return _encoded(float(value))
    numerator, denominator = value.as_integer_ratio()
    if denominator == 1:
        return _encoded(numerator)
    try:
        nearest_float = numerator / denominator
    except OverflowError:
        nearest_float = 0.0
    return _encoded(nearest_float) if nearest_float == value else b"q" + _joined([_encoded(numerator), _encoded(denominator)])


def _encoded_time(value: date | time | timedelta) -> bytes:
    """Encode a date, time, datetime or timedelta. Values with a time zone are converted to UTC, so equal instants get equal bytes."""
    match value:
        case timedelta():
            return b"p%d" % (value // _MICROSECOND)
        case datetime() if value.utcoffset() is not None:
            with suppress(OverflowError):
                return b"u" + value.astimezone(UTC).replace(tzinfo=None).isoformat().encode()
            # In UTC, this instant is outside the range of `datetime`. So it is encoded as microseconds since `datetime.min`.
            return b"o%d" % ((value.replace(tzinfo=None) - datetime.min - (value.utcoffset() or timedelta())) // _MICROSECOND)
        case datetime():
            return b"l" + value.replace(tzinfo=None, fold=0).isoformat().encode()
        case time():
            offset = value.utcoffset()
            since_midnight = datetime.combine(date.min, value.replace(tzinfo=None, fold=0)) - datetime.min
            return b"c%d" % (since_midnight // _MICROSECOND) if offset is None else b"z%d" % ((since_midnight - offset) // _MICROSECOND)
    return b"d" + value.isoformat().encode()


_MICROSECOND = timedelta(microseconds=1)


def _joined(parts: list[bytes]) -> bytes:
    """Concatenate encoded values, each prefixed with its length and a colon, so that the result is unambiguous."""
    return b"".join(b"%d:" % len(part) + part for part in parts)
