"""The data of a collection during a run, as rows in memory or as files, with conversions between the two."""

from __future__ import annotations

import hashlib
import tempfile
from collections.abc import Iterable, Iterator, Sequence, Set
from io import BytesIO
from itertools import islice
from secrets import token_hex
from typing import Any

from attrs import define, field, frozen

from bloompy.base.file_errors import naming_file
from bloompy.engine.split_evaluation import unique
from bloompy.language.ir.nodes import Collection
from bloompy.schema import PlainRow
from bloompy_mr.credentials import FsSecret
from bloompy_mr.flows.formats.column_blocks import ColumnBlockReader
from bloompy_mr.flows.formats.intermediate_rows import END, IntermediateReader, count_rows, read_blocks, rows_in, write_rows
from bloompy_mr.flows.formats.reader import Bad
from bloompy_mr.flows.input_file_collections import DataSetFiles
from bloompy_mr.flows.records.set_rewrite import holds_records
from bloompy_mr.io.file_systems import files_of, join
from bloompy_mr.io.splits import PlacedSplit, Split

_SAMPLE_ROWS = 200
"""The size of a list of rows is estimated from its first rows, up to this many."""
_VALUE_BYTES = 9
"""The estimated size of a value. Strings and bytes add their length."""
_BLOCK_ROWS = 1 << 17
"""`stored_columns` puts at most this many rows into a block."""
UNPACKED = 6
"""The estimated factor by which compressed text grows when it is decompressed."""


@frozen
class WorkDirectory:
    """The directory in which a run keeps its intermediate files.

    Attributes:
        directory: a path that all machines of the run can reach.
        secret: the secret for access to the file systems.
    """

    directory: str
    secret: FsSecret = field(default=b"", repr=False)


@define
class CollectionData:
    """The rows of one collection: in memory, in files, or both.

    Attributes:
        size: the approximate size in bytes.
        found: the files, or None if the rows are only in memory.
        keys: the columns by which the rows are partitioned among the files, or None if they are not partitioned.
        bad: the records that were skipped when this process read the files.
        share: for a data set, the fraction of its records that may be bad.
        may_repeat: whether the files may have a row twice, and no job removes the duplicates. This holds for a small data set with keys.
        column_copy: the same rows with only the columns that rules read, in files that need no parsing. It serves only columnar steps.
        kept_share: if these are the rows of an input that can matter to one rule, their estimated share of all its rows.
        is_in_key_order: whether the rows are in one file of columns, sorted by key.
    """

    collection: Collection
    size: int
    found: DataSetFiles | None = None
    keys: tuple[int, ...] | None = None
    bad: Bad | None = None
    share: float = 0.0
    may_repeat: bool = False
    column_copy: CollectionData | None = None
    kept_share: float = 1.0
    is_in_key_order: bool = False
    _rows: list[PlainRow] | None = None
    _payloads: list[bytes] | None = None

    @classmethod
    def of(cls, collection: Collection, rows: list[PlainRow]) -> CollectionData:
        """Wrap rows that are in memory, and estimate their size from the first ones."""
        sample = list(islice(rows, _SAMPLE_ROWS))
        sample_bytes = sum(_VALUE_BYTES + (len(value) if isinstance(value, str | bytes) else 0) for row in sample for value in row)
        size = sample_bytes * len(rows) // len(sample) + 1 if sample else 0
        return cls(collection, size, rows=rows)

    def rows(self, place: WorkDirectory) -> list[PlainRow]:
        """Return all rows. The first call reads the files, removes duplicates, and raises if too many records are bad."""
        if self._rows is None:
            rows = [row for part in self.parts(place) for row in part]
            self._rows = rows if self.placed or self.column_kinds else list(unique(self.collection, rows).values())
            if self.bad is not None:
                self.bad.check(self.collection.name, self.share)
        return self._rows

    def count(self, place: WorkDirectory) -> int:
        """Return the number of rows. Intermediate files are counted without loading their rows."""
        if self._rows is None and self.found is not None and isinstance(self.found.reader, IntermediateReader):
            return sum(count_rows(files_of(part.split.path, place.secret), part.split.path) for part in self.found.splits)
        return len(self.rows(place))

    def parts(self, place: WorkDirectory) -> Iterator[list[PlainRow]]:
        """Yield a list of rows for each split, or a single list if the rows are in memory."""
        if self._rows is not None or self.found is None:
            yield self._rows or []
            return
        if self._payloads is not None:
            yield [row[: self.collection.schema.width] for payload in self._payloads for row in rows_in(payload)]
            return
        wanted = frozenset(range(self.collection.schema.width))
        self.bad = Bad()
        for part in self.found.splits:
            files = files_of(part.split.path, place.secret)
            yield [row for batch in self.found.reader.read(files, part.split, wanted, self.bad) for row in batch.rows]

    def blocks(self, place: WorkDirectory) -> Iterator[Iterable[bytes]]:
        """Yield, for each intermediate file, an iterator over its encoded blocks. Consume each iterator before taking the next."""
        assert self.found is not None
        for part in self.found.splits:
            with files_of(part.split.path, place.secret).open(part.split.path) as source:
                yield read_blocks(source, part.split.path)

    def keep_columns(self, place: WorkDirectory) -> bool:
        """Try to keep files of columns in memory, so that `parts` works after the run. Return whether that is possible."""
        if not self.column_kinds or self.is_loaded:
            return False
        from bloompy_mr.flows.columns.arrays.array_conversion import has_objects
        from bloompy_mr.flows.columns.files.block_codec import columns_in

        self._payloads = [payload for payloads in self.blocks(place) for payload in payloads]
        # Objects can be restored only while the run knows their classes.
        return not any(has_objects(column) for payload in self._payloads for column in columns_in(payload))

    @property
    def placed(self) -> bool:
        """Whether each row ends with a hidden column that holds the row's position. If so, no two rows are equal."""
        return any(column.hidden for column in self.collection.schema.columns[-1:])

    @property
    def skips_in_jobs(self) -> bool:
        """Whether a job that reads the files from `stored` must skip and count bad records."""
        return bool(self.share) and not self.may_repeat

    @property
    def weight(self) -> int:
        """The approximate size in bytes after decompression."""
        return self.size * (UNPACKED if self.found is not None and self.found.packed else 1)

    @property
    def is_loaded(self) -> bool:
        """Whether the rows are in memory."""
        return self._rows is not None

    @property
    def column_kinds(self) -> dict[int, Any]:
        """If the rows are in files of columns, the type of each column there, by position. Otherwise this is empty."""
        return self.found.reader.kinds_by_position if self.found and isinstance(self.found.reader, ColumnBlockReader) else {}

    def first_rows(self, place: WorkDirectory) -> list[PlainRow]:
        """Return the first rows in the files of a data set, with all columns. Raise InputError if they do not fit."""
        if self.found is None or isinstance(self.found.reader, IntermediateReader) or not self.found.splits:
            return []
        split = self.found.splits[0].split
        wanted = frozenset(range(self.collection.schema.width))
        return next((batch.rows for batch in self.found.reader.read(files_of(split.path, place.secret), split, wanted, Bad())), [])

    def check_declaration(self, place: WorkDirectory) -> None:
        """Raise InputError if the first rows of a data set do not fit its declaration, even in a column that no rule reads."""
        if self.found is not None and self.found.splits:
            split = self.found.splits[0].split
            if self.found.reader.needs_rows_checked(files_of(split.path, place.secret), split):
                self.first_rows(place)

    def for_columns(self, positions: Set[int]) -> CollectionData:
        """Return the data from which a columnar step reads these columns fastest."""
        return self.column_copy if self.column_copy and self.column_copy.column_kinds.keys() >= positions else self

    def whole(self, place: WorkDirectory) -> DataSetFiles:
        """Return the rows as duplicate-free intermediate files, which tasks can load quickly.

        A data set is first converted to an intermediate file.
        """
        if self.found is not None and isinstance(self.found.reader, IntermediateReader) and self.found.reader.shape is None:
            return self.found
        return stored([self.rows(place)], place)

    def stored(self, place: WorkDirectory) -> DataSetFiles:
        """Return the files that a job reads. If the rows are only in memory, write them to a file first."""
        if self.may_repeat:  # A job would count a repeated row twice.
            return self.whole(place)
        if self.found is None:
            assert self._rows is not None
            self.found = stored([self._rows], place)
        return self.found


