"""Parses CSV and other delimited lines into columns with pyarrow.

The result must equal that of the *row reader*, which parses row by row with Python's `csv`. So the row reader gets any input that pyarrow
might read differently. A file is parsed in *pieces* of a few megabytes, and there are two ways to fall back:

- An *odd line* has the wrong number of fields, or a value that could not be parsed here. If a piece has only a few odd lines,
  the row reader parses just those, into an extra table.
- If most lines are odd, or the piece has anything else that pyarrow might misread, it is cut into parts. The row reader parses those
  parts that fail again.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from csv import QUOTE_NONE
from functools import cached_property
from typing import Any

import numpy as np
import pyarrow as pa
from attrs import define, field, frozen
from pyarrow import csv

from bloompy.schema import Column
from bloompy_mr.flows.columns.arrays.array_conversion import (
    ARROW_TYPES,
    Array,
    NumpyArray,
    RowFallback,
    as_numpy,
    concatenated,
    from_numpy,
    from_python,
    null_scalar,
    to_scalar,
)
from bloompy_mr.flows.columns.arrays.mixed_arrays import taken
from bloompy_mr.flows.columns.batches.tables import ColumnTable, table_of
from bloompy_mr.flows.columns.files.header_search import rows_with_names
from bloompy_mr.flows.columns.files.piece_cutting import smaller_pieces
from bloompy_mr.flows.columns.files.value_parsers import parse_column
from bloompy_mr.flows.columns.operators.string_methods import string_array_of
from bloompy_mr.flows.formats import arrow_compute as pc
from bloompy_mr.flows.formats.csv_layout import CsvLayout
from bloompy_mr.flows.formats.csv_non_records import may_have_non_records
from bloompy_mr.flows.formats.csv_quotes import has_escaped_quotes
from bloompy_mr.flows.formats.reader import Bad, Reader, RowBatch, RowShape
from bloompy_mr.flows.formats.text_pieces import ESCAPED, TextPiece, pieces, with_ends_checked
from bloompy_mr.flows.formats.type_conversion import TEXTUAL, without_none
from bloompy_mr.flows.formats.value_notation import ValueNotation
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.line_reader import LineChunk, line_number
from bloompy_mr.io.splits import Split
from bloompy_mr.text.encodings import MARK, UNICODE
from bloompy_mr.text.file_format_detection import TextFormat

PIECE_BYTES = 4 << 20
"""A file is parsed in pieces of about this size.

Larger pieces would each need fresh memory pages, and allocating those would cost a tenth of the CPU time.
"""
_MAX_ODD_TEXTS = 10
"""A parser remembers at most this many distinct non-numeric strings from numeric columns."""
_MAX_FAILURES = 3
"""After so many `failures`, a parser reads the numbers of all further pieces as strings at once."""
_INVALID_VALUE_MESSAGE = re.compile(r"invalid value '(.*)'", re.DOTALL)
"""Extracts the offending string from pyarrow's message about a failed conversion."""
_DEFAULT_DIALECT = {"quotechar": '"', "doublequote": True, "skipinitialspace": False, "escapechar": None, "quoting": 0, "strict": False}
"""The default options of Python's `csv`, with which pyarrow agrees."""
QUOTE = b'"'


def kind_of(column: Column) -> Any:
    """Return the Python type of a column's values, or None if no array can hold them. An untyped column holds strings."""
    kind, _ = without_none(column.type)
    if kind in TEXTUAL:
        return str
    return kind if kind in ARROW_TYPES else None


def kinds_in(shape: RowShape) -> Mapping[int, Any]:
    """Return the Python type of each column by position, including the extra columns `file` and `at` (a record's path and offset)."""
    return dict(enumerate([*map(kind_of, shape.columns), str, int]))


def tables_of(
    reader: Reader, files: TaskFileSystem, split: Split, parser_for: Callable[[Split], TextTableParser]
) -> Iterator[tuple[float, ColumnTable]]:
    """Yield the records of a split as tables of a few megabytes, each with the fraction of the split that has been read.

    Args:
        parser_for: returns the parser for one file of the split. A split can combine several small files.
    """
    total_bytes = max(sum(piece.length for piece in split.pieces), 1)
    bytes_done = 0
    for file_split in split.pieces:
        parser = parser_for(file_split)
        for whole in with_ends_checked(reader, pieces(files, file_split, PIECE_BYTES)):
            piece = whole.after(parser.layout.begin)  # This skips the header.
            if piece.chunk.data:
                for table in parser.tables(piece):
                    yield (bytes_done + piece.done * file_split.length) / total_bytes, table
        bytes_done += file_split.length


