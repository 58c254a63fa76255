"""Finds the files and directories that an input of a streaming job names, with Hadoop's rules for globs.

Unlike the globs of other jobs, these may have braces.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from logging import WARNING

from bloompy_fs.common.globs import is_pattern, name_matcher
from bloompy_mr.credentials import FsSecret
from bloompy_mr.errors import InputError, JobError
from bloompy_mr.io.file_systems import FS_SCHEME, TaskFileSystem, files_of
from bloompy_mr.io.input_listing import SUCCESS, is_hidden
from bloompy_mr.io.local_globs import exists_literally, refuse_broken_link
from bloompy_mr.text.input_warnings import InputWarnings

# Matches a pair of unescaped braces that contains no further braces.
_INNERMOST_BRACES = re.compile(r"(?<!\\)\{([^{}]*)(?<!\\)\}")


def split_at_commas(text: str) -> list[str]:
    """Split a list of paths at its commas. A comma within braces belongs to a glob, and does not split."""
    paths = [""]
    depth = 0
    for character in text:
        if character == "{":
            depth += 1
        elif character == "}":
            depth = max(depth - 1, 0)
        if character == "," and not depth:
            paths.append("")
        else:
            paths[-1] += character
    return paths


def paths_matching(pattern: str, secret: FsSecret) -> list[str]:
    """Return the files and directories that a glob matches, if they hold input.

    A path that exists stands for itself, and so does a path without wildcards.

    Raises:
        JobError: the glob matches no file.
        OSError: a directory in which the glob could match something can't be read.
    """
    files = files_of(pattern, secret)
    if not is_pattern(pattern) or (files.exists(pattern) if pattern.startswith(FS_SCHEME) else exists_literally(pattern)):
        return [pattern]
    warnings = InputWarnings()
    matches = dict.fromkeys(path for choice in without_braces(pattern) for path in _matches(files, choice, warnings))
    paths = []
    for path in matches:
        if _holds_input(files, path):
            paths.append(path)
        else:
            warnings.add(path, "skipped, because there is no file to read", WARNING)
    warnings.log()
    if not paths:
        raise JobError(f"there is no file at {pattern!r}", hint="name a file, a directory, or a glob such as 'logs/{jan,feb}/*.txt'")
    return paths


def without_braces(pattern: str) -> Iterator[str]:
    """Yield a pattern for each choice among the braces: "{a,b}/*" gives "a/*" and "b/*"."""
    braces = _INNERMOST_BRACES.search(pattern)
    if braces is None:
        yield pattern
        return
    for choice in braces[1].split(","):
        yield from without_braces(pattern[: braces.start()] + choice + pattern[braces.end() :])


def _matches(files: TaskFileSystem, pattern: str, warnings: InputWarnings) -> list[str]:
    """Return the paths that a pattern without braces matches."""
    parts = pattern.split("/")
    if "**" in parts:  # Hadoop has no wildcard for any depth, so the rules of other jobs apply. They need no escape for a brace.
        return [re.sub(r"\\([{}])", r"\1", pattern)]
    # The address in fs://HOST:PORT/PATH is not a pattern, although an IPv6 address has brackets.
    fixed = 3 if pattern.startswith(FS_SCHEME) else 0
    prefixes = ["".join(f"{part}/" for part in parts[:fixed])]  # the directories that match so far, each with its slash
    *directories, last = parts[fixed:] or [""]
    for part in directories:
        prefixes = [f"{prefix}{name}/" for prefix in prefixes for name in _names(files, prefix, part)]
    paths = []
    for prefix in prefixes:
        for name in _names(files, prefix, last):
            if is_hidden(name) and not is_hidden(last):
                if name != SUCCESS:
                    warnings.add(prefix + name, "skipped, because the name begins with . or _", WARNING)
            elif is_pattern(last) or files.exists(prefix + name) or os.path.islink(prefix + name):
                paths.append(prefix + name)
    return paths


def _names(files: TaskFileSystem, directory: str, part: str) -> list[str]:
    """Return the names in a directory that match one part of a pattern. A part without wildcards need not exist."""
    refuse_broken_link(directory)
    if not is_pattern(part):
        return [part]
    if directory.startswith(FS_SCHEME):
        from bloompy_mr.io.dfs_files import FsFiles  # Imported late, because local jobs need no client.

        if isinstance(files, FsFiles):
            return files.matching_names(directory, name_matcher(part))
    return list(filter(name_matcher(part), files.names(directory or ".")))


def _holds_input(files: TaskFileSystem, path: str) -> bool:
    """Return whether a path is a file, or a directory with something to read."""
    if any(not is_hidden(name) for name in files.names(path)):
        return True
    try:
        return bool(files.expand(path))
    except InputError:
        raise
    except JobError:
        return False
