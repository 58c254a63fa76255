"""Parses the footer of a Parquet file once, although a run opens the file for each check and each split."""

from __future__ import annotations

import os
from functools import lru_cache
from typing import Any, BinaryIO

_MAGIC = b"PAR1"
_TAIL_BYTES = 8
"""A file ends with the length of its footer, and with `_MAGIC`."""
_MAX_KEPT_BYTES = 512 << 10


def cached_metadata(source: BinaryIO) -> Any:
    """Return pyarrow's `FileMetaData` for an open file, or None if its footer is long or wrong. pyarrow must then read it."""
    source.seek(0, os.SEEK_END)
    size = source.tell()
    source.seek(max(size - _TAIL_BYTES, 0))
    tail = source.read(_TAIL_BYTES)
    length = int.from_bytes(tail[:4], "little") + _TAIL_BYTES
    if not tail.endswith(_MAGIC) or length > min(size, _MAX_KEPT_BYTES):
        return None
    source.seek(size - length)
    return _parsed(source.read(length))


@lru_cache(maxsize=8)
def _parsed(footer: bytes) -> Any:
    """Parse a footer. Its bytes are the key of the cache, so a changed file cannot get old metadata."""
    import pyarrow as pa
    from pyarrow.parquet import ParquetFile

    try:
        return ParquetFile(pa.BufferReader(_MAGIC + footer)).metadata
    except pa.ArrowException, OSError, UnicodeDecodeError:
        return None
