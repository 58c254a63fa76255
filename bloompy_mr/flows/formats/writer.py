"""Writes the rows of an output to a file. `stream_writer_of` returns the writer for a file name.

Reading the file with the same declaration must give the same rows again. So a writer rejects values that would come back changed.
"""

from __future__ import annotations

import bz2
import datetime
import gzip
import lzma
import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from decimal import Decimal
from itertools import batched, starmap
from operator import itemgetter
from pathlib import PurePosixPath
from typing import Any, BinaryIO

import msgspec
from attrs import evolve, frozen

from bloompy.base.json_values import to_json_value
from bloompy.schema import Column, PlainRow, Schema
from bloompy_mr.data.block_header_format import COLUMNS
from bloompy_mr.data.class_registry import FileClassRegistry
from bloompy_mr.errors import DataError, JobError
from bloompy_mr.flows.formats.csv_layout import name_key
from bloompy_mr.flows.formats.formula_escaping import check_no_formulas, with_formulas_escaped
from bloompy_mr.flows.formats.intermediate_rows import rows_in, write_rows
from bloompy_mr.flows.formats.object_warnings import object_class_in, warn_of_objects
from bloompy_mr.flows.formats.options import format_of
from bloompy_mr.flows.formats.type_conversion import CONVERSION_ERRORS, Parse, from_texts, from_values, without_none
from bloompy_mr.text.encodings import MARK

QUOTED_CHARACTERS = ('"', "\n", "\r", MARK)
"""A CSV field gets quotes if it contains the delimiter or one of these. A reader would drop a byte-order mark at the start of a line."""
_NEVER_FORMULAS = (int, float, Decimal, bool, datetime.date, datetime.datetime)
"""A column of one of these types needs no search for formulas, because `_format_column` has checked that its cells parse as that type."""
_BATCH_ROWS = 4096
_FOREIGN_SUFFIXES = {".xlsx", ".xls", ".ods", ".orc", ".avro", ".arrow", ".feather", ".pq", ".parq", ".sqlite", ".duckdb"}
_FOREIGN_SUFFIXES |= {".zip", ".tar", ".tgz", ".7z", ".gzip", ".zstd", ".lz4", ".snappy"}
"""These names promise a binary format, so such a file must not get plain lines."""


class FormatWriter(ABC):
    """Writes rows in one file format. Call `check` before the rows are computed, and then `write` or `write_records`."""

    def check(self, schema: Schema) -> None:  # noqa: B027  # Most formats accept any columns, so this is not abstract.
        """Raise JobError if the format cannot hold these columns."""

    @abstractmethod
    def write(self, out: BinaryIO, schema: Schema, rows: Iterable[PlainRow]) -> None:
        """Write a complete file with these rows.

        Raises:
            DataError: a value would change when the file is read again.
        """

    def write_records(self, out: BinaryIO, schema: Schema, blocks: Iterable[bytes]) -> None:
        """Write a complete file from the blocks of a `.rows` file. Drop the last column, a serial number that keeps equal records apart."""
        self.write(out, schema, (row[:-1] for block in blocks for row in rows_in(block)))


def stream_writer_of(path: str, escape_formulas: bool | None) -> FormatWriter:
    """Return the writer for any format but Parquet. The arguments and errors are those of `output_files.writer_of`."""
    writer = _WRITERS[format_of(path) or "lines"]
    if isinstance(writer, CsvWriter):
        writer = evolve(writer, escape_formulas=escape_formulas)
    suffix = PurePosixPath(path).suffix.lower()
    inner_suffix = PurePosixPath(PurePosixPath(path).stem).suffix.lower() if suffix in _COMPRESSORS else suffix
    if inner_suffix in _FOREIGN_SUFFIXES:
        raise JobError(f"bloompy cannot write {path}, because it has no format {inner_suffix}", hint="use .parquet, .csv, .jsonl or .txt")
    if suffix == ".zst":
        raise JobError(f"bloompy cannot write {path}, because it cannot compress with zstd", hint="use .gz, .bz2 or .xz, or no compression")
    return CompressedWriter(writer, suffix) if suffix in _COMPRESSORS else writer


@frozen
class CompressedWriter(FormatWriter):
    """Compresses the output of another writer.

    Attributes:
        inner: the writer of the format.
        compression_suffix: the suffix of the compression, such as ".gz".
    """

    inner: FormatWriter
    compression_suffix: str

    def check(self, schema: Schema) -> None:
        self.inner.check(schema)

    def write(self, out: BinaryIO, schema: Schema, rows: Iterable[PlainRow]) -> None:
        with _COMPRESSORS[self.compression_suffix](out) as compressed:
            self.inner.write(compressed, schema, rows)

    def write_records(self, out: BinaryIO, schema: Schema, blocks: Iterable[bytes]) -> None:
        with _COMPRESSORS[self.compression_suffix](out) as compressed:
            self.inner.write_records(compressed, schema, blocks)


