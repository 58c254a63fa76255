"""The reader for temporary files that hold a collection as columns. `columns/files/block_reader.py` reads them without making rows."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from attrs import frozen

from bloompy_mr.flows.formats.intermediate_rows import IntermediateReader
from bloompy_mr.flows.formats.reader import Bad, RowBatch
from bloompy_mr.io.file_systems import TaskFileSystem
from bloompy_mr.io.splits import Split


@frozen
class ColumnBlockReader(IntermediateReader):
    """Reads `.rows` files in which all blocks are columnar, and whose rows are not records. So their serial numbers mean nothing.

    Attributes:
        kinds: the Python type of each column.
        positions: if the files have only some columns of the collection, their positions. Such files are never read by rows.
    """

    kinds: tuple[Any, ...] = ()
    positions: tuple[int, ...] = ()

    @property
    def kinds_by_position(self) -> dict[int, Any]:
        """The Python type of each column in the files, in their order, by the column's position in the collection."""
        return dict(zip(self.positions or range(len(self.kinds)), self.kinds, strict=True))

    def read_piece(self, files: TaskFileSystem, split: Split, wanted: frozenset[int], bad: Bad) -> Iterator[RowBatch]:
        """Yield all rows of the split's file, without their serial numbers."""
        assert not self.positions
        for batch in super().read_piece(files, split, wanted, bad):
            yield RowBatch(batch.done, [row[:-1] for row in batch.rows])
