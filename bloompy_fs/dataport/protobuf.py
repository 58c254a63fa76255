"""A small Protocol Buffers codec that needs no generated code.

A message type is defined by a string with the number, name and type of each field:

    ```
    "1 src str,2 offset uint,3 previous ?Block,4 nodes *Node"
    ```

A field's type is a key of `_KINDS` or the name of another message type. `*` marks a repeated field, and `?` an optional nested message.
Decoded messages are dicts. A field that was not sent is 0, "", b"" or (), and an optional message that was not sent is None.
Malformed data raises ValueError.

Untrusted input cannot make decoding expensive: numbers have at most 64 bits, and the nesting depth and the length of lists are limited.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Mapping
from functools import lru_cache, partial
from typing import Any

from attrs import define, field

DEPTH_LIMIT = 8
"""The maximum nesting depth of messages."""
LIST_LIMIT = 10_000
"""The maximum number of values in a repeated field. An empty message takes two bytes on the wire, but hundreds once it is decoded."""

# The wire types of protobuf.
_VARINT = 0
_FIXED64 = 1
_BYTES = 2
_FIXED32 = 5
_VARINT_BYTES = 10
_BITS = 2**64 - 1
_Fixed64 = struct.Struct("<q")
_Fixed32 = struct.Struct("<i")

type Write = Callable[[Any], bytes]
type Read = Callable[[Any], Any]


@lru_cache(1024)
def varint(value: int) -> bytes:
    """Encode an integer as a varint. A negative integer takes 64 bits. Results are cached, because the same few values recur."""
    value &= _BITS
    encoded = bytearray()
    while value > 127:
        encoded.append(value & 127 | 128)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


def varint_at(data: bytes | memoryview, place: int) -> tuple[int, int]:
    """Decode the varint at the offset `place`. Return (value, offset after the varint)."""
    try:
        if (value := data[place]) < 128:
            return value, place + 1
        value &= 127
        for index in range(1, _VARINT_BYTES):
            byte = data[place + index]
            value |= (byte & 127) << 7 * index
            if byte < 128 and value <= _BITS:
                return value, place + index + 1
    except IndexError:
        raise ValueError("the message ends within a number") from None
    raise ValueError("a number has more than 64 bits")


def delimited(data: bytes) -> bytes:
    """Return the data prefixed with its length as a varint."""
    return varint(len(data)) + data


def part_at(data: bytes, place: int) -> tuple[bytes, int]:
    """Read the length-prefixed bytes at the offset `place`. Return (bytes, offset after them)."""
    size, place = varint_at(data, place)
    if size > len(data) - place:
        raise ValueError("the message ends within a field")
    return data[place : place + size], place + size


def _fixed_at(size: int, data: bytes, place: int) -> tuple[bytes, int]:
    if size > len(data) - place:
        raise ValueError("the message ends within a field")
    return data[place : place + size], place + size


def _unknown_at(data: bytes, place: int) -> tuple[bytes, int]:
    raise ValueError("the message has a field of an unknown kind")


_VALUE_AT: dict[int, Callable[[bytes, int], tuple[Any, int]]] = {
    **dict.fromkeys(range(8), _unknown_at),
    _VARINT: varint_at,
    _BYTES: part_at,
    _FIXED64: partial(_fixed_at, 8),
    _FIXED32: partial(_fixed_at, 4),
}
"""The reader for each wire type. The wire type is the lowest three bits of a field's key. A reader returns (raw value, offset after it)."""


def _signed(value: int) -> int:
    return value - 2**64 if value >> 63 else value


_KINDS: dict[str, tuple[int, Write, Read, Any]] = {
    "uint": (_VARINT, varint, int, 0),
    "int": (_VARINT, varint, _signed, 0),
    "sint": (_VARINT, lambda value: varint(value << 1 ^ value >> 63), lambda value: value >> 1 ^ -(value & 1), 0),
    "bool": (_VARINT, varint, bool, False),
    "str": (_BYTES, lambda value: delimited(value.encode()), bytes.decode, ""),
    "bytes": (_BYTES, delimited, bytes, b""),
    "fixed64": (_FIXED64, _Fixed64.pack, lambda data: _Fixed64.unpack(data)[0], 0),
    "fixed32": (_FIXED32, _Fixed32.pack, lambda data: _Fixed32.unpack(data)[0], 0),
}
"""For each scalar type: (wire type, encoder, decoder, default value). The type "sint" uses zigzag encoding."""


