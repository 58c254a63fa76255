"""`BatchingCodec`, the codec of a single node, which also writes and reads batch frames (`interfaces/batch_frames.py`).

A batch frame is only a faster way to send the same rows. If anything about a received one is unusual, such as a value of the wrong type or
other column names, the codec rewrites it as an ordinary frame and decodes that. So both forms yield the same rows and the same errors.
"""

from __future__ import annotations

from contextlib import suppress
from functools import cache
from operator import itemgetter, ne
from typing import Any

import msgspec
from msgspec.msgpack import Decoder

from bloompy.base.row_batches import MANY_ROWS, RowBatch
from bloompy.errors import WireError
from bloompy.language.ir.program import Program
from bloompy.runtime.interfaces import Refuse
from bloompy.runtime.interfaces.batch_frames import FIRST_BYTE, MAX_COLUMNS, BatchFrame
from bloompy.runtime.interfaces.msgpack_headers import is_text
from bloompy.runtime.transports.column_names import MALFORMED, NAMES
from bloompy.runtime.transports.decode_limits import MAX_PARTS
from bloompy.runtime.transports.frame_codec import FrameCodec, clearly_exceed, would_be_refused
from bloompy.runtime.transports.row_codec import UNSENDABLE, is_exact
from bloompy.runtime.transports.value_codec import ENCODER
from bloompy.schema import PlainRow, Schema
from bloompy.schema.annotations import members
from bloompy.schema.columns import Column
from bloompy.schema.sendable_types import SCALARS

MAX_BATCH_BYTES = 2_000_000
"""Larger rows travel in ordinary frames. They may share a large value, which the recorder then writes only once."""
MAX_BATCH_VALUES = MAX_PARTS // 4
"""A batch has at most this many rows times columns, so its rows would never have too many parts for an ordinary frame."""
_HEADER_BYTES = 64
"""A sender keeps this far below the frame limit, because `BatchFrame.size_bytes` leaves out the headers of an ordinary frame."""
_RAW_VALUES = Decoder(list[msgspec.Raw])


