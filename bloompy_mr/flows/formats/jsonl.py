"""Reads JSON lines into rows. Each line is one JSON object, and each declared column is the field with a matching name."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from decimal import Decimal
from itertools import chain
from math import isfinite
from operator import attrgetter
from typing import Any

import msgspec
from attrs import evolve, frozen
from msgspec.structs import replace

from bloompy.schema import Column
from bloompy_mr.data.earlier_pickles import later_fields
from bloompy_mr.flows.formats.csv_layout import column_positions, identifier, missing_column_error
from bloompy_mr.flows.formats.reader import Bad, EndsCheck, RawRecords, Reader, RowBatch, RowShape
from bloompy_mr.flows.formats.text_pieces import TextPiece, pieces, with_ends_checked
from bloompy_mr.flows.formats.type_conversion import RecordProblem, contains_type, decode_exactly, from_values, without_none
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.splits import Split
from bloompy_mr.text.encodings import UNICODE

ONE_OBJECT_PER_LINE_HINT = "write one object in each line, as `jq -c .` does, or `jq -c '.[]'` for a list of objects"
"""The hint for a JSON file that does not have one object in each line."""


@later_fields(ends_check=None)
@frozen
class JsonLinesReader(Reader):
    """The reader for JSON lines. It skips the fields that are not needed, without decoding them.

    Attributes:
        shape: the declared columns of the data set, and how to convert them.
        names: the default field name of each column. It applies if the first objects of a file have no field for that column.
        ends_check: see `with_ends_check`.
    """

    shape: RowShape
    names: tuple[str, ...]
    ends_check: EndsCheck | None = None

    def read_piece(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield the rows of the lines that begin in the split."""
        split_pieces = with_ends_checked(self, pieces(files, split))
        if first := next(split_pieces, None):
            field_names = self.called(files, split) if split.start else self._field_names_in(first)
            yield from map(self.rows_of(field_names, wanted, bad), chain((first,), split_pieces))

    def rows_of(self, field_names: Sequence[str], wanted: frozenset[int], bad: Bad) -> Callable[[TextPiece], RowBatch]:
        """Return a function that converts a piece of a file into rows.

        Args:
            field_names: the name of each column's field in the JSON objects of that file.
        """
        needed = self.shape.needed(wanted)
        # Define a Struct with an attribute "c0", "c1", … for each needed column, because field names need not be identifiers.
        json_names = {f"c{i}": field_names[i] for i in needed}
        # Fields that hold decimals stay undecoded at first, because decoding them as floats would lose digits.
        decimal_attributes = {f"c{i}" for i in needed if contains_type(self.shape.columns[i].type, Decimal)}
        attributes = [(name, msgspec.Raw if name in decimal_attributes else Any, msgspec.UNSET) for name in json_names]
        record_class = msgspec.defstruct("Record", attributes, rename=json_names.get)
        decode = msgspec.json.Decoder(record_class).decode
        getters = {i: _decimal_getter(f"c{i}") if f"c{i}" in decimal_attributes else attrgetter(f"c{i}") for i in needed}

        def rows(piece: TextPiece) -> RowBatch:
            objects, line_indices, problems = _decode_lines(piece, decode, record_class())
            columns = [_column_values(column, objects, getters.get(i)) for i, column in enumerate(self.shape.columns)]
            records: RawRecords = piece.records(columns, from_values, line_indices, problems)
            return RowBatch(piece.done, self.shape.rows(records, piece.split.path, wanted, bad))

        return rows

    def with_ends_check(self, check: EndsCheck) -> Reader:
        """Return a reader that calls `check` at the end of each compressed file."""
        return evolve(self, ends_check=check)

    def called(self, files: TaskFileSystem, split: Split) -> Sequence[str]:
        """Read the start of the split's file, and return the name of each column's field in that file."""
        return self._field_names_in(next(pieces(files, replace(split, start=0))))

    def _field_names_in(self, beginning: TextPiece) -> Sequence[str]:
        """Return the name of each column's field, given the first piece of a file.

        This is done for each file, because files may spell a name differently.
        """
        names = first_field_names(beginning, self.shape.columns)
        positions = column_positions(names, self.shape.columns)
        return [default if position is None else names[position] for position, default in zip(positions, self.names, strict=True)]


def _decimal_getter(name: str) -> Callable[[Any], Any]:
    """Return a function that decodes the raw attribute `name` of an object without losing digits."""
    get = attrgetter(name)
    return lambda record: raw if (raw := get(record)) is msgspec.UNSET else decode_exactly(raw)


def _column_values(column: Column, objects: list[Any], get: Callable[[Any], Any] | None) -> list[Any]:
    """Return the value of one column in each object. `get` extracts that value; it is None for a column that is not needed.

    A missing field becomes None. In an untyped column it stays `msgspec.UNSET`, which makes the record bad.
    """
    # If the column is not needed, its values are never read, so any list of the right length will do.
    values = objects if get is None else list(map(get, objects))
    if column.type is not Any and msgspec.UNSET in values:
        return [None if value is msgspec.UNSET else value for value in values]
    return values


