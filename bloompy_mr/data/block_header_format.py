"""The header ("head") of each block in a sorted run or a `.rows` file. It holds the length and the CRC-32 of the block's payload.

A head with length 0 marks the end of the blocks. The two file formats differ in the checksum of that end mark.
In a sorted run, the checksum covers all earlier heads, so a reader notices a missing block. In a `.rows` file, the checksum is 0.
"""

from __future__ import annotations

import struct
from zlib import crc32

HEAD = struct.Struct(">II")
"""The length of the payload in bytes, and then its CRC-32. Each takes 4 bytes, big-endian."""
COLUMNS = b"\xc1"
"""The first byte of a columnar payload in a `.rows` file. MessagePack never uses this byte as a type marker."""


def head_of(payload: bytes) -> bytes:
    """Return the head of the block that holds `payload`. The payload must not be empty, because length 0 marks the end."""
    return HEAD.pack(len(payload), crc32(payload))


def framed(payload: bytes) -> bytes:
    """Return a block: the payload, preceded by its length and checksum."""
    return head_of(payload) + payload
