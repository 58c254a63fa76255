"""Matches globs against local files.

It finds the same files as Python's `glob`, which however skips whatever it can't list or stat, and goes round a loop of links forty times.
"""

from __future__ import annotations

import errno
import fnmatch
import os
from collections.abc import Iterator
from glob import has_magic
from operator import attrgetter

from bloompy.base import file_errors
from bloompy.base.os_compat.paths import real_path

_ANY_DEPTH = "**"


def exists_literally(pattern: str) -> bool:
    """Return whether a file, a directory or a link has exactly this path. Any wildcards in it are then ordinary characters."""
    try:
        return _has_entry(pattern)
    except OSError as error:
        if error.errno != errno.ENAMETOOLONG:  # A pattern may be longer than any name.
            raise
    except ValueError:  # No name has a NUL character.
        pass
    return False


def matching_paths(pattern: str) -> list[str]:
    """Return the paths that a glob matches. `**` stands for any number of directories, and wildcards don't match a leading dot.

    Raises:
        OSError: a directory in which the pattern could match something can't be listed or entered, or may be behind a broken link.
    """
    root = pattern
    parts = list[str]()
    # The root of a drive or share is its own parent, and may have a question mark on Windows.
    while has_magic(root) and os.path.dirname(root) != root:
        root, part = os.path.split(root)
        parts.insert(0, part)
    if not parts:
        return [pattern] if exists_literally(pattern) else []
    paths = [root]
    for number, part in enumerate(parts, 1):
        paths = [path for directory in paths for path in _matches_in(directory, part, only_directories=number < len(parts))]
    return list(filter(None, paths))  # A leading `**` also matches the empty path.


def leads_nowhere(error: OSError) -> bool:
    """Return whether an error just means that a path is missing, or runs into a loop of links."""
    return file_errors.is_missing(error) or error.errno == errno.ELOOP


def refuse_broken_link(path: str) -> None:
    """Raise FileNotFoundError for a link whose target is missing. It may stand for a directory on a disk that isn't mounted."""
    link = path.rstrip("/")
    if os.path.islink(link):
        try:
            os.stat(link)
        except OSError as error:
            if error.errno == errno.ENOENT:
                raise FileNotFoundError(errno.ENOENT, "it is a link to nothing", link) from None


def _matches_in(directory: str, part: str, only_directories: bool) -> Iterator[str]:
    """Yield the paths in a directory that one part of a pattern matches."""
    refuse_broken_link(directory)
    path = os.path.join(directory, part)
    if part == _ANY_DEPTH:
        if _has_entry(os.path.join(directory or ".", "")):
            yield os.path.join(directory, "")
            yield from _visible_tree(directory, only_directories)
    elif has_magic(part):
        entries = {entry.name: entry for entry in _entries(directory, hidden=part.startswith("."))}
        # Test the name first, so that a link that the pattern doesn't match can't cause an error.
        for name in fnmatch.filter(entries, part):
            if not only_directories or _is_directory(entries[name]):
                yield os.path.join(directory, name)
    elif _has_entry(path):
        yield path


def _visible_tree(directory: str, only_directories: bool, parents: frozenset[str] = frozenset()) -> Iterator[str]:
    """Yield all paths below a directory, except hidden ones. Links are followed, unless they lead back to one of the `parents`."""
    resolved = real_path(directory or ".")
    if resolved in parents:
        return
    for entry in _entries(directory, hidden=False):
        path = os.path.join(directory, entry.name)
        if _is_directory(entry):
            yield path
            yield from _visible_tree(path, only_directories, parents | {resolved})
        elif not only_directories:
            yield path


def _entries(directory: str, hidden: bool) -> list[os.DirEntry[str]]:
    """Return the entries of a directory. They are sorted, so that the same error comes first on every disk."""
    try:
        with os.scandir(directory or ".") as entries:
            return sorted((entry for entry in entries if hidden or not entry.name.startswith(".")), key=attrgetter("name"))
    except OSError as error:
        if not leads_nowhere(error):
            raise
        return []


def _is_directory(entry: os.DirEntry[str]) -> bool:
    if entry.is_symlink():
        refuse_broken_link(entry.path)
    try:
        return entry.is_dir()
    except OSError as error:
        if not leads_nowhere(error):
            raise
        return False


def _has_entry(path: str) -> bool:
    try:
        os.lstat(path)
    except OSError as error:
        if not leads_nowhere(error):
            raise
        return False
    return True