def field_names_of(path: str, files: TaskFileSystem, split: Split, shape: RowShape) -> tuple[str, ...]:
    """Return the name of each column's field, as it is spelled in the first objects of the split.

    An exact match takes precedence. Otherwise names are compared as identifiers, so that `timestamp` matches "@timestamp".

    Raises:
        InputError: a required column is missing from all of the first objects, and the data set does not allow bad records.
    """
    first = next(pieces(files, split), None)
    field_names = list[str]()
    names = first_field_names(first, shape.columns) if first else []
    for column, position in zip(shape.columns, column_positions(names, shape.columns), strict=True):
        if position is None and names and not shape.skips and not without_none(column.type)[1]:
            hint = f'if only some objects have it, declare it "{column.name}: {column.text or "str"} | None"'
            hint += ", and make sure that they spell it exactly so, because any other spelling then gives None"
            raise missing_column_error(path, names, [column], "the first objects have", hint)
        field_names.append(column.name if position is None else names[position])
    return tuple(field_names)


def first_field_names(piece: TextPiece, columns: Sequence[Column]) -> list[str]:
    """Return the field names of the objects in a piece. Stop reading as soon as every column has a field with exactly its name."""
    names = dict[str, None]()
    wanted = {column.name for column in columns}
    for line in piece.lines:
        with suppress(msgspec.MsgspecError, UnicodeEncodeError):
            names.update(dict.fromkeys(msgspec.json.decode(with_whole_characters(line), type=dict[str, msgspec.Raw])))
        if wanted <= names.keys():
            break
    return list(names)


def _decode_lines(
    piece: TextPiece, decode: Callable[[Any], Any], placeholder: Any
) -> tuple[list[Any], list[int] | None, dict[int, RecordProblem]]:
    """Decode the lines of a piece into objects.

    Args:
        placeholder: the object that stands in for a line that cannot be decoded.

    Returns:
        a tuple (objects, line indices, problems). The line indices give each object's line, or are None if every line gave an object.
        The problems are keyed by the index of the object. Blank lines give no object.
    """
    lines: list[Any] = piece.lines
    # msgspec can decode UTF-8 bytes directly. Do not use that shortcut for the first piece of a file, because it may begin with a
    # byte-order mark.
    if piece.chunk.form.encoding == UNICODE and piece.chunk.start:
        lines = piece.chunk.data.removesuffix(b"\n").split(b"\n")
    try:
        return list(map(decode, lines)), None, {}
    except msgspec.MsgspecError:
        pass  # Some line is blank or bad. Decode the lines one by one to find it.
    objects = list[Any]()
    line_indices = list[int]()
    problems = dict[int, RecordProblem]()
    for index, line in enumerate(piece.lines):
        if not line.strip():
            continue
        try:
            whole = with_whole_characters(line)
            decoded = decode(whole)
            # The stand-in for half a character must not reach a rule. If it did, another stand-in would give another object.
            if whole != line and decoded != decode(with_whole_characters(line, "!")):
                problems[len(objects)] = _HALF_CHARACTER
            objects.append(decoded)
        except (msgspec.MsgspecError, UnicodeEncodeError) as error:
            problems[len(objects)] = _non_finite_problem(line) or RecordProblem(f"is not a JSON object ({error})", _hint_for_line(line))
            objects.append(placeholder)
        line_indices.append(index)
    return objects, line_indices, problems


_ESCAPE = re.compile(r"\\\\|\\ud[89ab]\w\w\\ud[c-f]\w\w|(\\ud[89a-f][0-9a-f]{2})", re.IGNORECASE)
"""Matches an escaped backslash, a surrogate pair, or as group 1 a lone surrogate."""
_HALF_CHARACTER = RecordProblem(
    r"has half a character, such as \ud83d, in a field that is read",
    'correct the line; or read plain lines, with format="lines", and use json.loads(row.text) in the rule',
)


def with_whole_characters(line: str, stand_in: str = "?") -> str:
    """Replace each lone surrogate in a line of JSON. Programs write one if they cut a text inside an emoji, but msgspec refuses it."""
    return _ESCAPE.sub(lambda match: stand_in if match[1] else match[0], line)


def _hint_for_line(line: str) -> str:
    """Return the hint for a line that is not a JSON object."""
    text = line.strip()
    if text[:1] not in ("{", "}", "[", "]", '"'):
        return "remove the line if it is not a record"
    return "correct the line" if text[:1] == "{" and text[-1:] == "}" else ONE_OBJECT_PER_LINE_HINT


_NON_FINITE_NAMES = {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}


def _non_finite_problem(line: str) -> RecordProblem | None:
    """Return a `RecordProblem` if a field of the line is NaN or infinity, and None otherwise.

    Python's `json` writes these values by default, although they are not valid JSON.
    """
    with suppress(ValueError, RecursionError):
        decoded = json.loads(line)
        for name, value in decoded.items() if isinstance(decoded, dict) else ():
            if isinstance(value, float) and not isfinite(value):
                hint = f'write null instead, and declare "{identifier(name)}: float | None"; or read plain lines, with format="lines"'
                return RecordProblem(
                    f"{name} is {_NON_FINITE_NAMES[repr(value)]}, which is not valid JSON",
                    f"{hint}, and use json.loads(row.text) in the rule",
                )
    return None
