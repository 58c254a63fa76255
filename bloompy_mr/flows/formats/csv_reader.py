"""Reads CSV and TSV files into rows.

There are three parsers with the same result. `_parse_records` picks the fastest one that can handle the lines:

1. `_parse_by_splitting` splits all lines with one `str.split`. It handles simple lines only.
2. `_parse_with_csv` passes all lines to Python's `csv` at once.
3. `_parse_line_by_line` parses each line separately, to find out which records are bad.
"""

from __future__ import annotations

import csv
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, dropwhile
from operator import itemgetter
from typing import Any

from attrs import evolve, field, frozen
from msgspec.structs import replace

from bloompy_mr.data.earlier_pickles import later_fields
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.csv_layout import (
    DELIMITERS,
    CsvLayout,
    fields_of,
    has_open_quote,
    join_quoted_lines,
    layout_of,
    long_fields,
    open_quote_error,
)
from bloompy_mr.flows.formats.csv_non_records import is_skipped, may_have_non_records, with_declaration
from bloompy_mr.flows.formats.csv_quotes import fields_with_text_after_quote, has_escaped_quotes, is_well_quoted
from bloompy_mr.flows.formats.multiline_csv import MultilinePiece, multiline_pieces
from bloompy_mr.flows.formats.reader import Bad, EndsCheck, RawRecords, Reader, RowBatch, RowShape
from bloompy_mr.flows.formats.text_pieces import TextPiece, pieces, with_ends_checked
from bloompy_mr.flows.formats.type_conversion import RecordProblem
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.line_reader import END, chunks_in
from bloompy_mr.io.splits import Split


