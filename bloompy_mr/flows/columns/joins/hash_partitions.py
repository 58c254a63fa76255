"""Divides rows, given as columns, into partitions by a hash of their key. Rows that do not fit into memory wait in files."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from datetime import date
from hashlib import blake2b
from threading import Lock
from typing import NamedTuple

import numpy as np
import pyarrow as pa

from bloompy.base.file_errors import naming_file
from bloompy_mr.data.serialization import encoded
from bloompy_mr.flows.columns.arrays.array_conversion import (
    Array,
    NumpyArray,
    as_numpy,
    concatenated,
    from_numpy,
    python_type_of,
    to_scalar,
)
from bloompy_mr.flows.columns.arrays.mixed_arrays import is_mixed
from bloompy_mr.flows.columns.files.block_codec import block_of, columns_in
from bloompy_mr.flows.columns.joins.join_keys import as_integers, converted_kind
from bloompy_mr.flows.columns.joins.odd_keys import divided_keys
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.intermediate_rows import read_blocks

HELD_BYTES = 96 << 20
"""The rows of one `HashPartitions` stay in memory up to this size. Further rows go to files."""
BATCH_BYTES = 16 << 20
"""A writer divides its rows when it has collected this much, so that the pieces are not tiny. Readers get batches of about this size."""

_PARTITION_BYTES = 4 << 20
_MIN_PARTITIONS = 4


def partition_count(input_bytes: int, most: int) -> int:
    """Return into how many partitions to divide an input. The hash table of a partition then fits into the processor's cache."""
    return min(max(input_bytes // _PARTITION_BYTES, _MIN_PARTITIONS), most)


class _Spilled(NamedTuple):
    """The place of a block in a file."""

    path: str
    offset: int


class HashPartitions:
    """Rows in partitions. Several threads may fill it, each through its own `writer`. Afterwards, read each partition with `batches`.

    Args:
        count: the number of partitions, at most 65,536.
        key_width: how many of the first columns form the key.
        directory: a private directory for the files.
    """

    def __init__(self, count: int, key_width: int, directory: str) -> None:
        self.count = count
        self._key_width = key_width
        self._directory = directory
        self._lock = Lock()
        self._held_bytes = 0
        self._paths: list[str] = []
        # For each partition, its pieces by (number of the writer, number of its batch).
        self._pieces: list[dict[tuple[int, int], list[Array] | _Spilled]] = [{} for _ in range(count)]

    def writer(self, number: int) -> PartitionWriter:
        """Return a writer. Rows are read in the order of their writers' numbers, so the timing of threads does not change any result."""
        return PartitionWriter(self, number)

    def divide(self, columns: Sequence[Array], place: tuple[int, int]) -> None:
        """Add each row to its partition. `place` decides where these rows come among the others."""
        owners = (hashes_of(columns[: self._key_width]) % np.uint64(self.count)).astype(np.uint16)
        order = from_numpy(np.argsort(owners, kind="stable"))
        columns = [pc.take(column, order) for column in columns]
        sizes = np.bincount(owners, minlength=self.count).tolist()
        begins = np.cumsum([0, *sizes]).tolist()
        pieces = {number: [column.slice(begins[number], size) for column in columns] for number, size in enumerate(sizes) if size}
        with self._lock:
            self._held_bytes += _size_of(columns)
            fits = self._held_bytes <= HELD_BYTES
        if fits:
            for number, piece in pieces.items():
                self._pieces[number][place] = piece
            return
        descriptor, path = tempfile.mkstemp(dir=self._directory)
        self._paths.append(path)
        with naming_file(path), open(descriptor, "wb") as out:
            for number, piece in pieces.items():
                self._pieces[number][place] = _Spilled(path, out.tell())
                out.write(block_of(piece, 0))

    def batches(self, number: int) -> Iterator[list[Array]]:
        """Yield the rows of a partition as columns, in batches of about `BATCH_BYTES`. An empty partition has no batch."""
        return in_batches(_read(piece) if isinstance(piece, _Spilled) else piece for _, piece in sorted(self._pieces[number].items()))

    def discard(self) -> None:
        """Free the memory, and remove the files."""
        self._pieces = []
        while self._paths:
            os.remove(self._paths.pop())


class PartitionWriter:
    """Adds the rows of one thread to a `HashPartitions`. Call `end` after the last `add`."""

    def __init__(self, partitions: HashPartitions, number: int) -> None:
        self._partitions = partitions
        self._number = number
        self._batch_count = 0
        self._waiting: list[Sequence[Array]] = []
        self._waiting_bytes = 0

    def add(self, columns: Sequence[Array]) -> None:
        """Add some rows. The columns must not be dictionary-encoded."""
        if len(columns[0]):
            self._waiting.append(columns)
            self._waiting_bytes += _size_of(columns)
        if self._waiting_bytes >= BATCH_BYTES:
            self.end()

    def end(self) -> None:
        """Divide the rows that still wait."""
        if self._waiting:
            self._partitions.divide(joined_batches(self._waiting), (self._number, self._batch_count))
            self._batch_count += 1
            self._waiting = []
            self._waiting_bytes = 0


def in_batches(pieces: Iterable[list[Array]]) -> Iterator[list[Array]]:
    """Concatenate pieces of rows to batches of about `BATCH_BYTES`."""
    waiting: list[list[Array]] = []
    waiting_bytes = 0
    for piece in pieces:
        waiting.append(piece)
        waiting_bytes += _size_of(piece)
        if waiting_bytes >= BATCH_BYTES:
            yield joined_batches(waiting)
            waiting = []
            waiting_bytes = 0
    if waiting:
        yield joined_batches(waiting)


def joined_batches(batches: Sequence[Sequence[Array]]) -> list[Array]:
    """Concatenate batches of rows. A column that has different types in them becomes mixed."""
    return [concatenated(pieces, may_mix=True) for pieces in zip(*batches, strict=True)]


def _size_of(columns: Sequence[Array]) -> int:
    return sum(column.nbytes for column in columns)


def _read(place: _Spilled) -> list[Array]:
    with naming_file(place.path), open(place.path, "rb") as source:
        source.seek(place.offset)
        *columns, _serial_numbers = columns_in(next(read_blocks(source, place.path)))
    return columns


# --- hashes -----------------------------------------------------------------------------------------------------

MULTIPLIER = np.uint64(0x9E3779B97F4A7C15)
"""2⁶⁴ divided by the golden ratio, as in Fibonacci hashing."""
_FILLERS = {int: 0, str: "", date: date.min}
"""None gets the hash of this value. Any would do, since a hash only chooses the partition."""
_WORD_BYTES = 8
_HASHED_BYTES = 256
"""Of a longer text, only so many bytes count, and its length and last word."""
_WORD_MASKS = np.array([(1 << 8 * length) - 1 for length in range(_WORD_BYTES + 1)], np.uint64)
"""For each number of bytes, the mask that keeps so many of a little-endian word."""


def hashes_of(columns: Sequence[Array]) -> NumpyArray:
    """Return a hash for each row of some columns. Equal rows get equal hashes, in whichever batch they are."""
    # The high bits of a product depend on all bits of its factors. The low bits do not.
    return wide_hashes_of(columns) >> np.uint64(32)


def wide_hashes_of(columns: Sequence[Array]) -> NumpyArray:
    """Do as `hashes_of` does, but return all 64 bits."""
    hashes = np.zeros(len(columns[0]), np.uint64)
    for column in columns:
        hashes = _mixed(hashes, words_of(column))
    return hashes


def words_of(column: Array) -> NumpyArray:
    """Return 64 bits for each value."""
    if kind := converted_kind(column):
        column = as_integers(column, kind)
    if is_mixed(column):
        rows, usual, odd = divided_keys(column)
        words = np.empty(len(column), np.uint64)
        words[list(odd)] = np.frombuffer(b"".join(blake2b(encoded([key]), digest_size=8).digest() for key in odd.values()), "<u8")
        words[rows] = words_of(usual)
        return words
    if column.null_count:
        column = pc.coalesce(column, to_scalar(_FILLERS[python_type_of(column.type)]))
    return _text_hashes(column) if column.type == pa.string() else as_numpy(column).astype(np.int64, copy=False).view(np.uint64)


def _mixed(hashes: NumpyArray, words: NumpyArray) -> NumpyArray:
    products = hashes ^ words
    products *= MULTIPLIER
    products ^= products >> np.uint64(29)
    products *= MULTIPLIER
    return products


def _text_hashes(texts: Array) -> NumpyArray:
    """Hash the UTF-8 bytes of all texts at once, a word of each at a time."""
    _, offset_buffer, data_buffer = texts.buffers()
    offsets = np.frombuffer(offset_buffer, np.int32, len(texts) + 1, texts.offset * 4).astype(np.int64)
    size = int(offsets[-1] - offsets[0])
    # The zeros at the end let us read a whole word at any position.
    data = np.zeros(size + _WORD_BYTES, np.uint8)
    if size:
        data[:size] = np.frombuffer(data_buffer, np.uint8, size, int(offsets[0]))
    words = np.ndarray(size + 1, "<u8", data, strides=(1,))  # Item i is the word that begins at byte i.
    begins = offsets[:-1] - offsets[0]
    lengths = np.diff(offsets)
    hashes = _mixed(np.uint64(0), lengths.astype(np.uint64))
    rows = np.arange(len(texts))
    for done in range(0, _HASHED_BYTES, _WORD_BYTES):
        rows = rows[lengths[rows] > done]
        if not len(rows):
            return hashes
        masks = _WORD_MASKS[np.minimum(lengths[rows] - done, _WORD_BYTES)]
        hashes[rows] = _mixed(hashes[rows], words[begins[rows] + done] & masks)
    hashes[rows] = _mixed(hashes[rows], words[begins[rows] + lengths[rows] - _WORD_BYTES])
    return hashes
