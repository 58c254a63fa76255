"""Refuses CSV files with a line of totals that would count as a record. It looks at the first record and the last lines of each file."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Any

from msgspec.structs import replace

from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir import nodes
from bloompy_mr.credentials import FsSecret
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_layout import CsvLayout, fields_of
from bloompy_mr.flows.formats.csv_reader import CsvReader
from bloompy_mr.flows.formats.file_discovery import DataSetFiles
from bloompy_mr.flows.formats.partitioned_reader import PartitionedReader
from bloompy_mr.flows.formats.reader import RowShape
from bloompy_mr.flows.formats.summary_lines import is_total_label, lines_of_totals, mentions_totals
from bloompy_mr.flows.formats.text_pieces import pieces
from bloompy_mr.flows.formats.type_conversion import from_texts, parse_values
from bloompy_mr.io.file_systems import TaskFileSystem, files_of
from bloompy_mr.io.splits import Split

_END_BYTES = 8 << 10
_MAX_COMPRESSED_BYTES = 4 << 20
"""Compressed files allow no seeking, so they are examined only if they have at most this size together."""


def check_no_totals(program: nodes.Program, data_set: DataSetFiles, secret: FsSecret) -> None:
    """Raise InputError for a line of totals, unless a rule names its label, and so deals with it."""
    constants = [node.value for rule in program.rules for node in expressions(rule.query) if isinstance(node, nodes.Const)]
    texts = [item for value in constants for item in (value if isinstance(value, tuple | frozenset) else [value]) if isinstance(item, str)]
    named_labels = [text.lower() for text in texts if is_total_label(text)]
    for path, fields in _totals(data_set, secret):
        if not any(label in field.lower() for field in fields for label in named_labels):
            message = f"{path} has a line of totals, which would count as a record: {fields!r:.200}"
            raise InputError(message, hint="remove the line; if it is a record, or your rules leave it out, declare check_totals=False")


def _totals(data_set: DataSetFiles, secret: FsSecret) -> Iterator[tuple[str, list[str]]]:
    """Yield the path and the fields of each line of totals."""
    splits = sorted((piece for placed in data_set.splits for piece in placed.split.pieces), key=lambda split: split.start)
    skips_compressed = sum(split.length for split in splits if split.form.packing) > _MAX_COMPRESSED_BYTES
    for path, last in {split.path: split for split in splits}.items():
        reader = data_set.reader.stored_in(path).reader if isinstance(data_set.reader, PartitionedReader) else data_set.reader
        if not isinstance(reader, CsvReader) or (last.form.packing and skips_compressed):
            continue
        with suppress(InputError, OSError):  # A run reads only what it needs, and reports the errors in that itself.
            files = files_of(path, secret)
            layout = reader.layout(files, last)
            lines = _first_and_last_lines(files, last, layout)
            # Parsing is slow, and most files have neither a label nor an empty field at the start of their last line.
            if lines and (lines[-1].lstrip('" ').startswith(layout.dialect["delimiter"]) or mentions_totals("\n".join(lines))):
                records = [fields_of(line, layout.dialect) for line in lines if not layout.is_none(line)]
                for fields in lines_of_totals([fields for fields in records if len(fields) == layout.width]):
                    if not _is_skipped(fields, reader.shape, layout):
                        yield reader.shape.name(path), fields


def _first_and_last_lines(files: TaskFileSystem, last: Split, layout: CsvLayout) -> list[str]:
    """Return the first line after the header, and the lines at the end of a file. `last` is the file's last split."""
    start = 0 if last.form.packing else max(last.start + last.length - _END_BYTES, 0)
    ending = replace(last, start=start, length=last.start + last.length - start, more=())
    last_pieces = list(deque(pieces(files, ending), 2))
    if last_pieces and last_pieces[0].chunk.start > layout.begin:
        beginning = last if last.form.packing else replace(last, start=0, length=layout.begin + 1, more=())
        first_lines = [line for piece in islice(pieces(files, beginning), 1) for line in piece.after(layout.begin).lines[:1]]
    else:
        first_lines = []
    lines = first_lines + [line for piece in last_pieces for line in piece.after(layout.begin).lines]
    while lines and layout.is_none(lines[-1]):
        lines.pop()
    return lines


def _is_skipped(fields: list[str], shape: RowShape, layout: CsvLayout) -> bool:
    """Return whether `bad=` skips a record."""
    problems = dict[int, Any]()
    for column, position in zip(shape.columns, layout.positions, strict=True):
        parse_values(from_texts, column, ["" if position is None else fields[position]], problems, shape.spelling)
    return shape.skips and bool(problems)
