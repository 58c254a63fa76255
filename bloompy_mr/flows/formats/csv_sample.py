"""Reads the first records of a CSV file about which nothing is declared, for `bloompy mr columns`. Begin with `sample_of`.

It finds the delimiter, the quoting and the header, and sets lines of totals and units apart from the records.
"""

from __future__ import annotations

import csv
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain, islice, pairwise
from typing import Any, NamedTuple

from attrs import frozen

from bloompy.base.human_readable_text import counted
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_layout import DELIMITERS, CsvLayout, fields_of, has_open_quote, long_fields, open_quote_error
from bloompy_mr.flows.formats.csv_non_records import LineKind, kind_of_line
from bloompy_mr.flows.formats.csv_quotes import BACKSLASH, escapes_quotes, is_well_quoted
from bloompy_mr.flows.formats.notation_detection import is_missing, number_separators
from bloompy_mr.flows.formats.summary_lines import is_total_label, summary_kind
from bloompy_mr.flows.formats.type_inference import is_number_or_date

_LAYOUT_LINES = 200
"""The delimiter and the header are inferred from at most this many lines."""
_LAYOUT_RECORDS = 20
"""Of the records in those lines, this many are used."""
_MAX_DETAIL_LINES = 6
"""A header may follow this many lines with details of the export."""
_MAX_REMARKS = 3
_SUMMARY_REMARK = "looks like a line of {}. Remove it, or it counts as a record or stops the run."
_EMPTY_REMARK = "has only empty fields, and is skipped. If it is a record, declare empty_records=True, and all columns with | None."
_SHORT_INTEGER = re.compile(r"\d{1,6}")
_MAX_LABELLED_LINES = 1000
"""At most this many lines with a label such as "Total" are examined."""


class _Record(NamedTuple):
    """A record, or a title or header. `line` is the number of its first line."""

    line: int
    text: str
    fields: list[str]


@frozen
class CsvSample:
    """The first records of one file.

    Attributes:
        delimiter: the delimiter of the file.
        options: the keyword arguments that `files` needs to split the file into fields.
        names: the names in the header; "column1", "column2" and so on if the file has none.
        columns: the fields of the records, as one sequence for each name.
        remarks: comments for the user, about lines that are not records or may be misread.
        is_whole: whether the sample reaches the end of the file.
    """

    delimiter: str
    options: dict[str, Any]
    names: Sequence[str]
    columns: Sequence[Sequence[str]]
    remarks: Sequence[str]
    is_whole: bool


