"""Encodes and decodes the columnar blocks of `.rows` files. One step of a flow passes rows to the next in such files.

`bloompy_mr.flows.formats.intermediate_rows` defines these files. The payload of a columnar block is a header and an Arrow IPC stream.
The last column of each row is a serial number, which distinguishes equal records. The numbers are consecutive, so a block stores only the
first one.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import Any

import numpy as np
import pyarrow as pa

from bloompy_mr.data.block_header_format import COLUMNS, framed
from bloompy_mr.flows.columns.arrays.array_conversion import Array, from_numpy, to_python
from bloompy_mr.flows.columns.arrays.mixed_arrays import narrowed

_HEAD = struct.Struct(">cIq3x")
"""The header of a block: the marker `COLUMNS`, the number of rows, and the serial number of the first row."""


def block_of(columns: Sequence[Array], first: int) -> bytes:
    """Encode columns as a block, including its length and checksum.

    Args:
        columns: all columns except the serial numbers.
        first: the serial number of the first row.
    """
    batch = pa.RecordBatch.from_arrays(list(map(narrowed, columns)), [f"{i}" for i in range(len(columns))])

    def write_to(out: Any) -> None:
        out.write(_HEAD.pack(COLUMNS, batch.num_rows, first))
        with pa.ipc.new_stream(out, batch.schema) as stream:
            stream.write_batch(batch)

    # Counting the bytes copies nothing, whereas a buffer that grows copies them several times.
    write_to(counter := pa.MockOutputStream())
    payload = pa.allocate_buffer(counter.size())
    write_to(pa.FixedSizeBufferWriter(payload))
    return framed(payload)


def columns_in(payload: bytes) -> list[Array]:
    """Decode the payload of a block into columns. The last column holds the serial numbers."""
    _, count, first = _HEAD.unpack_from(payload)
    with pa.ipc.open_stream(pa.py_buffer(payload).slice(_HEAD.size)) as stream:
        return [*stream.read_next_batch().columns, from_numpy(np.arange(first, first + count))]


def rows_in(payload: bytes) -> list[tuple[Any, ...]]:
    """Decode the payload of a block into rows. Each row ends with its serial number."""
    return list(zip(*map(to_python, columns_in(payload)), strict=True))
