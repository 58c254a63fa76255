"""Reads CSV files into columns. `csv_parser` does the parsing, and `reader_dispatch` calls this module."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from bloompy_mr.flows.columns.batches.tables import ColumnTable
from bloompy_mr.flows.columns.files.csv_parser import TextTableParser, kinds_in, tables_of
from bloompy_mr.flows.formats.csv_reader import CsvReader
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.splits import Split


def kinds_of(reader: CsvReader, _: object) -> Mapping[int, Any]:
    """Return the Python type of each column by position. The result is empty for multiline CSV, which cannot be read into columns."""
    return {} if reader.multiline else kinds_in(reader.shape)


def tables(
    reader: CsvReader, files: TaskFileSystem, split: Split, wanted: Mapping[int, Any], bad: Bad
) -> Iterator[tuple[float, ColumnTable]]:
    """Yield the records of a split as tables of a few megabytes, each with the fraction of the split that has been read.

    Args:
        wanted: the types of the columns that the rules read, by position.
        bad: counts the good records and the skipped ones.
    """

    def parser_for(file: Split) -> TextTableParser:
        layout = reader.layout(files, file)
        return TextTableParser(reader.shape, layout, lambda piece: reader.rows_of(piece, layout, frozenset(wanted), bad), wanted, bad)

    return tables_of(reader, files, split, parser_for)