@frozen(slots=False, eq=False)
class _SelectedLines(TextPiece):
    """A piece whose lines are not adjacent in the file. The parser uses it to pass the odd lines to the row reader.

    Attributes:
        places: the byte offset of each line in the file.
    """

    places: list[int]

    def number(self, line: int) -> int:
        """Convert the index of a line in this piece to its line number in the file. Return 0 if the number is unknown."""
        return line_number(self.files, self.split, self.places[line]) or 0


@define
class TextTableParser:
    """Parses the pieces of one file into tables. Call `tables` for each piece.

    Attributes:
        shape: the declared columns of the data set, and how to convert them.
        layout: the CSV dialect of this file, and the position of each column in its records.
        rows: parses a piece with the row reader, which also counts its good and bad records.
        wanted: the types of the columns that the rules read, by position.
        bad: counts the good and the bad records. This class counts only the records that pyarrow has parsed, because `rows` counts the
            others.
        non_numeric: the non-numeric strings found so far in numeric columns. pyarrow is told to read them as nulls.
        failures: in how many pieces in succession `non_numeric` could not handle all invalid numbers. pyarrow then reads the numeric
            columns as strings, which is slower.
    """

    shape: RowShape
    layout: CsvLayout
    rows: Callable[[TextPiece], Iterable[RowBatch]]
    wanted: Mapping[int, Any]
    bad: Bad
    non_numeric: list[str] = field(factory=list)
    failures: int = 0

    def tables(self, piece: TextPiece) -> Iterator[ColumnTable]:
        """Yield the records of a piece as tables. If a table lacks a few odd lines, a second table with their rows follows."""
        try:
            table, odd_lines = self._parse_with_pyarrow(piece)
        except RowFallback:
            parts = smaller_pieces(piece)
            for part in parts:
                yield from self.tables(part)
            if not parts:
                yield self._parse_in_python(piece)
            return
        self.bad.good += table.count
        yield table
        if len(odd_lines):
            yield self._parse_in_python(_select_lines(piece, odd_lines), among=True)

    def _parse_in_python(self, piece: TextPiece, among: bool = False) -> ColumnTable:
        """Parse a piece with the row reader, and convert the rows into a table."""
        return table_of([row for batch in self.rows(piece) for row in batch.rows], self.wanted, among)

    @cached_property
    def _needed(self) -> dict[int, Column]:
        """The declared columns that must be parsed, by position."""
        return {i: self.shape.columns[i] for i in self.shape.needed(frozenset(self.wanted))}

    def _parse_with_pyarrow(self, piece: TextPiece) -> tuple[ColumnTable, NumpyArray]:
        """Parse a piece with pyarrow. Return a table without the odd lines, and the indices of the odd lines in the piece.

        Raises:
            RowFallback: the row reader must parse the whole piece.
        """
        data = piece.chunk.data if piece.chunk.data.endswith(b"\n") else piece.chunk.data + b"\n"
        _check_supported(data, piece.chunk.form, self.layout)
        if self._padded_null_marker and self._padded_null_marker.search(data):
            raise RowFallback("spaces around a number that means a missing value")
        table, skipped_lines = self._read(data)
        line_count = table.num_rows + len(skipped_lines)
        # The code below needs exactly one record for each line.
        if (QUOTE in data or self.layout.width == 1) and line_count != data.count(b"\n"):
            raise RowFallback("records of several lines, or empty ones")
        # The row reader decides about lines that have only separators. Here they would become rows, if all columns accept empty fields.
        if (
            self.shape.fits_blank
            and self.layout.width > 1
            and _may_be_blank(concatenated(table.column(0).chunks))
            and self._blank_line.search(data)
        ):
            raise RowFallback("lines of separators alone")

        columns = dict[int, Array]()
        is_good_row = np.ones(table.num_rows, bool)
        if self.layout.width == 1 and not self.layout.keeps_empty and _may_be_blank(concatenated(table.column(0).chunks)):
            # pyarrow makes a row of an empty line, but the row reader skips or refuses it.
            first_bytes = np.delete(np.frombuffer(data, np.uint8)[line_starts(data)], skipped_lines)
            is_good_row &= ~np.isin(first_bytes, list(b"\r\n"))
        if self.layout.fits_header:
            is_good_row[self._possible_headers(table, piece)] = False
        for i, column in self._needed.items():
            if kind_of(column) is None:
                raise RowFallback("a column that only the row reader can check")
            position = self.layout.positions[i]
            # If the file lacks an optional column, all its fields count as empty.
            fields = pa.repeat(to_scalar(""), table.num_rows) if position is None else concatenated(table.column(f"{position}").chunks)
            if (kind := kind_of(column)) is not str and fields.type == pa.string():
                columns[i], is_parsed = parse_column(fields, column, kind, self._missing, self._notation)
            else:
                columns[i], is_parsed = _convert_column(fields, column, self._missing)
            is_good_row &= is_parsed

        good_lines = np.arange(line_count)
        if skipped_lines or not is_good_row.all():
            good_rows = np.flatnonzero(is_good_row)
            columns = {i: taken(array, good_rows) for i, array in columns.items()}
            # The table has no rows for the skipped lines. So delete those lines first; element `i` is then the line of row `i`.
            good_lines = np.delete(good_lines, skipped_lines)[good_rows]
        has_odd_lines = len(good_lines) < line_count
        odd_lines = np.setdiff1d(np.arange(line_count), good_lines, assume_unique=True) if has_odd_lines else good_lines[:0]
        if len(odd_lines) > len(good_lines):
            raise RowFallback("too many odd lines to be read apart")
        return ColumnTable(columns | self._origin_columns(piece, good_lines), len(good_lines)), odd_lines

    def _possible_headers(self, table: Any, piece: TextPiece) -> NumpyArray:
        """Return the numbers of the rows that may be repeated headers. Raises `RowFallback` if only the row reader can find them."""
        for column in table.columns:
            if column.type == pa.string():  # Whatever the order of its names, a header has one of them in this column.
                return rows_with_names(concatenated(column.chunks), self.layout.name_keys)
        if may_have_non_records(piece.text, self.layout):
            raise RowFallback("a header among the records")
        return np.arange(0)

    def _origin_columns(self, piece: TextPiece, lines: NumpyArray) -> dict[int, Array]:
        """Return the extra columns `file` (the path) and `at` (the byte offset) for the given lines.

        The result maps the position of each column to its array. It omits a column that no rule reads.
        """
        file_position = len(self.shape.columns)
        columns = dict[int, Array]()
        if file_position in self.wanted:
            path = from_python([self.shape.name(piece.split.path)])
            columns[file_position] = pa.DictionaryArray.from_arrays(from_numpy(np.zeros(len(lines), np.int32)), path)
        if file_position + 1 in self.wanted:
            columns[file_position + 1] = from_numpy(piece.chunk.start + line_starts(piece.chunk.data)[lines])
        return columns

    @cached_property
    def _blank_line(self) -> re.Pattern[bytes]:
        """A pattern that finds a line with nothing but delimiters, quotes, spaces and tabs, unless it is certainly a record."""
        delimiter = re.escape(self.layout.dialect["delimiter"].encode())
        not_a_record = rb"(?!%b\r?\n)" % (delimiter * (self.layout.width - 1)) if self.layout.keeps_empty else b""
        return re.compile(rb"(?:\A|\n)%b[%b\" \t]*\r?\n" % (not_a_record, delimiter))

    @cached_property
    def _notation(self) -> ValueNotation:
        """How the file writes missing values, numbers and dates."""
        return self.shape.spelling or ValueNotation()

    @cached_property
    def _missing(self) -> Array:
        """The strings that mean a missing value."""
        return from_python(["", *self._notation.null])

    @cached_property
    def _padded_null_marker(self) -> re.Pattern[bytes] | None:
        """A pattern that finds a numeric null marker, such as -999, next to a space or tab.

        It is None if the file has no numeric null markers.

        pyarrow would read such a padded field as a number, but the row reader strips it, and reads None.
        """
        markers = b"|".join(re.escape(text.encode()) for text in self._notation.null if re.search(r"\d", text))
        return re.compile(rb"[ \t](?:%b)|(?:%b)[ \t]" % (markers, markers)) if markers else None

    def _read(self, data: bytes) -> tuple[Any, list[int]]:
        """Parse CSV data with pyarrow. Return pyarrow's table, and the indices of the lines with the wrong number of fields.

        Numeric columns are parsed as numbers if possible. All other columns stay strings.
        """
        numeric_columns = {i: (column, kind) for i, column in self._needed.items() if (kind := kind_of(column)) in (int, float)}
        numeric_types = {f"{self.layout.positions[i]}": ARROW_TYPES[kind] for i, (_, kind) in numeric_columns.items()}
        if self.failures < _MAX_FAILURES and not (pa.int64() in numeric_types.values() and _may_have_hexadecimal(data)):
            has_optional = any(without_none(column.type)[1] for column, _ in numeric_columns.values())
            # pyarrow stops at the first string that is not a number. Add that string to `non_numeric`, and try again:
            # pyarrow then reads it as a null, and the null marks its line as odd.
            while len(self.non_numeric) < _MAX_ODD_TEXTS:
                try:
                    result = self._read_as(data, numeric_types)
                except pa.ArrowInvalid as error:
                    match = _INVALID_VALUE_MESSAGE.search(str(error))
                    # Give up if a column is optional, because a null for an invalid string would look like a missing value.
                    if match is None or match[1] in self.non_numeric or has_optional:
                        break
                    self.non_numeric.append(match[1])
                else:
                    self.failures = 0
                    return result
            self.failures += 1
        return self._read_as(data, {})

    def _read_as(self, data: bytes, types: Mapping[str, Any]) -> tuple[Any, list[int]]:
        """Run pyarrow's CSV parser. Return its table, and the indices of the lines that it skipped because of a wrong number of fields.

        Each column is named after its position in the file: "0", "1", and so on. Columns that are not in `types` stay strings.
        """
        skipped = list[int]()
        names = [f"{i}" for i in range(self.layout.width)]

        def skip(row: Any) -> str:
            skipped.append(row.number - 1)  # pyarrow counts lines from 1.
            return "skip"

        wanted = [f"{position}" for i in self._needed if (position := self.layout.positions[i]) is not None]
        table = csv.read_csv(
            pa.BufferReader(data),
            csv.ReadOptions(column_names=names, use_threads=False, block_size=len(data) + 1),
            csv.ParseOptions(
                delimiter=self.layout.dialect["delimiter"],
                quote_char=self.layout.dialect.get("quoting") != QUOTE_NONE and '"',
                ignore_empty_lines=False,
                invalid_row_handler=skip,
            ),
            csv.ConvertOptions(
                include_columns=wanted or names[:1],  # An empty list would make pyarrow convert all columns.
                column_types={**dict.fromkeys(names, pa.string()), **types},
                null_values=[*self._missing.to_pylist(), *self.non_numeric],
                decimal_point=self._notation.decimal,
                strings_can_be_null=False,
                check_utf8=False,  # `check_characters` has checked that already.
            ),
        )
        return table, skipped


