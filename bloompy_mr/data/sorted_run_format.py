"""Writes and reads sorted runs: sequences of (key, values) entries in ascending order of keys.

Map tasks write runs, the shuffle serves them, and reduce tasks merge them (see `run_merge`).

A run is a sequence of blocks, each with a header ("head", see `block_header_format`) and a payload.
The first payload is the *kind* of the keys, a string that describes their types (see `key_order`). Each further payload is a MessagePack
array of [key, [value, …]], packed by `serialization`. The same key may occur in several consecutive entries.

A complete run ends with a head that has length 0 and the CRC-32 of all earlier heads.
"""

from __future__ import annotations

import io
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import islice
from operator import itemgetter
from pathlib import Path
from typing import Any, BinaryIO
from zlib import crc32

import msgspec

from bloompy_mr.data.block_header_format import HEAD, head_of
from bloompy_mr.data.key_order import MIXED
from bloompy_mr.data.serialization import encoded, pack, unpack
from bloompy_mr.errors import DataError

type Entry = tuple[Any, list[Any]]
type Source = Callable[[], BinaryIO]
"""A function that opens a run at its beginning. The returned file ends where the run ends."""

BLOCK_BYTES = 1 << 16
"""The size that the writer aims at for each block."""
LONG_BYTES = 4 * BLOCK_BYTES
"""If the estimated size of a batch of entries exceeds this many bytes, the batch is cut into several blocks."""

_Scalar = str | int | float | bool | None
_Flat = _Scalar | tuple[_Scalar, ...]
_decode_scalars = msgspec.msgpack.Decoder(list[tuple[_Scalar, list[_Scalar]]]).decode
_decode_flat = msgspec.msgpack.Decoder(list[tuple[_Flat, list[_Flat]]]).decode
_Nested = _Scalar | tuple[_Scalar | tuple[_Scalar | tuple[_Flat, ...], ...], ...]
"""A scalar, or tuples that are nested up to `key_order.DEPTH` levels deep."""
_decode_nested = msgspec.msgpack.Decoder(list[tuple[_Nested, list[Any]]]).decode
_decode = msgspec.msgpack.Decoder(list[tuple[Any, list[Any]]]).decode
values_of = itemgetter(1)


