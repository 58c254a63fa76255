"""Copies side files to the machines that run a job's tasks.

A side file is an extra file that the job's functions open. Hadoop calls this mechanism the distributed cache.

1. The client copies local side files into the job's workplace, the directory in which its output is assembled.
   All TaskTrackers can reach that directory. Files that are already in the distributed file system stay where they are.
2. On each TaskTracker, the first worker to need a file copies it to the local disk. The copy is named by the hash of its content,
   so later tasks and jobs reuse it.
3. The working directory of the job's tasks gets hard links to these copies.
"""

from __future__ import annotations

import hashlib
import os
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import chain
from pathlib import Path, PurePath
from typing import BinaryIO

from bloompy.base.aliased_paths import WrittenPaths
from bloompy.runtime.machine import current_machine
from bloompy_mr.credentials import FsSecret
from bloompy_mr.data.private_files import create_private, make_private
from bloompy_mr.errors import InputError, JobError, OutputFailed
from bloompy_mr.io.file_systems import FS_SCHEME, TaskFileSystem, files_of, join
from bloompy_mr.io.resource_error_context import DISK_FAILURES, TaskOutputFile, is_unserved, reporting_write_errors
from bloompy_mr.jobs.jobfile import SideFile
from bloompy_mr.jobs.work_interface import RenamedSideFile

PIECE_BYTES = 1 << 20
KEPT_S = 3600.0
"""How long a TaskTracker keeps a cached file that no job uses."""
UNTOUCHED_S = 1.0
"""The modification time that each cached file is given. Any other time shows that a task has written to the file."""


def sent(given: Sequence[str | RenamedSideFile], workplace: str, secret: FsSecret) -> tuple[SideFile, ...]:
    """Copy side files to where TaskTrackers can read them, and return their descriptions. If copying fails, remove the workplace.

    Args:
        given: the paths as the user wrote them.
        secret: the secret of the file systems.

    Raises:
        JobError: a path is missing or is not a file, or two files would get the same name.
    """
    paths = [file.path if isinstance(file, RenamedSideFile) else file for file in given]
    # The first name of each file is required, and must be unique. Further names are aliases, which are dropped if they clash.
    names_by_file = [[file.name] if isinstance(file, RenamedSideFile) else _names_in_task(file) for file in given]
    required_uses = Counter(chain.from_iterable(_with_parents(names[:1]) for names in names_by_file))
    all_uses = Counter(chain.from_iterable(map(_with_parents, names_by_file)))
    for path, names in zip(paths, names_by_file, strict=True):
        if required_uses[names[0]] > 1:
            hint = "rename one of them, or use relative paths, by which tasks can tell them apart"
            raise JobError(f"tasks would find several side files under the name {names[0]!r}, such as {path}", hint=hint)
    try:
        side_files = []
        for path, (name, *aliases) in zip(paths, names_by_file, strict=True):
            unique_aliases = [alias for alias in aliases if all_uses[alias] == 1]
            side_files.append(_upload(path, (name, *unique_aliases), workplace, secret))
        return tuple(side_files)
    except BaseException:
        with suppress(OSError):  # It must not hide the first error.
            files_of(workplace, secret).remove(workplace)
        raise


def _names_in_task(path: str) -> list[str]:
    """Return the names under which tasks find a file.

    The base name is always included. If `path` is relative and stays inside the working directory, it is included too, as the first name.
    """
    base_name = os.path.basename(path.rstrip("/"))
    normalized = os.path.normpath(path)
    stays_inside = not path.startswith(FS_SCHEME) and not os.path.isabs(path) and normalized.split(os.sep)[0] != os.pardir
    return list(dict.fromkeys([normalized, base_name])) if stays_inside else [base_name]


def _with_parents(names: Sequence[str]) -> set[str]:
    """Return the names together with all their parent directories, since a file can also clash with a directory."""
    return {*names, *(str(parent) for name in names for parent in PurePath(name).parents)}


def _upload(path: str, names: tuple[str, ...], workplace: str, secret: FsSecret) -> SideFile:
    """Hash one side file, and copy it into the workplace unless it is already in a bloompy_fs."""
    is_in_dfs = path.startswith(FS_SCHEME)
    target = path if is_in_dfs else join(workplace, "files", current_machine().random_id("file", 8))
    try:
        with files_of(path, secret).open(path) as source:
            if is_in_dfs:
                return SideFile(names, target, _copy_and_hash(source, lambda data: None))
            with reporting_write_errors(workplace):
                files_of(workplace, secret).make_private(workplace)
                copy = files_of(workplace, secret).create(target)
            # The copy gets only the permission bits that both the original and the workplace have. This keeps a private file private.
            if not target.startswith(FS_SCHEME):
                source_mode = os.stat(path).st_mode
                with reporting_write_errors(workplace):
                    os.chmod(target, source_mode & os.stat(workplace).st_mode & 0o777)
            with TaskOutputFile(copy, workplace) as out:
                return SideFile(names, target, _copy_and_hash(source, out.write))
    except OutputFailed:
        raise
    except OSError as error:
        hint = "name a local file, or one in a file system: fs://host:port/path; for a directory, list the files in it"
        message = f"the side file {path} cannot be read: {error.strerror or error}"
        raise JobError(message, hint=None if error.errno in DISK_FAILURES or is_unserved(error) else hint) from error