@define(eq=False)
class ProtobufCodec:
    """Encodes and decodes one message type. Define its fields with `add` first.

    Attributes:
        defaults: the default value of each field, for fields that were not sent.
    """

    defaults: dict[str, Any] = field(factory=dict)
    _required: list[str] = field(factory=list)  # the nested messages that must be present
    _writers: dict[str, tuple[bytes, Write, bool]] = field(factory=dict)  # by field name: (encoded key, encoder, is repeated)
    _readers: dict[int, tuple[str, Read | ProtobufCodec, bool]] = field(factory=dict)  # by key: (field name, decoder, is repeated)

    def add(self, text: str, others: Mapping[str, ProtobufCodec]) -> None:
        """Add a field from its definition, such as "3 previous ?Block". `others` has the message types that the field may refer to."""
        number, name, type_ = text.split()
        is_repeated = type_[0] == "*"
        kind = type_.lstrip("*?")
        if kind in _KINDS:
            wire, write, read, unsent = _KINDS[kind]
            self._readers[int(number) << 3 | wire] = name, read, is_repeated
        else:
            other = others[kind]
            wire = _BYTES
            unsent = None
            write = other.part
            self._readers[int(number) << 3 | wire] = name, other, is_repeated
            # A nested message without `*` or `?` is required.
            if type_ == kind:
                self._required.append(name)
        self.defaults[name] = () if is_repeated else unsent
        self._writers[name] = varint(int(number) << 3 | wire), write, is_repeated

    def part(self, values: Mapping[str, Any] | bytes) -> bytes:
        """Encode a message as a nested field, with its length prefix. `values` may also be the already encoded message."""
        return delimited(values if isinstance(values, bytes) else self.encode(**values))

    def encode(self, **values: Any) -> bytes:
        """Encode a message from its field values. Fields whose value is None are left out."""
        parts: list[bytes] = []
        for name, value in values.items():
            if value is not None:
                key, write, is_repeated = self._writers[name]
                for item in value if is_repeated else (value,):
                    parts += key, write(item)
        return b"".join(parts)

    def decode(self, data: bytes, depth: int = DEPTH_LIMIT) -> dict[str, Any]:
        """Decode a message into a dict, and skip unknown fields. Raise ValueError if the message is malformed or exceeds a limit."""
        if not depth:
            raise ValueError(f"more than {DEPTH_LIMIT} messages contain each other")
        fields = self.defaults.copy()
        place = 0
        while place < len(data):
            # Most keys are a single byte, which is read here without a function call.
            key, place = (data[place], place + 1) if data[place] < 128 else varint_at(data, place)
            value, place = _VALUE_AT[key & 7](data, place)
            if key in self._readers:
                name, read, is_repeated = self._readers[key]
                value = read.decode(value, depth - 1) if isinstance(read, ProtobufCodec) else read(value)
                if not is_repeated:
                    fields[name] = value
                elif len(fields[name]) == LIST_LIMIT:
                    raise ValueError(f"{name} has more than {LIST_LIMIT} values")
                elif fields[name]:
                    fields[name].append(value)
                else:
                    fields[name] = [value]
        if self._required and (missing := [name for name in self._required if fields[name] is None]):
            raise ValueError(f"{missing[0]} is missing")
        return fields


def messages(tables: Mapping[str, str], others: Mapping[str, ProtobufCodec] | None = None) -> dict[str, ProtobufCodec]:
    """Build a codec for each message definition in `tables`. Fields may refer to these message types, or to the types in `others`."""
    codecs = {name: ProtobufCodec() for name in tables}
    all_codecs = {**(others or {}), **codecs}
    for name, table in tables.items():
        for text in filter(None, table.split(",")):
            codecs[name].add(text, all_codecs)
    return codecs
