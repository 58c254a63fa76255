"""Publishes the output files of a flow together, so that a run that fails leaves none of them in the way of the next run.

Each output has a hidden *staging directory* beside its files, such as `.flow-1a2b3c4d-…`. The run first writes and syncs all files there,
and only then gives them their names. If that fails halfway, it removes the names again.

A run that is killed, or whose disk has died, can't remove anything. So a local file gets its name by a hard link, and the run holds a lock
in the staging directory until all names are durable. If a later run finds that lock abandoned, it knows that the files which share their
inodes with the staged ones are from a run that never succeeded.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import BinaryIO, Self
from zlib import crc32

from bloompy.base.file_errors import status_of
from bloompy_mr.credentials import FsSecret
from bloompy_mr.errors import JobError
from bloompy_mr.io.file_systems import FS_SCHEME, files_of, join, link_or_rename, sync_file
from bloompy_mr.io.output_commit import part_name
from bloompy_mr.io.temp_directories import OWNERS, is_orphan, own


def part_path(pattern: str, number: int) -> str:
    """Return the path of one file of an output. `pattern` is the path of the only file, or has a `*` for the name of each part."""
    return pattern.replace("*", part_name(number), 1)


class StagedOutput:
    """The files of one output. Use it in a `with` statement, which removes the files again unless `publish` has succeeded.

    Args:
        pattern: the path of the output, as for `part_path`.
    """

    def __init__(self, pattern: str, secret: FsSecret) -> None:
        self._pattern = pattern
        self._files = files_of(pattern, secret)
        self._is_local = not pattern.startswith(FS_SCHEME)
        self._base, prefix = _staging_place(pattern)
        self._staging = f"{self._base}{prefix}{secrets.token_hex(4)}"
        self._staged_by_path: dict[str, str] = {}
        self._named: list[str] = []  # the paths that the end of the `with` block must remove
        self._lock = ExitStack()

    def __enter__(self) -> Self:
        if self._is_local:
            with suppress(OSError):  # The file system may lack locks or hard links. Any other error comes again in `new_file`.
                self._lock.enter_context(own(Path(self._staging)))
        return self

    def __exit__(self, *error: object) -> None:
        remove_file: Callable[[str], None] = os.unlink if self._is_local else self._files.remove
        # If a name can't be removed, the staging directory must stay, because it tells the next run whose file that is.
        with self._lock, suppress(OSError):
            for path in self._named:
                with suppress(FileNotFoundError):
                    remove_file(path)
            self._files.remove(self._staging)

    @contextmanager
    def new_file(self) -> Iterator[tuple[str, BinaryIO]]:
        """Open the next file of this output. Yield the path that it will have, and the file."""
        number = len(self._staged_by_path)
        path = part_path(self._pattern, number)
        staged = self._staged_by_path[path] = join(self._staging, str(number))
        with self._errors_naming(path):
            with self._files.create(staged) as out:
                yield path, out
            if self._is_local:
                sync_file(staged)

    def _give_names(self) -> None:
        give_name: Callable[[str, str], bool] = link_or_rename if self._is_local else self._files.commit
        for path, staged in self._staged_by_path.items():
            with self._errors_naming(path):
                for directory in self._directories_below_base(path):
                    self._files.make_directory(directory)
                if not give_name(staged, path):
                    hint = "give each run its own path"
                    raise JobError(f"another run has written {path} meanwhile, and bloompy does not replace it", hint=hint)
            self._named.append(path)

    def _sync_names(self) -> None:
        if self._named:
            for directory in [directory for path in self._named for directory in self._directories_below_base(path)]:
                self._files.sync(directory)
            self._files.sync(self._base, parents=True)

    def _disown(self) -> None:
        """Remove the lock file durably, so that no later run takes these files for those of a failed one."""
        if self._is_local and self._named:
            with self._errors_naming(self._pattern):
                self._files.remove(join(self._staging, OWNERS))
                self._files.sync(self._staging)

    def _directories_below_base(self, path: str) -> list[str]:
        """Return the directories between the base and a file, which exist only for a pattern such as `out/*/rows.csv`."""
        return [path[:end] for end in range(len(self._base), len(path)) if path[end] == "/"]

    @contextmanager
    def _errors_naming(self, path: str) -> Iterator[None]:
        """Let the errors of staged files name `path` instead, because the user doesn't know the staging directory."""
        try:
            yield
        except OSError as error:
            if error.errno is not None and f".flow-{self._staging.rpartition('.flow-')[2]}" in str(error.filename):
                error.filename = path
                del error.filename2
            raise


def publish(outputs: Sequence[StagedOutput]) -> None:
    """Give the files of all outputs their names, and make these durable.

    Raises:
        JobError: another run has taken one of the names.
    """
    for step in (StagedOutput._give_names, StagedOutput._sync_names, StagedOutput._disown):
        for output in outputs:
            step(output)
    for output in outputs:
        output._named.clear()


def leftovers_of_failed_runs(pattern: str) -> list[str]:
    """Return what failed runs have left of a local output, in the order in which to remove it: files, and then staging directories."""
    if pattern.startswith(FS_SCHEME):
        return []
    base, prefix = _staging_place(pattern)
    files = files_of(pattern)
    try:
        directories = [base + name for name in files.names(base or ".") if name.startswith(prefix) and is_orphan(Path(base + name))]
    except PermissionError:  # A user may deliver files to a directory without the right to list it.
        return []
    paths = []
    for staging in directories:
        for name in filter(str.isdecimal, files.names(staging)):
            path = part_path(pattern, int(name))
            named = status_of(path, follow_links=False)
            staged = status_of(join(staging, name))
            if named and staged and os.path.samestat(named, staged):
                paths.append(path)
    return paths + directories


def _staging_place(pattern: str) -> tuple[str, str]:
    """Return the directory of an output's staging directories, with its slash or as "", and the beginning of their names."""
    directory, slash, _ = pattern.partition("*")[0].rpartition("/")
    base = directory + slash
    return base, f".flow-{crc32(pattern.removeprefix(base).encode(errors='surrogatepass')):08x}-"
