"""The interface of all readers, and the code that they share for turning records into rows.

A `Reader` cuts a file into records, and presents their fields as `RawRecords`. `RowShape.rows` converts these fields to the
declared types. A record that does not fit is *bad*: it either stops the run with an error, or is skipped and counted in `Bad`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from decimal import Decimal
from functools import cached_property
from itertools import repeat
from typing import TYPE_CHECKING, Any, ClassVar

from attrs import define, field, frozen

from bloompy.schema import Column, PlainRow
from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.summary_lines import summary_kind
from bloompy_mr.flows.formats.type_conversion import TEXTUAL, Parse, RecordProblem, fits_blank, parse_values, without_none
from bloompy_mr.flows.formats.value_notation import ValueNotation

if TYPE_CHECKING:
    from bloompy_mr.io.file_systems import TaskFileSystem
    from bloompy_mr.io.splits import Split

MAX_BAD_EXAMPLES = 10
"""`Bad` keeps this many skipped records as examples."""
_MAX_CHARACTERS_SHOWN = 200

type Ranges = Mapping[int, tuple[Any, Any]]
"""The least and the greatest value of some columns in a part of a file, by the position of the column."""


@frozen
class RowBatch:
    """A batch of rows from a reader.

    Attributes:
        done: the fraction of the split that has been read after this batch, from 0 to 1.
    """

    done: float
    rows: list[PlainRow]


@frozen(order=True)
class BadRecord:
    """A record that does not fit its declaration.

    Attributes:
        file: the path of its file.
        line: the number of its line, from 1, or of the row in a Parquet file; 0 if it is not known.
        text: the record, shortened.
        why: what is wrong with it.
    """

    file: str
    line: int
    text: str
    why: str

    def __str__(self) -> str:
        location = f"{self.file}, line {self.line:,}" if self.line else self.file
        return f"{location}: {self.why}: {self.text}"


@define
class Bad:
    """The bad records of a data set.

    Attributes:
        count: the number of skipped records.
        good: the number of good records.
        first: the first skipped records.
    """

    count: int = 0
    good: int = 0
    first: list[BadRecord] = field(factory=list)

    def skip(self, record: Callable[[], BadRecord]) -> None:
        """Count a skipped record.

        If fewer than `MAX_BAD_EXAMPLES` examples are stored, call `record` to describe it, and keep the result.
        """
        self.count += 1
        if len(self.first) < MAX_BAD_EXAMPLES:
            self.first.append(record())

    def add(self, other: Bad) -> None:
        """Add the counts and examples that another task has collected for the same data set."""
        self.count += other.count
        self.good += other.good
        self.first = sorted([*self.first, *other.first])[:MAX_BAD_EXAMPLES]

    def check(self, name: str, share: float) -> None:
        """Raise InputError if the share of bad records is larger than `share`. `name` is the name of the data set."""
        if self.count > share * (self.count + self.good):
            summary = f"{self.count:,} of {self.count + self.good:,} records of {name} are bad, more than bad={share} allows"
            raise InputError(f"{summary}; the first: {self.first[0]}", hint="correct them, or allow more")


type EndsCheck = Callable[[Any, Any, Sequence[Any]], None]
"""Given a reader, the first `TextPiece` of a file and its last ones, raises InputError if the file must not be read."""


class Reader(ABC):
    """Reads the files of a data set into rows. Each format has a subclass, which implements `read_piece`.

    A reader is pickled and sent to the workers, so it must not hold open files.

    Attributes:
        packed: whether the format itself compresses its data, as Parquet does.
    """

    packed: ClassVar[bool] = False

    def read(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield the rows of a split in batches of a few thousand, in any order.

        Args:
            split: a piece of one file, or of several small files.
            wanted: the positions of the columns that the caller reads. Other columns may hold anything,
                and rows may end after the last wanted column.
            bad: counts the good records and the skipped ones.

        Raises:
            InputError: a record is bad, and the data set does not allow skipping. The message has the file, line and text.
        """
        total_bytes = max(sum(piece.length for piece in split.pieces), 1)
        bytes_done = 0
        for piece in split.pieces:
            for batch in self.read_piece(files, piece, wanted, bad):
                yield RowBatch((bytes_done + batch.done * piece.length) / total_bytes, batch.rows)
            bytes_done += piece.length

    def joined(self) -> Reader:
        """Return a reader for rules that only split lines into words.

        That reader may return many lines as one row, whose text includes the line breaks. By default, it is this reader.
        """
        return self

    def for_columns(self, read: frozenset[int]) -> Reader:
        """Return a reader for a flow whose rules read only the columns at these positions. By default, it is this reader."""
        return self

    def with_ends_check(self, check: EndsCheck) -> Reader:
        """Return a reader that calls `check` at the end of each compressed file of records. By default, it is this reader."""
        return self

    def needs_rows_checked(self, files: TaskFileSystem, split: Split) -> bool:
        """Return whether only the first rows of the split's file can show that the declaration fits."""
        return True

    def within(self, may_match: Callable[[Ranges], bool]) -> Reader:
        """Return a reader that may leave out the parts of files for which `may_match` is false. By default, it is this reader."""
        return self

    @abstractmethod
    def read_piece(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield the rows of a piece of one file. The arguments and errors are those of `read`."""


@frozen
class RawRecords:
    """A batch of records whose fields have not been converted to the declared types yet.

    Most attributes are functions, so that a reader computes only what is really needed.

    Attributes:
        count: the number of records.
        column: given the position of a declared column, returns the field for that column in every record.
        parse: given a declared type, returns the function that converts raw fields to that type.
        places: returns the value of the column `at` for every record: its byte offset, or its row number.
        text: given the index of a record, returns its text for error messages. It returns None for something that only
            looks like a record, such as an empty line.
        line: given the index of a record, returns its line number in the file, from 1.
        problems: the problems of the records that are already known to be bad, by index.
    """

    count: int
    column: Callable[[int], Sequence[Any]]
    parse: Callable[[Any], Parse]
    places: Callable[[], Iterable[int]]
    text: Callable[[int], str | None]
    line: Callable[[int], int]
    problems: dict[int, RecordProblem] = field(factory=dict)


@frozen(slots=False)
class RowShape:
    """Describes the rows of a data set, and converts records into rows.

    Attributes:
        columns: the declared columns. In a row, they are followed by `file` and `at`, which say where the record came from.
        skips: whether bad records are skipped. If so, all columns are checked, even those that no rule reads.
            This way all rules skip the same records.
        below: the directory to remove from the start of the paths in `file`, with a final slash; "" to keep the paths.
        witness: the position of a column that is always converted, even if no rule reads it. Lines that only look like records,
            such as a repeated header, fail this conversion. So all rules see the same rows. None if there is no such column.
        spelling: how the files write values as text; None for formats whose values have types of their own.
    """

    columns: tuple[Column, ...]
    skips: bool = False
    below: str = ""
    witness: int | None = None
    spelling: ValueNotation | None = None

    @cached_property
    def fits_blank(self) -> bool:
        """Whether a blank line could become a row without an error.

        That is so if the `witness` column accepts an empty field, or if there is no witness.
        """
        return self.witness is None or fits_blank(self.columns[self.witness])

    def needed(self, wanted: frozenset[int]) -> list[int]:
        """Return the positions of the declared columns that must be converted, if the rules read the columns in `wanted`."""
        return [i for i in range(len(self.columns)) if self.skips or i in wanted or i == self.witness]

    def rows(self, records: RawRecords, path: str, wanted: frozenset[int], bad: Bad) -> list[PlainRow]:
        """Convert records of the file at `path` into rows, and count them in `bad`. Columns that are not in `wanted` may be None or absent.

        Raises:
            InputError: a record is bad, and the data set does not allow skipping.
        """
        problems = dict(records.problems)
        file_position = len(self.columns)
        last_wanted = max(wanted, default=-1)
        columns: list[Iterable[Any]] = [repeat(None)] * (last_wanted + 1)
        for i in self.needed(wanted):
            values = parse_values(records.parse, self.columns[i], records.column(i), problems, self.spelling)
            if i <= last_wanted:
                columns[i] = values
        if file_position in wanted:
            columns[file_position] = repeat(self.name(path), records.count)
        if file_position + 1 in wanted:
            columns[file_position + 1] = records.places()
        # The columns that are not wanted repeat None forever, so `zip` stops when the wanted columns end.
        rows: list[PlainRow] = list(zip(*columns, strict=False)) if wanted else [()] * records.count
        if problems:
            rows = [row for i, row in enumerate(rows) if i not in problems]
            for i in sorted(problems):
                self.refuse(records, i, path, problems[i], bad)
        bad.good += len(rows)
        return rows

    def refuse(self, records: RawRecords, i: int, path: str, misfit: RecordProblem, bad: Bad) -> None:
        """Skip the bad record with index `i`, or raise InputError if the data set does not allow skipping."""
        text = records.text(i)
        if text is None:  # This is not a record at all. It may be an empty line, for example.
            return

        def record() -> BadRecord:
            return BadRecord(self.name(path), records.line(i), f"{text!r:.{_MAX_CHARACTERS_SHOWN}}", misfit.why)

        if self.skips:
            bad.skip(record)
            return
        advice = misfit.advice
        hints = [advice, *self._side_effects(advice)] if advice else []
        # A wider type would make a record of such a line, and every sum would then be wrong.
        if self.spelling is not None and (kind := summary_kind(list(map(records.column, range(len(self.columns)))), i)):
            hints = [f"if this is a line of {kind}, remove it", *hints]
        skip_hint = "skip up to 1 % of such records with bad=0.01"
        raise InputError(str(record()), hint="; ".join([*hints, f"or {skip_hint}"]) if hints else skip_hint)

    def _side_effects(self, advice: str) -> Iterator[str]:
        """Yield a warning for each option in a hint that would also change the values of other columns, without an error."""
        kinds = {column.name: without_none(column.type) for column in self.columns}
        texts = [name for name, (kind, optional) in kinds.items() if optional and kind in TEXTUAL]
        if "null=" in advice and texts:
            yield f"null also applies to the texts in {', '.join(texts)}, unless you declare them without | None"
        fractions = [name for name, (kind, _) in kinds.items() if kind in (float, Decimal)]
        has_several_numbers = sum(kind in (int, float, Decimal) for kind, _ in kinds.values()) > 1
        if 'thousands="."' in advice and fractions and has_several_numbers:
            yield f"thousands applies to all columns, so 1.250 in {', '.join(fractions)} then means 1250"

    def name(self, path: str) -> str:
        """Return a path as it appears in the column `file` and in messages."""
        return path.removeprefix(self.below)
