"""Parses the footer of a Parquet file once, although a run opens the file many times, and checks that it describes the whole file."""

from __future__ import annotations

import os
import re
from functools import lru_cache
from typing import Any, BinaryIO

_MAGIC = b"PAR1"
_TAIL_BYTES = 8
"""A file ends with the length of its footer, and with `_MAGIC`."""
_MAX_KEPT_BYTES = 512 << 10
_SEARCH_BYTES = 1 << 20
_SEAM = re.compile(rb"\0...\0PAR1PAR1", re.DOTALL)
"""The end of one file and the start of the next. A footer ends with a zero byte, and its length is less than 16 MiB."""
_SEAM_BYTES = 13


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


def is_joined(source: BinaryIO, metadata: Any) -> bool:
    """Return whether a file consists of several Parquet files, as after `cat`.

    pyarrow would then apply the last file's footer to the first file's bytes, which often gives rows without an error.
    """
    size = source.seek(0, os.SEEK_END)
    last_chunks = (
        map(metadata.row_group(metadata.num_row_groups - 1).column, range(metadata.num_columns)) if metadata.num_row_groups else ()
    )
    ends = ((chunk.dictionary_page_offset or chunk.data_page_offset) + chunk.total_compressed_size for chunk in last_chunks)
    # In a single file, only indexes lie between the last row group and the footer. Earlier files add their whole size to this gap,
    # so the first of them ends within that many bytes from the start.
    gap_bytes = size - _TAIL_BYTES - metadata.serialized_size - max(ends, default=len(_MAGIC))
    for start in range(0, gap_bytes, _SEARCH_BYTES):
        source.seek(start)
        if _SEAM.search(source.read(min(gap_bytes - start, _SEARCH_BYTES) + _SEAM_BYTES)):
            return True
    return False


@lru_cache(maxsize=8)
def _parsed(footer: bytes) -> Any:
    """Parse a footer. Its bytes are the key of the cache, so a changed file cannot get old metadata."""
    import pyarrow as pa
    from pyarrow.parquet import ParquetFile

    try:
        return ParquetFile(pa.BufferReader(_MAGIC + footer)).metadata
    except pa.ArrowException, OSError, UnicodeDecodeError:
        return None
