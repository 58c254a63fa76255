"""Tells the records of a CSV file from the lines that only look like records: blank lines, rows of separators and repeated headers.

Begin with `kind_of_line`. It is too slow to call for every line, and most files don't need that, because such a line fails to convert to
the type of some column. Only if no column would reject it do the readers search for it, with `may_have_non_records`.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import Enum, auto
from functools import lru_cache

from attrs import evolve

from bloompy.schema import Column
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_layout import DELIMITERS, CsvLayout, fields_of, name_keys_of
from bloompy_mr.flows.formats.reader import RowShape
from bloompy_mr.flows.formats.text_pieces import TextPiece
from bloompy_mr.flows.formats.type_conversion import RecordProblem, from_texts, parse_values, without_none
from bloompy_mr.flows.formats.value_notation import ValueNotation


class LineKind(Enum):
    """What a line after the header is. A reader refuses the last three kinds, even if it may skip bad records."""

    RECORD = auto()
    SKIPPED = auto()
    """A blank line, a row of separators or a repeated header."""
    EMPTY_OR_RECORD = auto()
    """A line of empty fields, which all declared columns would accept."""
    HEADER_OR_RECORD = auto()
    """A repeated header that could just as well be a record."""
    OTHER_HEADER = auto()
    """The header of a file with another layout, whose records would end up in the wrong columns."""


_RENAME_HINT = "if it is a record, rename a column in the header"
_REFUSALS = {
    LineKind.EMPTY_OR_RECORD: RecordProblem(
        "has only empty fields, so it could be a record whose values are all missing, or just an empty row",
        "declare empty_records=True to read such lines as records, or empty_records=False to skip them",
    ),
    LineKind.HEADER_OR_RECORD: RecordProblem(
        "repeats the header, but could also be a record", f"if it comes from joining files, remove it; {_RENAME_HINT}"
    ),
    LineKind.OTHER_HEADER: RecordProblem(
        "is a second header, whose columns are not laid out like those of the first",
        f"keep the joined files apart, and read them with a directory or a glob; {_RENAME_HINT}",
    ),
}


def with_declaration(layout: CsvLayout, shape: RowShape, keeps_empty: bool | None) -> CsvLayout:
    """Return the layout with what the declaration says about lines that may not be records. `keeps_empty` is as for `CsvLayout`."""
    # With one field, an empty line can only stand for None, because CSV writers put quotes around a lone empty text.
    accepts_empty = shape.fits_blank if layout.width > 1 else all(without_none(column.type)[1] for column in shape.columns)
    if keeps_empty is None and not accepts_empty:
        keeps_empty = False
    return evolve(layout, keeps_empty=keeps_empty, fits_blank=shape.fits_blank, fits_header=_fits_header(layout, shape))


def _fits_header(layout: CsvLayout, shape: RowShape) -> bool:
    """Return whether the names of the header, in some order, may convert to a row without an error."""
    if not layout.header:
        return False
    if shape.witness is None or (position := layout.positions[shape.witness]) is None:
        return True
    names = fields_of(layout.header, layout.dialect)
    return _accepts_any(shape.columns[shape.witness], (names[position], *filter(None, names)), shape.spelling)


@lru_cache(maxsize=64)  # Many small files often have the same header.
def _accepts_any(column: Column, texts: tuple[str, ...], notation: ValueNotation | None) -> bool:
    problems = dict[int, RecordProblem]()
    parse_values(from_texts, column, texts, problems, notation)
    return len(problems) < len(texts)


def is_skipped(piece: TextPiece, layout: CsvLayout, line: str) -> bool:
    """Return whether a line of a piece is not a record. Raises InputError if it can neither be read nor skipped safely."""
    kind = kind_of_line(line, layout)
    if kind in _REFUSALS:
        number = piece.number(piece.lines.index(line))
        location = f"{piece.split.path}, line {number:,}" if number else piece.split.path
        raise InputError(f"{location}: {_REFUSALS[kind].why}: {line!r:.200}", hint=_REFUSALS[kind].advice)
    return kind is LineKind.SKIPPED


def kind_of_line(line: str, layout: CsvLayout) -> LineKind:
    """Return what a line after the header is."""
    delimiter = layout.dialect["delimiter"]
    if not line.strip(f"{delimiter}{layout.quote} \t"):
        return _kind_of_blank_line(line, layout)
    # Most lines are records, which is quick to see without parsing them.
    if not layout.header or (line.count(delimiter) + 1 == layout.width and not _may_be_header(line, layout)):
        return LineKind.RECORD
    return _kind_of_possible_header(line, layout)


def _kind_of_blank_line(line: str, layout: CsvLayout) -> LineKind:
    """Return the kind of a line that has nothing but delimiters, quotes, spaces and tabs."""
    quote_count = line.count(layout.quote)
    fields = fields_of(line, layout.dialect) if line else [""]
    if quote_count % 2 or any(map(str.strip, fields)):
        return LineKind.RECORD
    if len(fields) != layout.width:
        return LineKind.SKIPPED
    if layout.keeps_empty or (layout.width == 1 and line and layout.fits_blank):
        return LineKind.RECORD
    # Quotes show that a program has written values here, unless it quotes every field, even those of a spreadsheet's empty rows.
    quotes_every_field = layout.header.startswith(layout.quote) and quote_count == 2 * layout.width
    if quote_count and not quotes_every_field:
        return LineKind.RECORD
    return LineKind.EMPTY_OR_RECORD if layout.keeps_empty is None else LineKind.SKIPPED


def _kind_of_possible_header(line: str, layout: CsvLayout) -> LineKind:
    """Return the kind of a line that begins with a name from the header, or may have the wrong number of fields."""
    names = layout.name_keys
    keys = name_keys_of(line, layout.dialect)
    if keys == names:
        # A list of words may well contain the name of its only column, and pandas numbers its columns 0, 1, 2 by default.
        may_be_record = layout.fits_header and (layout.width == 1 or all(map(str.isdigit, names)))
        return LineKind.HEADER_OR_RECORD if may_be_record else LineKind.SKIPPED
    if len(keys) == layout.width:
        return LineKind.OTHER_HEADER if sorted(keys) == sorted(names) else LineKind.RECORD
    # The line is bad in any case. If it is a header, skipping it as a bad record would also skip all the records below it.
    readings = (keys, *(name_keys_of(line, {**layout.dialect, "delimiter": delimiter}) for delimiter in DELIMITERS if delimiter in line))
    return LineKind.OTHER_HEADER if any(_adds_or_drops_names(reading, names) for reading in readings) else LineKind.RECORD


def _adds_or_drops_names(keys: Sequence[str], names: Sequence[str]) -> bool:
    """Return whether a line has all names of the header, or only names of the header. A single common name could be chance."""
    in_line = set(filter(None, keys))
    in_header = set(filter(None, names))
    return len(in_line & in_header) > 1 and (in_line <= in_header or in_header <= in_line)


def may_have_non_records(text: str, layout: CsvLayout) -> bool:
    """Return whether some line of a text may not be a record, although it would convert to a row. Each line must end with an LF."""
    finds_empty = layout.width == 1 and layout.keeps_empty is None
    finds_blank = layout.width > 1 and layout.fits_blank
    if not (finds_empty or finds_blank or layout.fits_header):
        return False
    text = f"\n{text}"
    if finds_empty and "\n\n" in text:
        return True
    header = layout.header if layout.fits_header else ""
    return _line_pattern(layout.dialect["delimiter"], layout.quote, header, finds_blank).search(text) is not None


def _may_be_header(line: str, layout: CsvLayout) -> bool:
    return _line_pattern(layout.dialect["delimiter"], layout.quote, layout.header, False).match(f"\n{line}\n") is not None


@lru_cache(maxsize=64)
def _line_pattern(delimiter: str, quote: str, header: str, finds_blank: bool) -> re.Pattern[str]:
    """Return a pattern for the line break before a line whose first filled field is a name from the header.

    With `finds_blank`, it also matches before a line that isn't empty, but has no filled field.
    """
    padding = f"{delimiter}{quote} \t"
    keys = [key for name in name_keys_of(header, {"delimiter": delimiter, "quotechar": quote}) if (key := name.lstrip(padding))]
    field_end = rf"[{re.escape(quote)} \t]*[{re.escape(delimiter)}\n]"
    choices = [_name_pattern(key, quote) + field_end for key in keys]
    if finds_blank:
        choices.append(r"(?<!\n)\n")
    line = rf"[{re.escape(padding)}]*+(?:{'|'.join(choices) or '(?!)'})"
    # Two sets of characters rule out most lines at half the cost. Only if they match does the pattern go back, and test the whole line.
    first = padding + "".join(key[0] + key[0].upper() for key in keys)
    second = first + "".join(key[1:2] + key[1:2].upper() for key in keys)  # After padding, a name may begin here.
    return re.compile(rf"\n[{re.escape(first)}][{re.escape(second)}\n](?<=(?={line})..)", re.DOTALL)


def _name_pattern(key: str, quote: str) -> str:
    """Return a pattern for the ways to spell a name. Its first letter is a set, with which `re` rules out a choice much faster."""
    spellings = {"_": "[ _]", quote: f".?{re.escape(quote)}"}
    rest = "".join(spellings.get(character) or re.escape(character) for character in key[1:])
    return f"[{re.escape(key[0] + key[0].upper())}](?i:{rest})"
