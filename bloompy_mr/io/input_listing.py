"""Expands a job's input paths and globs into a list of files. Files in subdirectories are included, and skipped entries are logged."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from logging import WARNING

from attrs import frozen

from bloompy_mr.text.input_warnings import InputWarnings

FILE = "a file"
DIRECTORY = "a directory"
SUCCESS = "_SUCCESS"
"""The empty file that marks a directory as the complete output of a job."""
MOVING = "_moving"
"""The staging directory for a job's part files. It is used when the output directory already holds other files."""


@frozen
class ListedPath:
    """A directory entry.

    Attributes:
        path: the full path with symbolic links resolved, so that a file has the same path however it is reached.
        kind: FILE, DIRECTORY, or a description for messages, such as "a socket".
    """

    name: str
    path: str
    kind: str


def files_of(matches: Iterable[ListedPath], list_directory: Callable[[str], list[ListedPath]], is_literal: bool) -> list[str]:
    """Return the sorted, distinct paths of the files among `matches` and below them.

    Inside directories, names that begin with "." or "_" are skipped, as in Hadoop. The output directories of other jobs are skipped too.

    Args:
        matches: the entries that a path or glob matches.
        list_directory: returns the entries of a directory.
        is_literal: whether the user named the matches exactly, without a glob. Then they are never skipped.
    """
    seen: set[str] = set()
    files = list[str]()
    pending = [(entry, is_literal) for entry in matches]
    warnings = InputWarnings()
    while pending:
        entry, named_by_user = pending.pop()
        if entry.path in seen:
            continue
        seen.add(entry.path)
        if entry.kind == FILE:
            files.append(entry.path)
            continue
        children = list_directory(entry.path) if entry.kind == DIRECTORY else []
        if not named_by_user and (reason := _reason_to_skip(entry, children)):
            warnings.add(entry.path, f"skipped, because it is {reason}", WARNING)
            continue
        pending += [(child, False) for child in children if not _is_hidden(child)]
        for child in children:
            if _is_hidden(child) and child.name != SUCCESS:
                warnings.add(child.path, "skipped, because the name begins with . or _")
    warnings.log()
    return sorted(files)


def _reason_to_skip(entry: ListedPath, children: list[ListedPath]) -> str:
    """Return the reason to skip an entry, or "" if the entry is a directory that should be read. The entry must not be a regular file."""
    if entry.kind != DIRECTORY:
        return entry.kind
    if any(child.name in (SUCCESS, MOVING) for child in children):
        return "the output of a job; to read it, add it as an input"
    return "a directory whose name begins with . or _" if _is_hidden(entry) else ""


def _is_hidden(entry: ListedPath) -> bool:
    return entry.name.startswith((".", "_"))
