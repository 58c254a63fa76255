"""Cuts the input of a job into splits, one for each map task.

`files_in` lists the input files and detects their format. `tasks_of` then cuts large files and combines small ones.
`splits_of` lists and cuts in one call, but does not combine.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from logging import WARNING
from typing import BinaryIO

import msgspec
from attrs import define, field, frozen
from msgspec.structs import replace

from bloompy.runtime.machine import Machine
from bloompy_mr.credentials import FsSecret
from bloompy_mr.data.default_sizes import SPLIT_BYTES
from bloompy_mr.errors import InputError, JobError
from bloompy_mr.io.file_systems import FS_SCHEME, BlockLocation, TaskFileSystem, files_of, machine_for_path
from bloompy_mr.io.input_listing import check_unicode
from bloompy_mr.text.encodings import Encoding, parse_encoding
from bloompy_mr.text.file_format_detection import TextFormat, form_of
from bloompy_mr.text.input_warnings import InputWarnings

type Examine = Callable[[BinaryIO, str, Encoding | None, InputWarnings], TextFormat]
"""A function that detects the format of a file. It gets the open file, its path, the requested encoding, and a collector for warnings."""

LEAST_BYTES = 1 << 20
"""Splits shrink so that all task slots get work, but not below this size."""

ROUNDS = 2
"""The desired number of map tasks per slot.

If each slot runs several tasks, the slots finish at about the same time, even if some tasks are slow.
"""

SPLIT_SLACK = 1.1
"""The last split of a block may be longer than the others by this factor, as in Hadoop's FileInputFormat."""

READERS = 8
"""The number of threads that detect file formats. Threads are used only if reading is slow, as it is for files on other machines."""
READ_ALONE_S = 0.001
"""Files are examined without threads as long as each takes less than this."""


class Split(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True):
    """The input of a map task: the lines of a file that begin in the byte range [`start`, `start + length`).

    For a compressed file, the split covers all lines.

    Attributes:
        more: further small pieces that the same task reads afterwards (see `combine_small_splits`).
    """

    path: str
    start: int
    length: int
    form: TextFormat = TextFormat()
    more: tuple[Split, ...] = ()

    @property
    def pieces(self) -> tuple[Split, ...]:
        """All pieces that the task reads, in order. Each piece is in one file."""
        return self, *self.more


@frozen
class PlacedSplit:
    """A split and the hosts that store its bytes."""

    split: Split
    hosts: tuple[str, ...] = ()


@frozen
class InputFile:
    """An input file with its format and location.

    Attributes:
        path: the path, including the scheme.
        blocks: the byte ranges of the file. A file that is read whole has exactly one.
        whole: whether a single task must read the whole file.
    """

    path: str
    form: TextFormat
    blocks: tuple[BlockLocation, ...]
    whole: bool

    def cut(self, split_bytes: int) -> list[PlacedSplit]:
        """Return the splits of this file. No split is much longer than `split_bytes`, unless the file must be read whole."""
        pieces = self.blocks if self.whole else (piece for block in self.blocks for piece in _cut(block, split_bytes))
        return [PlacedSplit(Split(self.path, piece.start, piece.length, self.form), piece.hosts) for piece in pieces]


def splits_of(
    inputs: Sequence[str],
    *,
    secret: FsSecret = b"",
    split_bytes: int = SPLIT_BYTES,
    whole_files: bool = False,
    encoding: str | None = None,
    slots: int = 0,
) -> list[PlacedSplit]:
    """Return the splits of the given files, directories and globs. Each split is a piece of one file.

    Args:
        inputs, secret, whole_files, encoding: the arguments for `files_in`, which lists the files and detects their formats.
        split_bytes: the approximate maximum length of a split. A split never spans two blocks of a distributed file.
        slots: the number of map tasks that run at once. With the default `split_bytes`, splits shrink so that all slots get work.

    Raises:
        JobError: there are no inputs, an input has no files, or a file cannot be read as text.
    """
    return cut_files(files_in(inputs, secret, whole_files, encoding), slots, split_bytes)


