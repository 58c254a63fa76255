"""Refuses CSV files and JSON lines with a line of totals that would count as a record.

It looks at the first record and the last lines of each file. A compressed file allows no seeking, so it is decompressed to its end.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Any

import msgspec
from msgspec.structs import replace

from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir import nodes
from bloompy_mr.credentials import FsSecret
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_layout import column_positions, fields_of
from bloompy_mr.flows.formats.csv_non_records import LineKind, kind_of_line
from bloompy_mr.flows.formats.csv_reader import CsvReader
from bloompy_mr.flows.formats.file_discovery import DataSetFiles
from bloompy_mr.flows.formats.jsonl import JsonLinesReader
from bloompy_mr.flows.formats.partitioned_reader import PartitionedReader
from bloompy_mr.flows.formats.reader import RowShape
from bloompy_mr.flows.formats.summary_lines import is_total_label, lines_of_totals, mentions_totals
from bloompy_mr.flows.formats.text_pieces import pieces
from bloompy_mr.flows.formats.type_conversion import Parse, from_texts, from_values, parse_values
from bloompy_mr.io.file_systems import TaskFileSystem, files_of
from bloompy_mr.io.splits import Split

_END_BYTES = 8 << 10
_decode_object = msgspec.json.Decoder(dict[str, Any]).decode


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
    for path, last in {split.path: split for split in splits}.items():
        reader = data_set.reader.stored_in(path).reader if isinstance(data_set.reader, PartitionedReader) else data_set.reader
        with suppress(InputError, OSError):  # A run reads only what it needs, and reports the errors in that itself.
            if isinstance(reader, CsvReader):
                yield from ((reader.shape.name(path), fields) for fields in _csv_totals(reader, files_of(path, secret), last))
            elif isinstance(reader, JsonLinesReader):
                yield from ((reader.shape.name(path), fields) for fields in _json_totals(reader, files_of(path, secret), last))


def _csv_totals(reader: CsvReader, files: TaskFileSystem, last: Split) -> Iterator[list[str]]:
    """Yield the fields of each line of totals in a CSV file. `last` is the file's last split."""
    layout = reader.layout(files, last)
    lines = _first_and_last_lines(files, last, layout.begin)

    def is_record(line: str) -> bool:
        return kind_of_line(line, layout) is LineKind.RECORD

    last_record = next(filter(is_record, reversed(lines)), "")
    # Parsing is slow, and most files have neither a label nor an empty field at the start of their last line.
    if last_record.lstrip('" ').startswith(layout.dialect["delimiter"]) or mentions_totals("\n".join(lines)):
        records = [fields_of(line, layout.dialect) for line in lines if is_record(line)]
        for fields in lines_of_totals([fields for fields in records if len(fields) == layout.width]):
            if not _is_skipped(reader.shape, from_texts, ["" if position is None else fields[position] for position in layout.positions]):
                yield fields


def _json_totals(reader: JsonLinesReader, files: TaskFileSystem, last: Split) -> Iterator[list[str]]:
    """Yield the fields of each line of totals in a file of JSON lines, as they would be written in CSV. `last` is the file's last split."""
    lines = _first_and_last_lines(files, last, 0)
    first_object = next(_objects(lines), {})
    last_object = next(_objects(reversed(lines)), {})
    lacks_first_field = bool(first_object) and not _as_text(last_object.get(next(iter(first_object))))
    text = "\n".join(lines)
    if lacks_first_field or "\\u" in text or mentions_totals(text):  # Escapes may hide a label in another script.
        objects = list(_objects(lines))
        names = list(dict.fromkeys(name for decoded in objects for name in decoded))
        records = [[_as_text(decoded.get(name)) for name in names] for decoded in objects]
        declared = [None if position is None else names[position] for position in column_positions(names, reader.shape.columns)]
        for fields in lines_of_totals(records):
            decoded = objects[records.index(fields)]
            if not _is_skipped(reader.shape, from_values, [decoded.get(name) if name else None for name in declared]):
                yield fields


def _objects(lines: Iterable[str]) -> Iterator[dict[str, Any]]:
    """Decode the lines that hold a JSON object."""
    for line in lines:
        with suppress(msgspec.MsgspecError, UnicodeEncodeError):
            yield _decode_object(line)


def _as_text(value: object) -> str:
    """Return a value of JSON as the text of a field. A list or an object is neither a label nor a number, so its content is left out."""
    if isinstance(value, list | dict):
        return "…"
    return "" if value is None else str(value)


def _first_and_last_lines(files: TaskFileSystem, last: Split, begin: int) -> list[str]:
    """Return the line at the byte offset `begin`, and the lines at the end of a file. `last` is the file's last split."""
    start = 0 if last.form.packing else max(last.start + last.length - _END_BYTES, 0)
    ending = replace(last, start=start, length=last.start + last.length - start, more=())
    last_pieces = list(deque(pieces(files, ending), 2))
    if last_pieces and last_pieces[0].chunk.start > begin:
        beginning = last if last.form.packing else replace(last, start=0, length=begin + 1, more=())
        first_lines = [line for piece in islice(pieces(files, beginning), 1) for line in piece.after(begin).lines[:1]]
    else:
        first_lines = []
    return first_lines + [line for piece in last_pieces for line in piece.after(begin).lines]


def _is_skipped(shape: RowShape, parser_for: Callable[[Any], Parse], fields: Sequence[Any]) -> bool:
    """Return whether `bad=` skips a record, given its field for each declared column."""
    problems = dict[int, Any]()
    for column, field in zip(shape.columns, fields, strict=True):
        parse_values(parser_for, column, [field], problems, shape.spelling)
    return shape.skips and bool(problems)