@later_fields(unread=frozenset(), _unchecked=frozenset(), keeps_empty=False, ends_check=None)
@frozen
class CsvReader(Reader):
    """The reader for CSV and TSV. Each line is a record, unless `multiline` is set.

    Attributes:
        shape: the declared columns of the data set, and how to convert them.
        dialect: the options for `csv` that the user has declared.
        delimiters: the delimiters to try in order, unless the user has declared one.
        header: whether the files begin with a header.
        multiline: whether quoted fields may contain line breaks. Each file must then be a single split.
        unread: the positions of the declared columns that no rule of the flow reads.
        _unchecked: the same, if bad records are skipped. Only then can they change a result, and with it the fingerprint of a job.
        keeps_empty: whether a line of empty fields is a record; None to refuse such a line if it could be one.
        ends_check: see `with_ends_check`.
    """

    shape: RowShape
    dialect: dict[str, Any] = field(factory=dict)
    delimiters: tuple[str, ...] = DELIMITERS
    header: bool = True
    multiline: bool = False
    unread: frozenset[int] = field(default=frozenset(), eq=False)
    _unchecked: frozenset[int] = field(init=False)
    keeps_empty: bool | None = None
    ends_check: EndsCheck | None = None

    @_unchecked.default
    def _unread_if_skipping(self) -> frozenset[int]:
        return self.unread if self.shape.skips else frozenset()

    def read_piece(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield the rows of the records that begin in the split."""
        split_pieces = with_ends_checked(self, pieces(files, split))
        first = next(split_pieces, None)
        if first is None:
            return
        lines = _first_lines(files, split)
        if not split.start:
            # The first piece usually contains the header. `_first_lines` is lazy, so in that case the file is not opened a second time.
            later_lines = dropwhile(lambda line_and_end: line_and_end[1] <= first.end, lines)
            lines = chain(first.with_ends(), later_lines)
        layout = self._layout(split, lines)
        # Cut off the header, and drop pieces that have nothing else.
        bodies = (body for piece in chain((first,), split_pieces) if (body := piece.after(layout.begin)).chunk.data)
        for piece in multiline_pieces(bodies, layout) if self.multiline else bodies:
            yield from self.rows_of(piece, layout, wanted, bad)

    def rows_of(self, piece: TextPiece, layout: CsvLayout, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield the rows of one piece.

        File order is guaranteed only if `wanted` includes the column `at`, which holds the byte offset.
        """
        batches = _parse_records(piece, layout)
        try:
            parts = [self.shape.rows(records, piece.split.path, wanted, bad) for records in batches]
        except InputError:
            if len(batches) > 1:  # The record may be bad only because the other batch has a second header, which this call reports.
                _record_lines(piece, layout)
            raise
        at = len(self.shape.columns) + 1  # The declared columns are followed by `file`, and then by `at`.
        if len(parts) > 1 and at in wanted:
            parts = [sorted(chain.from_iterable(parts), key=itemgetter(at))]
        for rows in parts:
            yield RowBatch(piece.done, rows)

    def for_columns(self, read: frozenset[int]) -> Reader:
        """Return a reader that tolerates misplaced quotes in all other columns."""
        return evolve(self, unread=frozenset(range(len(self.shape.columns))) - read)

    def with_ends_check(self, check: EndsCheck) -> Reader:
        """Return a reader that calls `check` at the end of each compressed file."""
        return evolve(self, ends_check=check)

    def first_fields(self, files: TaskFileSystem, split: Split) -> Sequence[str]:
        """Return the fields of the first line of the split's file that is not empty, with the delimiter that gives the most."""
        lines = _first_lines(files, split)
        first = next((line for line, _ in (join_quoted_lines(lines, self.dialect) if self.multiline else lines) if line), "")
        return max((fields_of(first, {"delimiter": delimiter, **self.dialect}) for delimiter in self.delimiters), key=len)

    def names(self, files: TaskFileSystem, split: Split) -> Sequence[str]:
        """Return the column names in the header of the split's file; an empty list if there is no header."""
        layout = self.layout(files, split)
        return fields_of(layout.header, layout.dialect)

    def layout(self, files: TaskFileSystem, split: Split) -> CsvLayout:
        """Read the start of the split's file, and return its layout."""
        return self._layout(split, _first_lines(files, split))

    def _layout(self, split: Split, lines: Iterable[tuple[str, int]]) -> CsvLayout:
        """Return the layout of the split's file, given its first lines. Raises InputError if the file has no usable header."""
        path = self.shape.name(split.path)
        records = join_quoted_lines(lines, self.dialect) if self.multiline else lines
        layout = layout_of(path, records, self.shape.columns, self.dialect, self.delimiters, self.header)
        has_swallowed_lines = "\n" in layout.header and not is_well_quoted(layout.header, layout.dialect)
        if has_swallowed_lines or has_open_quote(layout.header, layout.dialect):
            why = "a quote is still open at the end of the header"
            raise open_quote_error(path, 0, why, layout.header.split("\n"), layout, self.multiline)
        return with_declaration(evolve(layout, unread=self.unread), self.shape, self.keeps_empty)


def _first_lines(files: TaskFileSystem, split: Split) -> Iterable[tuple[str, int]]:
    """Yield the lines from the start of the split's file, each with the byte offset of the next line."""
    # With a chunk size of one byte, each chunk is a single line.
    for chunk, _ in chunks_in(files, replace(split, start=0, length=END), 1):
        _, lines = chunk.records()
        yield from ((line, chunk.start + len(chunk.data)) for line in lines)


def _parse_records(piece: TextPiece, layout: CsvLayout) -> list[RawRecords]:
    """Split the lines of a piece into fields. The result has two batches if lines with and without quotes were parsed separately.

    Raises:
        InputError: a quote is still open at the end of a line, or it is unclear whether a line is a record.
    """
    has_escapes = has_escaped_quotes(piece.text, layout.dialect)  # Only the slowest parser checks the quotes of each line.
    has_empty_records = layout.keeps_empty and layout.width == 1 and "" in piece.lines  # `_parse_with_csv` takes no empty lines.
    if has_escapes or may_have_non_records(piece.text, layout):
        parse = _parse_line_by_line if has_escapes or has_empty_records else _parse_with_csv
        return [parse(piece, _record_lines(piece, layout), layout)]
    if has_empty_records:
        return [_parse_by_splitting(piece, piece.text, layout) or _parse_line_by_line(piece, None, layout)]
    if records := _parse_by_splitting(piece, piece.text, layout):
        return [records]
    quote = layout.quote
    lines = piece.lines
    quoted = [i for i, line in enumerate(lines) if quote in line]
    # If most lines have no quotes, those lines can still use the fast parser.
    if 0 < len(quoted) < len(lines) // 2 and not isinstance(piece, MultilinePiece):
        unquoted = [i for i, line in enumerate(lines) if line and quote not in line]
        if unquoted_records := _parse_by_splitting(piece, "".join([f"{lines[i]}\n" for i in unquoted]), layout, unquoted):
            return [unquoted_records, _parse_with_csv(piece, quoted, layout)]
    non_empty = [i for i, line in enumerate(lines) if line] if "" in lines else None
    return [_parse_with_csv(piece, non_empty, layout)]


def _record_lines(piece: TextPiece, layout: CsvLayout) -> list[int]:
    """Return the indices of the lines that are records. Raises InputError as `_parse_records` does."""
    indices = list[int]()
    for i, line in enumerate(piece.lines):
        try:
            if not is_skipped(piece, layout, line):
                indices.append(i)
        except InputError:
            # If an earlier line has left a quote open, this line is part of a field, and that quote is the error to report.
            _parse_line_by_line(piece, indices, layout)
            raise
    return indices


def _parse_by_splitting(piece: TextPiece, text: str, layout: CsvLayout, line_indices: list[int] | None = None) -> RawRecords | None:
    """Parse lines with a single `str.split`, which is by far the fastest way. Either all fields must be quoted, or none.

    Args:
        text: the lines to parse, each ending with an LF.
        line_indices: the index of each of these lines in the piece. By default, `text` is the whole piece.

    Returns:
        the records, or None if the lines are not that simple, or if a line has the wrong number of fields.
    """
    dialect = layout.dialect
    width = layout.width
    quote = layout.quote
    escape = dialect.get("escapechar")
    if dialect.get("skipinitialspace") or dialect.get("quoting") or "\r" in text or escape and escape in text:
        return None
    edge = quote if text[:1] == quote else ""  # This is what surrounds each field: a quote, or nothing.
    quote_count = text.count(quote)
    if edge and quote_count % (2 * width) or quote_count and not edge:
        return None
    if width == 1 and (edge or not layout.keeps_empty) and (text.startswith("\n") or "\n\n" in text):
        return None  # An empty line would become a record with one empty field.
    field_break = f"{edge}{dialect['delimiter']}{edge}"
    line_break = f"{edge}\n{edge}"
    # Move the first quote to the end, so that the last line ends with a whole `line_break`, too.
    shifted = f"{text[len(edge) :]}{edge}"
    # Turn each line break into a field of its own. The split then gives `width + 1` fields for each line.
    flattened = shifted.replace(line_break, f"{field_break}\n{field_break}")
    # Each replacement adds the same number of characters, so the growth in length gives the number of lines.
    line_count = (len(flattened) - len(shifted)) // (2 * len(field_break) + 1 - len(line_break))
    if edge and (quote_count != 2 * width * line_count or text.count("\n") != line_count):
        return None  # Some field contains a quote or a line break.
    fields = flattened.split(field_break)
    # All lines have the right width if the line breaks are exactly at the expected positions. One empty field follows the last line break.
    if len(fields) != line_count * (width + 1) + 1 or fields[width :: width + 1].count("\n") != line_count:
        return None
    return _raw_records(piece, lambda i: fields[i : -1 : width + 1], line_indices, layout)


def _parse_with_csv(piece: TextPiece, line_indices: list[int] | None, layout: CsvLayout) -> RawRecords:
    """Parse lines with one call of Python's `csv`. If a record turns out to be bad, parse them again line by line.

    Args:
        line_indices: the indices of the lines to parse; None for all lines of the piece. These lines must not be empty.
    """
    lines = piece.lines if line_indices is None else [piece.lines[i] for i in line_indices]
    # `strict` finds text after a closing quote, but only if quotes are doubled.
    if not layout.dialect.get("doublequote", True) and any(fields_with_text_after_quote(line, layout.dialect) for line in lines):
        return _parse_line_by_line(piece, line_indices, layout)
    try:
        with long_fields():
            # The extra empty line must come back as an empty record. Otherwise the last line has left a quote open.
            rows = list(csv.reader(chain(lines, ("",)), **{**layout.dialect, "strict": True}))
    except csv.Error:
        return _parse_line_by_line(piece, line_indices, layout)
    if rows.pop() or len(rows) != len(lines) or not {layout.width}.issuperset(map(len, rows)):
        return _parse_line_by_line(piece, line_indices, layout)
    fields = list(chain.from_iterable(rows))
    return _raw_records(piece, lambda i: fields[i :: layout.width], line_indices, layout)


def _parse_line_by_line(piece: TextPiece, line_indices: Sequence[int] | None, layout: CsvLayout) -> RawRecords:
    """Parse each line separately, and note which records are bad.

    Args:
        line_indices: the indices of the lines to parse; None for all lines of the piece.

    Raises:
        InputError: a quote is still open at the end of a line. That always ends the run, even if bad records may be skipped,
            because the rest of the record could look like a good one.
    """
    rows = list[list[str]]()
    problems = dict[int, RecordProblem]()
    line_indices = range(len(piece.lines)) if line_indices is None else line_indices
    for index in line_indices:
        line = piece.lines[index]
        try:
            with long_fields():
                # An open quote swallows the extra empty line. Then no record follows the first.
                fields, *following = csv.reader((line, ""), **layout.dialect)
        except csv.Error as error:
            fields = [line]
            following = [[]]  # This record is bad, but it must not be reported as an open quote below.
            problems[len(rows)] = RecordProblem(f"is not a valid record ({error})")
        if not following:
            why = "a quote is still open at the end of the line"
            raise open_quote_error(piece.split.path, piece.number(index), why, piece.lines[index:], layout)
        layout.fit(line, fields, problems, len(rows))
        rows.append(fields)
    return _raw_records(piece, lambda i: [fields[i] for fields in rows], line_indices, layout, problems)


def _raw_records(
    piece: TextPiece,
    fields_at: Callable[[int], list[str]],
    line_indices: Sequence[int] | None,
    layout: CsvLayout,
    problems: dict[int, RecordProblem] | None = None,
) -> RawRecords:
    """Select the declared columns from parsed lines, and return them as records.

    Args:
        fields_at: given a position in the file's records, returns that field of every parsed line.
        line_indices: the indices of the parsed lines; None for all lines of the piece.
        problems: the records that are known to be bad, by their index among the parsed lines.
    """
    # Fill each column that the file lacks with empty strings. For such a column, fetch field 0 first, only to learn the number of records.
    columns = [fields_at(0 if position is None else position) for position in layout.positions]
    columns = [[""] * len(fields) if position is None else fields for fields, position in zip(columns, layout.positions, strict=True)]
    return piece.records(columns, line_indices=line_indices, problems=problems, is_none=partial(is_skipped, piece, layout))
