"""Reads what the first bytes of an encoded MessagePack value say about it, without decoding the value."""

from __future__ import annotations

import msgspec

_TEXT_HEADS = frozenset({*range(0xA0, 0xC0), 0xD9, 0xDA, 0xDB})


def is_text(value: msgspec.Raw) -> bool:
    """Return whether an encoded value is a string."""
    return memoryview(value)[0] in _TEXT_HEADS


def array_length(body: msgspec.Raw) -> int:
    """Return the length of an encoded MessagePack array from its header, without decoding it. Return 0 if it is not an array."""
    head = bytes(memoryview(body)[:5])
    if head[0] & 0xF0 == 0x90:  # fixarray
        return head[0] & 0x0F
    if head[0] == 0xDC:  # array 16
        return int.from_bytes(head[1:3], "big")
    if head[0] == 0xDD:  # array 32
        return int.from_bytes(head[1:5], "big")
    return 0
