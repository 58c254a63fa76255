"""Cuts text files into pieces of whole lines, which the readers of CSV, JSON lines and plain lines then parse.

A `TextPiece` decodes its bytes only on demand. The reader for plain lines, `LineReader`, is also here.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import islice
from typing import Any

from attrs import evolve, frozen

from bloompy_mr.flows.formats.reader import Bad, EndsCheck, RawRecords, Reader, RowBatch, RowShape
from bloompy_mr.flows.formats.type_conversion import RecordProblem, from_texts
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.line_reader import LineChunk, chunks_in, line_number, reporting_decode_errors
from bloompy_mr.io.splits import Split
from bloompy_mr.text.encodings import MARK, UNICODE

PIECE_BYTES = 1 << 16
"""The approximate size of a piece. A parsed piece fits into the CPU cache, so reading CSV is 40 % faster than with pieces of 256 KiB."""

ESCAPED = "surrogateescape"
"""The decoding error handler that is used when bad records may be skipped.

It decodes invalid bytes as surrogates instead of raising an error. So only the records that contain invalid bytes count as bad.
"""

UNDECODABLE = RecordProblem("has bytes that are not valid in the encoding")


@frozen(slots=False, eq=False)
class TextPiece:
    """Some consecutive whole lines of a file.

    Attributes:
        files: the file system that holds the file.
        split: the split that the lines belong to.
        chunk: the bytes of the lines, with their offset in the file and their encoding.
        done: the fraction of the split that has been read after this piece, from 0 to 1.
    """

    files: TaskFileSystem
    split: Split
    chunk: LineChunk
    done: float

    def after(self, offset: int) -> TextPiece:
        """Return this piece without the lines before a byte offset of the file. The offset must be the start of a line."""
        skipped_bytes = offset - self.chunk.start
        return self if skipped_bytes <= 0 else evolve(self, chunk=LineChunk(offset, self.chunk.data[skipped_bytes:], self.chunk.form))

    @cached_property
    def raw(self) -> str:
        """The decoded text, with its original line breaks. Raises InputError for invalid bytes."""
        form = self.chunk.form
        with reporting_decode_errors(self.files, self.split, self.chunk):
            return self.chunk.data.decode(form.encoding, form.errors)

    @cached_property
    def text(self) -> str:
        """The decoded text, with an LF after each line and without byte-order marks. Raises InputError for invalid bytes."""
        form = self.chunk.form
        # In encodings other than UTF-8, a lenient decoder may drop a line break together with an invalid character. So decode line by line.
        if form.errors != "strict" and form.encoding != UNICODE:
            _, lines = self._offsets_and_lines
            return "".join([f"{line}\n" for line in lines])
        text = self.raw if self.raw.endswith("\n") else self.raw + "\n"
        if "\r" in text:
            text = text.replace("\r\n", "\n")
        # Concatenated files can have a byte-order mark at the start of any line.
        return text if text.isascii() or MARK not in text else text.removeprefix(MARK).replace("\n" + MARK, "\n")

    @cached_property
    def lines(self) -> list[str]:
        """The lines, without their line breaks."""
        return self.text[:-1].split("\n")

    @property
    def end(self) -> int:
        """The byte offset in the file at which this piece ends."""
        return self.chunk.start + len(self.chunk.data)

    def with_ends(self) -> Iterator[tuple[str, int]]:
        """Return the lines, each with the byte offset of the next line."""
        return zip(self.lines, [*self.places[1:], self.end], strict=True)

    @cached_property
    def places(self) -> list[int]:
        """The byte offset of each line in the file."""
        offsets, _ = self._offsets_and_lines
        return list(islice(offsets, len(self.lines)))

    @cached_property
    def _offsets_and_lines(self) -> tuple[Iterator[int], list[str]]:
        """An iterator over the byte offsets of the lines, and the decoded lines. Only `places` may consume the iterator."""
        with reporting_decode_errors(self.files, self.split, self.chunk):
            return self.chunk.records()

    def number(self, line: int) -> int:
        """Convert the index of a line in this piece to its line number in the file.

        Line numbers start at 1. The result is 0 if the number is unknown.
        """
        first_number = line_number(self.files, self.split, self.chunk.start)
        return 0 if first_number is None else first_number + line

    def undecodable(self) -> dict[int, RecordProblem]:
        """Return a dict from line index to problem, for the lines that contain escaped invalid bytes."""
        if self.chunk.form.errors != ESCAPED or is_clean(self.text):
            return {}
        return {i: UNDECODABLE for i, line in enumerate(self.lines) if not is_clean(line)}

    def records(
        self,
        columns: Sequence[Sequence[Any]],
        parse: Callable[[Any], Any] = from_texts,
        line_indices: Sequence[int] | None = None,
        problems: dict[int, RecordProblem] | None = None,
        is_none: Callable[[str], bool] = lambda line: not line.strip(),
    ) -> RawRecords:
        """Wrap fields that were parsed from the lines of this piece as `RawRecords`. Lines with invalid bytes are marked as bad.

        Args:
            columns: the raw fields, as one sequence for each declared column.
            parse: given a declared type, returns the function that converts raw fields to that type.
            line_indices: the index of each record's line in the piece. By default, every line is a record.
            problems: the problems of the records that are already known to be bad, by the index of the record.
            is_none: returns True for a line that is not a record, such as a blank line. Those lines are ignored, and not reported as bad.
        """
        undecodable = self.undecodable()
        problems = problems or {}
        if undecodable:
            record_lines = range(len(self.lines)) if line_indices is None else line_indices
            problems |= {i: undecodable[line] for i, line in enumerate(record_lines) if line in undecodable}

        def line_index(i: int) -> int:
            return i if line_indices is None else line_indices[i]

        def text(i: int) -> str | None:
            line = self.lines[line_index(i)]
            return None if is_none(line) else line

        def offsets() -> Sequence[int]:
            return self.places if line_indices is None else [self.places[line] for line in line_indices]

        return RawRecords(len(columns[0]), columns.__getitem__, parse, offsets, text, lambda i: self.number(line_index(i)), problems)


def is_clean(text: str) -> bool:
    """Return whether a string is free of escaped invalid bytes. Escaped bytes are surrogates, which cannot be encoded in UTF-8."""
    if text.isascii():
        return True
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True


def pieces(files: TaskFileSystem, split: Split, size: int = 0) -> Iterator[TextPiece]:
    """Yield the lines that begin in a split, in pieces of about `size` bytes, or by default `PIECE_BYTES`."""
    return (TextPiece(files, split, chunk, done) for chunk, done in chunks_in(files, split, size or PIECE_BYTES))


def with_ends_checked(reader: Reader, split_pieces: Iterable[TextPiece]) -> Iterator[TextPiece]:
    """Yield the pieces of one split. If that is a compressed file, pass its first and last pieces to the reader's `ends_check`."""
    check: EndsCheck | None = getattr(reader, "ends_check", None)  # Only formats with records have one.
    first = None
    last = deque[TextPiece](maxlen=2)  # The very last piece may have only a line or two.
    for piece in split_pieces:
        if check is not None and piece.split.form.packing:
            first = first or piece
            last.append(piece)
        yield piece
    if check is not None and first is not None:
        check(reader, first, last)


@frozen
class LineReader(Reader):
    """The reader for plain lines. Each line is a record with a single field.

    Attributes:
        shape: the declared column of the data set, and how to convert it.
        together: whether to return all lines of a piece as one row. That is faster for rules that only split lines into words.
    """

    shape: RowShape
    together: bool = False

    def joined(self) -> Reader:
        """Return a reader with `together` set. Return this reader instead if lines must be converted or skipped one by one."""
        holds_strings = self.shape.columns[0].type in (str, Any)
        return evolve(self, together=True) if holds_strings and not self.shape.skips else self

    def read_piece(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield the rows of the lines that begin in the split."""
        for piece in pieces(files, split):
            if self.together:
                yield RowBatch(piece.done, [(piece.text, self.shape.name(split.path))])
                continue
            yield RowBatch(piece.done, self.shape.rows(piece.records([piece.lines]), split.path, wanted, bad))
