"""Decodes the rows of a main file, and checks them against the schema of their table."""

from __future__ import annotations

import logging
from struct import Struct

from bloompy.base.human_readable_text import counted
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.errors import StoreError, WireError
from bloompy.errors.private_values import WITHHELD, summarized
from bloompy.runtime.stores.change_codec import Stored
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.schema import Schema

_LOG = logging.getLogger("bloompy.store")


def checked_rows(path: str, codec: RowCodec, stored: Stored) -> list[PlainRow]:
    """Decode all stored rows of a table.

    Args:
        path: the path of the store, for messages.
        codec: the codec of the table.
        stored: (key, encoded row, checksum) for each row.

    Raises:
        StoreError: if a row does not fit the table.
    """
    if not stored:
        return []
    faults: list[Exception] = []
    # Decoding all rows in one call is faster. Each row is stored as a one-item array, so drop each one-byte array header, and join the rows
    # into one array.
    one_array = b"".join([_ARRAY.pack(0xDD, len(stored)), *[row[1:] for _, row, _ in stored]])
    rows = codec.decode(one_array, faults.append)
    if len(rows) == len(stored):
        return rows
    # The codec has rejected something. Decode row by row, to raise an error about the first bad row.
    rows = [checked_row(path, codec, row) for _, row, _ in stored]
    if faults:
        text = "%s: %r has %s that a tick could not commit today. They are read as they were written. The first: %s"
        _LOG.warning(text, path, codec.name, counted(len(faults), "row"), for_log(codec.schema, str(faults[0])))
    return rows


def checked_row(path: str, codec: RowCodec, data: bytes) -> PlainRow:
    """Decode one stored row. A field that does not fit its annotation is read as it was written.

    Raises:
        StoreError: if the row does not fit the table.
    """
    faults: list[Exception] = []
    rows = codec.for_committed_rows.decode(data, faults.append)
    if len(rows) != 1:
        fault = faults[0] if faults else "no row"
        hint = fault.hint if isinstance(fault, WireError) and fault.hint else f"its columns are {codec.schema}"
        problem = f"{path}: a row of {codec.name!r} does not fit the program"
        raise summarized(StoreError(f"{problem}: {fault}", hint=hint), problem)
    return rows[0]


def for_log(schema: Schema, text: str) -> str:
    """Return a text that quotes a row of a table, or a replacement if the table has a private column."""
    return WITHHELD if any(column.private for column in schema.columns) else text


_ARRAY = Struct(">BI")
"""The header of a MessagePack array: the byte 0xDD, and the length."""
