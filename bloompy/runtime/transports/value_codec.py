"""Encodes the values that can be sent and stored.

Only the types on a fixed list are supported. That list is called the closed set. So decoding never runs code that a peer has chosen.

The closed set is None, bool, int, float, str, bytes, tuple, frozenset, and the lattice types Map and Bag. These values survive a
round trip unchanged. MessagePack has no tuples, sets or large integers. So tuples are encoded as MessagePack arrays, and arrays are decoded
as tuples. Sets, large integers, Maps and Bags become MessagePack extension types. `pack` converts a value for the encoder, and `unpack`
converts it back after decoding.

A decoded Map does not know the lattice of its values, so it picks a merge from their Python types. The Map gets its lattice back when the
Map is put into a column.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from enum import Enum
from typing import Any

import msgspec
from msgspec.msgpack import Decoder, Encoder, Ext

from bloompy.base.human_readable_text import short_repr
from bloompy.errors import WireError
from bloompy.lattices import GREATEST, LEAST, Bag, Map
from bloompy.runtime.transports.decode_limits import check_hashes
from bloompy.runtime.transports.named_tuples import TupleDescription, class_for, description_of
from bloompy.schema.sendable_types import SCALARS

NESTING_LIMIT = 32
"""How deeply tuples, frozensets, Maps and Bags may be nested."""

_UNPACKED_SCALARS = SCALARS - {int}
"""The scalar types that never need packing. Integers are excluded, because large integers need packing."""

# The codes of the MessagePack extension types.
_FROZENSET = 1
_INTEGER = 2
_MAP = 3
_BAG = 4
_NAMED_TUPLE = 5
TAGGED = 6  # only in columns whose types name classes: `classes/tagged_form.py`

INTEGER_BITS = 8192
"""The size limit for an integer, without its sign. Python can still print an integer of this size, for example in an error message."""

# Sets that msgspec itself encodes (in typed columns) are sorted, so that equal rows encode to the same bytes in every process.
ENCODER = Encoder(order="deterministic")
_DECODER = Decoder()
_NAMED_DECODER = Decoder(tuple[TupleDescription, list[Any]])

PlainValue: Any = None | bool | int | float | str
"""A type that covers most values: scalars, and tuples of them up to four levels deep. msgspec decodes it without `unpack`.

