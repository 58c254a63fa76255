"""Reads JSON lines into columns with pyarrow. `reader_dispatch` calls this module.

The result must equal that of the *row reader*, which parses row by row with msgspec. A file is parsed in *pieces* of a few megabytes.
If pyarrow rejects a piece or might read it differently, the row reader parses that piece.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import date, datetime
from decimal import Decimal
from typing import Any

import numpy as np
import pyarrow as pa
from attrs import frozen
from pyarrow import json

from bloompy.schema import Column, PlainRow
from bloompy_mr.flows.columns.arrays.array_conversion import (
    ARROW_TYPES,
    Array,
    NumpyArray,
    RowFallback,
    as_numpy,
    concatenated,
    dictionary_encoded,
    from_numpy,
    from_python,
    holding,
    null_scalar,
)
from bloompy_mr.flows.columns.batches.tables import ColumnTable, table_of
from bloompy_mr.flows.columns.files.csv_parser import check_characters, line_starts
from bloompy_mr.flows.columns.files.datetime_parser import parse_datetimes
from bloompy_mr.flows.columns.files.piece_cutting import smaller_pieces
from bloompy_mr.flows.columns.files.rows_reader import UNTYPED, declared_or_sampled_types
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.jsonl import JsonLinesReader
from bloompy_mr.flows.formats.reader import Bad, RowBatch
from bloompy_mr.flows.formats.text_pieces import ESCAPED, TextPiece, pieces, with_ends_checked
from bloompy_mr.flows.formats.type_conversion import CONVERSION_ERRORS, from_values, without_none
from bloompy_mr.flows.formats.value_notation import ValueNotation
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.splits import Split
from bloompy_mr.text.encodings import UNICODE

PIECE_BYTES = 4 << 20
"""A file is parsed in pieces of about this size."""
_MINUS_ZERO = re.compile(rb"-0[^.0-9]")
_NAN_OR_INFINITY = re.compile(rb"[:,\[]\s*-?(?:NaN|Inf(?:inity)?)\s*[,}\]]")
"""Finds NaN or Infinity as a value. pyarrow accepts these as numbers, although they are not valid JSON."""


def kinds_of(reader: JsonLinesReader, sample_rows: Callable[[], Sequence[PlainRow]]) -> Mapping[int, Any]:
    """Return the Python type of each column by position, including the extra columns `file` and `at` (a record's path and offset).

    The type of an untyped column is inferred from the rows that `sample_rows` returns. None means that a column is not supported.
    """
    kinds = declared_or_sampled_types(reader.shape.columns, sample_rows)
    for i, column in enumerate(reader.shape.columns):
        if column.type in UNTYPED and kinds[i] is float:
            kinds[i] = None  # In an untyped column, 1 must stay an int even among floats. pyarrow would make it 1.0.
    return dict(enumerate([*kinds, str, int]))


def tables(
    reader: JsonLinesReader, files: TaskFileSystem, split: Split, wanted: Mapping[int, Any], bad: Bad
) -> Iterator[tuple[float, ColumnTable]]:
    """Yield the records of a split as tables, each with the fraction of the split that has been read.

    Args:
        wanted: the types of the columns that the rules read, by position.
        bad: counts the good records and the skipped ones.
    """
    for number, file_split in enumerate(split.pieces):
        field_names = list[str]()
        for piece in with_ends_checked(reader, pieces(files, file_split, PIECE_BYTES)):
            field_names = field_names or list(reader.called(files, file_split))
            parser = _JsonTableParser(reader, field_names, wanted, reader.rows_of(field_names, frozenset(wanted), bad), bad)
            for table in parser.tables(piece):
                yield (number + piece.done) / len(split.pieces), table


@frozen
class _JsonTableParser:
    """Parses the lines of one file into tables.

    Attributes:
        reader: the row reader of the data set.
        field_names: the name of each column's field in the JSON objects of this file.
        wanted: the types of the columns that the rules read, by position.
        rows: parses a piece with the row reader, which also counts its good and bad records.
        bad: counts the good and the bad records. This class counts only the records that pyarrow has parsed, because `rows` counts the
            others.
    """

    reader: JsonLinesReader
    field_names: Sequence[str]
    wanted: Mapping[int, Any]
    rows: Callable[[TextPiece], RowBatch]
    bad: Bad

    def tables(self, piece: TextPiece) -> Iterator[ColumnTable]:
        """Yield the records of a piece as one or more tables.

        If pyarrow cannot be used, a large piece is tried again in smaller parts.
        The slow row reader then parses only the parts that contain an unusual line.
        """
        try:
            table = self._parse_with_pyarrow(piece)
            self.bad.good += table.count
            yield table
        except RowFallback:
            parts = smaller_pieces(piece)
            for part in parts:
                yield from self.tables(part)
            if not parts:
                yield table_of(self.rows(piece).rows, self.wanted)

    def _parse_with_pyarrow(self, piece: TextPiece) -> ColumnTable:
        """Parse a piece with pyarrow. Raises `RowFallback` if that fails, or if the row reader might get a different result."""
        data = piece.chunk.data
        shape = self.reader.shape
        starts = line_starts(data)
        _check_lines(piece, starts)
        needed = {i: shape.columns[i] for i in shape.needed(frozenset(self.wanted))}
        types = {i: _type_for_parsing(column, self.wanted.get(i)) for i, column in needed.items()}
        schema = pa.schema([(self.field_names[i], type_) for i, type_ in types.items()])
        try:
            table = json.read_json(
                pa.BufferReader(data),
                json.ReadOptions(use_threads=False, block_size=len(data) + 1),
                json.ParseOptions(explicit_schema=schema, unexpected_field_behavior="ignore"),
            )
        except pa.ArrowInvalid as error:
            raise RowFallback(str(error)) from None
        # Each line must have given exactly one row, or the offsets in the column `at` would be wrong.
        if table.num_rows != len(starts):
            raise RowFallback("lines that are no objects")
        columns = {i: _convert_column(concatenated(table.column(n).chunks), column, data) for n, (i, column) in enumerate(needed.items())}
        # The extra columns `file` and `at` follow the declared columns.
        file_position = len(shape.columns)
        path = from_python([shape.name(piece.split.path)])
        columns[file_position] = pa.DictionaryArray.from_arrays(from_numpy(np.zeros(len(starts), np.int32)), path)
        columns[file_position + 1] = from_numpy(piece.chunk.start + starts)
        return ColumnTable(columns, len(starts))


def _check_lines(piece: TextPiece, starts: NumpyArray) -> None:
    """Raise `RowFallback` unless the piece is valid UTF-8, and each line looks like one JSON object. `starts` has the lines' offsets."""
    data = piece.chunk.data
    form = piece.chunk.form
    if form.encoding != UNICODE or form.errors not in ("strict", ESCAPED):
        raise RowFallback("another encoding")
    characters = np.frombuffer(data, np.uint8)
    # Find the last character of each line, before its LF or CR LF. The final line may lack its LF.
    next_starts = np.append(starts[1:], len(data) + (not data.endswith(b"\n")))
    ends = next_starts - 2
    ends = ends - (characters[ends] == ord("\r"))
    if (characters[starts] != ord("{")).any() or (characters[ends] != ord("}")).any() or _may_have_nan_or_infinity(data):
        raise RowFallback("lines that are no objects")
    check_characters(data)


def _may_have_nan_or_infinity(data: bytes) -> bool:
    """Return whether the data may contain NaN or Infinity as a value. A fast substring search comes first, so the regex rarely runs."""
    return (b"NaN" in data or b"Inf" in data) and _NAN_OR_INFINITY.search(data) is not None


def _type_for_parsing(column: Column, kind: Any) -> Any:
    """Return the pyarrow type with which to parse a column. Dates are parsed as strings, and converted afterwards.

    Args:
        kind: the type that the rules expect, or None if no rule reads the column. It matters only for an untyped column.

    Raises:
        RowFallback: the type is Decimal, or no array can hold it.
    """
    kind = kind if column.type in UNTYPED else without_none(column.type)[0]
    if kind not in ARROW_TYPES or kind is Decimal:
        raise RowFallback("another type")
    return pa.string() if kind in (date, datetime) else ARROW_TYPES[kind]


def _convert_column(array: Array, column: Column, data: bytes) -> Array:
    """Check a column that pyarrow has parsed from `data`, and convert it from strings if it is declared to hold dates.

    Raises:
        RowFallback: a required value is missing, a date is invalid, or the row reader might get a different value.
    """
    kind, optional = without_none(column.type)
    if array.null_count and not optional:
        raise RowFallback("None where there must be a value")
    if kind is float:
        floats = as_numpy(pc.drop_null(array))
        if (np.signbit(floats) & (floats == 0)).any() and _MINUS_ZERO.search(data):
            raise RowFallback("-0, which the row reader parses as 0, but pyarrow as -0.0")
    if kind is datetime and array.null_count < len(array):
        # Try the vectorised parser first. It cannot handle nulls, so they are temporarily replaced by a real value.
        texts = pc.coalesce(array, pc.drop_null(array)[0])
        for rows, times in parse_datetimes(texts, ValueNotation()):
            if len(rows) == len(array):
                return pc.if_else(pc.is_valid(array), times, null_scalar(times.type)) if array.null_count else times
    if kind not in (date, datetime):
        return array
    # Let Python convert each distinct string once.
    texts = dictionary_encoded(array)
    try:
        return pc.take(holding(from_values(column.type)(texts.dictionary.to_pylist()), kind), texts.indices)
    except CONVERSION_ERRORS as error:
        raise RowFallback(str(error)) from None
