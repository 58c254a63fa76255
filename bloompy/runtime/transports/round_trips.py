"""Gives rows the values with which they come from a peer or from a disk. Models and other tests without real frames need that."""

from __future__ import annotations

from collections.abc import Hashable
from functools import cached_property

from msgspec import Raw

from bloompy.errors import UsageError, WireError
from bloompy.runtime.transports.frame_codec import reordered_body
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy.runtime.transports.value_codec import is_plain
from bloompy.runtime.transports.value_forms import form_of
from bloompy.schema import PlainRow, Schema
from bloompy.schema.column_matching import column_order, marked_names


class RoundTrip:
    """Encodes the rows of a channel or a durable table, and decodes them again.

    Args:
        name: the name of the collection.
        schema: its columns at the node that sends or stores the rows.
        receiver_schema: its columns at the node that gets the rows, if that is another node.
    """

    def __init__(self, name: str, schema: Schema, receiver_schema: Schema | None = None) -> None:
        self._name = name
        self._schema = schema
        self._receiver_schema = receiver_schema or schema
        self._has_one_schema = self._receiver_schema is schema or self._receiver_schema == schema
        self._keeps_plain_rows = self._has_one_schema and not schema.has_class_columns and not schema.lattices
        # Each row is decoded once. Two decoded copies need not be equal: think of NaN, or of a class with `eq=False`.
        self._results: dict[tuple[PlainRow, Hashable], PlainRow] = {}

    def __call__(self, row: PlainRow) -> PlainRow:
        """Return a row as it comes back. A row that no node could encode keeps its values.

        Raises:
            WireError, RowError: the receiver would reject the row.
        """
        if self._keeps_plain_rows and is_plain(row):
            return row
        key = row, form_of(row)
        if key not in self._results:
            self._results[key] = self._decoded(row)
        return self._results[key]

    def _decoded(self, row: PlainRow) -> PlainRow:
        order = column_order(marked_names(self._schema), marked_names(self._receiver_schema))
        try:
            body = Raw(self._writer.encode([row]))
            reader = self._reader
        except UsageError, WireError:
            return row if self._has_one_schema else self._receiver_schema.check(self._name, tuple(row[column] for column in order))
        [decoded] = reader.decode(reordered_body(body, order), _reject)
        return decoded

    @cached_property
    def _writer(self) -> RowCodec:
        return RowCodec(self._name, self._schema)

    @cached_property
    def _reader(self) -> RowCodec:
        return self._writer if self._has_one_schema else RowCodec(self._name, self._receiver_schema)


def _reject(error: Exception) -> None:
    raise WireError(getattr(error, "message", str(error))) from None
