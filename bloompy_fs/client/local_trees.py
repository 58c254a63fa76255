"""List local directory trees, and check file names, for copies into and out of the file system."""

from __future__ import annotations

import errno
import os
import posixpath
import stat
import sys
from collections.abc import Callable, Iterable, Iterator

from attrs import frozen

from bloompy.base.aliased_paths import WrittenPaths
from bloompy.base.os_compat.paths import is_forbidden_name, with_slashes


@frozen
class LocalEntry:
    """A local file or directory to copy.

    Attributes:
        path: its local path.
        name: its path relative to the root of the copy, with slashes; "" for the root itself.
        is_dir: whether it is a directory.
        size: its size in bytes; 0 if it is not a regular file (a pipe, for example).
    """

    path: str
    name: str
    is_dir: bool
    size: int


def local_tree(source: str, on_error: Callable[[OSError], object]) -> Iterator[LocalEntry]:
    """Yield `source` and everything below it, each directory before its contents.

    Symbolic links are followed. A link that forms a cycle is reported to `on_error`, and skipped. A pipe or a device inside a directory is
    also reported and skipped, because reading it could block forever. `source` itself may be a pipe.
    """
    info = os.stat(source)
    if not stat.S_ISDIR(info.st_mode):
        yield LocalEntry(source, "", False, info.st_size if stat.S_ISREG(info.st_mode) else 0)
        return
    # Each directory comes with the (device, inode) pairs of itself and its ancestors. They reveal cycles of links.
    pending = [(LocalEntry(source, "", True, 0), frozenset({(info.st_dev, info.st_ino)}))]
    while pending:
        directory, ancestors = pending.pop()
        try:
            names = sorted(os.listdir(directory.path))
        except OSError as error:
            on_error(error)
            continue
        yield directory
        subdirectories = []
        for name in names:
            path = os.path.join(directory.path, name)
            try:
                info = os.stat(path)
                if (identity := (info.st_dev, info.st_ino)) in ancestors:
                    raise OSError(errno.ELOOP, "a link to a directory above it", path)
                if not stat.S_ISREG(info.st_mode) and not stat.S_ISDIR(info.st_mode):
                    raise OSError(errno.EINVAL, "neither a file nor a directory", path)
            except OSError as error:
                on_error(error)
                continue
            relative = posixpath.join(directory.name, name)
            if stat.S_ISDIR(info.st_mode):
                subdirectories.append((LocalEntry(path, relative, True, 0), ancestors | {identity}))
            else:
                yield LocalEntry(path, relative, False, info.st_size)
        pending += reversed(subdirectories)


def check_name(name: str, path: str) -> None:
    """Raise OSError unless `name` is valid UTF-8, as the file system requires. The error names the local `path`."""
    try:
        name.encode()
    except UnicodeEncodeError:
        message = "this name is not in UTF-8; rename the file, or copy it alone under a new name"
        raise OSError(errno.EILSEQ, message, path) from None


def check_is_no_alias(path: str, written: WrittenPaths) -> None:
    """Raise FileExistsError if writing to `path` would replace another file of the same copy, as on a disk that ignores case."""
    if other := written.alias_of(path):
        raise FileExistsError(errno.EEXIST, f"this disk cannot tell the name from {other}; copy the file alone under a new name", path)


def local_path(directory: str, relative: str) -> str:
    """Return the local path for names from the file system, which `relative` separates by slashes.

    Raises:
        OSError: Windows forbids one of the names. With "C:x", for example, the copy would leave the directory.
    """
    path = posixpath.join(with_slashes(directory), relative)
    check_names_are_allowed(relative.split("/"), path)
    return path


def check_names_are_allowed(names: Iterable[str], path: str) -> None:
    """Raise OSError if Windows forbids one of the names that a local `path` has taken from the file system."""
    for name in names:
        if is_forbidden_name(name):
            raise OSError(errno.EINVAL, f"Windows does not allow the name {name!r}; copy it alone under a new name", path)


def check_can_be_local(path: str) -> None:
    """Raise OSError if a path cannot be represented in the file name encoding of this machine."""
    try:
        os.fsencode(path)
    except UnicodeEncodeError:
        message = f"this machine cannot store the name in {sys.getfilesystemencoding()}; copy the file alone under a new name"
        raise OSError(errno.EILSEQ, message, path) from None