def cut_files(files: Sequence[InputFile], slots: int, split_bytes: int) -> list[PlacedSplit]:
    """Cut files into splits, each a piece of one file. `slots` and `split_bytes` are as for `splits_of`."""
    length = _split_length(files, slots, split_bytes)
    return [split for file in files for split in file.cut(length)]


def _split_length(files: Sequence[InputFile], slots: int, split_bytes: int) -> int:
    """Return the length of a split.

    The default length is reduced so that all slots get work. A length that the user chose is never changed.
    """
    if not slots or split_bytes != SPLIT_BYTES:
        return split_bytes
    return min(max(_even_share(files, slots * ROUNDS), LEAST_BYTES), SPLIT_BYTES)


def _even_share(files: Sequence[InputFile], tasks: int) -> int:
    """Return the number of bytes for each task if the input is divided evenly, rounded up."""
    return -(-sum(block.length for file in files for block in file.blocks) // tasks)


def tasks_of(files: Sequence[InputFile], slots: int, split_bytes: int = SPLIT_BYTES) -> list[PlacedSplit]:
    """Return one split for each map task. Large files are cut and small files are combined, so that all slots get work.

    Args:
        files: all input files.
        slots: the number of map tasks that run at once, or 0 if it is unknown. With 0, small files are not combined.
        split_bytes: the approximate length of a split. With the default, splits shrink so that all slots get work.

    Raises:
        JobError: `split_bytes` is less than 1.
    """
    if split_bytes < 1:
        raise JobError(f"split_bytes must be at least 1, not {split_bytes!r}", hint="leave it out to use the default")
    tasks = slots * ROUNDS or 1
    length = _split_length(files, slots, split_bytes)
    placed = [split for file in files for split in file.cut(length)]
    if not slots:
        return placed
    bytes_per_task = min(_even_share(files, tasks), length)
    pieces_per_task = -(-len(placed) // tasks)
    return combine_small_splits(placed, bytes_per_task, pieces_per_task)


def combine_small_splits(placed: Sequence[PlacedSplit], most_bytes: int, most_pieces: int) -> list[PlacedSplit]:
    """Combine small splits into larger ones, as Hadoop's CombineFileInputFormat does. The pieces of a combined split share a host.

    Args:
        placed: the pieces of the files, in order.
        most_bytes: the approximate maximum length of a combined split.
        most_pieces: the maximum number of pieces in a combined split. The limit exists because even a tiny file takes time to read.
    """
    tasks = list[_SplitBuilder]()
    latest_by_host = dict[str, _SplitBuilder]()
    limit = most_bytes * SPLIT_SLACK
    for piece in placed:
        # A piece without hosts gets a pseudo-host for its type of file system, so local and distributed files are never combined.
        hosts = piece.hosts or (FS_SCHEME if piece.split.path.startswith(FS_SCHEME) else "",)
        # A task's list of hosts shrinks as pieces are added. So check that this host still stores all pieces of the task.
        candidates = (latest_by_host[host] for host in hosts if host in latest_by_host and host in latest_by_host[host].hosts)
        task = next((task for task in candidates if task.length + piece.split.length <= limit and len(task.pieces) < most_pieces), None)
        if task is None:
            task = _SplitBuilder(hosts)
            tasks.append(task)
        task.add(piece.split, hosts)
        latest_by_host.update(dict.fromkeys(task.hosts, task))
    return [task.placed() for task in tasks]


@define
class _SplitBuilder:
    """Collects the pieces of a combined split.

    Attributes:
        hosts: the hosts that store all pieces. For input without hosts, a pseudo-host: "" for local files, or `FS_SCHEME`.
    """

    hosts: tuple[str, ...]
    pieces: list[Split] = field(factory=list)
    length: int = 0

    def add(self, piece: Split, hosts: Sequence[str]) -> None:
        self.pieces.append(piece)
        self.length += piece.length
        self.hosts = tuple(host for host in self.hosts if host in hosts)

    def placed(self) -> PlacedSplit:
        first, *more = self.pieces
        hosts = () if self.hosts[0] in ("", FS_SCHEME) else self.hosts
        return PlacedSplit(replace(first, more=tuple(more)) if more else first, hosts)


def files_in(
    inputs: Sequence[str], secret: FsSecret = b"", whole_files: bool = False, encoding: str | None = None, examine: Examine = form_of
) -> list[InputFile]:
    """List the input files, and detect the format of each.

    Args:
        inputs: the files, directories and globs that the user named. A file that occurs in several different inputs is read once.
            But if exactly the same input is listed twice, it is read twice.
        secret: the secret of the file systems.
        whole_files: whether each file must be read by a single task. A compressed file is always read by a single task.
        encoding: the encoding of files without a byte-order mark; see `Job.encoding`.
        examine: detects the format of a file, and rejects files that the job cannot read.

    Raises:
        JobError: there are no inputs, an input has no files, or a file cannot be read as text.
    """
    if not inputs:
        raise JobError("the job has no input", hint="name files, directories or globs")
    input_files = list[InputFile]()
    warnings = InputWarnings()
    requested_encoding = parse_encoding(encoding) if encoding else None
    first_input_by_path: dict[str, str] = {}
    for pattern in inputs:
        files = files_of(pattern, secret)
        with input_errors(pattern):
            expanded = [file.path for file in files.expand(pattern)]
        for path in expanded:
            check_unicode(path)
        paths = [path for path in expanded if first_input_by_path.setdefault(path, pattern) == pattern]
        for path in set(expanded).difference(paths):
            warnings.add(path, "read only once, although several inputs contain it", WARNING)
        input_files += examined_files(files, paths, whole_files, requested_encoding, warnings, examine)
    warnings.log()
    return input_files


def examined_files(
    files: TaskFileSystem,
    paths: Sequence[str],
    whole_files: bool,
    encoding: Encoding | None,
    warnings: InputWarnings,
    examine: Examine = form_of,
) -> Iterator[InputFile]:
    """Detect the format and the location of some files of one file system. The arguments and errors are those of `files_in`."""
    if not paths:
        return
    forms = _examine_all(partial(_examine_file, examine, files, encoding, warnings), paths, machine_for_path(paths[0]))
    for path, form in zip(paths, forms, strict=True):
        with input_errors(path):
            blocks = files.blocks(path)
        whole = whole_files or bool(form.packing)
        if whole:
            blocks = [BlockLocation(0, sum(block.length for block in blocks), blocks[0].hosts if blocks else ())]
        yield InputFile(path, form, tuple(blocks), whole)


def _examine_all(examine: Callable[[str], TextFormat], paths: Sequence[str], machine: Machine) -> list[TextFormat]:
    """Return the format of each file. Examine the files one by one while that is fast, and the rest in a thread pool."""
    forms = list[TextFormat]()
    began = machine.monotonic()
    for path in paths:
        if machine.monotonic() - began > READ_ALONE_S * (len(forms) + READERS):
            break
        forms.append(examine(path))
    if len(forms) < len(paths):
        forms += machine.map_in_threads(examine, paths[len(forms) :], READERS)
    return forms


def _examine_file(examine: Examine, files: TaskFileSystem, encoding: Encoding | None, warnings: InputWarnings, path: str) -> TextFormat:
    with input_errors(path), files.open(path) as source:
        return examine(source, path, encoding, warnings)


@contextmanager
def input_errors(path: str) -> Iterator[None]:
    """Turn an OSError in the `with` block into an InputError that names the file or directory."""
    try:
        yield
    except OSError as error:
        unreadable = str(error.filename or path)
        hint = None if path.endswith(unreadable) else f"the input {path} leads there; make it readable, or name an input that leaves it out"
        raise InputError(f"{unreadable} cannot be read: {error.strerror or error}", hint=hint) from error


def _cut(block: BlockLocation, split_bytes: int) -> Iterator[BlockLocation]:
    """Cut a block into ranges of `split_bytes`. The last range may be shorter, or up to `SPLIT_SLACK` times as long."""
    start = block.start
    remaining = block.length
    while remaining > split_bytes * SPLIT_SLACK:
        yield BlockLocation(start, split_bytes, block.hosts)
        start = start + split_bytes
        remaining = remaining - split_bytes
    if remaining:
        yield BlockLocation(start, remaining, block.hosts)