_COMPRESSORS: dict[str, Callable[[BinaryIO], Any]] = {
    # The header gets no file name and the time 0, so that equal outputs are equal files.
    ".gz": lambda out: gzip.GzipFile("", "wb", 6, out, 0),
    ".bz2": lambda out: bz2.BZ2File(out, "wb"),
    ".xz": lambda out: lzma.LZMAFile(out, "wb"),  # noqa: SIM115  # `CompressedWriter` closes it
}


class RowsWriter(FormatWriter):
    """Writes bloompy's own `.rows` format, in which the steps of a flow pass rows to each other."""

    def write(self, out: BinaryIO, schema: Schema, rows: Iterable[PlainRow]) -> None:
        write_rows(out, rows, FileClassRegistry())


@frozen
class CsvWriter(FormatWriter):
    """Writes CSV or TSV, with a header.

    Attributes:
        escape_formulas: whether to put an apostrophe before each text that a spreadsheet would take for a formula.
            With None, such a text is an error.
    """

    delimiter: str
    escape_formulas: bool | None = None

    def write(self, out: BinaryIO, schema: Schema, rows: Iterable[PlainRow]) -> None:
        out.write(self._header(schema))
        self._write(out, schema, rows)

    def write_records(self, out: BinaryIO, schema: Schema, blocks: Iterable[bytes]) -> None:
        out.write(self._header(schema))
        for block in blocks:
            lines = self._by_columns(block, schema) if block.startswith(COLUMNS) else None
            if lines:
                out.write(lines)
            else:
                self._write(out, schema, (row[:-1] for row in rows_in(block)))

    def _by_columns(self, block: bytes, schema: Schema) -> bytes | None:
        """Format a columnar block without converting it to rows. Return None if the block has values that need the row writer."""
        from bloompy_mr.flows.columns.files.csv_writer import lines_of

        return lines_of(block, schema.columns, self.delimiter, self.escape_formulas)

    def _write(self, out: BinaryIO, schema: Schema, rows: Iterable[PlainRow]) -> None:
        """Write rows without a header."""
        for columns in columns_of(schema, rows):
            texts = [_format_column(column, values) for column, values in zip(schema.columns, columns, strict=True)]
            if self.escape_formulas is None:
                for column, cells, values in zip(schema.columns, texts, columns, strict=True):
                    if without_none(column.type)[0] not in _NEVER_FORMULAS:
                        check_no_formulas(column.name, cells, values)
            elif self.escape_formulas:
                texts = list(map(with_formulas_escaped, texts, columns, strict=True))
            _check_no_header(texts, schema.names)
            fields = map(self._fields, texts, columns, strict=True)
            lines = list(map(self.delimiter.join, zip(*fields, strict=True)))
            for row in _blank_rows(texts):
                lines[row] = self._line_in_quotes([cells[row] for cells in texts], [values[row] for values in columns])
            out.write(encoded("\n".join(lines) + "\n"))

    def _header(self, schema: Schema) -> bytes:
        return encoded(self.delimiter.join(self._fields(schema.names, schema.names)) + "\n")

    def _fields(self, texts: Sequence[str], values: Sequence[Any]) -> Sequence[str]:
        """Return the cells of a column, with quotes where they need them.

        An empty text gets quotes and None doesn't, which is how PostgreSQL, DuckDB and pyarrow tell them apart when they write CSV.
        """
        joined = "".join(texts)
        specials = [character for character in (self.delimiter, *QUOTED_CHARACTERS) if character in joined]
        if specials:
            has_special = re.compile(f"[{''.join(specials)}]").search
            texts = [_in_quotes(text) if has_special(text) else text for text in texts]
        if not all(texts):
            texts = [text or ("" if value is None else '""') for text, value in zip(texts, values, strict=True)]
        return texts

    def _line_in_quotes(self, texts: Sequence[str], values: Sequence[Any]) -> str:
        """Return the line of a row with quotes around all its texts. None gets quotes only if the line would otherwise have none."""
        is_all_none = all(value is None for value in values)
        return self.delimiter.join(
            _in_quotes(text) if value is not None or is_all_none else "" for text, value in zip(texts, values, strict=True)
        )


def _in_quotes(text: str) -> str:
    return '"' + text.replace('"', '""') + '"'


