"""Reads Parquet files with pyarrow. Columns are matched by name, and a split consists of whole row groups."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import date
from decimal import Decimal
from functools import partial
from itertools import accumulate
from typing import Any, ClassVar

from attrs import evolve, frozen

from bloompy.language.collection_options.arrow import needed
from bloompy.schema import Column
from bloompy_mr.data.earlier_pickles import later_fields
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_layout import column_positions, identifier, missing_column_error, missing_required_columns
from bloompy_mr.flows.formats.parquet_footers import cached_metadata, is_joined
from bloompy_mr.flows.formats.parquet_values import PLACES_KEY, in_microseconds, python_values, with_places
from bloompy_mr.flows.formats.partition_folders import OTHER_NULLS, folder_columns, folder_value
from bloompy_mr.flows.formats.reader import Bad, Ranges, RawRecords, Reader, RowBatch, RowShape
from bloompy_mr.flows.formats.type_conversion import RecordProblem, from_values, without_none
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.line_reader import opened
from bloompy_mr.io.splits import PlacedSplit, Split

_READ_BATCH_ROWS = 4096
_FIRST_BATCH_ROWS = 256
"""A run tries its rules on the first batch, so that one is short."""
_ROW_BUFFER_BYTES = 64 << 10
"""Rows are read page by page, through such a buffer. Without one, a look at the first rows would read a whole row group."""
_MAX_CODE_BYTES = 2
"""If a column of texts takes at most so many bytes for each row, the file has codes for a few texts. The reader keeps these codes."""
_PLAIN_TYPES = (int, float, str, bool, date, Decimal)
"""A column of such a type needs no conversion if the file has the same type."""
_UNREADABLE_HINT = "Python has only the years 1 to 9999, times before 24:00 and texts in UTF-8; write a null in the place of such a value"


@frozen
class ParquetBatch:
    """A batch of rows from a Parquet file, still in pyarrow's form.

    Attributes:
        done: the fraction of the split that has been read after this batch, from 0 to 1.
        count: the number of rows.
        arrays: the columns that were read from the file, by their position in the declaration.
        constants: the value of each other column. It comes from the name of a folder, or is None.
        at: the number of the batch's first row in the file, from 0.
    """

    done: float
    count: int
    arrays: Mapping[int, Any]
    constants: Mapping[int, Any]
    at: int

    def part(self, begin: int, end: int) -> ParquetBatch:
        """Return some rows of this batch."""
        return evolve(self, count=end - begin, arrays={i: array[begin:end] for i, array in self.arrays.items()}, at=self.at + begin)

    def records(self, columns: Sequence[Column]) -> RawRecords:
        """Return the batch as `RawRecords`, which `RowShape.rows` can convert into rows. `columns` are the declared ones."""
        problems: dict[int, RecordProblem] = {}

        def note(i: int, row: int, error: Exception) -> None:
            problems[row] = RecordProblem(f"{columns[i].name} has a value that Python cannot hold ({error})", _UNREADABLE_HINT)

        values = {i: python_values(array, partial(note, i)) for i, array in self.arrays.items()}
        values |= {i: [value] * self.count for i, value in self.constants.items()}

        def text(row: int) -> str:
            return str({columns[i].name: values[i][row] for i in sorted(values)})

        numbers = range(self.at, self.at + self.count)
        return RawRecords(self.count, values.__getitem__, from_values, lambda: numbers, text, lambda row: numbers[row] + 1, problems)


@later_fields(may_match=None)
@frozen
class ParquetReader(Reader):
    """The reader for Parquet. It reads the row groups that begin in a split, except those whose statistics `may_match` rejects."""

    packed: ClassVar[bool] = True

    shape: RowShape
    may_match: Callable[[Ranges], bool] | None = None

    def read_piece(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield the rows of a piece of one file. The column `at` holds the number of the row in its file, instead of a byte offset."""
        # The first batch also shows the types of untyped columns, which needs many rows.
        is_short = all(column.text for column in self.shape.columns)
        for batch in self.batches(files, split, wanted, _READ_BATCH_ROWS):
            parts = [batch]
            if is_short and batch.count > _FIRST_BATCH_ROWS:
                parts = [batch.part(0, _FIRST_BATCH_ROWS), batch.part(_FIRST_BATCH_ROWS, batch.count)]
            is_short = False
            for part in parts:
                yield RowBatch(part.done, self.shape.rows(part.records(self.shape.columns), split.path, wanted, bad))

    def batches(
        self, files: TaskFileSystem, split: Split, wanted: frozenset[int], size: int, *, keeps_codes: bool = False
    ) -> Iterator[ParquetBatch]:
        """Yield the rows of a piece of one file in pyarrow's form, in batches of at most `size` rows.

        Args:
            keeps_codes: whether columns with few different texts are dictionary-encoded.
        """
        path = self.shape.name(split.path)
        columns = self.shape.columns
        with _open_parquet(files, split.path, keeps_codes=keeps_codes) as file:
            folders = _folder_columns(split.path, file)
            declared_names = _names_in_file(path, [*file.schema_arrow.names, *folders], columns)
            names = {i: declared_names[i] for i in self.shape.needed(wanted)}
            stored = {i: name for i, name in names.items() if name is not None and name not in folders}
            constants = {i: name and _value_in_earlier_job(path, columns[i], folders[name]) for i, name in names.items() if i not in stored}
            places = _decimal_places(file)
            row_counts = [file.metadata.row_group(group).num_rows for group in range(file.num_row_groups)]
            first_rows = [0, *accumulate(row_counts)]
            offsets = _row_group_offsets(file.metadata)
            groups = [group for group, offset in enumerate(offsets) if split.start <= offset < split.start + split.length]
            total_rows = sum(row_counts[group] for group in groups)
            needed_groups = self._needed_groups(file.metadata, groups, stored)
            for neighbours in _read_together(needed_groups, first_rows, size):
                next_row = first_rows[neighbours[0]]
                for batch in file.iter_batches(size, row_groups=neighbours, columns=[*stored.values()], use_threads=False):
                    arrays = {i: in_microseconds(batch.column(name)) for i, name in stored.items()}
                    arrays |= {i: with_places(arrays[i], places[name]) for i, name in stored.items() if name in places}
                    done = (next_row + batch.num_rows - first_rows[groups[0]]) / total_rows
                    yield ParquetBatch(done, batch.num_rows, arrays, constants, next_row)
                    next_row += batch.num_rows
                if next_row != first_rows[neighbours[-1] + 1]:
                    raise _damage_error(path, "its pages do not have as many rows as its footer says")

    def needs_rows_checked(self, files: TaskFileSystem, split: Split) -> bool:
        """Return False if the footer confirms the declaration. Even one row of a column costs a whole page and its dictionary."""
        columns = self.shape.columns
        with _open_parquet(files, split.path) as file:
            types = {field.name: _type_name(field.type) for field in file.schema_arrow}
            names = _names_in_file(self.shape.name(split.path), [*file.schema_arrow.names, *_folder_columns(split.path, file)], columns)
            chunks = (group.column(i) for group in _first_row_groups(file.metadata) for i in range(group.num_columns))
            with_nulls = {chunk.path_in_schema for chunk in chunks if chunk.statistics is None or chunk.statistics.null_count != 0}

        def is_confirmed(column: Column, name: str | None) -> bool:
            kind, is_optional = without_none(column.type)
            return kind in _PLAIN_TYPES and types.get(name) == kind.__name__ and (is_optional or name not in with_nulls)

        return not all(map(is_confirmed, columns, names, strict=True))

    def within(self, may_match: Callable[[Ranges], bool]) -> Reader:
        """Return a reader that uses the statistics of row groups. If bad records may be skipped, all must be counted, so it cannot."""
        return self if self.shape.skips else evolve(self, may_match=may_match)

    def _needed_groups(self, metadata: Any, groups: list[int], names: Mapping[int, str]) -> list[int]:
        """Return the row groups that `may_match` accepts. `names` has the columns that are read, by their declared position."""
        if self.may_match is None or not groups:
            return groups
        first = metadata.row_group(groups[0])
        numbers = {first.column(number).path_in_schema: number for number in range(first.num_columns)}
        chunk_numbers = {i: numbers[name] for i, name in names.items() if name in numbers}
        return [group for group in groups if self.may_match(self._ranges(metadata.row_group(group), chunk_numbers))]

    def _ranges(self, row_group: Any, chunk_numbers: Mapping[int, int]) -> Ranges:
        ranges = {}
        for i, number in chunk_numbers.items():
            statistics = row_group.column(number).statistics
            kind, _ = without_none(self.shape.columns[i].type)
            # A null may be an error that the user must see. The statistics of floats leave NaN out.
            if statistics is not None and statistics.has_min_max and statistics.null_count == 0 and kind in (int, str, date, Decimal):
                with suppress(OverflowError, ValueError):
                    if type(least := statistics.min) is kind:
                        ranges[i] = least, statistics.max
        return ranges

    def names(self, files: TaskFileSystem, split: Split) -> Sequence[str]:
        """Return the column names of the split's file."""
        with _open_parquet(files, split.path) as file:
            return list(file.schema_arrow.names)

    def types(self, files: TaskFileSystem, split: Split) -> dict[str, str | None]:
        """Map each column name of the split's file to the name that a declaration would use for its type.

        The type name is "" for an untyped column, and None for a column that cannot be declared.
        """
        with _open_parquet(files, split.path) as file:
            return {field.name: _type_name(field.type) for field in file.schema_arrow}


