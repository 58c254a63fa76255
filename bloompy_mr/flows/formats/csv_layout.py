"""Finds the layout of a CSV file: its delimiter, its header, and the position of each declared column in its records.

Begin with `layout_of`. The readers of JSON lines and Parquet also use the functions that match column names.
"""

from __future__ import annotations

import csv
import keyword
import re
import sys
import unicodedata
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property, partial
from itertools import islice, product
from typing import Any

from attrs import frozen

from bloompy.base.human_readable_text import closest, counted
from bloompy.schema import Column
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_quotes import (
    BACKSLASH,
    ESCAPE_HINT,
    escapes_quotes,
    fields_with_text_after_quote,
    ignores_quotes,
    is_well_quoted,
    quote_of,
)
from bloompy_mr.flows.formats.type_conversion import RecordProblem, without_none
from bloompy_mr.flows.formats.value_notation import as_source

DELIMITERS = (",", ";", "\t", "|")
_RARE_DELIMITERS = (" ", ":", "^", "~", "\x01", "\x1f")
"""The delimiters that a user must declare. They are tried only for a hint."""
_HEADER_SEARCH_LINES = 20
"""The header must be among this many lines at the start of the file."""
_MAX_NAMES_SHOWN = 20
"""An error message lists at most this many of a file's column names."""


@frozen(slots=False)
class CsvLayout:
    """The layout of one CSV file.

    Attributes:
        dialect: the keyword arguments for Python's `csv.reader`.
        positions: the position in a record of each declared column; None for an optional column that this file lacks.
        width: the number of fields in a record.
        begin: the byte offset of the first record, which follows the header.
        header: the text of the header line; "" if the file has no header.
        unread: the positions of the declared columns that no rule reads.
        keeps_empty: whether a line with `width` empty fields is a record; None if it could be one, but the user has not said so.
        fits_blank: whether all declared columns accept an empty field.
        fits_header: whether a repeated header may convert to a row without an error.
    """

    dialect: dict[str, Any]
    positions: tuple[int | None, ...]
    width: int
    begin: int = 0
    header: str = ""
    unread: frozenset[int] = frozenset()
    keeps_empty: bool | None = False
    fits_blank: bool = False
    fits_header: bool = False

    @cached_property
    def name_keys(self) -> tuple[str, ...]:
        """The `name_key` of each name in the header."""
        return name_keys_of(self.header, self.dialect)

    @property
    def quote(self) -> str:
        """The quote character."""
        return quote_of(self.dialect)

    def fit(self, line: str, fields: list[str], problems: dict[int, RecordProblem], i: int) -> None:
        """If `csv` has misread record `i`, add that problem to `problems`. Pad or cut `fields` in place to the right number.

        Args:
            line: the text of the record.
        """
        if escapes_quotes(line, self.dialect):
            if self._is_misread(line, fields):
                problems.setdefault(i, RecordProblem("has a backslash before a quote", ESCAPE_HINT))
        elif len(fields) == self.width and not self._read_places.isdisjoint(fields_with_text_after_quote(line, self.dialect)):
            problems.setdefault(i, RecordProblem("has text after a closing quote", f"{_KEEP_QUOTES_HINT}; otherwise {_QUOTE_HINT}"))
        if not line:  # Only a file with one column has such a record, and `csv` finds no field in it.
            fields.append("")
        if len(fields) != self.width:
            why = f"has {counted(len(fields), 'field')}, not {self.width}"
            problems.setdefault(i, RecordProblem(why, partial(self._width_hint, line, len(fields))))
            fields[:] = [*fields, *[""] * self.width][: self.width]

    def _is_misread(self, line: str, fields: Sequence[str]) -> bool:
        """Return whether the rules would get other values from a record if a backslash escaped its quotes."""
        with long_fields():
            meant = fields_of(line, {**self.dialect, "escapechar": BACKSLASH})
        if not len(meant) == len(fields) == self.width:
            return True
        return any(meant[place] != fields[place] for place in self._read_places)

    @cached_property
    def _read_places(self) -> set[int]:
        """The positions in a record of the fields that rules read."""
        return {place for i, place in enumerate(self.positions) if place is not None and i not in self.unread}

    def _width_hint(self, line: str, field_count: int) -> str:
        """Return the hint for a record that has `field_count` fields, which is the wrong number."""
        if not is_well_quoted(line, self.dialect):  # Adding fields would hide that a missing quote has merged two of them.
            return _QUOTE_HINT
        if not self.header:
            return "without a header, declare all columns in their order; if only some lines differ, correct them"
        if field_count > self.width:
            return f"put quotes around fields that contain {self.dialect['delimiter']!r}; if the header lacks a name, add it there"
        remove_hint = "remove the line if it is not a record; " if field_count == 1 else ""
        return (
            f"{remove_hint}if the file is cut off, copy it again; if the line leaves fields out, write empty fields in their places; "
            "if a field contains a line break, put quotes around it, and declare multiline=True"
        )


