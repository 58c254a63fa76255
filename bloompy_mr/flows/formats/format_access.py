"""Cuts the files of a data set into splits, looks at their columns, and builds their reader, in the way of their format."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from contextlib import suppress

from attrs import evolve, frozen
from msgspec.structs import replace

from bloompy.base.os_compat.paths import with_slashes
from bloompy.schema import Column
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_layout import DELIMITERS, identifier
from bloompy_mr.flows.formats.csv_reader import CsvReader
from bloompy_mr.flows.formats.intermediate_rows import IntermediateReader
from bloompy_mr.flows.formats.jsonl import JsonLinesReader, field_names_of, first_field_names
from bloompy_mr.flows.formats.options import PACKINGS, FileOptions
from bloompy_mr.flows.formats.partition_folders import TableFile
from bloompy_mr.flows.formats.partitioned_reader import StoredColumns
from bloompy_mr.flows.formats.reader import Bad, Reader, RowShape
from bloompy_mr.flows.formats.text_pieces import ESCAPED, LineReader, pieces
from bloompy_mr.flows.formats.type_conversion import fits_blank, witness_column
from bloompy_mr.io.file_systems import FS_SCHEME, TaskFileSystem
from bloompy_mr.io.line_reader import END, opened
from bloompy_mr.io.splits import PlacedSplit, Split, cut_files, examined_files
from bloompy_mr.text.compression import compression_of
from bloompy_mr.text.encodings import Encoding, parse_encoding
from bloompy_mr.text.file_format_detection import HEAD_BYTES, TextFormat
from bloompy_mr.text.input_warnings import InputWarnings

TEXT_FORMATS = ("csv", "tsv", "lines")
"""The formats in which every value is a string."""


@frozen
class FormatAccess:
    """Opens the files of one data set.

    Attributes:
        path: the file, directory or glob that the user has given.
        columns: the declared columns, without `file` and `at`.
        split_bytes, slots: as for `find_files`.
    """

    files: TaskFileSystem
    path: str
    format: str
    options: FileOptions
    columns: Sequence[Column]
    split_bytes: int
    slots: int

    def splits(self, table: Sequence[TableFile]) -> list[PlacedSplit]:
        """Cut files into splits, each a piece of one file. An empty file may get none."""
        if self.format == "parquet":
            from bloompy_mr.flows.formats.parquet import row_groups

            return list(row_groups(self.files, {file.path: self._expected_in(file) for file in table}, self.split_bytes))
        if self.format == "rows":
            return [_whole_file(self.files, file.path) for file in table]
        return self._text_splits([file.path for file in table])

    def shape(self, columns: Sequence[Column]) -> RowShape:
        """Return the description of rows with these columns."""
        is_text = self.format in TEXT_FORMATS
        return RowShape(
            tuple(columns),
            skips=self.options.bad > 0,
            below="" if self.path.startswith(FS_SCHEME) or os.path.isabs(self.path) else f"{with_slashes(os.getcwd())}/",
            witness=witness_column(columns) if is_text else None,
            spelling=self.options.spelling if is_text else None,
        )

    def reader(self, columns: Sequence[Column], first: Split | None) -> Reader:
        """Return the reader for files that hold these columns. `first` is the first split of these files, if they have any."""
        shape = self.shape(columns)
        match self.format:
            case "parquet":
                from bloompy_mr.flows.formats.parquet import ParquetReader

                return ParquetReader(shape)
            case "rows":
                return IntermediateReader(shape)
            case "jsonl":
                names = field_names_of(self.path, self.files, first, shape) if first else tuple(column.name for column in columns)
                return JsonLinesReader(shape, names)
            case "lines":
                return LineReader(shape)
        return self._csv_reader(columns)

    def stored_columns(self, file: TableFile, first: Split) -> StoredColumns:
        """Return how to read the columns outside a file's partition. `first` is the first split of the file."""
        width = len(self.columns)
        positions = [i for i in range(width) if i not in file.partition]
        columns = [self.columns[i] for i in positions] or self._columns_for_counting(first)
        place = {width: len(columns), width + 1: len(columns) + 1}  # the columns `file` and `at`
        reader = self.reader(columns, first)
        if file.partition and isinstance(reader, CsvReader) and reader.keeps_empty is None:
            # The folders give values even to a record whose own fields are all empty.
            reader = evolve(reader, keeps_empty=all(map(fits_blank, columns)))
        return StoredColumns(reader, {i: stored for stored, i in enumerate(positions)} | place)

    @property
    def has_headers(self) -> bool:
        """Whether each file names all its columns."""
        return self.format == "parquet" or (self.format in ("csv", "tsv") and self.options.header)

    def names(self, file: TableFile, first: Split) -> Sequence[str]:
        """Return the names of the columns in a file with a header, or in the first objects of JSON lines."""
        if self.format == "parquet":
            from bloompy_mr.flows.formats.parquet import ParquetReader

            return ParquetReader(self.shape(())).names(self.files, first)
        if self.format == "jsonl":
            piece = next(pieces(self.files, first), None)
            return first_field_names(piece, self.columns) if piece else []
        reader = self._csv_reader(self._expected_in(file))
        if len(file.partition) < len(self.columns):
            return reader.names(self.files, first)
        with suppress(InputError):  # The reader recognises a header by a declared column, and this file need not have any.
            return reader.names(self.files, first)
        return reader.first_fields(self.files, first)

    def names_later(self, first: Split, name: str) -> bool:
        """Return whether a file of JSON lines has a field with exactly this name anywhere. The search ends at the first one."""
        keys = {json.dumps(name), json.dumps(name, ensure_ascii=False)}
        return self.format == "jsonl" and any(key in piece.text for piece in pieces(self.files, replace(first, length=END)) for key in keys)

    def own_columns(self, file: TableFile, first: Split) -> set[int]:
        """Return the positions of the columns in a file's partition that the file also holds itself."""
        if not file.partition:
            return set()
        if self.has_headers or self.format == "jsonl":
            with suppress(InputError):  # The reader reports a wrong header, unless the file turns out to be empty.
                names = set(map(identifier, self.names(file, first)))
                return {i for i in file.partition if identifier(self.columns[i].name) in names}
            return set()
        # Without names, only the number of fields shows whether the file has all columns.
        return set(file.partition) if self._width(first) >= len(self.columns) else set()

    def shows_columns(self, file: TableFile, first: Split) -> bool:
        """Return whether a file has a header or a record, from which `own_columns` can tell anything."""
        if self.has_headers or self.format == "jsonl":
            with suppress(InputError):
                return bool(self.names(file, first))
            return False
        return self._width(first) > 0

    def _width(self, first: Split) -> int:
        """Return the number of fields in the first record of a file that does not name its columns."""
        if self.format == "lines":
            return 1
        if self.format == "rows":
            batches = IntermediateReader().read_piece(self.files, first, frozenset(), Bad())
            return next((len(row) for batch in batches for row in batch.rows), 0)
        # As in the reader, a delimiter that gives the declared number of fields comes first. Other delimiters may be part of a text.
        widths = [len(evolve(self._csv_reader(()), delimiters=(delimiter,)).first_fields(self.files, first)) for delimiter in DELIMITERS]
        return len(self.columns) if len(self.columns) in widths else min(widths)

    def _expected_in(self, file: TableFile) -> list[Column]:
        """Return the declared columns, of which those in the file's partition are optional."""
        return [Column(column.name, str | None) if i in file.partition else column for i, column in enumerate(self.columns)]

    def _columns_for_counting(self, first: Split) -> list[Column]:
        """Return the columns that a reader needs to find the records, if the folders give all declared columns."""
        if self.format in ("csv", "tsv"):
            names = [name.strip() for name in self._csv_reader(()).first_fields(self.files, first)]
            if usable_names := [name for name in names if names.count(name) == 1 or not self.options.header]:
                return [Column(name, str | None) for name in usable_names]
        return [Column(self.columns[0].name, str | None)]

    def _csv_reader(self, columns: Sequence[Column]) -> CsvReader:
        """Return the reader for CSV or TSV. TSV differs only in trying the tab first."""
        delimiters = DELIMITERS if self.format == "csv" else ("\t", *(delimiter for delimiter in DELIMITERS if delimiter != "\t"))
        options = self.options
        shape = self.shape(columns)
        return CsvReader(shape, dict(options.dialect), delimiters, options.header, options.multiline, keeps_empty=options.empty_records)

    def _text_splits(self, paths: Sequence[str]) -> list[PlacedSplit]:
        """Cut text files into splits. Each split carries the settings for decoding its file."""
        options = self.options

        def cut(errors: str) -> list[PlacedSplit]:
            encoding = evolve(parse_encoding(options.encoding), errors=errors) if options.encoding else Encoding(errors=errors)
            warnings = InputWarnings()
            examined = list(examined_files(self.files, paths, options.multiline, encoding, warnings))
            warnings.log()
            return cut_files(examined, self.slots, self.split_bytes)

        if not options.bad or options.errors != "strict":
            return cut(options.errors)
        try:
            splits = cut("strict")
        except InputError:
            # The error may come from invalid bytes at the start of a file. Bad records are allowed, so do not reject the whole file.
            splits = cut("replace")
        return [_escaping(placed) for placed in splits]


def _escaping(placed: PlacedSplit) -> PlacedSplit:
    """Return the same split, set to escape invalid bytes instead of failing. Only the records that contain invalid bytes are then bad."""
    form = replace(placed.split.form, errors=ESCAPED)
    return PlacedSplit(replace(placed.split, form=form), placed.hosts)


def _whole_file(files: TaskFileSystem, path: str) -> PlacedSplit:
    """Return a file as one split."""
    blocks = files.blocks(path)
    split = Split(path, 0, sum(block.length for block in blocks), TextFormat(_compression_of(files, path)))
    return PlacedSplit(split, blocks[0].hosts if blocks else ())


def _compression_of(files: TaskFileSystem, path: str) -> str:
    """Detect the compression of a file from its first bytes. Return "" unless the file's name has a suffix such as ".gz"."""
    if not path.lower().endswith(PACKINGS):
        return ""
    with opened(files, path) as source:
        return compression_of(source.read(HEAD_BYTES))