def _blank_rows(columns: Sequence[Sequence[str]]) -> list[int]:
    """Return the positions of the rows that a reader would skip as blank if they were written without quotes."""
    # This quick test settles most cases: every first field begins with a visible character.
    if min(columns[0]) >= "!":
        return []
    return [position for position, row in enumerate(zip(*columns, strict=True)) if not "".join(row).strip(" \t")]


def _check_no_header(columns: Sequence[Sequence[str]], names: Sequence[str]) -> None:
    """Raise DataError for a row that a reader would skip as a repeated header, whatever its quotes.

    A single column may contain its own name, as a list of words does, because a reader never skips that line silently.
    """
    keys = tuple(map(name_key, names))
    # This quick test settles most cases: some column doesn't contain its name anywhere.
    if len(keys) == 1 or not all(key in name_key("".join(cells)) for key, cells in zip(keys, columns, strict=True)):
        return
    for row in zip(*columns, strict=True):
        if tuple(map(name_key, row)) == keys:
            hint = "if it is the header of an input, leave it out in the rule; otherwise rename a column, or use .jsonl"
            raise DataError(f"the row {row!r:.200} would be taken for a repeated header when the file is read again", hint=hint)


class LinesWriter(FormatWriter):
    """Writes rows that have a single column as plain text, one value per line."""

    def check(self, schema: Schema) -> None:
        if schema.width > 1:
            hint = "use .csv, .tsv, .jsonl or .parquet instead"
            raise JobError(f"a file of plain lines has one column, but {schema} has {schema.width}", hint=hint)

    def write(self, out: BinaryIO, schema: Schema, rows: Iterable[PlainRow]) -> None:
        """Write one line for each row. Raises DataError for a value that would not be read back as the same single line."""
        self.check(schema)
        for (values,) in columns_of(schema, rows):
            texts = _format_column(schema.columns[0], values)
            for text in texts:
                if "\n" in text or text.endswith("\r") or text.startswith(MARK):
                    raise DataError(
                        f"{schema.columns[0].name} is {text!r:.200}, which is not a single line", hint="use .csv or .jsonl instead"
                    )
            out.write(encoded("".join([f"{text}\n" for text in texts])))


class JsonLinesWriter(FormatWriter):
    """Writes each row as a JSON object in a line of its own."""

    def write(self, out: BinaryIO, schema: Schema, rows: Iterable[PlainRow]) -> None:
        """Write one line for each row. Raises DataError for a value that JSON cannot give back unchanged."""
        # The Struct has the attributes "c0", "c1", and so on. `rename` gives them the names of the columns in the JSON.
        names = {f"c{i}": name for i, name in enumerate(schema.names)}
        record_class = msgspec.defstruct("Record", [(attribute, Any) for attribute in names], rename=names.get)
        for columns in columns_of(schema, rows):
            values = [_json_values(column, values) for column, values in zip(schema.columns, columns, strict=True)]
            try:
                out.write(_JSON.encode_lines(starmap(record_class, zip(*values, strict=True))))
            except UnicodeEncodeError as error:
                raise _surrogate_error(error) from None


_JSON = msgspec.json.Encoder()
_WRITERS: dict[str, FormatWriter] = {
    "csv": CsvWriter(","),
    "tsv": CsvWriter("\t"),
    "jsonl": JsonLinesWriter(),
    "rows": RowsWriter(),
    "lines": LinesWriter(),
}


# -- formatting values


def columns_of(schema: Schema, rows: Iterable[PlainRow], count: int = _BATCH_ROWS) -> Iterator[list[Sequence[Any]]]:
    """Cut rows into batches of `count`, and yield each batch as a list of columns. Warn once if objects lose their class."""
    has_warned = False
    for batch in batched(rows, count, strict=False):
        # `zip(*batch)` would create an iterator for each row, which makes garbage collection slow.
        columns: list[Sequence[Any]] = [list(map(itemgetter(i), batch)) for i in range(schema.width)]
        has_warned = has_warned or any(map(warn_of_objects, schema.columns, columns, strict=True))
        yield columns


def check_round_trip(column: Column, values: Sequence[Any], parser_for: Callable[[Any], Parse], written: Sequence[Any]) -> None:
    """Raise DataError unless parsing the `written` form of a column gives its original `values` again."""
    try:
        parse = parser_for(column.type)
        parse([])  # Some parsers look at their type only now.
    except (TypeError, NameError) as error:  # The type is a union of classes, for example, or an annotation names an unknown class.
        raise DataError(f"this format cannot be read again as {column}: {error}", hint="use .rows instead") from None
    try:
        read_back = parse(written)
    except CONVERSION_ERRORS:
        # Some field cannot be parsed at all. Parse the fields one by one, so that the error can name the value.
        read_back = []
        for field in written:
            try:
                read_back += parse([field])
            except CONVERSION_ERRORS:
                read_back.append(_UNREADABLE)
    if values == read_back:
        _check_hash(column, read_back)
        return
    for value, read_value in zip(values, read_back, strict=True):
        # NaN differs from itself, so the second test accepts a NaN that is read back as NaN.
        if value != read_value and (value == value or read_value == read_value):
            message = f"{column.name} is {value!r:.200}, which would change when the file is read again as {column}"
            hint = "declare the type that the values have, or use .rows, which keeps every value"
            raise DataError(message, hint=hint)