class BatchingCodec(FrameCodec):
    """A `FrameCodec` that keeps many rows of scalars together as a `RowBatch`.

    Attributes:
        frame_bytes: the frame limit of the node's transport. It applies to the size that a batch would have as an ordinary frame.
            While it is 0, the codec refuses batch frames.
    """

    def __init__(self, program: Program, rows: int, frame_bytes: int = 0) -> None:
        super().__init__(program, rows)
        self.frame_bytes = frame_bytes
        self._batch_schemas = {
            channel.name: channel.schema for channel in program.collections if channel.kind == "channel" and _allows_batches(channel.schema)
        }

    # -- sending

    def make_batches(self, sent: dict[str, list[PlainRow]]) -> None:
        """Replace the long lists among the messages of a tick with batches, where possible."""
        for channel, rows in sent.items():
            if len(rows) >= MANY_ROWS and channel in self._batch_schemas:
                sent[channel] = self._batch_to_send(channel, rows) or rows

    def _batch_to_send(self, channel: str, rows: list[PlainRow]) -> RowBatch | None:
        """Return the rows as a batch if they hold only scalars, go to one address, and would fit into one ordinary frame."""
        schema = self._batch_schemas[channel]
        room = min(self.frame_bytes, MAX_BATCH_BYTES) - _HEADER_BYTES
        address_column = schema.address or 0
        address = rows[0][address_column]
        if type(address) is not str or address != rows[-1][address_column]:
            return None
        if len(rows) > min(self._max_rows, MAX_BATCH_VALUES // schema.width) or clearly_exceed(rows, room):
            return None
        columns = _columns_of(rows)
        if columns is None or type(columns[address_column]) is not str or would_be_refused(schema, rows, is_fast=True):
            return None
        try:
            batch = BatchFrame.of_columns(channel, self._names[channel], len(rows), columns)
        except UNSENDABLE:
            return None
        frame = ENCODER.encode(batch)
        return RowBatch(rows, (frame,), address) if max(len(frame), batch.size_bytes) <= room else None

    # -- receiving

    def _decoded_other(self, frame: bytes, error: Exception, refuse: Refuse) -> list[tuple[str, list[PlainRow]]]:
        if not self.frame_bytes or not frame or frame[0] != FIRST_BYTE:
            return super()._decoded_other(frame, error, refuse)
        try:
            batch = BatchFrame.decode(frame)
        except WireError as batch_error:
            refuse("malformed", batch_error)
            return []
        if (excess := self._excess_of(batch)) is not None:
            refuse("oversized", WireError(excess))
            return []
        if (rows := self._valid_batch(batch, frame)) is not None:
            return [(batch.channel, rows)]
        return self._decoded(_ordinary_frame(batch), refuse)

    def _excess_of(self, batch: BatchFrame) -> str | None:
        """Describe the limit that a batch exceeds, or return None."""
        if batch.count > self._max_rows:
            return f"a frame of more than {self._max_rows:,} rows"
        if batch.count * len(batch.columns) > MAX_BATCH_VALUES:
            return f"a batch of more than {MAX_BATCH_VALUES:,} values"
        if batch.size_bytes > self.frame_bytes:
            return f"the rows of a batch take {batch.size_bytes:,} bytes, but a frame holds {self.frame_bytes:,}"
        return None

    def _valid_batch(self, batch: BatchFrame, frame: bytes) -> RowBatch | None:
        """Return the rows of a batch if it has our own columns, and if an ordinary frame with them would pass all checks."""
        schema = self._batch_schemas.get(batch.channel)
        if schema is None or batch.names != self._names[batch.channel] or len(batch.columns) != schema.width:
            return None
        columns = [*map(_checked_column, schema.columns, batch.columns, strict=True)]
        if None in columns:
            return None
        if any(float in members(column.type) for column in schema.columns):
            # The decoder turns an integer in such a column into a float, and the recording must have what the rules see.
            frame = ENCODER.encode(BatchFrame.of_columns(batch.channel, batch.names, batch.count, columns))
        rows = RowBatch(batch.rows(columns), (frame,))
        return None if would_be_refused(schema, rows, is_fast=True) else rows


def _allows_batches(schema: Schema) -> bool:
    """Return whether each column of a channel is untyped or has a single scalar type."""
    return schema.width <= MAX_COLUMNS and all(column.type is Any or is_exact(column.type) for column in schema.columns)


def _columns_of(rows: list[PlainRow]) -> list[list[Any] | str] | None:
    """Return the columns of distinct rows, or None if a value is not exactly of a scalar type, and so wouldn't be recorded faithfully."""
    columns: list[list[Any] | str] = []
    for position in range(len(rows[0])):
        values = [*map(itemgetter(position), rows)]
        types = {*map(type, values)}
        if not types <= SCALARS:
            return None
        is_constant = types == {str} and values[0] == values[-1] and values.count(values[0]) == len(values)
        columns.append(values[0] if is_constant else values)
    return columns


def _checked_column(column: Column, encoded: msgspec.Raw) -> Any:
    """Decode one column of a batch. Return None unless all its values are scalars that fit the column."""
    is_constant = is_text(encoded)
    for decoder in _decoders_for(column.type, is_constant):
        with suppress(*MALFORMED):
            values = decoder.decode(encoded)
            may_be_nan = column.key and not is_constant and (column.type is Any or float in members(column.type))
            return None if may_be_nan and any(map(ne, values, values, strict=True)) else values
    return None


@cache
def _decoders_for(column_type: Any, is_constant: bool) -> list[Decoder[Any]]:
    """Return the decoders to try for a column. An untyped one needs two, because msgspec has no union of `str` and `bytes`."""
    value_types = [bool | int | float | text | None for text in (str, bytes)] if column_type is Any else [column_type]
    # These types are only known at run time, which mypy can't express.
    return [Decoder(value_type if is_constant else list[value_type]) for value_type in value_types]  # type: ignore[valid-type]


def _ordinary_frame(batch: BatchFrame) -> bytes:
    """Return the frame in which the same rows would have arrived one after another. This decodes no value."""
    rows = batch.rows(column if is_text(column) else _RAW_VALUES.decode(column) for column in batch.columns)
    return ENCODER.encode([(batch.channel, [*rows]), (NAMES, batch.names)])
