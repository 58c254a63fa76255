"""Reads files of any format whose folders give some of the columns.

The reader of the format knows only the *stored* columns, which the files hold. `PartitionedReader` puts the others between them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Set
from functools import partial
from itertools import repeat
from operator import itemgetter
from typing import Any

from attrs import evolve, frozen

from bloompy_mr.errors import InputError
from bloompy_mr.flows.formats.partition_folders import TableFile, allows_none, folder_value
from bloompy_mr.flows.formats.reader import Bad, BadRecord, EndsCheck, Ranges, Reader, RowBatch, RowShape
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.splits import Split


@frozen
class StoredColumns:
    """The columns that some files hold themselves.

    Attributes:
        reader: reads these columns.
        positions: maps the position of each such column in the data set to that in the reader's rows. It includes `file` and `at`.
    """

    reader: Reader
    positions: Mapping[int, int]

    def among(self, positions: Set[int]) -> frozenset[int]:
        """Return the reader's positions for those of the data set's `positions` that it reads."""
        return frozenset(stored for i, stored in self.positions.items() if i in positions)


@frozen
class PartitionedReader(Reader):
    """The reader for files in folders such as `country=de/`.

    Attributes:
        shape: all declared columns.
        files: the files by path. Their partitions have only the columns that they do not hold themselves.
        stored: how to read a file, by the positions in its partition. Usually all files have the same.
    """

    shape: RowShape
    files: Mapping[str, TableFile]
    stored: Mapping[tuple[int, ...], StoredColumns]

    @property
    def packed(self) -> bool:  # type: ignore[override]  # For other readers, the class decides.
        """Whether the format compresses its data."""
        return any(stored.reader.packed for stored in self.stored.values())

    def stored_in(self, path: str) -> StoredColumns:
        """Return the columns that a file holds itself."""
        return self.stored[tuple(self.files[path].partition)]

    def constants(self, path: str, wanted: frozenset[int]) -> dict[int, Any] | str:
        """Return the values that the folders of a file give, by position. If all its records must be skipped as bad, return the reason.

        Raises:
            InputError: the name of a folder does not fit its column.
        """
        file = self.files[path]
        name = self.shape.name(file.listed_path)
        columns = {i: self.shape.columns[i] for i in file.partition if i in wanted or self.shape.skips}
        for i, column in columns.items():
            if file.partition[i] is None and not allows_none(column):
                why = f"the name of its folder says that {column.name} is missing"
                if self.shape.skips:
                    return why
                raise InputError(f"{name}: {why}", hint=f'if it may be missing, declare it "{column.name}: {column.text} | None"')
        return {i: folder_value(name, column, file.partition[i]) for i, column in columns.items()}

    def skip_piece(self, files: TaskFileSystem, split: Split, why: str, bad: Bad) -> None:
        """Count all records in a piece of one file as bad."""
        stored = self.stored_in(split.path)
        counts = Bad()
        for batch in stored.reader.read_piece(files, split, stored.among(set(range(len(self.shape.columns)))), counts):
            for row in batch.rows:
                counts.skip(partial(BadRecord, self.shape.name(split.path), 0, f"{row!r:.200}", why))
        bad.add(evolve(counts, good=0))

    def read_piece(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield the rows of a piece of one file, with the values of its folders."""
        constants = self.constants(split.path, wanted)
        if isinstance(constants, str):
            self.skip_piece(files, split, constants, bad)
            return
        stored = self.stored_in(split.path)
        getters = {i: itemgetter(position) for i, position in stored.positions.items() if i in wanted}
        positions = range(max(wanted, default=0) + 1)
        for batch in stored.reader.read_piece(files, split, stored.among(wanted), bad):
            columns = [map(getters[i], batch.rows) if i in getters else repeat(constants.get(i), len(batch.rows)) for i in positions]
            yield RowBatch(batch.done, list(zip(*columns, strict=True)))

    def for_columns(self, read: frozenset[int]) -> Reader:
        """Return a reader whose format knows which of the stored columns the rules read."""
        return self._with_readers(lambda stored: stored.reader.for_columns(stored.among(read)))

    def with_ends_check(self, check: EndsCheck) -> Reader:
        """Return a reader whose format calls `check` at the end of each compressed file."""
        return self._with_readers(lambda stored: stored.reader.with_ends_check(check))

    def within(self, may_match: Callable[[Ranges], bool]) -> Reader:
        """Return a reader whose format may use the ranges of the stored columns."""

        def may_match_stored(stored: StoredColumns, ranges: Ranges) -> bool:
            return may_match({i: ranges[position] for i, position in stored.positions.items() if position in ranges})

        return self._with_readers(lambda stored: stored.reader.within(partial(may_match_stored, stored)))

    def _with_readers(self, reader_for: Callable[[StoredColumns], Reader]) -> Reader:
        return evolve(self, stored={positions: evolve(stored, reader=reader_for(stored)) for positions, stored in self.stored.items()})
