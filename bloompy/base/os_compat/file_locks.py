"""Locks on whole files. A lock belongs to one open file, so it also excludes other users within the same process.

It ends when the file is closed, or the process ends. It does not keep anybody from reading or writing.
"""

from __future__ import annotations

import errno
import os
import sys
from functools import cache
from pathlib import Path
from struct import Struct
from types import ModuleType

from bloompy.base.os_compat import IS_WINDOWS, portable_os

if sys.platform == "win32":
    from bloompy.base.os_compat.windows import kernel

SQLITE_VFS_WITHOUT_LOCKS = "win32-none" if IS_WINDOWS else "unix-none"
SQLITE_BLOCKS_RENAMES = IS_WINDOWS
"""Whether a file keeps its name while SQLite has it open."""

_FLOCK = Struct("hhqqi4x")
"""Linux's `struct flock`: the kind of lock, whence, start, length and a process id."""
_SQLITE_RANGE = (2**30, 512)
"""The start and the length of the bytes that SQLite locks. A lock on them also keeps out any other program that uses SQLite."""


class NoFileLocks(OSError):
    """This Python cannot lock any file, as in a browser."""


@cache
def _fcntl() -> ModuleType:
    try:
        import fcntl
    except ImportError:
        raise NoFileLocks(errno.ENOLCK, "this Python cannot lock files, because it lacks the module fcntl") from None
    return fcntl


def lock(file: int, *, shared: bool = False, wait: bool = False) -> None:
    """Lock an open file. Without `wait`, raise BlockingIOError if another lock is in the way."""
    if sys.platform == "win32":
        kernel.lock(file, shared, wait)
    else:
        fcntl = _fcntl()
        kind = fcntl.LOCK_SH if shared else fcntl.LOCK_EX
        fcntl.flock(file, kind if wait else kind | fcntl.LOCK_NB)


def unlock(file: int) -> None:
    """Undo `lock`."""
    if sys.platform == "win32":
        kernel.unlock(file)
    else:
        fcntl = _fcntl()
        fcntl.flock(file, fcntl.LOCK_UN)


def try_lock_database(file: int, *, shared: bool = False) -> bool:
    """Lock an open database, and return False if another lock is in the way. Except on Windows, SQLite respects this lock."""
    try:
        if sys.platform == "linux":
            _lock_sqlite_range(file, _fcntl().F_RDLCK if shared else _fcntl().F_WRLCK)
        else:  # On macOS, unlike Linux, `flock` excludes POSIX locks too.
            lock(file, shared=shared)
    except BlockingIOError, PermissionError:
        return False
    return True


def unlock_database(file: int) -> None:
    """Undo `try_lock_database`."""
    if sys.platform == "linux":
        _lock_sqlite_range(file, _fcntl().F_UNLCK)
    else:
        unlock(file)


def _lock_sqlite_range(file: int, kind: int) -> None:
    fcntl = _fcntl()
    # Python lacks the name of this command if it was built with old headers.
    fcntl.fcntl(file, getattr(fcntl, "F_OFD_SETLK", 37), _FLOCK.pack(kind, os.SEEK_SET, *_SQLITE_RANGE, 0))


def lockable_path(directory: Path) -> Path:
    """Return the path whose lock stands for a directory. Windows cannot lock a directory, so there this creates a file in it."""
    if not IS_WINDOWS:
        return directory
    path = directory / "lock"
    os.close(portable_os.open(path, os.O_RDONLY | os.O_CREAT))
    return path