It lacks bytes, because msgspec does not support a union of str and bytes.
"""
for _ in range(4):
    PlainValue = None | bool | int | float | str | tuple[PlainValue, ...]


def encoded(value: Any) -> bytes:
    """Encode a value of the closed set as bytes. To get it back, decode the bytes without a type, and call `unpack`.

    Raises:
        WireError: if the value cannot be packed.
    """
    if type(value) in SCALARS or (type(value) is tuple and is_plain(value)):
        try:
            return ENCODER.encode(value)
        except OverflowError:
            pass  # the value has a large integer, which needs packing
    return ENCODER.encode(pack(value))


def is_plain(value: tuple[Any, ...], depth: int = NESTING_LIMIT) -> bool:
    """Return whether a tuple holds only scalars and nested tuples of scalars. It then needs no packing, unless an integer is large."""
    for item in value:
        if type(item) not in SCALARS and not (type(item) is tuple and depth > 1 and (not item or is_plain(item, depth - 1))):
            return False
    return True


def pack(value: Any, depth: int = NESTING_LIMIT, keeps_names: bool = False) -> Any:
    """Convert a value of the closed set to a form that `ENCODER` accepts. `depth` is how many more levels of nesting are allowed.

    Rows and named tuples become plain tuples, unless `keeps_names` is true. Only replicas ask for that.

    Raises:
        WireError: if the value has another type, is nested too deeply, or has an integer of more than 8,192 bits.
    """
    kind = type(value)
    if kind is int:
        return value if -(2**63) <= value < 2**64 else _pack_integer(value)
    if kind in SCALARS:
        return value
    if depth == 0:
        raise WireError(f"a value is nested deeper than {NESTING_LIMIT}", hint="flatten it into columns or rows")
    if isinstance(value, tuple):
        values = tuple([item if type(item) in _UNPACKED_SCALARS else pack(item, depth - 1, keeps_names) for item in value])
        if kind is tuple:
            return values
        if keeps_names and (description := description_of(kind)) is not None:
            return Ext(_NAMED_TUPLE, ENCODER.encode((description, values)))
        check_equals_plain_tuple(value)
        return values
    if kind is frozenset:
        return Ext(_FROZENSET, _encode_members(value, _are_scalars(value), depth - 1, keeps_names))
    if kind is Map or kind is Bag:
        items = value._unordered_items() if kind is Map else value._unordered_counts()
        are_flat = depth > 1 and _are_scalars(items) and _are_scalars(items.values())
        return Ext(_MAP if kind is Map else _BAG, _encode_members(items.items(), are_flat, depth - 1, keeps_names))
    if value is LEAST or value is GREATEST:
        return float(value)
    raise WireError(
        f"a value of type {kind.__qualname__} cannot be sent or stored: {short_repr(value)}",
        hint="use None, bool, int, float, str, bytes, tuple or frozenset, or declare the column's type; lattices may be Map or Bag",
    )


def _are_scalars(values: Iterable[Any]) -> bool:
    return set(map(type, values)).issubset(SCALARS)


def _encode_members(members: Collection[Any], are_flat: bool, depth: int, keeps_names: bool) -> bytes:
    """Encode the members of a set, or the pairs of a map, as an array. Sorting gives equal values the same bytes in every process.

    A durable lattice is encoded again whenever it grows, so members that hold only scalars (`are_flat`) take no step in Python.
    """
    if are_flat:
        try:
            return ENCODER.encode(list(map(msgspec.Raw, sorted(map(ENCODER.encode, members)))))
        except OverflowError:
            pass  # a member has a large integer, which needs packing
    return ENCODER.encode(list(map(msgspec.Raw, sorted(ENCODER.encode(pack(member, depth, keeps_names)) for member in members))))


def without_enums(value: Any) -> Any:
    """Replace each member of an enum that equals its number or text by that value, at any depth.

    `pack` refuses such members, because several callers then take a codec that keeps the class. Only a column that declares no class
    may lose it.
    """
    kind = type(value)
    if isinstance(value, Enum):
        return value.value if type(value.value) in SCALARS and value == value.value else value
    if isinstance(value, tuple):
        return tuple.__new__(kind, map(without_enums, value))
    if kind is frozenset:
        return frozenset(map(without_enums, value))
    if kind is Map:
        return Map.made(dict(map(without_enums, value.items())), value.of)
    return Bag.made(dict(map(without_enums, value._unordered_counts().items()))) if kind is Bag else value


def equals_plain_tuple(value: tuple[Any, ...]) -> bool:
    """Return whether a tuple stays equal without its class. A subclass with its own `__eq__` may not."""
    return type(value).__eq__ is tuple.__eq__ or value == tuple(value)


def check_equals_plain_tuple(value: tuple[Any, ...]) -> None:
    """Raise WireError unless `equals_plain_tuple` holds."""
    if not equals_plain_tuple(value):
        message = f"a value of type {type(value).__qualname__} would come back as a plain tuple, which does not equal it"
        raise WireError(message, hint="use a named tuple or a frozen data class, and name it in the column's type")


def unpack(value: Any, depth: int = NESTING_LIMIT, guarded: bool = False) -> Any:
    """Convert the output of an untyped decoder back to the value that was packed.

    Args:
        depth: how many more levels of nesting are allowed.
        guarded: whether the value comes from an untrusted peer. Sets, Maps and Bags are then checked for hash flooding.

    Raises:
        WireError: if the value is outside the closed set, is nested too deeply, or fails the check for hash flooding.
    """
    kind = type(value)
    if kind in SCALARS:
        return value
    if depth == 0 and not (kind is Ext and value.code == _INTEGER):  # As in `pack`, a large integer does not count as a level.
        raise WireError(f"a value is nested deeper than {NESTING_LIMIT}")
    if kind is list or kind is tuple:
        return tuple([item if type(item) in SCALARS else unpack(item, depth - 1, guarded) for item in value])
    if kind is Ext and value.code == _FROZENSET:
        items = _DECODER.decode(value.data)
        if type(items) is list:
            members = [unpack(item, depth - 1, guarded) for item in items]
            if guarded:
                check_hashes(members, "members of a set")
            return frozenset(members)
    if kind is Ext and value.code in (_MAP, _BAG):
        return _unpack_pairs(value, depth, guarded)
    if kind is Ext and value.code == _INTEGER and len(value.data) <= INTEGER_BITS // 8 + 1:
        return _within_limit(int.from_bytes(value.data, "big", signed=True))
    if kind is Ext and value.code == _NAMED_TUPLE and not guarded:
        description, values = _NAMED_DECODER.decode(value.data)
        return tuple.__new__(class_for(description), unpack(values, depth))
    raise WireError(f"a value of a type that is not sent: {kind.__qualname__}")


def _unpack_pairs(value: Ext, depth: int, guarded: bool) -> Map | Bag:
    """Unpack the extension value of a Map or Bag. Their constructors validate the pairs."""
    pairs = [unpack(pair, depth - 1, guarded) for pair in _listed(_DECODER.decode(value.data))]
    if any(type(pair) is not tuple or len(pair) != 2 for pair in pairs):
        raise WireError("a Map or Bag of something else than pairs")
    if guarded:
        check_hashes([key for key, _ in pairs], "keys of a Map or Bag")
    try:
        return Map.received(pairs) if value.code == _MAP else Bag(dict(pairs))
    except (TypeError, ValueError) as error:
        raise WireError(f"a Map or Bag cannot be made: {error}") from None


def _listed(value: Any) -> list[Any]:
    """Return the decoded content of a Map or Bag. Raise WireError if it is not a list."""
    if type(value) is not list:
        raise WireError("a Map or Bag of something else than pairs")
    return value


def _pack_integer(value: int) -> Ext:
    """Return an integer that is too large for MessagePack as an extension value. Raise WireError if it exceeds the size limit."""
    return Ext(_INTEGER, _within_limit(value).to_bytes(value.bit_length() // 8 + 1, "big", signed=True))


def _within_limit(value: int) -> int:
    """Return an integer, or raise WireError if it exceeds the size limit."""
    if value.bit_length() > INTEGER_BITS:
        raise WireError(f"an integer of {value.bit_length()} bits cannot be sent or stored", hint=f"at most {INTEGER_BITS} bits")
    return value