def sample_of(path: str, lines: Iterator[str], max_fields: int, has_header: bool | None = None) -> CsvSample | None:
    """Return the first records of a file, or None if it has only empty lines.

    Args:
        path: the name of the file, for messages.
        max_fields: the sample ends after about this many fields.
        has_header: whether the file has a header; None to find that out.

    Raises:
        InputError: a quote is missing, or the header has too few names.
    """
    first_lines = list(islice(lines, _LAYOUT_LINES))
    delimiter = _delimiter_of(first_lines)
    first_rows = _first_rows(first_lines, delimiter)
    if not first_rows:
        return None
    width = _usual_width(first_rows)
    first_lines += islice(lines, max_fields // width)
    dialect: dict[str, Any] = {"delimiter": delimiter}
    options: dict[str, Any] = {} if delimiter in DELIMITERS and width > 1 or delimiter == "," else {"delimiter": delimiter}
    remarks = list[str]()
    if any(escapes_quotes(line, dialect) for line in first_lines):
        dialect["escapechar"] = options["escapechar"] = BACKSLASH
        remarks.append(r"A backslash escapes quotes. It is dropped before any other character, too: \N is read as N.")
    all_records = list(_records(path, first_lines, lines, CsvLayout(dialect, (), width)))
    records = [record for record in all_records if any(map(str.strip, record.fields))]
    if not records:
        return None
    width = _usual_width([record.fields for record in records[:_LAYOUT_RECORDS]])  # An escape character changes how lines are split.
    is_whole = next(lines, None) is None
    if joined := [record for record in records if "\n" in record.text]:
        options["multiline"] = True
        remarks += islice(_swallowed_records(path, joined, delimiter, width), _MAX_REMARKS)

    fitting = [record for record in records if len(record.fields) == width]
    header = _header_among(fitting[:_LAYOUT_RECORDS], has_header)
    if header is None:
        _check_row_names(path, records, width)
        options["header"] = False
        if delimiter != ",":
            options["delimiter"] = delimiter
        names = [f"column{i + 1}" for i in range(width)]
        remarks.append(f"{_place(path, fitting[0])} is read as a record. If it is the header, give each column a name with letters there.")
    else:
        names = header.fields
        fitting = [record for record in fitting if record.line > header.line]
        titles = [record for record in records[:_LAYOUT_RECORDS] if record.line < header.line]
        remarks += [f"{_place(path, title)} is above the header, and is not read." for title in titles[:_MAX_REMARKS]]

    layout = CsvLayout(dialect, (), width, header=header.text if header else "", keeps_empty=None, fits_blank=True)
    fitting = [record for record in fitting if kind_of_line(record.text, layout) is LineKind.RECORD]
    blank = (record for record in all_records if not any(map(str.strip, record.fields)) and (not header or record.line > header.line))
    if empty := next((record for record in blank if kind_of_line(record.text, layout) is LineKind.EMPTY_OR_RECORD), None):
        options["empty_records"] = False
        remarks.append(f"{_place(path, empty)} {_EMPTY_REMARK}")

    summaries = _summary_lines(fitting, is_whole)
    for i, kind in islice(summaries.items(), _MAX_REMARKS):
        remarks.append(f"{_place(path, fitting[i])} {_SUMMARY_REMARK.format(kind)}")
    if len(summaries) > _MAX_REMARKS:
        remarks.append(f"{path} has {counted(len(summaries) - _MAX_REMARKS, 'more line')} of that kind.")
    rows = [record.fields for i, record in enumerate(fitting) if i not in summaries]
    columns = list(zip(*rows, strict=False)) or [()] * len(names)
    return CsvSample(delimiter, options, names, columns, remarks, is_whole)


def closing_remarks(path: str, last_lines: Sequence[str], sample: CsvSample) -> list[str]:
    """Return a remark if a file ends with a line of totals that its sample does not reach, and otherwise an empty list."""
    dialect = {"delimiter": sample.delimiter, "escapechar": sample.options.get("escapechar")}
    fields_by_line = [(line, fields_of(line, dialect)) for line in last_lines]
    records = [(line, fields) for line, fields in fields_by_line if len(fields) == len(sample.names) and any(map(str.strip, fields))]
    columns = list(zip(*(fields for _, fields in records), strict=True))
    if not records or summary_kind(columns, len(records) - 1) != "totals":
        return []
    last_line, _ = records[-1]
    return [f"The last record of {path} ({last_line!r:.60}) {_SUMMARY_REMARK.format('totals')}"]


def _place(path: str, record: _Record) -> str:
    return f"{path}, line {record.line:,} ({record.text!r:.60})"


# -- splitting


def _first_rows(lines: Sequence[str], delimiter: str) -> list[list[str]]:
    """Return the fields of the first records that are not blank."""
    rows = list[list[str]]()
    with long_fields(), suppress(csv.Error):
        for fields in csv.reader(lines, delimiter=delimiter):
            if any(map(str.strip, fields)):
                rows.append(fields)
    return rows[:_LAYOUT_RECORDS]


def _usual_width(rows: Sequence[Sequence[str]]) -> int:
    """Return the most common number of fields. In a tie, the larger number wins, because titles and footers are short."""
    counts = Counter(map(len, rows))
    return max(counts, key=lambda width: (counts[width], width), default=0)


def _delimiter_of(lines: Sequence[str]) -> str:
    """Return the delimiter that splits the largest share of the first records into the same number of fields."""
    filled = [line for line in lines if line.strip()]
    if filled and re.fullmatch(r'"[^"]*"(?: "[^"]*")+', filled[0]):  # R's `write.table` separates with spaces.
        return " "
    # A spreadsheet with decimal commas writes a single column without any semicolon.
    numbers = [line for line in filled[1:] if not is_missing(line)]
    if numbers and not set(DELIMITERS) & set(filled[0]) and any(decimal == "," for _, decimal in number_separators(numbers)):
        return ";"
    commas_are_decimal = not any(re.search(r"(?<!\d),|,(?!\d)", line) for line in filled)

    def score(delimiter: str) -> tuple[bool, float, bool, int]:
        # The share of matching lines matters more than the width. This keeps a decimal comma from being mistaken for the delimiter.
        # The header has no decimal comma, so the comma matches one line fewer than the real delimiter.
        rows = _first_rows(lines, delimiter)
        width = _usual_width(rows)
        share = sum(len(fields) == width for fields in rows) / max(len(rows), 1)
        return width > 1, share, width > 1 and commas_are_decimal and delimiter != ",", width

    return max(DELIMITERS, key=score)


def _records(path: str, lines: Sequence[str], later_lines: Iterator[str], layout: CsvLayout) -> Iterator[_Record]:
    """Yield the records that begin in `lines`, even blank ones. The last record may continue in `later_lines`.

    Raises:
        InputError: a quote is missing.
    """
    numbered = enumerate(chain(lines, later_lines), 1)
    dialect: Mapping[str, Any] = layout.dialect
    for number, line in numbered:
        record_lines = [line]
        is_open = '"' in line and has_open_quote(line, dialect)
        while is_open and (following := next(numbered, None)):
            record_lines.append(following[1])
            is_open = '"' not in following[1] or has_open_quote("\n".join(record_lines), dialect)
        text = "\n".join(record_lines)
        if is_open or len(record_lines) > 1 and not is_well_quoted(text, dialect):
            raise open_quote_error(path, number, "a quote opens here, and no later quote matches it", record_lines, layout, multiline=True)
        with long_fields():
            fields = fields_of(text, dialect)
        yield _Record(number, text, fields)
        if number + len(record_lines) > len(lines):
            return


def _swallowed_records(path: str, records: Sequence[_Record], delimiter: str, width: int) -> Iterator[str]:
    """Yield a remark for each record of several lines whose lines could all be records, as between two marks for inches."""
    for record in records:
        lines = record.text.split("\n")
        if width > 1 and all(line.count(delimiter) + 1 == width for line in lines):
            yield f"{_place(path, record)} begins one record of {len(lines):,} lines. If each is a record, declare quoting=csv.QUOTE_NONE."


# -- the header


def _header_among(records: Sequence[_Record], has_header: bool | None) -> _Record | None:
    """Return the header among the first records that have the usual number of fields, or None if the file has no header."""
    if has_header is False:
        return None
    for i, record in enumerate(records):
        is_short = 2 * sum(map(bool, record.fields)) <= len(record.fields) and not record.fields[-1]
        if is_short and any(_has_only_names(later.fields) for later in records[i + 1 : i + _MAX_DETAIL_LINES]):
            continue  # This may be a line such as "Exported:,2024-03-31,,", which a spreadsheet has padded.
        if any(map(is_number_or_date, record.fields)):  # The records have begun, or the header has names such as 2024.
            if _has_numbers_as_names(record.fields, [later.fields for later in records[i + 1 :]]):
                return record
            # The header is now the last line above, even if some of its names are empty.
            above = [earlier for earlier in records[:i] if earlier.text.startswith("# ") or sum(map(bool, earlier.fields)) > 1]
            if above or has_header:
                return above[-1] if above else records[0]
            return None
        if _may_be_header(record.fields) and not record.text.startswith("# "):
            return record
    return records[0]


def _may_be_header(fields: Sequence[str]) -> bool:
    """Return whether a line looks like a header. This rules out a title line, and a line whose captions each span several columns."""
    filled = [i for i, name in enumerate(fields) if name.strip()]
    if not filled or len(filled) <= filled[-1] - filled[0]:  # There are no names, or gaps between the names.
        return False
    # More than half of the fields must have names. With two columns, it is enough that the second has one.
    return 2 * len(filled) > len(fields) or len(filled) == len(fields) - 1 and filled[-1] > 0


def _has_only_names(fields: Sequence[str]) -> bool:
    return not any(is_missing(field) or is_number_or_date(field) for field in fields)


def _has_numbers_as_names(fields: Sequence[str], later_rows: Sequence[Sequence[str]]) -> bool:
    """Return whether a line is a header although it has numbers: consecutive years, or the column numbers that pandas writes."""
    numbers = [field.strip() for field in fields if is_number_or_date(field)]
    if not all(map(_SHORT_INTEGER.fullmatch, numbers)) or any(int(right) - int(left) != 1 for left, right in pairwise(numbers)):
        return False
    if not fields[0] and numbers[0] == "0":
        return len(numbers) == len(fields) - 1 and all(row[0] for row in later_rows)
    years = range(1900, 2100)
    i = [field.strip() for field in fields].index(numbers[0])
    has_years_below = any(_SHORT_INTEGER.fullmatch(row[i].strip()) and int(row[i]) in years for row in later_rows)
    return int(numbers[0]) in years and bool(later_rows) and not has_years_below


def _check_row_names(path: str, records: Sequence[_Record], width: int) -> None:
    """Raise InputError if the first line is a header that lacks one name, as R's `write.table` writes it."""
    first = records[0]
    if len(first.fields) == width - 1 > 1 and not any(map(is_number_or_date, first.fields)):
        message = f"{_place(path, first)} has {len(first.fields)} names, but the records have {width} fields"
        raise InputError(message, hint="add the missing name; R's write.table leaves out the first, unless you pass col.names=NA")


def _summary_lines(records: Sequence[_Record], is_whole: bool) -> dict[int, str]:
    """Return the kind of each line of totals or units, by its index. `is_whole` says whether the last record ends the file."""
    columns = list(zip(*(record.fields for record in records), strict=False))
    labels = {text for column in columns for text in set(column) if is_total_label(text)}
    labelled = [i for i, record in enumerate(records) if not labels.isdisjoint(record.fields)]
    candidates = {0, *labelled[:_MAX_LABELLED_LINES], *([len(records) - 1] if is_whole else [])} if records else set()
    return {i: kind for i in sorted(candidates) if (kind := summary_kind(columns, i))}
