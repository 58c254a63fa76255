"""The open directory of a DataNode, whose files are reached through its descriptor."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bloompy.base.os_compat import portable_os
from bloompy.runtime.machine.files import DiskSpace, Files


class ChunkDirectory:
    """Makes file calls relative to a directory, and puts the full path into their errors, where the system gives only the name.

    The methods correspond to those of `Files`.
    """

    def __init__(self, files: Files, path: Path) -> None:
        self._files = files
        self._path = path
        self._fd = files.open(path, os.O_RDONLY | portable_os.O_DIRECTORY)

    def close(self) -> None:
        """Close the directory's file descriptor."""
        self._files.close(self._fd)

    def names(self) -> list[str]:
        """Return the names of all entries, in any order."""
        with self._naming():
            return self._files.listdir(self._fd)

    def stat(self, name: str) -> os.stat_result:
        """Return the status of an entry."""
        try:  # A scan calls this for every chunk, so it avoids the cost of `_naming`.
            return self._files.stat(name, dir_fd=self._fd)
        except OSError as error:
            error.filename = str(self._path / name)
            raise

    def open(self, name: str, flags: int) -> int:
        """Open a file, and return its descriptor. A new file is private."""
        with self._naming(name):
            return self._files.open(name, flags, 0o600, dir_fd=self._fd)

    def link(self, name: str, new_name: str) -> None:
        """Give a file of this directory one more name."""
        with self._naming(name):
            self._files.link(name, new_name, src_dir_fd=self._fd, dst_dir_fd=self._fd)

    def link_from(self, path: Path, name: str) -> None:
        """Give a file of another directory a name in this one."""
        self._files.link(path, name, dst_dir_fd=self._fd)  # The error names `path`.

    def replace(self, name: str, new_name: str) -> None:
        """Rename an entry atomically."""
        with self._naming(name):
            self._files.replace(name, new_name, dir_fd=self._fd)

    def unlink(self, name: str, *, missing_ok: bool = False) -> None:
        """Remove one name of a file."""
        with self._naming(name):
            self._files.unlink(name, dir_fd=self._fd, missing_ok=missing_ok)

    def sync(self) -> None:
        """Make the names durable."""
        with self._naming():
            self._files.fsync(self._fd)

    def space(self) -> DiskSpace:
        """Return the space of the directory's disk."""
        with self._naming():
            return self._files.space(self._fd)

    @contextmanager
    def _naming(self, name: str = "") -> Iterator[None]:
        try:
            yield
        except OSError as error:
            error.filename = str(self._path / name)
            raise
