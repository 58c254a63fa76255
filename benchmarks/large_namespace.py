"""The rows of a file system with many files. Inserting them takes a small part of the time that requests would take."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from random import Random
from typing import Any

from attrs import frozen

from bloompy_fs.common.paths import ROOT

CONTENT = b"small file"
SERVER_TIMES = {
    "heartbeat_s": 3.0,
    "retention_s": 15.0,
    "sweep_s": 1.0,
    "repair_s": 3.0,
    "propagation_s": 15.0,
    "order_timeout_s": 300.0,
    "safe_timeout_s": 60.0,
    "reading_s": 60.0,
    "unfinished_s": 3_600.0,
    "tend_s": 10.0,
}
"""These give a `LocalCluster` the defaults of the server commands. Its own times are shorter."""

_FILES_PER_DIRECTORY = 20


@frozen
class LargeNamespace:
    """Files with one chunk each. Half of them are in /data/wide, and the others in small directories below /data/tree.

    Attributes:
        files: their number.
        first_id: the first of the ids that the files, directories and chunks take.
        replication: how many replicas each chunk has.
    """

    files: int
    first_id: int
    replication: int = 3

    @property
    def id_count(self) -> int:
        """How many ids the NameNode must skip."""
        return 3 * self.files

    @property
    def chunks(self) -> range:
        """The id of each file's chunk. The file itself has the id before that."""
        return range(self.first_id + 1, self.first_id + 2 * self.files, 2)

    def inodes(self) -> Iterator[tuple[Any, ...]]:
        """Yield the rows of `inode`, each directory before its contents."""
        data, wide, tree = (self.first_id + 2 * self.files + number for number in range(3))
        yield ROOT, "data", data, True, 0, 1.0
        yield data, "wide", wide, True, 0, 1.0
        yield data, "tree", tree, True, 0, 1.0
        directory = tree
        for number, chunk in enumerate(self.chunks):
            if number % (2 * _FILES_PER_DIRECTORY) == 0:
                directory += 1
                yield tree, f"day-{number:08}", directory, True, 0, 1.0
            yield wide if number % 2 else directory, f"part-{number:08}", chunk - 1, False, self.replication, 1.0

    def fchunks(self) -> Iterator[tuple[int, int, int, int]]:
        """Yield the rows of `fchunk`."""
        return ((chunk - 1, 0, chunk, len(CONTENT)) for chunk in self.chunks)

    def placed_on[T](self, datanodes: Sequence[T]) -> dict[T, list[int]]:
        """Return the chunks of each DataNode."""
        random = Random(0)
        held: dict[T, list[int]] = {datanode: [] for datanode in datanodes}
        for chunk in self.chunks:
            for datanode in random.sample(datanodes, self.replication):
                held[datanode].append(chunk)
        return held
