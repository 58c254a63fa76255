"""Expands a job's input paths and globs into a list of files. Files in subdirectories are included, and skipped entries are logged."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from logging import WARNING
from operator import attrgetter

from attrs import frozen

from bloompy_mr.text.input_warnings import InputWarnings

FILE = "a file"
DIRECTORY = "a directory"
HIDDEN = "hidden"
"""The kind of an entry that a listing hasn't looked at, because its name is hidden."""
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


@frozen
class ListedFile:
    """A file that a listing has found.

    Attributes:
        path: the full path with symbolic links resolved.
        listed_path: the full path by which the listing has reached the file, with the names of the links.
    """

    path: str
    listed_path: str


def is_partition(name: str) -> bool:
    """Return whether the name of a directory gives the value of a column, as `country=de` does."""
    return name.find("=") > 0


def is_hidden(name: str) -> bool:
    """Return whether jobs skip an entry with this name when they read a directory."""
    return name.startswith((".", "_"))


def files_of(
    matches: Mapping[str, ListedPath], list_directory: Callable[[str], list[ListedPath]], is_literal: bool, as_table: bool
) -> list[ListedFile]:
    """Return the files among `matches` and below them, sorted, and each once.

    Inside directories, names that begin with "." or "_" are skipped, as in Hadoop. The output directories of other jobs are skipped too.

    Args:
        matches: the entries that a path or glob matches, by their full paths with the names of links.
        list_directory: returns the entries of a directory.
        is_literal: whether the user named the matches exactly, without a glob. Then they are never skipped.
        as_table: whether directories such as `country=de` are partitions. A partition is read even if it is the output of a job,
            and a file occurs once for each partition that links to it.
    """
    seen = set[tuple[str, ...]]()
    files = list[ListedFile]()
    # Each entry comes with its listed path, and with the directories that the walk has entered on the way to it.
    pending = [(entry, listed_path, frozenset[str]()) for listed_path, entry in matches.items()]
    warnings = InputWarnings()
    while pending:
        entry, listed_path, parents = pending.pop()
        named_by_user = is_literal and not parents
        identity = (entry.path, *filter(is_partition, listed_path.split("/") if as_table else ()))
        if identity in seen or entry.path in parents:
            continue
        seen.add(identity)
        if entry.kind == FILE:
            if named_by_user or not as_table or entry.name != SUCCESS:
                files.append(ListedFile(entry.path, listed_path))
            continue
        # A hidden directory is skipped whatever it holds, so it needn't be readable.
        is_entered = entry.kind == DIRECTORY and (named_by_user or not is_hidden(entry.name))
        children = list_directory(entry.path) if is_entered else []
        if not named_by_user and (reason := _reason_to_skip(entry, children, as_table)):
            warnings.add(entry.path, f"skipped, because it is {reason}", WARNING)
            continue
        parents |= {entry.path}
        pending += [(child, f"{listed_path.rstrip('/')}/{child.name}", parents) for child in children if not is_hidden(child.name)]
        for child in children:
            if is_hidden(child.name) and child.name != SUCCESS:
                warnings.add(child.path, "skipped, because the name begins with . or _")
    warnings.log()
    return sorted(files, key=attrgetter("path", "listed_path"))


def _reason_to_skip(entry: ListedPath, children: list[ListedPath], as_table: bool) -> str:
    """Return the reason to skip an entry, or "" if the entry is a directory that should be read. The entry must not be a regular file."""
    if entry.kind != DIRECTORY:
        return entry.kind
    names = {child.name for child in children}
    is_complete_partition = as_table and is_partition(entry.name) and SUCCESS in names
    if names & {SUCCESS, MOVING} and not is_complete_partition:
        return "the output of a job; to read it, add it as an input"
    return "a directory whose name begins with . or _" if is_hidden(entry.name) else ""
