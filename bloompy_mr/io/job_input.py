"""`JobInput` says what a job reads, and how that is cut into map tasks.

Normally the client lists the input. If a running job has yet to write some of it, the client sends this description instead, and a
TaskTracker lists the input later with the same code. `rules/extensible/late_inputs.py` decides when.
"""

from __future__ import annotations

import glob
import os
from collections.abc import Collection, Iterator, Sequence
from fnmatch import fnmatchcase
from typing import Self

import msgspec
from msgspec.structs import replace

from bloompy.base.os_compat.paths import real_path, with_slashes
from bloompy_mr.credentials import FsSecret
from bloompy_mr.errors import JobError
from bloompy_mr.io.file_systems import FS_SCHEME, files_of, join
from bloompy_mr.io.input_listing import SUCCESS, is_hidden
from bloompy_mr.io.local_globs import exists_literally
from bloompy_mr.io.output_commit import part_name
from bloompy_mr.io.splits import PlacedSplit, files_in, tasks_of

_ANY_DEPTH = "**"
_SOME_PARTS = [part_name(number, kind) for kind in ("", "map-") for number in range(100)]


class JobInput(msgspec.Struct, frozen=True, tag="functions"):
    """The input of a job. Stored jobs hold these fields as JSON.

    Attributes:
        patterns: files, directories and globs.
        split_bytes: the approximate length of a split.
        whole_files: whether a single task must read each file.
        encoding: the encoding of files without a byte-order mark.
    """

    patterns: tuple[str, ...]
    split_bytes: int
    whole_files: bool = False
    encoding: str | None = None

    def tasks(self, secret: FsSecret, slots: int) -> list[PlacedSplit]:
        """List the files, and return a split for each map task. Raise JobError if an input has no files, or one cannot be read."""
        return tasks_of(files_in(self.patterns, secret, self.whole_files, self.encoding), slots, self.split_bytes)

    def absolute(self) -> Self:
        """Return the same input for a process with another working directory."""
        patterns = []
        for pattern in self.patterns:
            absolute = self._absolute(pattern)
            # Two spellings of a path must stay different, because an input that is repeated exactly is read twice.
            patterns.append(self._absolute(f"./{pattern}") if absolute != pattern and absolute in self.patterns else absolute)
        return replace(self, patterns=tuple(patterns))

    def outputs_read(self, outputs: Sequence[str], secret: FsSecret) -> dict[str, list[str]]:
        """Take the output directories of running jobs. Return the patterns that may get files from some, each with those directories."""
        if not outputs:
            return {}
        directories = {output: _components(output) for output in outputs}
        return {pattern: read for pattern in self.patterns if (read := self._outputs_read_by(pattern, directories, secret))}

    def outputs_at_other_addresses(self, outputs: Sequence[str], secret: FsSecret) -> Iterator[tuple[str, str]]:
        """Yield each glob with each output directory that it would read, if only their NameNodes had the same address."""
        directories = {output: _components(output) for output in outputs if output.startswith(FS_SCHEME)}
        for pattern in self.patterns:
            if pattern.startswith(FS_SCHEME) and self._is_glob(pattern):
                address = _components(pattern)[0]
                moved = {output: [address, *names] for output, (other, *names) in directories.items() if other != address}
                yield from ((pattern, output) for output in self._outputs_read_by(pattern, moved, secret))

    def refuse_earlier_results(self, placed: Sequence[PlacedSplit], output: str, secret: FsSecret) -> None:
        """Raise JobError if a job writes into its own input, and would read the output of another job, as with `--input .`."""
        for pattern in self.outputs_read([output], secret):
            if _components(pattern)[-1].startswith("part-"):  # The user has asked for outputs.
                continue
            for directory in sorted({piece.path.rpartition("/")[0] for task in placed for piece in task.split.pieces}):
                if files_of(directory, secret).exists(join(directory, SUCCESS)):
                    hint = "keep the outputs outside the input, or name the files to read"
                    raise JobError(f"the job writes into its input {pattern}, and would read the earlier output {directory}", hint=hint)

    def check_without(self, awaited: Collection[str], secret: FsSecret) -> None:
        """Raise those errors of `tasks` that do not depend on the `awaited` patterns."""
        if present := tuple(pattern for pattern in self.patterns if pattern not in awaited):
            replace(self, patterns=present).tasks(secret, 0)
        else:
            tasks_of([], 0, self.split_bytes)

    def _outputs_read_by(self, pattern: str, directories: dict[str, list[str]], secret: FsSecret) -> list[str]:
        literal = _components(pattern)
        globs = list(map(_components, self._alternatives(pattern))) if self._is_glob(pattern) else []

        def reads(output: str) -> bool:
            directory = directories[output]
            if directory[: len(literal)] == literal and _is_visible(directory[len(literal) :]):
                return True
            if globs:
                # A wildcard may stand for a symbolic link, whose name only the unresolved path has.
                rests = [rest for parts in globs for names in (directory, output.split("/")) for rest in self._rests(parts, names)]
                return any(map(self._may_match_output, rests))
            # This may be a part or a named output. A job replaces no file, so one that exists is not from this job.
            return literal[: len(directory)] == directory and not files_of(pattern, secret).exists(pattern)

        return list(filter(reads, directories))

    def _absolute(self, pattern: str) -> str:
        if pattern.startswith(FS_SCHEME) or os.path.isabs(pattern):
            return pattern
        directory = with_slashes(os.getcwd())
        return join(self._escaped(directory) if self._is_glob(pattern) and not exists_literally(pattern) else directory, pattern)

    def _rests(self, parts: list[str], names: list[str]) -> Iterator[list[str]]:
        """Yield the remaining parts of a glob, for each way in which its first parts match the names in a path."""
        if not names or (not parts and _is_visible(names)):  # A directory that the glob matches is read with all that it holds.
            yield parts
        elif parts[:1] == [_ANY_DEPTH]:
            yield from self._rests(parts[1:], names)
            yield from self._rests(parts, names[1:])
        elif parts and (parts[0] == names[0] or self._matches(names[0], parts[0])):
            yield from self._rests(parts[1:], names[1:])

    def _may_match_output(self, rest: list[str]) -> bool:
        """Return whether the rest of a glob can find input in an output directory, which has parts, and named outputs with parts."""
        if not rest:
            return True
        if len(rest) - rest.count(_ANY_DEPTH) > 2:
            return False
        return rest[-1].startswith("part-") or any(self._matches(name, rest[-1]) for name in _SOME_PARTS)

    # -- the syntax of globs, which differs for streaming jobs

    def _is_glob(self, pattern: str) -> bool:
        # The brackets of an IPv6 address are not wildcards.
        path = pattern.removeprefix(FS_SCHEME).partition("/")[2] if pattern.startswith(FS_SCHEME) else pattern
        return self._escaped(path) != path

    def _escaped(self, path: str) -> str:
        return glob.escape(path)

    def _alternatives(self, pattern: str) -> list[str]:
        return [pattern]

    def _matches(self, name: str, part: str) -> bool:
        return fnmatchcase(name, part)


def _is_visible(names: list[str]) -> bool:
    """Return whether a listing descends through directories with these names."""
    return not any(map(is_hidden, names))


def _components(path: str) -> list[str]:
    """Split a path, so that its usual spellings give the same list. The first item names the file system."""
    if not path.startswith(FS_SCHEME):
        return real_path(path).rstrip("/").split("/")
    addresses, *names = path.removeprefix(FS_SCHEME).split("/")
    return [",".join(sorted(addresses.replace(";", ",").split(","))), *filter(None, names)]
