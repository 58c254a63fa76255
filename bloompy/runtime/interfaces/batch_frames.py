"""The format of a *batch frame*, which holds many rows of one channel as columns. Recordings store such frames, too.

An ordinary frame is a MessagePack array, whereas a batch frame is a map:

    {"channel": "pay", "names": "@to payer cents", "count": 3, "columns": ["bank:7000", ["ann", "bob", "cy"], [250, 100, 75]]}

A column is an array with a value for each row, or a single text if all rows have that text. The receiver then creates, hashes and frees
an address only once for the whole batch.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import repeat
from typing import Annotated, Any

import msgspec
from msgspec.msgpack import Decoder

from bloompy.errors import WireError
from bloompy.runtime.interfaces.msgpack_headers import array_length, is_text
from bloompy.schema import PlainRow

FIRST_BYTE = 0x84
"""The header of a map with four entries."""
MAX_COLUMNS = 1_000


class BatchFrame(msgspec.Struct, forbid_unknown_fields=True):
    """A batch frame whose columns are still encoded. `names` is the line of `transports/column_names.py`."""

    channel: str
    names: str
    count: Annotated[int, msgspec.Meta(ge=1)]
    columns: Annotated[list[msgspec.Raw], msgspec.Meta(max_length=MAX_COLUMNS)]

    @classmethod
    def of_columns(cls, channel: str, names: str, count: int, columns: Iterable[list[Any] | str]) -> BatchFrame:
        """Encode the columns of some rows. This raises msgspec's errors, for example for a large integer."""
        return cls(channel, names, count, [msgspec.Raw(msgspec.msgpack.encode(column)) for column in columns])

    @classmethod
    def decode(cls, frame: bytes) -> BatchFrame:
        """Read a frame without decoding any value. Raise WireError unless each column has a value for each row."""
        try:
            batch = _DECODER.decode(frame)
        except (msgspec.MsgspecError, RecursionError, UnicodeDecodeError) as error:
            raise WireError(f"malformed frame: {error}") from None
        # With at least one array, each row takes a byte of the frame, so a short frame cannot claim a huge count.
        if {array_length(column) for column in batch.columns if not is_text(column)} != {batch.count}:
            raise WireError(f"malformed frame: the columns of a batch do not all have {batch.count:,} values")
        return batch

    @property
    def size_bytes(self) -> int:
        """About how large an ordinary frame with these rows would be. All limits in bytes apply to this size."""
        values_bytes = sum(len(column) * (self.count if is_text(column) else 1) for column in self.columns)
        return len(self.channel) + len(self.names) + self.count + values_bytes

    def rows(self, decoded_columns: Iterable[Any]) -> Iterator[PlainRow]:
        """Return the rows, given a list of values or a single value for each column."""
        return zip(*[column if type(column) is list else repeat(column, self.count) for column in decoded_columns], strict=True)


_DECODER = Decoder(BatchFrame)


def rows_in(frame: bytes) -> Iterator[PlainRow]:
    """Return the rows of a recorded frame, without checking their types. Raise an error if it is malformed."""
    batch = BatchFrame.decode(frame)
    return batch.rows(map(msgspec.msgpack.decode, batch.columns))
