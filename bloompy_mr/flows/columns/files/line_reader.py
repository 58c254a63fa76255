"""Reads files of plain lines into columns. `reader_dispatch` calls this module.

Such a data set has one declared column. If that column holds strings, the lines are used unchanged.
Otherwise they are parsed like a CSV file with one column.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from csv import QUOTE_NONE
from typing import Any

import numpy as np
import pyarrow as pa

from bloompy_mr.flows.columns.arrays.array_conversion import from_numpy
from bloompy_mr.flows.columns.batches.tables import ColumnTable, table_of
from bloompy_mr.flows.columns.files.csv_parser import TextTableParser, kinds_in, tables_of
from bloompy_mr.flows.columns.files.piece_cutting import smaller_pieces
from bloompy_mr.flows.columns.operators.string_methods import string_array_of
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.csv_layout import CsvLayout
from bloompy_mr.flows.formats.reader import Bad, RowBatch
from bloompy_mr.flows.formats.text_pieces import LineReader, TextPiece
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.line_reader import chunks_in
from bloompy_mr.io.splits import Split
from bloompy_mr.text.encodings import UNICODE

PIECE_BYTES = 4 << 20
"""A file of strings is read in pieces of about this size."""
# The positions of the declared column and of the extra column `file`.
_TEXT = 0
_FILE = 1


def kinds_of(reader: LineReader, _: object) -> Mapping[int, Any]:
    """Return the Python type of each supported column by position.

    If the declared column holds strings, the extra column `at` (the line's byte offset) is not supported.
    """
    return {_TEXT: str, _FILE: str} if holds_texts(reader) else kinds_in(reader.shape)


def holds_texts(reader: LineReader) -> bool:
    """Return whether the declared column holds strings, so that the lines need no parsing."""
    return reader.shape.columns[_TEXT].type in (str, Any)


def tables(
    reader: LineReader, files: TaskFileSystem, split: Split, wanted: Mapping[int, Any], bad: Bad
) -> Iterator[tuple[float, ColumnTable]]:
    """Yield the lines of a split as tables, each with the fraction of the split that has been read.

    Args:
        wanted: the types of the columns that the rules read, by position.
        bad: counts the good records and the skipped ones.
    """
    read_tables = _text_tables if holds_texts(reader) else _typed_tables
    return read_tables(reader, files, split, wanted, bad)


_ONE_COLUMN = CsvLayout({"delimiter": "\x1f", "quoting": QUOTE_NONE}, (0,), 1, keeps_empty=True)
"""The CSV layout that makes each line a single field: quotes are ordinary characters, and the delimiter is a rare control character."""


def _typed_tables(
    reader: LineReader, files: TaskFileSystem, split: Split, wanted: Mapping[int, Any], bad: Bad
) -> Iterator[tuple[float, ColumnTable]]:
    """Yield tables for a column that holds numbers or other parsed values, each with the fraction of the split that has been read."""

    def parse_in_python(piece: TextPiece) -> Iterator[RowBatch]:
        yield RowBatch(piece.done, reader.shape.rows(piece.records([piece.lines]), piece.split.path, frozenset(wanted), bad))

    return tables_of(reader, files, split, lambda _: TextTableParser(reader.shape, _ONE_COLUMN, parse_in_python, wanted, bad))


def _text_tables(
    reader: LineReader, files: TaskFileSystem, split: Split, wanted: Mapping[int, Any], bad: Bad
) -> Iterator[tuple[float, ColumnTable]]:
    """Yield tables for a column that holds strings, each with the fraction of the split that has been read."""
    for number, file_split in enumerate(split.pieces):
        for chunk, done in chunks_in(files, file_split, PIECE_BYTES):
            for table in _tables_of_texts(reader, TextPiece(files, file_split, chunk, done), wanted, bad):
                yield (number + done) / len(split.pieces), table


def _tables_of_texts(reader: LineReader, piece: TextPiece, wanted: Mapping[int, Any], bad: Bad) -> Iterator[ColumnTable]:
    """Yield the lines of a piece. The row reader gets those near invalid bytes."""
    try:
        texts = string_array_of(_utf8_lines(piece))
    except UnicodeEncodeError:
        parts = smaller_pieces(piece)
        for part in parts:
            yield from _tables_of_texts(reader, part, wanted, bad)
        if not parts:
            yield table_of(reader.shape.rows(piece.records([piece.lines]), piece.split.path, frozenset(wanted), bad), wanted)
        return
    # If `reader.together` is set, the rules only split the text into words. Line boundaries then do not matter, so the whole piece
    # stays one row.
    if not reader.together:
        texts = pc.split_pattern(texts, "\n").values
        bad.good += len(texts)
    path = string_array_of(reader.shape.name(piece.split.path).encode())
    paths = pa.DictionaryArray.from_arrays(from_numpy(np.zeros(len(texts), np.int32)), path)
    yield ColumnTable({_TEXT: texts, _FILE: paths}, len(texts))


def _utf8_lines(piece: TextPiece) -> bytes:
    """Return the lines of a piece in UTF-8, with an LF between them but none at the end. Raises UnicodeEncodeError for invalid bytes."""
    data = piece.chunk.data
    # ASCII data without a CR is in the right form already, and need not be decoded.
    if piece.chunk.form.encoding == UNICODE and data.isascii() and b"\r" not in data:
        return data.removesuffix(b"\n")
    return piece.text[:-1].encode()
