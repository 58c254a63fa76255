"""The input of a reduce task: one sorted run from each map task, and their merge."""

from __future__ import annotations

import io
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import BinaryIO

from bloompy_mr.data.map_output_files import open_run
from bloompy_mr.data.private_files import create_private, make_private
from bloompy_mr.data.run_merge import Group, RunMerge, limit_fan_in
from bloompy_mr.data.sorted_run_format import SortedRunReader, Source
from bloompy_mr.errors import DataError, FetchFailed
from bloompy_mr.jobs.crash_breadcrumbs import CrashBreadcrumb
from bloompy_mr.jobs.task_progress import TaskProgress

IN_MEMORY_BYTES = 32 << 20
"""A reduce task keeps up to this many bytes of encoded input in memory. Further runs stay in files."""


class FetchedRuns:
    """The runs that one reduce task has fetched. They are kept in memory up to `IN_MEMORY_BYTES`, and in files beyond that.

    Add the runs with `add` and `add_local`. Then call `groups` to merge and read them.

    Args:
        directory: the scratch directory for runs that do not fit in memory.
        progress: receives the task's progress while the caller iterates over the groups.

    Attributes:
        size: the total size of the runs, in bytes.
        breadcrumb: the breadcrumb file. The task writes its current key there, so that a crash report can name the key.
            It is set only when the task is rerun after a crash.
    """

    breadcrumb: CrashBreadcrumb | None = None

    def __init__(self, directory: Path, progress: TaskProgress | None = None) -> None:
        self.directory = directory
        self.size = 0
        self._progress = progress or TaskProgress()
        # Each source is a function that opens one run, so a run can be read more than once.
        self._sources: list[Source] = []

    def so_far(self, progress: TaskProgress) -> FetchedRuns:
        """Return a snapshot of the runs fetched so far, for partial results. Reading the snapshot does not consume the runs."""
        snapshot = FetchedRuns(self.directory / "early", progress)
        snapshot._sources = list(self._sources)
        snapshot.size = self.size
        return snapshot

    def add(self, data: bytes | Path) -> None:
        """Add a fetched run. `data` is either the run's bytes or, for a long run, the file that holds it.

        Raises:
            FetchFailed: the run is damaged.
        """
        if isinstance(data, Path):
            _check_run(data.open("rb"))
            self._sources.append(lambda: data.open("rb"))
            self.size += data.stat().st_size
            return
        if not data:  # the map emitted nothing
            return
        _check_run(io.BytesIO(data))
        if self.size + len(data) <= IN_MEMORY_BYTES:
            self._sources.append(lambda: io.BytesIO(data))
        else:
            make_private(self.directory)
            path = self.directory / f"run-{len(self._sources)}"
            with create_private(path) as out:
                out.write(data)
            self._sources.append(lambda: path.open("rb"))
        self.size += len(data)

    def add_local(self, path: Path, reduce: int) -> None:
        """Add the run for partition `reduce` from a map output file on this machine.

        If the run does not fit in memory, it is read from that file later.

        Raises:
            FetchFailed: the run is missing or damaged.
        """
        source, length = open_run(path, reduce)
        if not length:  # the map emitted nothing
            return
        if self.size + length <= IN_MEMORY_BYTES:
            with source:
                self.add(source.read())
            return
        _check_run(source)
        self._sources.append(lambda: open_run(path, reduce)[0])
        self.size += length

    def groups(self, *, in_order: bool = False) -> Iterator[Group]:
        """Merge the runs, and return an iterator of (key, values) in ascending order of keys.

        The caller can read a key's values only once, and only before it advances to the next key.

        Args:
            in_order: also return each key's values in ascending order. The map tasks must have sorted them.
        """
        sources = self._sources
        if self.size > IN_MEMORY_BYTES:
            make_private(self.directory)
            sources = limit_fan_in(sources, self.directory, in_order=in_order)
        files = [source() for source in sources]
        # `add` has already verified the runs that are in memory.
        readers = [SortedRunReader(file, checked=isinstance(file, io.BytesIO)) for file in files]
        merge = RunMerge(readers, in_order=in_order)
        # Reducing is the last third of the task's progress.
        self._progress.follow(lambda: 2 / 3 + merge.read / max(self.size, 1) / 3, "REDUCE")
        return iter(merge) if self.breadcrumb is None else _with_breadcrumbs(merge, self.breadcrumb)


def _with_breadcrumbs(groups: Iterable[Group], breadcrumb: CrashBreadcrumb) -> Iterator[Group]:
    """Yield the groups, and write each key to the breadcrumb file first."""
    for key, values in groups:
        breadcrumb.note(f"key: {key!r:.300}")
        yield key, values


def _check_run(source: BinaryIO) -> None:
    """Raise `FetchFailed` if a run is damaged.

    If we find the damage now, the map task can still be run again. Without the check, the damage would only show in the middle of reducing.
    """
    try:
        SortedRunReader(source).check()
    except (DataError, OSError) as error:
        raise FetchFailed(f"map output cannot be used: {error}") from error
