"""The files of a recording in their directory: a node appends to the newest, and deletes the oldest to stay within its limit."""

from __future__ import annotations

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
        self._older: list[tuple[Path, int]] = []
        self._older_bytes = 0

    def begin(self) -> None:
        """Begin a new file, which only this user can read."""
        self.close()
        if self.directory is None:
            _delete_orphans()
            self.directory = Path(tempfile.mkdtemp(prefix=f"{_TEMPORARY}{os.getpid()}-"))
        self.directory.mkdir(mode=0o700, exist_ok=True)
        self._older = [(path, path.stat().st_size) for path in files_of(self.directory)]
        self._older_bytes, self.size = sum(size for _, size in self._older), 0
        number = int(self._older[-1][0].stem) + 1 if self._older else 1
        self._file = os.open(self.directory / f"{number:08}{SUFFIX}", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)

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
        """Close the newest file."""
        file, self._file = self._file, None
        if file is not None:
            os.close(file)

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
