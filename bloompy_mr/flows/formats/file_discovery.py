"""Finds the files of a data set, chooses the reader for their format, and cuts the files into splits. Begin with `find_files`."""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from functools import partial
from itertools import islice

from attrs import evolve, frozen
from msgspec.structs import replace

from bloompy.base.human_readable_text import closest
from bloompy.schema import Column
from bloompy_mr.credentials import FsSecret
from bloompy_mr.errors import InputError, JobError
from bloompy_mr.flows.formats.csv_layout import DELIMITERS, column_positions
from bloompy_mr.flows.formats.csv_reader import CsvReader
from bloompy_mr.flows.formats.intermediate_rows import IntermediateReader
from bloompy_mr.flows.formats.jsonl import JsonLinesReader, field_names_of
from bloompy_mr.flows.formats.options import PACKINGS, FileOptions, format_of
from bloompy_mr.flows.formats.reader import Reader, RowShape
from bloompy_mr.flows.formats.text_pieces import ESCAPED, LineReader
from bloompy_mr.flows.formats.type_conversion import unreadable_type, without_none, witness_column
from bloompy_mr.flows.formats.value_notation import ValueNotation
from bloompy_mr.io.file_systems import FS_SCHEME, TaskFileSystem, files_of
from bloompy_mr.io.line_reader import opened
from bloompy_mr.io.splits import PlacedSplit, Split, combine_small_splits, splits_of
from bloompy_mr.text.compression import compression_of
from bloompy_mr.text.file_format_detection import HEAD_BYTES, TextFormat
from bloompy_mr.text.input_warnings import LOG

_MAX_HEADERS_CHECKED = 20
"""At most this many files are searched for an optional column. Usually the search ends at the first file, which has all columns."""
_TEXT_FORMATS = ("csv", "tsv", "lines")
"""The formats in which every value is a string."""
_SPREADSHEET_SUFFIXES = (".xlsx", ".xls", ".ods", ".numbers")