_KEEP_QUOTES_HINT = "if quotes are part of the text, declare quoting=csv.QUOTE_NONE, which keeps them in all fields"
_QUOTE_HINT = "add the quote that is missing; a quote inside a field must be doubled, with quotes around the field"


def open_quote_error(path: str, line: int, why: str, lines: Sequence[str], layout: CsvLayout, multiline: bool = False) -> InputError:
    """Return the error for a quote that is not closed where it should be.

    This is an error even if bad records may be skipped. Skipping only the first line is unsafe, because the record's remaining lines could
    look like good records.

    Args:
        line: the number of the line where the quote opens, or 0 if it is unknown.
        lines: that line, and some of the lines after it.
        multiline: whether the user has declared that fields contain line breaks.
    """
    hints = [_QUOTE_HINT]
    if not multiline:
        hints.append("if fields contain line breaks, declare multiline=True")
    if any(escapes_quotes(text, layout.dialect) for text in (lines[0], "\n".join(lines))):
        hints = [ESCAPE_HINT]
    elif _may_ignore_quotes(lines, layout):
        if not multiline and layout.width > 1 and any(lines[1:]):  # A later mark for inches would close the quote without an error.
            hints[-1] += ", but the next lines look like records, and would become part of this field"
        hints.append(_KEEP_QUOTES_HINT)
    location = f"{path}, line {line:,}" if line else path
    return InputError(f"{location}: {why}: {lines[0]!r:.200}", hint="; ".join(hints))


def _may_ignore_quotes(lines: Sequence[str], layout: CsvLayout) -> bool:
    """Return whether the file may have been written without quoting: its header has no quotes, and its fields contain no delimiters."""
    delimiter = layout.dialect["delimiter"]
    return layout.quote not in layout.header and all(line.count(delimiter) + 1 == layout.width for line in lines if line.strip())


def has_open_quote(text: str, dialect: Mapping[str, Any]) -> bool:
    """Return whether a record continues on the next line.

    The test appends an empty line, which `csv` treats as part of the record if a quote is open.
    """
    with long_fields(), suppress(csv.Error):  # An invalid record ends here. The reader reports it later.
        return len(list(csv.reader((text, ""), **{**dialect, "strict": False}))) == 1
    return False


def layout_of(
    path: str,
    lines: Iterable[tuple[str, int]],
    columns: Sequence[Column],
    declared: Mapping[str, Any],
    delimiters: Sequence[str],
    header: bool,
) -> CsvLayout:
    """Find the layout of a file from its first lines.

    Args:
        path: the name of the file, for error messages.
        lines: the file's lines without line breaks, each with the byte offset of the next line.
        columns: the declared columns of the data set.
        declared: the options for `csv` that the user has declared.
        delimiters: the delimiters to try in order, unless the user has declared one.
        header: whether the file has a header.

    Raises:
        InputError: no line is a header with all required columns.
    """
    candidates = [declared["delimiter"]] if "delimiter" in declared else delimiters
    first_lines = islice(lines, _HEADER_SEARCH_LINES)
    if not header:
        first_record = next((line for line, _ in first_lines if line), "")
        return _layout_without_header(first_record, candidates, declared, len(columns))

    # First look for a header with all columns. Title lines may precede the header. A title line has at most one non-empty field.
    tried = list[tuple[str, int]]()
    title_count = 0
    for line, end in first_lines:
        filled_fields = 0
        for delimiter in candidates:
            names = fields_of(line, {**declared, "delimiter": delimiter})
            positions = column_positions(names, columns)
            filled_fields = max(filled_fields, sum(map(bool, names)))
            # A header with one column must be the first non-empty line. Further down, a line with only that name may be a record.
            if None not in positions and (len(names) > 1 or not any(earlier_line for earlier_line, _ in tried)):
                return _layout_from_header(names, positions, {**declared, "delimiter": delimiter}, end, line)
        tried.append((line, end))
        if filled_fields > 1:  # This line is not a title, so the header cannot come later.
            title_count = len(tried) - 1
            break

    # Then accept a header that lacks optional columns, as in an older file. The header must have at least one of the declared columns.
    for (line, end), delimiter in product(tried[title_count:], candidates):
        names = fields_of(line, {**declared, "delimiter": delimiter})
        positions = column_positions(names, columns)
        if not missing_required_columns(names, columns) and positions != [None] * len(positions):
            return _layout_from_header(names, positions, {**declared, "delimiter": delimiter}, end, line)
    raise _no_header_error(path, [line for line, _ in (*tried, *first_lines)], candidates, declared, columns)