def _read_together(groups: Sequence[int], first_rows: Sequence[int], size: int) -> list[list[int]]:
    """Divide row groups into runs of neighbours. A run is one group, or several that together have at most `size` rows.

    So small groups still give large batches. A batch across two large groups would come in two pieces, one for each dictionary.
    """
    runs: list[list[int]] = []
    for group in groups:
        if runs and runs[-1][-1] == group - 1 and first_rows[group + 1] - first_rows[runs[-1][0]] <= size:
            runs[-1].append(group)
        else:
            runs.append([group])
    return runs


def _first_row_groups(metadata: Any) -> Iterator[Any]:
    """Yield the row groups from which the first batch of rows can come."""
    count = 0
    for group in map(metadata.row_group, range(metadata.num_row_groups)):
        yield group
        if (count := count + group.num_rows) >= _READ_BATCH_ROWS:
            return


def _type_name(arrow_type: Any) -> str | None:
    """Return the name that a declaration uses for a pyarrow type: "" for an untyped column, and None for structs and maps.

    The name never includes `| None`. Any Parquet column may hold nulls, and only its rows show whether it does.
    """
    # Remove parameters and bit widths: "timestamp[us]" becomes "timestamp", and "int64" becomes "int".
    base_name = str(arrow_type).partition("[")[0].partition("<")[0].partition("(")[0].rstrip("0123456789_")
    if base_name in ("struct", "map"):
        return None
    if base_name == "dictionary":
        return _type_name(arrow_type.value_type)
    return _TYPE_NAMES.get(base_name, "")