def _check_hash(column: Column, read_back: Sequence[Any]) -> None:
    """Raise DataError if the hash of an object needs its constructor, as with `cache_hash` of attrs. A reader skips the constructor."""
    try:
        if object_class_in(read_back):
            hash(tuple(read_back))
    except AttributeError as error:
        raise DataError(f"this format cannot be read again as {column}: {error}", hint="use .rows instead") from None


_UNREADABLE = object()
"""Stands for a written field that cannot be parsed. It equals no value."""


def _format_column(column: Column, values: Sequence[Any]) -> Sequence[str]:
    """Return the values of a column as strings for CSV or plain lines. None becomes "", and tuples and sets become JSON.

    Raises:
        DataError: a value contains NUL, or a value of a typed column would change when it is read again.
    """
    kinds = set(map(type, values))
    texts: Sequence[str] = values
    if kinds != {str}:
        # If all values have the same type, look up its formatter only once.
        formatter = _FORMATTERS.get(kinds.pop(), _format_value) if len(kinds) == 1 else _format_value
        try:
            texts = list(map(formatter, values))
        except TypeError as error:
            raise DataError(f"{column.name} has values that a text cannot represent: {error}", hint="use .rows instead") from None
    if "\0" in "".join(texts):
        raise DataError(f"{column.name} contains the character NUL, which is not text", hint="use .jsonl instead")
    # Untyped columns are not checked, and strings in a column of `str` need no check.
    if column.type not in (Any, object, str) or column.type is str and texts is not values:
        check_round_trip(column, values, from_texts, texts)
    return texts


def _format_value(value: Any) -> str:
    """Return a value as a string for CSV or plain lines. A value without a standard text form is written as JSON."""
    if type(value) in _FORMATTERS:
        return _FORMATTERS[type(value)](value)
    json_value = to_json_value(value)
    return json_value if isinstance(json_value, str) else _JSON.encode(json_value).decode()


_FORMATTERS: dict[type, Callable[[Any], str]] = {
    str: str,
    type(None): lambda value: "",
    bool: lambda value: "true" if value else "false",
    int: str,
    float: repr,
    Decimal: str,
    datetime.date: str,
    datetime.datetime: datetime.datetime.isoformat,
    datetime.time: datetime.time.isoformat,
}


def _json_values(column: Column, values: Sequence[Any]) -> Sequence[Any]:
    """Return the values of a column in a form that the JSON encoder accepts.

    Raises:
        DataError: JSON cannot represent a value, such as NaN, or a value of a typed column would change when it is read again.
    """
    if _EXACT_IN_JSON.issuperset(map(type, values)) and column.type in (Any, object, *_EXACT_IN_JSON):
        return values
    try:
        json_values = [to_json_value(value) for value in values]
        read_back = msgspec.json.decode(_JSON.encode(json_values))
    except CONVERSION_ERRORS as error:
        raise DataError(f"{column.name} has values that JSON cannot represent: {error}", hint="use .rows instead") from None
    if read_back != json_values:  # The encoder writes NaN and infinity as null.
        hint = "use .rows instead, or .csv or .parquet if the column holds only numbers"
        raise DataError(f"{column.name} is infinity or NaN in some rows, which JSON cannot represent", hint=hint)
    if column.type not in (Any, object):
        check_round_trip(column, values, from_values, read_back)
    return json_values


_EXACT_IN_JSON = frozenset({str, int, bool})
"""The types whose values JSON always gives back unchanged."""


def encoded(text: str) -> bytes:
    """Encode a string in UTF-8. Raises DataError if it contains a lone surrogate, which no file can hold."""
    try:
        return text.encode()
    except UnicodeEncodeError as error:
        raise _surrogate_error(error) from None


def _surrogate_error(error: UnicodeEncodeError) -> DataError:
    """Return the error for a string with a lone surrogate. Lone surrogates come from decoding with the wrong encoding."""
    excerpt = error.object[max(error.start - 20, 0) : error.end + 20]
    return DataError(f"cannot write half a character: {excerpt!r}", hint="decode the original text with the right encoding")