def stored(parts: Iterable[Iterable[PlainRow]], place: WorkDirectory) -> DataSetFiles:
    """Write each part to an intermediate file in the work directory, and return these files."""
    splits = list[PlacedSplit]()
    for rows in parts:
        data = BytesIO()
        write_rows(data, rows)
        splits.append(stored_bytes(data.getbuffer(), place))
    return DataSetFiles(IntermediateReader(), tuple(splits))


def stored_columns(collection: Collection, columns: Sequence[Any], directory: str) -> CollectionData:
    """Write at least one row, given as pyarrow arrays, to a file in a local directory. Records get their hidden column here."""
    from bloompy_mr.flows.columns.arrays.array_conversion import dictionary_decoded, to_python
    from bloompy_mr.flows.columns.execution.result_columns import expected_kind
    from bloompy_mr.flows.columns.files.block_codec import block_of

    count = len(columns[0])
    descriptor, path = tempfile.mkstemp(".rows", dir=directory)
    with naming_file(path), open(descriptor, "wb") as out:
        for first in range(0, count, _BLOCK_ROWS):
            out.write(block_of([dictionary_decoded(column.slice(first, _BLOCK_ROWS)) for column in columns], first))
        out.write(END)
        split = Split(path, 0, out.tell())
    kinds = tuple(expected_kind(column) or object for column in columns)
    reader = ColumnBlockReader(kinds=(*kinds, int) if holds_records(collection.schema) else kinds)
    # Limits such as `small` must not reject columns whose rows they would accept. Those can be up to three times smaller.
    # In a row, even a long tuple counts as one value.
    sample = list(zip(*[to_python(column.slice(0, _SAMPLE_ROWS)) for column in columns], strict=True))
    size_as_rows = max(CollectionData.of(collection, sample).size * count // len(sample), 0 if object in kinds else split.length // 3)
    return CollectionData(collection, min(split.length, size_as_rows), DataSetFiles(reader, (PlacedSplit(split),)))


def stored_bytes(data: bytes | memoryview, place: WorkDirectory) -> PlacedSplit:
    """Write an intermediate file. Its name is a hash of the contents, so the same rows get the same path in each run."""
    files = files_of(place.directory, place.secret)
    path = join(place.directory, "here", f"{hashlib.sha256(data).hexdigest()[:32]}.rows")
    if not files.exists(path):
        files.make_private(place.directory)
        # The temporary name is random, because several runs may share the work directory.
        temporary = f"{path}.{token_hex(4)}"
        with files.create(temporary) as out:
            out.write(data)
        files.commit(temporary, path)  # The name needs no sync, because a later run writes the file again if it is missing.
    return PlacedSplit(Split(path, 0, len(data)))