_TYPE_NAMES = {
    "int": "int",
    "uint": "int",
    "halffloat": "float",
    "float": "float",
    "double": "float",
    "string": "str",
    "large_string": "str",
    "string_view": "str",
    "large_binary": "bytes",
    "decimal": "Decimal",
}
_TYPE_NAMES |= {"bool": "bool", "binary": "bytes", "date": "date", "timestamp": "datetime", "list": "tuple", "large_list": "tuple"}


def row_groups(files: TaskFileSystem, columns_by_path: Mapping[str, Sequence[Column]], split_bytes: int) -> Iterator[PlacedSplit]:
    """Cut Parquet files into splits of whole row groups, and check the columns of each file.

    Row groups are added to a split until its size reaches `split_bytes`.

    Raises:
        InputError: a file is not one Parquet file, or lacks a required column.
    """
    for file_path, columns in columns_by_path.items():
        with _open_parquet(files, file_path, checks_whole=True) as file:
            _names_in_file(file_path, [*file.schema_arrow.names, *_folder_columns(file_path, file)], columns)
            offsets = sorted(_row_group_offsets(file.metadata))
        blocks = files.blocks(file_path)
        file_size = sum(block.length for block in blocks)
        if offsets and not 0 <= offsets[0] <= offsets[-1] < file_size:
            raise _damage_error(file_path, "its footer points outside the file")
        while offsets:
            start = offsets[0]
            offsets = [offset for offset in offsets if offset >= start + split_bytes]
            end = offsets[0] if offsets else file_size
            hosts = next((block.hosts for block in blocks if block.start <= start < block.start + block.length), ())
            yield PlacedSplit(Split(file_path, start, end - start), hosts)


