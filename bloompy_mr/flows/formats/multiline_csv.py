"""Supports CSV whose quoted fields contain line breaks (`multiline=True`), by joining the lines of each record.

The CSV reader can then treat each record as one line. A file must be read from its start, because only then can the reader tell whether a
line break is inside quotes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cached_property

from attrs import frozen

from bloompy.base.human_readable_text import counted
from bloompy_mr.flows.formats.csv_layout import CsvLayout, has_open_quote, open_quote_error
from bloompy_mr.flows.formats.csv_quotes import is_well_quoted
from bloompy_mr.flows.formats.text_pieces import TextPiece
from bloompy_mr.io.line_reader import line_number
from bloompy_mr.text.encodings import MARK


@frozen(slots=False, eq=False)
class MultilinePiece(TextPiece):
    """A piece whose "lines" are whole CSV records, which may contain line breaks.

    Attributes:
        lines: the text of each record.
        places: the byte offset of each record in the file.
    """

    lines: list[str]
    places: list[int]

    @cached_property
    def text(self) -> str:
        """All records as one string, each followed by an LF."""
        return "".join([f"{line}\n" for line in self.lines])

    def number(self, line: int) -> int:
        """Return the line number at which a record begins, or 0 if it is unknown. `line` is the index of the record in this piece."""
        return line_number(self.files, self.split, self.places[line]) or 0


def multiline_pieces(file_pieces: Iterable[TextPiece], layout: CsvLayout) -> Iterator[MultilinePiece]:
    """Regroup the pieces (batches of lines) of a file, so that each holds only whole records.

    A record that spans several pieces belongs to the last of them.

    Raises:
        InputError: a quote is still open at the end of the file, or a record of several lines has a stray quote.
    """
    quote = layout.quote
    quotes_are_doubled = not layout.dialect.get("escapechar") and layout.dialect.get("doublequote", True)
    record_lines = list[str]()
    record_offset = 0
    for piece in file_pieces:
        records = list[str]()
        offsets = list[int]()
        for offset, line in zip(piece.places, piece.raw.split("\n"), strict=False):
            if not record_lines:
                record_offset = offset
            is_open = bool(record_lines)
            record_lines.append(line if is_open else line.removeprefix(MARK))  # Each of several joined files may have a byte-order mark.
            # Parsing is slow, so skip it for a line that cannot open or close a quote. Inside quotes, a doubled quote is only data.
            if not quotes_are_doubled or quote in (line.replace(quote * 2, "") if is_open else line):
                is_open = has_open_quote("\n".join(record_lines), layout.dialect)
            if not is_open:
                record = "\n".join(record_lines).rstrip("\r")
                # If a closing quote is missing, `csv` ends the field at an opening quote of a later record, and so merges records.
                if len(record_lines) > 1 and not is_well_quoted(record, layout.dialect):
                    number = line_number(piece.files, piece.split, record_offset) or 0
                    why = f"a quote opens here, and the quotes of the next {counted(len(record_lines) - 1, 'line')} do not match it"
                    raise open_quote_error(piece.split.path, number, why, record_lines, layout, multiline=True)
                records.append(record)
                offsets.append(record_offset)
                record_lines.clear()
        yield MultilinePiece(piece.files, piece.split, piece.chunk, piece.done, records, offsets)
    if record_lines:
        number = line_number(piece.files, piece.split, record_offset) or 0
        raise open_quote_error(piece.split.path, number, "a quote opens here, and never closes", record_lines, layout, multiline=True)