def _may_have_hexadecimal(data: bytes) -> bool:
    """Return whether the data may contain a number such as `0x1F`, which pyarrow accepts as an integer, but the row reader does not.

    We first search for the letter x alone, because that search is fast, and most data has no x.
    """
    # Compare the pairs of bytes at even and at odd offsets. Python's search for two characters takes twenty times as long.
    pairs = [np.frombuffer(data, "<u2", (len(data) - start) // 2, start) for start in (0, 1)]
    return any((some == ord("0") + (letter << 8)).any() for letter in b"xX" if letter in data for some in pairs)


def _check_supported(data: bytes, form: TextFormat, layout: CsvLayout) -> None:
    """Raise `RowFallback` if pyarrow might read the data differently from Python's `csv`."""
    # pyarrow supports any delimiter, and `QUOTE_NONE`. All other options must have their default values.
    changed_options = {name: value for name, value in layout.dialect.items() if value != _DEFAULT_DIALECT.get(name)}
    if (
        changed_options.keys() - {"quoting"} != {"delimiter"}
        or changed_options.get("quoting", QUOTE_NONE) != QUOTE_NONE
        or form.encoding != UNICODE
        or form.errors not in ("strict", ESCAPED)
    ):
        raise RowFallback("another dialect or encoding")
    # Leave NUL to the row reader, and also a CR without an LF, which pyarrow would take for the end of a line.
    if b"\0" in data or b"\r" in data and data.count(b"\r") != data.count(b"\r\n"):
        raise RowFallback("ends of lines within a line")
    check_characters(data)
    if b"\\" in data and has_escaped_quotes(data.decode(errors="replace"), layout.dialect):
        raise RowFallback("a backslash before a quote")
    if QUOTE in data and "quoting" not in changed_options and _may_have_text_after_quote(data, layout.dialect["delimiter"]):
        raise RowFallback("text after a closing quote")


def _may_have_text_after_quote(data: bytes, delimiter: str) -> bool:
    """Return whether a field goes on after its closing quote. pyarrow would silently drop the quotes of such a field."""
    # Count the quotes: in usual data, the first one opens a field, the second one closes it, and so on. A doubled quote does both.
    characters = np.frombuffer(data, np.uint8)
    quotes = np.flatnonzero(characters == ord(QUOTE))
    is_boundary = np.zeros(256, bool)
    is_boundary[list(f'{delimiter}"\r\n'.encode())] = True
    # The data ends with a line break, so index -1 stands for the start of the first line.
    if is_boundary[characters[quotes[::2] - 1]].all() and is_boundary[characters[quotes[1::2] + 1]].all():
        return False
    # A mark for inches upsets the count. The regex follows the fields, but is slower.
    mark = rf"\x{{{ord(delimiter):x}}}"
    quoted = r'"(?:[^"\n]|"")*"'
    pattern = rf'(?m)^(?:(?:{quoted}|[^"{mark}\n][^{mark}\n]*)?{mark})*{quoted}[^"{mark}\r\n]'
    return bool(pc.match_substring_regex(string_array_of(data), pattern)[0].as_py())


def check_characters(data: bytes) -> None:
    """Raise `RowFallback` if the data is not valid UTF-8, or contains a byte-order mark."""
    if data.isascii():
        return
    # pyarrow checks the bytes without building a text. The search for one byte is much faster than that for the whole mark.
    text = pa.Array.from_buffers(pa.large_string(), 1, [None, pa.py_buffer(np.array([0, len(data)], np.int64)), pa.py_buffer(data)])
    try:
        text.validate(full=True)
    except pa.ArrowInvalid:
        raise RowFallback("bytes that are no characters") from None
    if (mark := MARK.encode())[0] in data and mark in data:
        raise RowFallback("a byte-order mark")


def _may_be_blank(column: Array) -> bool:
    """Return whether a column has a value that is empty, or begins with a space, tab or quote.

    If the first column has no such value, no line can be blank. So for most pieces the caller can skip the search for blank lines, which
    takes longer than parsing the piece.
    """
    if column.type != pa.string() or not len(column):
        return bool(column.null_count)
    _, offset_buffer, data = column.buffers()
    offsets = np.frombuffer(offset_buffer, np.int32, len(column) + 1, column.offset * 4)
    if (offsets[1:] == offsets[:-1]).any():
        return True
    first_characters = np.frombuffer(data, np.uint8).take(offsets[:-1]).tobytes()
    return any(character in first_characters for character in b' \t"')


def _convert_column(fields: Array, column: Column, missing: Array) -> tuple[Array, Any]:
    """Convert the fields that pyarrow has read to the final values of a string, integer or float column.

    Return the values and a mask. The mask is True where the row reader would give the same value. If that holds for all values, the mask
    may be a single True.

    Args:
        missing: the strings that mean None, if the column allows None.
    """
    kind = kind_of(column)
    _, optional = without_none(column.type)
    if kind is str:
        return _with_nulls(fields, missing) if optional else fields, True
    is_good: Any = True
    if fields.null_count and not optional:
        is_good = as_numpy(pc.is_valid(fields)).view(bool)
    if kind is float:
        # Leave NaN and infinity to the row reader, because pyarrow also accepts forms that Python rejects, such as `nan(1)`.
        is_finite_or_null = pc.or_kleene(pc.is_null(fields), pc.is_finite(fields))
        if not pc.all_(is_finite_or_null).as_py():
            is_good = is_good & as_numpy(is_finite_or_null).view(bool)
    return fields, is_good


def _with_nulls(texts: Array, missing: Array) -> Array:
    """Replace the missing strings by nulls. The first of `missing` is the empty string."""
    if len(missing) > 1 or texts.offset or not len(texts):
        return pc.if_else(pc.is_in(texts, missing), null_scalar(pa.string()), texts)
    # The lengths alone show which strings are empty, so no text is hashed or copied.
    _, offsets, data = texts.buffers()
    is_present = np.diff(np.frombuffer(offsets, np.int32, len(texts) + 1)) > 0
    return pa.Array.from_buffers(pa.string(), len(texts), [pa.py_buffer(np.packbits(is_present, bitorder="little")), offsets, data])


def _select_lines(piece: TextPiece, indices: NumpyArray) -> _SelectedLines:
    """Return a piece with only the lines at the given indices."""
    data = piece.chunk.data
    chunk = piece.chunk
    boundaries = np.append(line_starts(data), len(data))
    starts = boundaries[indices].tolist()
    ends = boundaries[indices + 1].tolist()
    selected = b"".join([data[start:end] for start, end in zip(starts, ends, strict=True)])
    file_offsets = [chunk.start + start for start in starts]
    return _SelectedLines(piece.files, piece.split, LineChunk(chunk.start, selected, chunk.form), piece.done, file_offsets)


def line_starts(data: bytes) -> NumpyArray:
    """Return the offset in `data` at which each line begins."""
    ends = np.flatnonzero(np.frombuffer(data, np.uint8) == ord("\n")) + 1
    return np.concatenate([[0], ends[:-1] if data.endswith(b"\n") else ends])
