"""Adds context to the errors of a task that cannot write, or runs out of memory.

For example, `No space left on device` alone names neither the disk nor the machine.
"""

from __future__ import annotations

import errno
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from types import TracebackType
from typing import BinaryIO, cast

from bloompy.runtime.machine import current_machine
from bloompy_mr.errors import OutputFailed
from bloompy_mr.io.file_systems import FS_SCHEME, SyncFailed

_FULL = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
DISK_FAILURES = _FULL | {errno.EIO, errno.EROFS, errno.ESTALE}
"""The errors that say nothing about a job's code or input, because the disk is full, broken or gone."""


class TaskOutputFile:
    """Wraps an output file, so that its errors become `OutputFailed` with a path and a host. Use it in a `with` statement.

    Args:
        path: the path to show in errors. This is the output directory, because users do not know the temporary files.
    """

    def __init__(self, file: BinaryIO, path: str) -> None:
        self._file = file
        self._path = path

    def __enter__(self) -> BinaryIO:
        return cast(BinaryIO, self)  # Callers use only `write`.

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        with reporting_write_errors(self._path):
            self._file.close()

    def write(self, data: bytes) -> int:
        """Write the data, and return the number of bytes written."""
        with reporting_write_errors(self._path):
            return self._file.write(data)


@contextmanager
def reporting_write_errors(path: str) -> Iterator[None]:
    """Report write errors in the `with` block with the path, the host, and a hint.

    Raises:
        OutputFailed: the block raised an OSError.
    """
    try:
        yield
    except OutputFailed:
        raise
    except OSError as error:
        why = error.strerror or str(error)
        hint = "free some space there, or choose another directory" if error.errno in _FULL else None
        if error.errno == errno.EACCES and not path.startswith(FS_SCHEME):
            hint = "if the TaskTrackers run as another user than you, write below a directory of a common group, with `chmod g+ws`"
        if isinstance(error, SyncFailed):
            why = f"{why}, while syncing {error.filename}"
        why = "; ".join([why, *getattr(error, "__notes__", ())])
        raise OutputFailed(f"cannot write output to {path} from {current_machine().host_name()}: {why}", hint=hint) from error


def is_failed_sync(error: BaseException) -> bool:
    """Return whether an error comes from a failed fsync of the output, which must end the job at once."""
    return isinstance(error, OutputFailed) and isinstance(error.__cause__, SyncFailed)


def is_unserved(error: BaseException) -> bool:
    """Return whether an error, or one of its causes, says that the servers of an `fs://` path did not answer in time."""
    causes = list[BaseException]()
    cause: BaseException | None = error
    while cause is not None and not any(cause is known for known in causes):  # `raise error from error` makes a cycle.
        causes.append(cause)
        cause = cause.__cause__
    if not any(isinstance(cause, OSError) for cause in causes):
        return False
    from bloompy_fs.errors import FsError  # Imported late, because most workers never need the file system.

    return any(isinstance(cause, FsError) and cause.timed_out for cause in causes)


def note_full_memory(error: BaseException, limit_bytes: int) -> None:
    """If the error is a MemoryError, add notes with the memory limit and tips for using less memory."""
    if isinstance(error, MemoryError):
        for note in memory_notes(limit_bytes):
            error.add_note(note)


def memory_notes(limit_bytes: int) -> Iterator[str]:
    """Yield the notes for a task that ran out of memory: its limit, if it has one, and tips for using less memory."""
    if limit_bytes:
        yield (
            f"the limit for a task is {limit_bytes >> 20:,} MiB; --memory-mb sets it for `bloompy mr tasktracker`, "
            "and for a job without --jobtracker (memory_mb of a LocalCluster)"
        )
    yield (
        "to need less memory, process values one by one, add a combine function, or use smaller splits: `bloompy mr run --split-mb`, "
        "`bloompy mr streaming -D mapreduce.input.fileinputformat.split.maxsize=BYTES`, or split_bytes=… in Python"
    )


def disk_failure_text(error: OSError, work: Path | None) -> str:
    """Describe one of the `DISK_FAILURES` with the file, the host and the system's reason.

    Args:
        work: the TaskTracker's work directory, which holds map output and the temporary files for sorting, or None outside a task.
    """
    host = current_machine().host_name()
    if work is None or (error.filename and not Path(error.filename).absolute().is_relative_to(work)):
        return f"{error.filename or 'a disk'} on {host}: {error.strerror}"
    # Errors of the input and the output always name their file, so one without a name is from the work directory.
    text = f"{error.filename or work} on {host}: {error.strerror}"
    if error.errno in _FULL:
        with suppress(OSError):
            text += f"\nthe TaskTracker's work directory, {work} on {host}, has {shutil.disk_usage(work).free >> 20:,} MiB left"
    return text
