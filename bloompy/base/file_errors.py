"""File calls that neither hide a failure nor leave out its path.

`os.path.exists`, `glob.glob`, `os.walk` and their relatives in `pathlib` treat a file that they can't read like one that isn't there.
On a failing disk or without permission, a caller would then skip input, or create a new store in place of an existing one.
The functions here treat only a missing file as missing, and raise every other error.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from fnmatch import fnmatchcase
from pathlib import Path

from bloompy.base.os_compat import name_file_in

_NOT_THERE = frozenset({errno.ENOENT, errno.ENOTDIR})
_BAD_NAME_ON_WINDOWS = 123
"""Windows reports this code, ERROR_INVALID_NAME, for a path that no file can have, such as one with a `*`."""


@contextmanager
def naming_file(file: int | str | os.PathLike[str]) -> Iterator[None]:
    """Add a file's path to any OSError in the `with` block that names none. `file` is the path, or an open descriptor."""
    try:
        yield
    except OSError as error:
        name_file_in(error, file)
        raise


def read_file(path: Path) -> bytes:
    """Return the contents of a file. Unlike with `Path.read_bytes`, an error in reading names the file."""
    with naming_file(path):
        return path.read_bytes()


def is_missing(error: OSError) -> bool:
    """Return whether an error just means that there is no file at the path."""
    return error.errno in _NOT_THERE or getattr(error, "winerror", None) == _BAD_NAME_ON_WINDOWS


def status_of(path: str | os.PathLike[str], *, follow_links: bool = True) -> os.stat_result | None:
    """Return the status of a file or directory, or None if it doesn't exist."""
    try:
        return os.stat(path, follow_symlinks=follow_links)
    except OSError as error:
        if is_missing(error):
            return None
        raise


def exists(path: str | os.PathLike[str], *, follow_links: bool = True) -> bool:
    """Return whether a file or directory exists. With `follow_links=False`, a broken symbolic link exists too."""
    return status_of(path, follow_links=follow_links) is not None


def is_directory(path: str | os.PathLike[str]) -> bool:
    """Return whether a path leads to a directory."""
    status = status_of(path)
    return status is not None and stat.S_ISDIR(status.st_mode)


def is_regular_file(path: str | os.PathLike[str]) -> bool:
    """Return whether a path leads to a regular file."""
    status = status_of(path)
    return status is not None and stat.S_ISREG(status.st_mode)


def paths_in(directory: Path, pattern: str = "*") -> list[Path]:
    """Return the entries of a directory whose names match a shell pattern, in sorted order. A missing directory has none."""
    try:
        names = os.listdir(directory)
    except OSError as error:
        if is_missing(error):
            return []
        raise
    return [directory / name for name in sorted(names) if fnmatchcase(name, pattern)]