def _copy_and_hash(source: BinaryIO, write: Callable[[bytes], object]) -> str:
    """Pass the content of a file to `write` in pieces, and return its SHA-256 in hexadecimal."""
    digest = hashlib.sha256()
    while data := source.read(PIECE_BYTES):
        digest.update(data)
        write(data)
    return digest.hexdigest()


class SideFileCache:
    """The side files on a TaskTracker's disk, which all its workers share.

    Args:
        waiting: called several times a second while this worker copies a file, or waits for another worker to copy it.
    """

    def __init__(self, directory: Path, waiting: Callable[[], object]) -> None:
        self._directory = directory
        self._waiting = waiting

    def lay_out(self, side_files: Sequence[SideFile], directory: Path, secret: FsSecret) -> None:
        """Link each side file of a job into a directory, under all of its names.

        Raises:
            InputError: a file cannot be read, or has changed since the job was submitted, or the disk takes two names for one.
        """
        linked = WrittenPaths()
        digests_by_path: dict[str, str] = {}
        for side_file in side_files:
            for name in side_file.names:
                path = directory / name
                # Files with the same content are links to one file on every disk.
                if (other := linked.alias_of(str(path))) and digests_by_path[other] != side_file.digest:
                    message = f"a TaskTracker's disk cannot tell the side file {name} from {os.path.relpath(other, directory)}"
                    raise InputError(message, hint="rename one of them")
                linked.add(str(path))
                digests_by_path[str(path)] = side_file.digest
                make_private(path.parent)
                while not path.exists():
                    # Another worker may have created the link, or may just have evicted the cached file. The loop checks again.
                    with suppress(FileExistsError, FileNotFoundError):
                        os.link(self._cached_path(side_file, files_of(side_file.path, secret)), path)

    def _cached_path(self, side_file: SideFile, files: TaskFileSystem) -> Path:
        """Return the path of a side file in the cache. Fetch the file first if it is missing or has been modified."""
        make_private(self._directory)
        path = self._directory / side_file.digest
        with self._locked(side_file.digest):
            # The file is read-only, but a task that runs as root could still have written to it.
            if not path.exists() or path.stat().st_mtime != UNTOUCHED_S:
                self._remove_old()
                self._fetch(side_file, files, path)
        return path

    def _fetch(self, side_file: SideFile, files: TaskFileSystem, path: Path) -> None:
        """Copy a side file into the cache at `path`. The copy gets that name only after its digest has been verified."""
        temporary = path.with_suffix(".new")
        temporary.unlink(missing_ok=True)
        try:
            with files.open(side_file.path) as source, create_private(temporary) as out:
                digest = _copy_and_hash(source, lambda data: (out.write(data), self._waiting()))
        except OSError as error:
            if error.errno in DISK_FAILURES:  # It may be this machine's disk, which says nothing about the side file.
                raise
            raise InputError(
                f"the side file {side_file.names[0]} cannot be copied from {side_file.path}: {error.strerror or error}"
            ) from error
        if digest != side_file.digest:
            temporary.unlink()
            raise InputError(f"the side file {side_file.names[0]} has changed since the job was submitted", hint="submit the job again")
        temporary.chmod(0o500)  # The file is executable because it may be the program that a task runs.
        os.utime(temporary, (UNTOUCHED_S, UNTOUCHED_S))
        temporary.rename(path)

    def _remove_old(self) -> None:
        """Evict the cached files that no job has used for `KEPT_S` seconds."""
        for path in self._directory.iterdir():
            with suppress(FileNotFoundError):
                status = path.stat()
                # Lock files and unfinished copies have a suffix. A link count of 1 means that no job uses the file.
                # Removing a link updates the ctime, so the ctime tells when the last job stopped using the file.
                if path.suffix == "" and status.st_nlink == 1 and time.time() - status.st_ctime > KEPT_S:
                    path.unlink()

    @contextmanager
    def _locked(self, digest: str) -> Iterator[None]:
        """Hold the exclusive lock for one cached file. Poll for the lock, so that the `waiting` callback keeps running."""
        machine = current_machine()
        with machine.files.open_file(self._directory / f"{digest}.lock", "wb") as lock:
            while True:
                try:
                    machine.files.lock(lock.fileno())
                    break
                except BlockingIOError:
                    self._waiting()
                    machine.sleep(0.05)
            yield
