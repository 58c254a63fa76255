"""The files of a recording in their directory: a node appends to the newest, and deletes the oldest to stay within its limit."""

from __future__ import annotations

import fcntl
import os
import shutil
import tempfile
import time
from contextlib import suppress
from pathlib import Path

SUFFIX = ".rec"

_TEMPORARY = "bloompy-recording-"
_ORPHANED_S = 3600.0
"""For so long the temporary recording of a process that was killed stays, for whoever wants to know what happened."""


def beside(store: str | os.PathLike[str]) -> Path:
    """The directory of the recording for a store: `state-db.recording`. Scripts that copy or delete `state.db*` must not meet it."""
    path = Path(store)
    return path.parent / f"{path.name.replace('.', '-')}.recording"


def files_of(directory: Path) -> list[Path]:
    """The files of a recording, oldest first."""
    return sorted((path for path in directory.glob(f"*{SUFFIX}") if path.stem.isdecimal()), key=lambda path: int(path.stem))


class Ring:
    """Writes the files. It touches the disk only when the first file begins. All methods may raise OSError.

    Args:
        directory: where the files are. With None, it makes a temporary one.
        most_bytes: the limit for all files together, also those of the node's earlier lives.

    Attributes:
        temporary: whether the directory is.
        size: how many bytes the newest file has.
    """

    def __init__(self, directory: str | os.PathLike[str] | None, most_bytes: int) -> None:
        self.directory = None if directory is None else Path(directory).absolute()
        self.temporary, self.most_bytes, self.size = directory is None, most_bytes, 0
        self._file: int | None = None
        self._lock: int | None = None
        self._number = 0  # of the newest file. None is used twice, even if somebody deletes the files: a reader knows them by their names
        self._older: list[tuple[Path, int]] = []
        self._older_bytes = 0

    def begin(self) -> None:
        """Begin a new file, which only this user can read."""
        self._close_file()
        if self.directory is None:
            _delete_orphans()
            self.directory = Path(tempfile.mkdtemp(prefix=f"{_TEMPORARY}{os.getpid()}-"))
        self.directory.mkdir(mode=0o700, exist_ok=True)
        self._own(self.directory)
        self._older = [(path, path.stat().st_size) for path in files_of(self.directory)]
        self._older_bytes, self.size = sum(size for _, size in self._older), 0
        self._number = max(self._number, int(self._older[-1][0].stem) if self._older else 0) + 1
        self._file = os.open(self.directory / f"{self._number:08}{SUFFIX}", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)

    def _own(self, directory: Path) -> None:
        """Lock the directory. Two nodes in one would delete each other's files, and answer from them."""
        if self._lock is not None and os.path.samestat(os.fstat(self._lock), directory.stat()):
            return
        self._unlock()
        self._lock = os.open(directory, os.O_RDONLY)
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            self.directory = None
            raise OSError(f"another node records in {directory}; give each node its own directory") from None
        except OSError:  # some network file systems cannot lock a directory
            pass

    @property
    def is_deleted(self) -> bool:
        """Whether somebody has deleted the newest file."""
        return self._file is not None and not os.fstat(self._file).st_nlink

    def write(self, data: bytes) -> None:
        """Append to the newest file."""
        assert self._file is not None
        self.size += len(data)
        while self._older and self._older_bytes + self.size > self.most_bytes:
            path, size = self._older.pop(0)
            path.unlink(missing_ok=True)
            self._older_bytes -= size
        rest = memoryview(data)
        while rest:
            rest = rest[os.write(self._file, rest) :]

    def close(self) -> None:
        """Close the newest file, and leave the directory to the next node."""
        self._unlock()
        with suppress(OSError):  # a network file system may report a full disk only now
            self._close_file()

    def _close_file(self) -> None:
        file, self._file = self._file, None
        if file is not None:
            os.close(file)

    def _unlock(self) -> None:
        lock, self._lock = self._lock, None
        if lock is not None:
            with suppress(OSError):
                fcntl.flock(lock, fcntl.LOCK_UN)  # a forked process may have it open, too
            os.close(lock)

    def delete_if_temporary(self) -> None:
        """Delete a temporary directory with its files."""
        if self.directory is not None and self.temporary:
            shutil.rmtree(self.directory, ignore_errors=True)


def _delete_orphans() -> None:
    """Delete what this user's processes left behind long ago."""
    for path in Path(tempfile.gettempdir()).glob(f"{_TEMPORARY}*-*"):
        with suppress(OSError, ValueError, OverflowError):
            stat, pid = path.lstat(), int(path.name.removeprefix(_TEMPORARY).partition("-")[0])
            if stat.st_uid != os.getuid() or _runs(pid):
                continue
            if max([stat.st_mtime, *(one.stat().st_mtime for one in files_of(path))]) < time.time() - _ORPHANED_S:
                shutil.rmtree(path)


def _runs(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True