@frozen
class DataSetFiles:
    """The files of a data set, as splits for map tasks, together with their reader."""

    reader: Reader
    splits: tuple[PlacedSplit, ...]

    @property
    def size(self) -> int:
        """The total size of the files in bytes, as stored: compressed files count with their compressed size."""
        return sum(piece.length for placed in self.splits for piece in placed.split.pieces)

    @property
    def packed(self) -> bool:
        """Whether any of the files is compressed, so that its data is larger than `size` suggests."""
        return self.reader.packed or any(piece.form.packing for placed in self.splits for piece in placed.split.pieces)

    @property
    def has_only_texts(self) -> bool:
        """Whether a column without a declared type holds texts."""
        return isinstance(self.reader, CsvReader | LineReader)

    def for_columns(self, read: frozenset[int]) -> DataSetFiles:
        """Return the same files, for a flow whose rules read only the columns at these positions."""
        if not isinstance(self.reader, CsvReader):
            return self
        return evolve(self, reader=evolve(self.reader, unread=frozenset(range(len(self.reader.shape.columns))) - read))

    def for_slots(self, slots: int) -> DataSetFiles:
        """Return the same files, combined into fewer and longer splits for `slots` tasks that run at once.

        Fewer tasks shuffle less data, because each task sends one partial aggregate for each group that it finds, however many rows the
        group has.
        """
        task_count = slots * _TASKS_PER_SLOT
        # `-(-a // b)` divides and rounds up.
        max_bytes = min(-(-self.size // task_count), _MAX_COMBINED_BYTES)
        max_pieces = -(-len(self.splits) // task_count)
        return evolve(self, splits=tuple(combine_small_splits(self.splits, max_bytes, max_pieces)))


_TASKS_PER_SLOT = 2
_MAX_COMBINED_BYTES = 128 << 20
"""Small splits are combined only up to about this size."""


def find_files(
    path: str, options: FileOptions, columns: Sequence[Column], secret: FsSecret, split_bytes: int, slots: int = 0
) -> DataSetFiles:
    """Find the files at a path, and return their reader and their splits.

    Args:
        path: a file, directory or glob.
        options: the keyword arguments of the data set's declaration.
        columns: the declared columns of the data set, without `file` and `at`.
        secret: the secret for access to bloompy file systems.
        split_bytes: the approximate maximum size of a split.
        slots: how many tasks can run at once, or 0 if unknown. Text files are cut so that all slots have work.

    Raises:
        JobError: the path matches no file, or a file cannot be read as declared.
    """
    if path.lower().endswith(_SPREADSHEET_SUFFIXES):
        hint = "save the sheet as CSV; if you can choose, as CSV UTF-8"
        raise InputError(f"{path} is a spreadsheet, not a text file", hint=hint)
    file_format = options.format or format_of(path) or _common_format(path, secret)
    _check_options(path, file_format, options, columns)
    if file_format != "rows" and (problem := unreadable_type(columns)):  # The declaration has named a .rows file in its place.
        raise InputError(f"{path} cannot have {problem}", hint="declare a single type, or use a .rows file")
    base_directory = "" if path.startswith((FS_SCHEME, "/")) else f"{os.getcwd()}/"
    is_text = file_format in _TEXT_FORMATS
    shape = RowShape(
        tuple(columns),
        skips=options.bad > 0,
        below=base_directory,
        witness=witness_column(columns) if is_text else None,
        spelling=options.spelling if is_text else None,
    )
    if file_format == "parquet":
        from bloompy_mr.flows.formats.parquet import ParquetReader, row_groups

        parquet = ParquetReader(shape)
        parquet_splits = tuple(row_groups(path, columns, secret, split_bytes))
        _check_optional_columns(
            path, columns, (parquet.names(files_of(path, secret), split) for split in _files_last_first(parquet_splits))
        )
        return DataSetFiles(parquet, parquet_splits)
    if file_format == "rows":
        return DataSetFiles(IntermediateReader(shape), tuple(_whole_files(path, secret)))
    splits = tuple(_text_splits(path, options, secret, split_bytes, slots))
    if file_format == "jsonl":
        names = field_names_of(path, files_of(path, secret), splits[0].split, shape) if splits else tuple(column.name for column in columns)
        return DataSetFiles(JsonLinesReader(shape, names), splits)
    reader = _text_reader(file_format, shape, options)
    if isinstance(reader, CsvReader) and reader.header:
        _check_optional_columns(path, columns, (reader.names(files_of(path, secret), split) for split in _files_last_first(splits)))
    return DataSetFiles(reader, splits)


def _check_optional_columns(path: str, columns: Sequence[Column], headers: Iterable[Sequence[str]]) -> None:
    """Warn about each optional column that is missing from all files. Only the first `_MAX_HEADERS_CHECKED` headers are checked.

    Args:
        columns: the declared columns of the data set.
        headers: the column names of each file.

    Raises:
        InputError: the files have an undeclared column with a very similar name, so the declared name is probably a typo.
    """
    absent = [column for column in columns if without_none(column.type)[1]]
    undeclared_names = dict[str, None]()
    if not absent:
        return
    for names in islice(headers, _MAX_HEADERS_CHECKED):
        positions = column_positions(names, columns)
        absent = [column for column in absent if positions[columns.index(column)] is None]
        if not absent:
            return
        undeclared_names |= {name: None for i, name in enumerate(names) if i not in positions}
    for column in absent:
        if close := closest(column.name, undeclared_names):
            hint = f"did you mean {close!r}? If only newer files have {column.name!r}, read at least one of them, too"
            raise InputError(f"{path} has no column {column.name!r}", hint=hint)
        LOG.warning("%s has no column %r: it is None in all rows", path, column.name)


def _files_last_first(splits: Sequence[PlacedSplit]) -> Iterable[Split]:
    """Return one piece of each file, in reverse order. The newest files are most likely to have all columns, and often sort last."""
    return {piece.path: piece for placed in splits for piece in placed.split.pieces}.values().__reversed__()


def _common_format(path: str, secret: FsSecret) -> str:
    """Return the format of the files in a directory or glob. Raises InputError if they have several formats."""
    first_file_by_format: dict[str, str] = {}
    for file in files_of(path, secret).expand(path):
        first_file_by_format.setdefault(format_of(file) or "lines", file)
    if len(first_file_by_format) > 1:
        (format_a, file_a), (format_b, file_b), *_ = first_file_by_format.items()
        hint = 'select one format with a glob, such as "logs/*.csv"; if all files are CSV, write format="csv"'
        raise InputError(f"{path} has files of several formats: {file_a} ({format_a}), {file_b} ({format_b})", hint=hint)
    return next(iter(first_file_by_format))


def _check_options(path: str, file_format: str, options: FileOptions, columns: Sequence[Column]) -> None:
    """Raise JobError if the declaration has columns or options that the format does not support."""
    if file_format == "lines" and len(columns) > 1:
        hint = 'name the format: format="csv", "tsv" or "jsonl"; or declare one column, and split it in a rule'
        raise JobError(f"{path} is read as lines, with one column, but you declare {len(columns)}", hint=hint)
    csv_options = dict(options.dialect)
    if options.multiline:
        csv_options["multiline"] = True
    if not options.header:
        csv_options["header"] = False
    if file_format not in ("csv", "tsv") and csv_options:
        raise JobError(
            f"{path} is read as {file_format}, without the option {next(iter(csv_options))}", hint='if it is CSV, write format="csv"'
        )
    if file_format not in _TEXT_FORMATS and options.spelling != ValueNotation():
        message = f"{path} is read as {file_format}, where {next(iter(options.spelling.given))}=… has no meaning"
        raise JobError(message, hint='leave it out, and convert the values in the rule; if it is CSV, write format="csv"')


def _text_reader(file_format: str, shape: RowShape, options: FileOptions) -> Reader:
    """Return the reader for the format "lines", "csv" or "tsv". TSV differs from CSV only in trying the tab first."""
    if file_format == "lines":
        return LineReader(shape)
    delimiters = DELIMITERS if file_format == "csv" else ("\t", *(delimiter for delimiter in DELIMITERS if delimiter != "\t"))
    return CsvReader(shape, dict(options.dialect), delimiters, options.header, options.multiline)


def _text_splits(path: str, options: FileOptions, secret: FsSecret, split_bytes: int, slots: int) -> Sequence[PlacedSplit]:
    """Cut the text files at a path into splits. Each split carries the settings for decoding its file."""
    strict = options.errors == "strict"
    encoding = f"{options.encoding or 'utf-8'}:{options.errors}" if options.encoding or not strict else None
    cut = partial(splits_of, [path], secret=secret, split_bytes=split_bytes, whole_files=options.multiline, slots=slots)
    try:
        splits = cut(encoding=encoding)
    except InputError:
        if not options.bad or not strict:
            raise
        # The error may come from invalid bytes at the start of a file. The data set allows bad records, so do not reject the whole file.
        # Try again, and tolerate invalid bytes.
        lenient = f"{options.encoding or 'utf-8'}:replace"
        splits = cut(encoding=lenient)
    return [_escaping(placed) for placed in splits] if options.bad and strict else splits


def _escaping(placed: PlacedSplit) -> PlacedSplit:
    """Return the same split, set to escape invalid bytes instead of failing. Only the records that contain invalid bytes are then bad."""
    form = replace(placed.split.form, errors=ESCAPED)
    return PlacedSplit(replace(placed.split, form=form), placed.hosts)


def _whole_files(path: str, secret: FsSecret) -> Sequence[PlacedSplit]:
    """Return one split for each file at a path."""
    files = files_of(path, secret)
    splits = []
    for file in files.expand(path):
        blocks = files.blocks(file)
        split = Split(file, 0, sum(block.length for block in blocks), TextFormat(_compression_of(files, file)))
        splits.append(PlacedSplit(split, blocks[0].hosts if blocks else ()))
    return splits


def _compression_of(files: TaskFileSystem, path: str) -> str:
    """Detect the compression of a file from its first bytes. Return "" unless the file's name has a suffix such as ".gz"."""
    if not path.lower().endswith(PACKINGS):
        return ""
    with opened(files, path) as source:
        return compression_of(source.read(HEAD_BYTES))
