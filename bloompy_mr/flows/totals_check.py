"""Refuses CSV files and JSON lines with a line of totals that would count as a record.

It looks at the first record and the last lines of each file. A run does that before it begins, except for compressed files. They allow no
seeking, so the task that reads such a file checks it when it gets to the end.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any

import msgspec
from attrs import evolve, frozen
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
from bloompy_mr.flows.formats.text_pieces import TextPiece, pieces
from bloompy_mr.flows.formats.type_conversion import Parse, from_texts, from_values, parse_values
from bloompy_mr.io.file_systems import TaskFileSystem, files_of
from bloompy_mr.io.splits import Split

_END_BYTES = 8 << 10
_decode_object = msgspec.json.Decoder(dict[str, Any]).decode


@frozen
class TotalsCheck:
    """Checks the ends of one file.

    Attributes:
        named_labels: the labels such as "total" that the rules mention, in lower case. We assume that they deal with these lines.
    """

    named_labels: tuple[str, ...]

    def __call__(self, reader: CsvReader | JsonLinesReader, first: TextPiece, last: Sequence[TextPiece]) -> None:
        """Raise InputError for a line of totals, given the first piece of a file and its last pieces."""
        if error := self.error_for(reader, first, last):
            raise error

    def error_for(self, reader: CsvReader | JsonLinesReader, first: TextPiece, last: Sequence[TextPiece]) -> InputError | None:
        """Return the error for a line of totals, if the file has one."""
        totals = _csv_totals(reader, first, last) if isinstance(reader, CsvReader) else _json_totals(reader, first, last)
        for fields in totals:
            if not any(label in field.lower() for field in fields for label in self.named_labels):
                message = f"{reader.shape.name(first.split.path)} has a line of totals, which would count as a record: {fields!r:.200}"
                hint = "remove the line; if it is a record, or your rules leave it out, declare check_totals=False"
                return InputError(message, hint=hint)
        return None


def with_totals_checked(program: nodes.Program, data_set: DataSetFiles, secret: FsSecret) -> DataSetFiles:
    """Raise InputError if a plain file has a line of totals. Return the files with a reader that does so for compressed ones."""
    constants = [node.value for rule in program.rules for node in expressions(rule.query) if isinstance(node, nodes.Const)]
    texts = [item for value in constants for item in (value if isinstance(value, tuple | frozenset) else [value]) if isinstance(item, str)]
    check = TotalsCheck(tuple(sorted({text.lower() for text in texts if is_total_label(text)})))
    splits = sorted((piece for placed in data_set.splits for piece in placed.split.pieces), key=lambda split: split.start)
    for path, last in {split.path: split for split in splits}.items():
        reader = data_set.reader.stored_in(path).reader if isinstance(data_set.reader, PartitionedReader) else data_set.reader
        if isinstance(reader, CsvReader | JsonLinesReader) and not last.form.packing:
            _check_plain_file(check, reader, files_of(path, secret), last)
    has_compressed_files = any(split.form.packing for split in splits)
    return evolve(data_set, reader=data_set.reader.with_ends_check(check)) if has_compressed_files else data_set


def _check_plain_file(check: TotalsCheck, reader: CsvReader | JsonLinesReader, files: TaskFileSystem, last: Split) -> None:
    """Read only the ends of an uncompressed file, and check them. `last` is the file's last split."""
    size = last.start + last.length
    start = max(size - _END_BYTES, 0)
    error = None
    with suppress(InputError, OSError):  # A run reads only what it needs, and reports the errors in that itself.
        if last_pieces := list(pieces(files, replace(last, start=start, length=size - start, more=()))):
            begin = reader.layout(files, last).begin if isinstance(reader, CsvReader) else 0
            beginning = pieces(files, replace(last, start=begin, length=1, more=())) if start else ()
            error = check.error_for(reader, next(iter(beginning), last_pieces[0]), last_pieces)
    if error:
        raise error


def _csv_totals(reader: CsvReader, first: TextPiece, last: Sequence[TextPiece]) -> Iterator[list[str]]:
    """Yield the fields of each line of totals in a CSV file."""
    layout = reader.layout(first.files, first.split)
    lines = _first_and_last_lines(first, last, layout.begin)

    def is_record(line: str) -> bool:
        return kind_of_line(line, layout) is LineKind.RECORD

    last_record = next(filter(is_record, reversed(lines)), "")
    # Parsing is slow, and most files have neither a label nor an empty field at the start of their last line.
    if last_record.lstrip('" ').startswith(layout.dialect["delimiter"]) or mentions_totals("\n".join(lines)):
        records = [fields_of(line, layout.dialect) for line in lines if is_record(line)]
        for fields in lines_of_totals([fields for fields in records if len(fields) == layout.width]):
            if not _is_skipped(reader.shape, from_texts, ["" if position is None else fields[position] for position in layout.positions]):
                yield fields


def _json_totals(reader: JsonLinesReader, first: TextPiece, last: Sequence[TextPiece]) -> Iterator[list[str]]:
    """Yield the fields of each line of totals in a file of JSON lines, as they would be written in CSV."""
    lines = _first_and_last_lines(first, last, 0)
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


def _first_and_last_lines(first: TextPiece, last: Sequence[TextPiece], begin: int) -> list[str]:
    """Return the line at the byte offset `begin`, which is in the piece `first`, and the lines at the end of the file."""
    ending = "".join(body.text for piece in last if (body := piece.after(begin)).chunk.data)
    cut = ending.rfind("\n", 0, max(len(ending) - _END_BYTES, 0)) + 1
    has_first_line = not cut and last[0].chunk.start <= begin
    first_lines = [] if has_first_line else [first.after(begin).text.partition("\n")[0]]
    return first_lines + ending[cut:].split("\n")[:-1]


def _is_skipped(shape: RowShape, parser_for: Callable[[Any], Parse], fields: Sequence[Any]) -> bool:
    """Return whether `bad=` skips a record, given its field for each declared column."""
    problems = dict[int, Any]()
    for column, field in zip(shape.columns, fields, strict=True):
        parse_values(parser_for, column, [field], problems, shape.spelling)
    return shape.skips and bool(problems)