def write_run(out: BinaryIO, entries: Iterable[Entry], kind: str = MIXED) -> int:
    """Write a run, and return the number of bytes written.

    A key with many values is split over several entries, so that a reader needs only one block in memory.

    Args:
        entries: sorted by key, with packed values and unpacked keys. A key may occur several times in a row.
        kind: the kind of the keys. Only `MIXED` keys need packing.
    """
    # The size of a block is known only after encoding, so `batch_size` and `bytes_per_value` are estimates, which are corrected after each
    # batch.
    batch_size = 16
    bytes_per_value = 0.0
    remaining = iter(entries)
    written, heads_crc = _write_block(out, kind.encode(), 0)
    while batch := list(islice(remaining, batch_size)):
        value_count = sum(map(len, map(values_of, batch)))
        bytes_per_value = bytes_per_value or _estimate_value_bytes(values_of(batch[0]))
        is_long = value_count * bytes_per_value > LONG_BYTES
        for block in _cut(batch, bytes_per_value) if is_long else (batch,):
            payload = encoded(block if kind != MIXED else [(pack(key), values) for key, values in block])
            length, heads_crc = _write_block(out, payload, heads_crc)
            written += length
        last_block_values = sum(map(len, map(values_of, block))) if is_long else value_count
        bytes_per_value = len(payload) / max(last_block_values, 1)
        # Aim at BLOCK_BYTES, but let the next batch be at most twice as large as this one.
        entries_per_block = max(len(block) * BLOCK_BYTES // len(payload), 1)
        batch_size = min(entries_per_block, 2 * batch_size)
    return written + out.write(HEAD.pack(0, heads_crc))


def _estimate_value_bytes(values: list[Any]) -> float:
    """Estimate the encoded size of one value, from the first 16 values."""
    sample = values[:16]
    return len(encoded(sample)) / max(len(sample), 1)


def _cut(entries: list[Entry], usual_value_bytes: float) -> Iterator[list[Entry]]:
    """Split entries into blocks of about `BLOCK_BYTES`. An entry with too many values for one block becomes several entries.

    `usual_value_bytes` is the assumed size of a value. For an entry with more than 64 values, the size is estimated from the entry's own
    values instead.
    """
    block = list[Entry]()
    size = 0.0
    for key, values in entries:
        value_bytes = _estimate_value_bytes(values) if len(values) > 64 else usual_value_bytes
        max_values = max(int(BLOCK_BYTES / value_bytes), 1)
        pieces = [values[at : at + max_values] for at in range(0, len(values), max_values)] if len(values) > max_values else (values,)
        for piece in pieces:
            block.append((key, piece))
            size += len(piece) * value_bytes
            if size >= BLOCK_BYTES:
                yield block
                block = []
                size = 0.0
    if block:
        yield block


def _write_block(out: BinaryIO, payload: bytes, heads_crc: int) -> tuple[int, int]:
    """Write one block. Return the number of bytes written, and the running CRC-32 of all heads, including this one."""
    head = head_of(payload)
    return out.write(head + payload), crc32(head, heads_crc)


class SortedRunReader:
    """Reads a run once, by entries or by blocks, and closes its file at the end.

    Args:
        packed: leave the values packed, because the caller will write them again.
        checked: skip the checksums of the payloads, because the run is in memory and has just been verified.

    Attributes:
        kind: the kind of the run's keys (see `key_order`).

    Raises:
        DataError: the run is damaged or truncated. Iterating can raise this error too.
    """

    def __init__(self, source: BinaryIO, *, packed: bool = False, checked: bool = False) -> None:
        self._source = source
        self.packed = packed
        self._checked = checked
        self._payloads = self._read_payloads()
        self.kind = next(self._payloads).decode()

    def _read_payloads(self) -> Iterator[bytes]:
        """Yield the payload of each block, verifying the checksums and the end mark."""
        heads_crc = 0
        with self._source as source:
            while True:
                head = source.read(HEAD.size)
                # A truncated head is treated as an end mark whose checksum cannot match.
                length, checksum = HEAD.unpack(head) if len(head) == HEAD.size else (0, -1)
                if not length:
                    break
                payload = _read_up_to(source, length)
                if len(payload) < length or (not self._checked and crc32(payload) != checksum):
                    raise DataError("a block of map output is truncated or damaged")
                heads_crc = crc32(head, heads_crc)
                yield payload
            if checksum != heads_crc or source.read(1):
                raise DataError("map output is damaged: its end is missing")

    def check(self) -> None:
        """Read the rest of the run only to verify its checksums."""
        for _ in self._payloads:
            pass

    def __iter__(self) -> Iterator[Entry]:
        for entries, _, _ in self.blocks():
            yield from entries

    def blocks(self) -> Iterator[tuple[list[Entry], int, bool]]:
        """Yield for each block its entries, its size in bytes, and whether more blocks follow."""
        payload = next(self._payloads, None)
        while payload is not None:
            following = next(self._payloads, None)
            yield self._decode_entries(payload), len(payload), following is not None
            payload = following

    def _decode_entries(self, payload: bytes) -> list[Entry]:
        """Decode a block. The typed decoders are tried first, because their results need no unpacking."""
        for decode in (_decode_scalars, _decode_flat):
            with suppress(msgspec.ValidationError):  # The block holds other types, so try the next decoder.
                return decode(payload)
        try:
            entries = _decode_nested(payload)
        except msgspec.ValidationError:
            entries = [(unpack(key), values) for key, values in _decode(payload)]
        return entries if self.packed else [(key, list(map(unpack, values))) for key, values in entries]


def _read_up_to(source: BinaryIO, length: int) -> bytes:
    """Read `length` bytes, or fewer at the end of the file.

    A long read is done in pieces, so that a corrupt length field cannot make Python allocate a huge buffer.
    """
    if length <= BLOCK_BYTES << 4:
        return source.read(length)
    pieces = []
    remaining = length
    while remaining and (piece := source.read(min(remaining, BLOCK_BYTES << 4))):
        pieces.append(piece)
        remaining -= len(piece)
    return b"".join(pieces)


class FileSegment(io.RawIOBase):
    """A byte range of a file, readable as a raw file. Closing it closes the underlying file."""

    def __init__(self, path: Path, offset: int, length: int) -> None:
        self._file = path.open("rb", buffering=0)
        self._file.seek(offset)
        self._remaining = length

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        view = memoryview(buffer)[: self._remaining]
        count = self._file.readinto(view) if len(view) else 0
        self._remaining -= count or 0
        return count or 0

    def close(self) -> None:
        self._file.close()
        super().close()


def segment(path: Path, offset: int, length: int) -> BinaryIO:
    """Open a byte range of a file for buffered reading."""
    return io.BufferedReader(FileSegment(path, offset, length), BLOCK_BYTES)