def _layout_from_header(
    names: Sequence[str], positions: Sequence[int | None], dialect: Mapping[str, Any], end: int, line: str
) -> CsvLayout:
    """Return the layout of a file whose header is `line`, which has the fields `names` and ends at the byte offset `end`."""
    # If the header has a space after each delimiter, as in "a, b", then the records probably have one, too.
    has_spaces = len(names) > 1 and all(name[:1] == " " for name in names[1:])
    return CsvLayout({"skipinitialspace": has_spaces, **dialect}, tuple(positions), len(names), end, line)


def fields_of(line: str, dialect: Mapping[str, Any]) -> list[str]:
    """Split a single line into its fields. Return an empty list if the line is empty or not valid CSV."""
    try:
        return next(csv.reader([line], **dialect), [])
    except csv.Error:
        return []


def name_key(name: str) -> str:
    """Return the form in which the names of two headers in one file are compared: "First Name" and `first_name` are equal."""
    return name.strip(" \t").lower().replace(" ", "_")


def name_keys_of(line: str, dialect: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the `name_key` of each field in a line."""
    return tuple(map(name_key, fields_of(line, {**dialect, "skipinitialspace": True})))


def _layout_without_header(first_record: str, candidates: Sequence[str], declared: Mapping[str, Any], width: int) -> CsvLayout:
    """Return the layout of a file without a header, whose `width` columns are in the declared order.

    The delimiter is the first candidate that splits the first record into `width` fields. If none does, it is the first candidate.
    """
    fitting = (delimiter for delimiter in candidates if len(fields_of(first_record, {**declared, "delimiter": delimiter})) == width)
    return CsvLayout({**declared, "delimiter": next(fitting, candidates[0])}, tuple(range(width)), width)


def column_positions(names: Sequence[str], columns: Sequence[Column]) -> list[int | None]:
    """Return the position of each column among the `names` of a header; None for a column that is missing or ambiguous.

    An exact match takes precedence. Otherwise names are compared as identifiers, so that `first_name` matches "First Name".
    """
    positions = []
    for column in columns:
        matches = [i for i, name in enumerate(names) if name.strip() == column.name]
        matches = matches or [i for i, name in enumerate(names) if identifier(name) == identifier(column.name)]
        positions.append(matches[0] if len(matches) == 1 else None)
    return positions


def missing_required_columns(names: Sequence[str], columns: Sequence[Column]) -> list[Column]:
    """Return the columns that make a header unusable: required columns that are missing, and columns that occur more than once."""
    unmatched = [column for column, position in zip(columns, column_positions(names, columns), strict=True) if position is None]
    # An optional column may be missing, but it must not be ambiguous. It is ambiguous if it is unmatched although its name appears in the
    # header.
    return [
        column
        for column in unmatched
        if not without_none(column.type)[1] or any(identifier(name) == identifier(column.name) for name in names)
    ]


def identifier(name: str) -> str:
    """Convert the name of a column into a Python identifier: "First Name" becomes `first_name`."""
    # Python normalises the names in source code like this. Otherwise a rule could not name the column "m²".
    word = re.sub(r"\W+", "_", unicodedata.normalize("NFKC", name).strip().lower()).strip("_") or "column"
    if keyword.iskeyword(word):
        return f"{word}_"
    return word if word.isidentifier() else f"_{word}"


def _no_header_error(
    path: str, lines: Sequence[str], delimiters: Sequence[str], declared: Mapping[str, Any], columns: Sequence[Column]
) -> InputError:
    """Return the error for a file whose first `lines` contain no usable header. `delimiters` are the delimiters that were tried."""
    # Split each line at the delimiter that gives the most fields. The first non-empty line is then reported as the header.
    split_lines = [max((fields_of(line, {**declared, "delimiter": delimiter}) for delimiter in delimiters), key=len) for line in lines]
    number, names = next(((i, names) for i, names in enumerate(split_lines) if any(names)), (0, []))
    if not names:
        return InputError(f"{path} has no header, only empty lines", hint="remove it from the input, or create it again")
    hint = ""
    if all(position is None for position in column_positions(names, columns)):
        hint = "if that line is a record, declare header=False, and all columns in their order"
    if header_indices := [i for i, names in enumerate(split_lines) if None not in column_positions(names, columns)]:
        # The lines before the header may be records, as in a file that somebody has sorted.
        hint = f"line {header_indices[0] + 1} is the header: move it to the top, and remove the lines that are not records"
    for delimiter in _RARE_DELIMITERS if len(names) == 1 else ():
        if None not in column_positions(fields_of(lines[number], {**declared, "delimiter": delimiter}), columns):
            hint = f"declare delimiter={as_source(delimiter)}"
    for delimiter in delimiters:
        dialect = {**declared, "delimiter": delimiter}
        if has_open_quote(lines[number], dialect):
            layout = CsvLayout(dialect, (), len(names), header=lines[number])
            return open_quote_error(path, number + 1, "a quote is still open at the end of the header", lines[number:], layout)
    return missing_column_error(path, names, columns, f"its header, line {number + 1}, is", hint)


def missing_column_error(path: str, names: Sequence[str], columns: Sequence[Column], lead_in: str, hint: str = "") -> InputError:
    """Return the error for a file that lacks a column, or has it more than once.

    Args:
        names: the names of the columns that the file has.
        lead_in: the words that introduce these names in the message, such as "its columns are".
        hint: the advice that follows any "did you mean …?". By default, it shows how to declare the column as optional.
    """
    unmatched = [column for column, position in zip(columns, column_positions(names, columns), strict=True) if position is None]
    lacking = (missing_required_columns(names, columns) or unmatched)[0]
    name_list = f"{lead_in} {', '.join(map(repr, names[:_MAX_NAMES_SHOWN]))}"
    counts = Counter(map(identifier, names))
    if counts[identifier(lacking.name)] > 1:
        return InputError(f"{path} has several columns {lacking.name!r}: {name_list}", hint="give each column its own name in the file")
    if not hint and not without_none(lacking.type)[1]:
        hint = (
            f'if some files lack it, declare it "{lacking.name}: {lacking.text or "str"} | None", which gives None in all rows of this file'
        )
    taken = column_positions(names, columns)
    if close := closest(lacking.name, [name for i, name in enumerate(names) if counts[identifier(name)] == 1 and i not in taken]):
        hint = f"did you mean {close!r}? Then use one name in the declaration and in all files{'. Otherwise, ' if hint else ''}{hint}"
    return InputError(f"{path} has no column {lacking.name!r}: {name_list}", hint=hint or None)


@contextmanager
def long_fields() -> Iterator[None]:
    """Let Python's `csv` read fields of any length, inside a `with` block. The length limit is global to the process."""
    old_limit = csv.field_size_limit(sys.maxsize)
    try:
        yield
    finally:
        csv.field_size_limit(old_limit)


def join_quoted_lines(lines: Iterable[tuple[str, int]], declared: Mapping[str, Any]) -> Iterator[tuple[str, int]]:
    """Join the lines of each record that has a line break inside quotes. Each line comes with the byte offset of its end.

    Args:
        declared: the options for `csv` that the user has declared.
    """
    quote = quote_of(declared)
    record_lines = list[tuple[str, int]]()
    is_open = False
    for line, end in lines:
        record_lines.append((line, end))
        if line.count(quote) % 2 and not ignores_quotes(declared):
            is_open = not is_open
        if not is_open:
            yield "\n".join(text for text, _ in record_lines), end
            record_lines.clear()
    yield from record_lines  # No later quote matches the first of these lines, so they are not one record.
