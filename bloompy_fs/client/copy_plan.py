"""Plan and run a copy of many files.

All sources are listed before the copy begins. This lets the client copy several files concurrently, and users can see how much is left.
"""

from __future__ import annotations

import errno
import posixpath
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from itertools import groupby
from typing import Any

from bloompy.base.aliased_paths import folded
from bloompy_fs.client.concurrent_operations import OnError, for_each
from bloompy_fs.client.local_trees import local_path
from bloompy_fs.client.writes import Progress
from bloompy_fs.common.paths import parent_of
from bloompy_fs.errors import FsTimeout

type Copy[S] = Callable[[S, str, Progress | None], Awaitable[object]]
"""Copies one file. It takes the source, the target path, and a progress callback."""
type CopyAttributes[S] = Callable[[S, str], Awaitable[object]]
"""Copies attributes such as permissions and times from a source to a target path."""


class CopyPlan[S]:
    """The directories and files to copy, each with its target path. Targets may be local paths, or paths in the distributed file system.

    Call `add` for each source, and then `carry_out` once. `S` is the type that describes a source.

    Args:
        on_error: called with the error of each source that fails. With None, the first error is raised.
        is_local: whether the targets are local paths.
    """

    def __init__(self, on_error: OnError | None, is_local: bool = False) -> None:
        self._is_local = is_local
        self._on_error = on_error
        self._directories: dict[str, S] = {}
        self._files: dict[str, S] = {}

    def target_below(self, directory: str, relative: str) -> str:
        """Return the path of a target below a directory. Raise OSError if no local file can have that path."""
        return local_path(directory, relative) if self._is_local else posixpath.join(directory, relative)

    def add(self, source: S, target: str, is_dir: bool) -> None:
        """Add a source with its target. Add a directory before its contents.

        Two directories with the same target are merged. Two files with the same target are an error.
        """
        if is_dir:
            self._directories[target] = source
        elif target in self._files:
            self.failed(FileExistsError(errno.EEXIST, "two sources have this name", target))
        else:
            self._files[target] = source

    def has_targets_besides(self, path: str) -> bool:
        """Return whether the plan writes to any other path."""
        return any(target != path for target in (*self._directories, *self._files))

    def failed(self, error: OSError) -> None:
        """Pass the error of one source to `on_error`. Raise the error if there is no such callback, or if it is a timeout."""
        if self._on_error is None or isinstance(error, FsTimeout):
            raise error
        self._on_error(error)

    @contextmanager
    def errors(self) -> Iterator[None]:
        """Pass an OSError from the `with` block to `failed`, so that the other sources can still be copied."""
        try:
            yield
        except OSError as error:
            self.failed(error)

    async def carry_out(
        self,
        make_directory: Callable[[str], Awaitable[object]],
        copy: Copy[S],
        copy_attributes: CopyAttributes[S] | None,
        progress: Progress | None,
        sync_names: Callable[[], Awaitable[int]] | None = None,
    ) -> int:
        """Create the directories, then copy the files, and return how many files were copied.

        Args:
            make_directory: creates a directory unless it exists.
            copy: copies one file.
            copy_attributes: gives a copy the attributes of its source; None to leave the defaults.
            progress: called with the number of bytes copied so far, for all files together.
            sync_names: makes the new names durable, and returns the number of files for which that has failed.
        """
        failed_directories = set[str]()
        copied = 0
        total = _CopyProgress(progress)

        async def create_directory(target: str) -> None:
            """Create a directory, or record that it failed. If its parent failed, the directory is skipped without another error."""
            if parent_of(target) in failed_directories:
                failed_directories.add(target)
                return
            try:
                await make_directory(target)
            except OSError:
                failed_directories.add(target)
                raise

        async def copy_file(target: str) -> None:
            nonlocal copied
            await copy(self._files[target], target, total.for_one_file() if progress else None)
            if copy_attributes:
                await copy_attributes(self._files[target], target)
            copied += 1

        # Create one level at a time, so that each directory exists before its children.
        for _, level in groupby(sorted(self._directories, key=_depth), _depth):
            await for_each(create_directory, level, self._on_error)
        targets = [target for target in self._files if parent_of(target) not in failed_directories]
        for batch in _batches_without_aliases(targets) if self._is_local else [targets]:
            await for_each(copy_file, batch, self._on_error)
        if sync_names:  # This comes first, because a directory's new mode may not let us open it.
            copied = max(copied - await sync_names(), 0)
        if copy_attributes:
            # Set the attributes of directories last, because copying into a directory changes its times.
            for target in sorted(self._directories, key=_depth, reverse=True):
                if target not in failed_directories:
                    with self.errors():
                        await copy_attributes(self._directories[target], target)
        return copied


def _batches_without_aliases(targets: list[str]) -> list[list[str]]:
    """Put local paths such as "A" and "a" into different batches. Only when the first exists can the disk show that they are one file."""
    batches: dict[int, list[str]] = {}
    spellings = Counter[str]()
    for target in targets:
        folded_target = folded(target)
        batches.setdefault(spellings[folded_target], []).append(target)
        spellings[folded_target] += 1
    return list(batches.values())


def _depth(path: str) -> int:
    return path.count("/")


class _CopyProgress:
    """Adds up the progress of many files, and reports the total to one callback."""

    def __init__(self, progress: Progress | None) -> None:
        self._progress = progress
        self._done = 0

    def for_one_file(self) -> Progress:
        """Return the progress callback for one file. The callback takes the number of bytes copied so far from that file."""
        previous_bytes = 0

        def report(file_bytes: int) -> Any:
            nonlocal previous_bytes
            self._done = self._done + file_bytes - previous_bytes
            previous_bytes = file_bytes
            if self._progress:
                self._progress(self._done)

        return report