@contextmanager
def _open_parquet(files: TaskFileSystem, path: str, *, keeps_codes: bool = False, checks_whole: bool = False) -> Iterator[Any]:
    """Open a file as pyarrow's `ParquetFile`.

    Args:
        keeps_codes: as for `ParquetReader.batches`.
        checks_whole: whether to refuse several files that somebody has joined into one.

    Raises:
        InputError: the file is not Parquet, or the caller reads a damaged part of it.
        UsageError: pyarrow is not installed.
    """
    pyarrow = needed()
    from pyarrow.parquet import ParquetFile

    with opened(files, path) as source:
        # In nanoseconds, the times of Spark and Hive (INT96) would overflow long before the year 9999.
        open_file = partial(ParquetFile, source, coerce_int96_timestamp_unit="us", page_checksum_verification=True, pre_buffer=False)
        try:
            file = open_file(metadata=cached_metadata(source), buffer_size=_ROW_BUFFER_BYTES)
        except (pyarrow.ArrowException, OSError, UnicodeDecodeError) as error:
            if not _comes_from_pyarrow(error):
                raise
            hint = "copy it again, or name its real format with format=… (`bloompy mr columns --format`)"
            raise InputError(f"{path} is not a Parquet file: {error}", hint=hint) from None
        try:
            if checks_whole and is_joined(source, file.metadata):
                hint = "keep the files apart, and read them with a directory or a glob"
                raise InputError(f"{path} consists of several Parquet files, which cannot be joined like text files", hint=hint)
            yield open_file(metadata=file.metadata, read_dictionary=_coded_texts(file)) if keeps_codes else file
        except (pyarrow.ArrowException, OSError, UnicodeDecodeError) as error:
            if not _comes_from_pyarrow(error):
                raise
            raise _damage_error(path, error) from None


def _damage_error(path: str, why: object) -> InputError:
    return InputError(f"{path} is damaged: {why}", hint="copy it again, or write it again")


def _comes_from_pyarrow(error: Exception) -> bool:
    """Return whether an error is about the contents of a file. One of the disk or the network may pass, so tasks must try again."""
    if isinstance(error, OSError):
        return type(error) is OSError and error.errno is None
    return not isinstance(error, MemoryError)


def _coded_texts(file: Any) -> list[str]:
    """Return the names of the columns that have few different texts in the first row group."""
    if not file.num_row_groups:
        return []
    texts = {field.name for field in file.schema_arrow if _type_name(field.type) == "str"}
    chunks = map(file.metadata.row_group(0).column, range(file.metadata.num_columns))
    coded = (chunk.path_in_schema for chunk in chunks if chunk.total_uncompressed_size <= _MAX_CODE_BYTES * chunk.num_values)
    return [name for name in coded if name in texts]


def _row_group_offsets(metadata: Any) -> list[int]:
    """Return the byte offset of each row group, which is the offset of the first page of its first column."""
    first_columns = [metadata.row_group(i).column(0) for i in range(metadata.num_row_groups)]
    return [column.dictionary_page_offset or column.data_page_offset for column in first_columns]


def _folder_columns(path: str, file: Any) -> dict[str, str | None]:
    """Return the columns in the names of a file's folders, except those that the file has itself."""
    own_names = set(map(identifier, file.schema_arrow.names if "=" in path else ()))
    return {name: text for name, text in folder_columns(path).items() if identifier(name) not in own_names}


def _value_in_earlier_job(path: str, column: Column, text: str | None) -> Any:
    """Return the value of a folder for the job of an earlier release. Such a job has no `PartitionedReader` around its reader."""
    _, is_optional = without_none(column.type)
    return None if is_optional and text in OTHER_NULLS else folder_value(path, column, text)


def _decimal_places(file: Any) -> dict[str, int]:
    """Return how many places the decimals of each column had, if we have written the file."""
    with suppress(ValueError, AttributeError):
        noted = json.loads((file.metadata.metadata or {}).get(PLACES_KEY, b"{}"))
        return {name: places for name, places in noted.items() if type(places) is int and 0 <= places <= 18}
    return {}


def _names_in_file(path: str, names: Sequence[str], columns: Sequence[Column]) -> list[str | None]:
    """Return the name that this file uses for each declared column; None for an optional column that the file lacks.

    Raises:
        InputError: the file lacks a required column, or has a column more than once.
    """
    if missing_required_columns(names, columns):
        raise missing_column_error(path, names, columns, "its columns are")
    return [None if position is None else names[position] for position in column_positions(names, columns)]
