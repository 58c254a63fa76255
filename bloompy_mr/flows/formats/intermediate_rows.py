"""Reads and writes `.rows` files, the format in which one step of a flow passes rows to the next.

A file is a sequence of blocks, followed by `END`. Each block begins with its length and CRC-32 (see `bloompy_mr.data.block_header_format`).
There are two kinds of payload:

- The usual payload is a MessagePack list of rows. Their values are encoded like map output (see `bloompy_mr.data.serialization`).
- A payload that begins with `COLUMNS` holds columns (see `bloompy_mr.flows.columns.files.block_codec`).
  Only the steps of `columnar_steps` write such payloads.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import batched, chain
from operator import itemgetter
from typing import Any, BinaryIO
from zlib import crc32

import msgspec
from attrs import frozen

from bloompy.schema import PlainRow
from bloompy.schema.type_checks import check_of
from bloompy_mr.data import class_registry
from bloompy_mr.data.block_header_format import COLUMNS, HEAD, framed
from bloompy_mr.data.named_zones import as_instant
from bloompy_mr.data.serialization import Nested, are_plain, are_scalars, encoded, pack, unpack
from bloompy_mr.errors import DataError
from bloompy_mr.flows.formats.reader import Bad, RawRecords, Reader, RowBatch, RowShape
from bloompy_mr.flows.formats.type_conversion import Parse
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.splits import Split
from bloompy_mr.text.file_format_detection import unpacked

ROWS_PER_BLOCK = 4096
"""`write_rows` puts at most this many rows into a block."""
END = HEAD.pack(0, 0)
"""The end marker of a file: the header of a block of length 0."""
EMPTY_BYTES = HEAD.size
"""The size of a file without rows."""
_Scalar = str | int | float | bool | None
_decode_flat = msgspec.msgpack.Decoder(list[tuple[_Scalar, ...]]).decode
_decode_nested = msgspec.msgpack.Decoder(list[tuple[Nested, ...]]).decode
_decode = msgspec.msgpack.Decoder(list[list]).decode  # type: ignore[type-arg]


def write_rows(out: BinaryIO, rows: Iterable[PlainRow], classes: class_registry.JobClassRegistry | None = None) -> int:
    """Write a complete file with these rows, and return the number of rows. `classes` replaces the current registry for this file."""
    count = 0
    for batch in batched(rows, ROWS_PER_BLOCK, strict=False):
        # This is inside the loop, because the iterator may decode its rows from files that need the current registry.
        with class_registry.using(classes or class_registry.current()):
            out.write(block_of(batch))
        count += len(batch)
    out.write(END)
    return count


def block_of(rows: Sequence[PlainRow]) -> bytes:
    """Encode rows as one block, including its length and checksum."""
    if are_plain(list(chain.from_iterable(rows))):  # MessagePack can hold all values as they are.
        return framed(encoded(list(rows)))
    packed_rows = [row if are_scalars(map(type, row)) else [pack(value) for value in row] for row in rows]
    return framed(encoded(packed_rows))


def read_rows(source: BinaryIO, path: str) -> Iterator[list[PlainRow]]:
    """Yield the rows of a file, one block at a time. Raises DataError if the file is damaged or truncated."""
    return map(rows_in, read_blocks(source, path))


def read_blocks(source: BinaryIO, path: str) -> Iterator[bytes]:
    """Yield the payload of each block of a file.

    Raises:
        DataError: the file is damaged or truncated.
    """
    while True:
        head = source.read(HEAD.size)
        # A short header means that the file ends without its end marker. The made-up length of 1 then fails the check below.
        length, checksum = HEAD.unpack(head) if len(head) == HEAD.size else (1, 0)
        if not length:
            return
        payload = source.read(length)
        if len(payload) < length or crc32(payload) != checksum:
            raise DataError(f"{path} is truncated or damaged", hint="remove it, and repeat the run that wrote it")
        yield payload


def rows_in(payload: bytes) -> list[PlainRow]:
    """Decode the payload of a block into rows."""
    if payload.startswith(COLUMNS):
        from bloompy_mr.flows.columns.files import block_codec

        return block_codec.rows_in(payload)
    # Try the fast decoders first. Each raises ValidationError if the block has a value that it does not support.
    for decode in (_decode_flat, _decode_nested):
        with suppress(msgspec.ValidationError):
            return decode(payload)
    return [tuple(map(unpack, row)) for row in _decode(payload)]


def count_rows(files: TaskFileSystem, path: str) -> int:
    """Return the number of rows in a file. This reads only the first bytes of each block."""
    count = 0
    with files.open(path) as source:
        while length := HEAD.unpack(source.read(HEAD.size))[0]:
            # The payload begins with a marker byte. The number of rows is in that byte, or in the next two or four.
            prefix = source.read(5)
            marker = prefix[0]
            next_block = source.tell() - len(prefix) + length
            if marker < 0xA0:  # MessagePack stores the length of a list of up to 15 items in the marker.
                count += marker & 0x0F
            elif marker == _ARRAY_16:
                count += int.from_bytes(prefix[1:3])
            else:  # A longer list and a `COLUMNS` payload both store the count in four bytes.
                count += int.from_bytes(prefix[1:5])
            source.seek(next_block)
    return count


_ARRAY_16 = 0xDC
"""MessagePack's marker for a list of up to 65,535 items."""


@frozen
class IntermediateReader(Reader):
    """The reader for `.rows` files. Each file must be a single split.

    Attributes:
        shape: the declared columns, if a data set reads these files. None means that the rows are returned unchanged.
    """

    shape: RowShape | None = None

    def read_piece(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield all rows of the split's file."""
        count = 0
        file = files.open(split.path)
        with unpacked(file, split.form.packing, split.path) if split.form.packing else file as source:
            for rows in read_rows(source, split.path):
                done = min(file.tell() / max(split.length, 1), 1.0)
                yield RowBatch(done, rows if self.shape is None else self.shape.rows(_raw_records(rows, count), split.path, wanted, bad))
                count += len(rows)


def _raw_records(rows: list[PlainRow], first_row: int) -> RawRecords:
    """Wrap stored rows as records, so that they can be checked against a declaration.

    `first_row` is the number of the first row in its file.
    """

    def column(i: int) -> Sequence[Any]:
        # If the stored rows lack a declared column, its values are None.
        return list(map(itemgetter(i), rows)) if i < len(rows[0]) else [None] * len(rows)

    def parse(annotation: Any) -> Parse:
        check = check_of(annotation)
        # Another program, or an earlier release, may have stored times with a plain `ZoneInfo`.
        return lambda values: list(map(check, values if are_scalars(map(type, values)) else map(as_instant, values)))

    row_numbers = range(first_row, first_row + len(rows))
    return RawRecords(
        count=len(rows),
        column=column,
        parse=parse,
        places=lambda: row_numbers,
        text=lambda i: str(rows[i]),
        line=lambda i: row_numbers[i] + 1,
    )
