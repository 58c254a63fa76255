"""On Windows, this module is `portable_os`. Its functions do what those of `os` do on Linux, as far as bloompy relies on that."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import _winapi
import errno
import msvcrt
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from bloompy.base.os_compat.windows import kernel

type AnyPath = str | os.PathLike[str]

O_DIRECTORY = 1 << 30
O_NONBLOCK = 0
"""The flag only matters for named pipes, which no directory of Windows can hold."""

_CREATE_NEW = 1
_OPEN_ALWAYS = 4

_DELETED_PREFIX = ".bloompy-deleted-"
_POSITION_LOCK = threading.RLock()
"""Guards the positions of all files. It is reentrant, because the garbage collector may flush another file during a read."""

_ERROR_TEXTS = {
    errno.EADDRINUSE: "Address already in use",
    errno.EADDRNOTAVAIL: "Cannot assign requested address",
    errno.ECONNABORTED: "Software caused connection abort",
    errno.ECONNREFUSED: "Connection refused",
    errno.ECONNRESET: "Connection reset by peer",
    errno.EDQUOT: "Disk quota exceeded",
    errno.EHOSTDOWN: "Host is down",
    errno.EHOSTUNREACH: "No route to host",
    errno.ELOOP: "Too many levels of symbolic links",
    errno.ENETUNREACH: "Network is unreachable",
    errno.ENOTCONN: "Transport endpoint is not connected",
    errno.ENOTSUP: "Operation not supported",
    errno.EREMOTE: "Object is remote",
    errno.ESTALE: "Stale file handle",
    errno.ETIMEDOUT: "Connection timed out",
    errno.ETXTBSY: "Text file busy",
}


def strerror(code: int) -> str:
    """Return the text of an errno, also of one that Windows calls "Unknown error"."""
    return _ERROR_TEXTS.get(code) or os.strerror(code)


def _resolved(path: AnyPath, dir_fd: int | None) -> str:
    return os.fspath(path) if dir_fd is None else os.path.join(kernel.path_of(dir_fd), path)


# -- open files


def open(path: AnyPath, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> int:
    """Open a file or directory. No line ends are translated, and the file can be renamed or deleted meanwhile. `mode` has no effect."""
    path = _resolved(path, dir_fd)
    if flags & O_DIRECTORY and os.path.isfile(path):
        raise NotADirectoryError(errno.ENOTDIR, strerror(errno.ENOTDIR), path)
    access = _winapi.GENERIC_READ
    if flags & (os.O_WRONLY | os.O_RDWR):
        access |= _winapi.GENERIC_WRITE
    disposition: int = _winapi.OPEN_EXISTING
    if flags & os.O_CREAT:
        disposition = _CREATE_NEW if flags & os.O_EXCL else _OPEN_ALWAYS
    file = msvcrt.open_osfhandle(kernel.create_file(path, access, disposition), os.O_NOINHERIT | (flags & os.O_APPEND))
    if flags & os.O_TRUNC:
        try:
            os.ftruncate(file, 0)
        except OSError:
            os.close(file)
            raise
    return file


@contextmanager
def _positioned(file: int, offset: int) -> Iterator[None]:
    """Move the position of an open file for the time of a `with` block."""
    with _POSITION_LOCK:
        position = os.lseek(file, 0, os.SEEK_CUR)
        os.lseek(file, offset, os.SEEK_SET)
        try:
            yield
        finally:
            os.lseek(file, position, os.SEEK_SET)


def pread(file: int, count: int, offset: int) -> bytes:
    """Read up to `count` bytes at an offset."""
    with _positioned(file, offset):
        return os.read(file, count)


def pwrite(file: int, data: bytes | memoryview, offset: int) -> int:
    """Write at an offset, and return the number of written bytes."""
    with _positioned(file, offset):
        return os.write(file, data)


def ftruncate(file: int, size: int) -> None:
    """Set the size of an open file."""
    with _POSITION_LOCK:  # The C library moves the position for this.
        os.ftruncate(file, size)


def utime(file: int | AnyPath, *, ns: tuple[int, int]) -> None:
    """Set the times of a file's last access and last change."""
    if not isinstance(file, int):
        os.utime(file, ns=ns)
        return
    try:
        kernel.set_file_times(file, *ns)
    except PermissionError:  # The file is open only for reading.
        os.utime(kernel.path_of(file), ns=ns)


# -- names


def stat(path: AnyPath, *, dir_fd: int | None = None) -> os.stat_result:
    """Return the status of a file or directory."""
    return os.stat(_resolved(path, dir_fd))


def listdir(directory: int | AnyPath) -> list[str]:
    """Return the names in a directory, without those of deleted files that are still open."""
    names = os.listdir(kernel.path_of(directory) if isinstance(directory, int) else directory)
    return [name for name in names if not name.startswith(_DELETED_PREFIX)]


def link(source: AnyPath, target: AnyPath, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None) -> None:
    """Give a file one more name."""
    os.link(_resolved(source, src_dir_fd), _resolved(target, dst_dir_fd))


def _move_aside(path: str) -> str:
    """Give a file a name that `listdir` hides, and return its new path."""
    hidden = os.path.join(os.path.dirname(path), _DELETED_PREFIX + os.urandom(6).hex())
    os.rename(path, hidden)
    return hidden


def unlink(path: AnyPath, *, dir_fd: int | None = None) -> None:
    """Remove one name of a file. The name is free at once, although some file systems keep a deleted file's name while it is open."""
    path = _resolved(path, dir_fd)
    is_deletable = os.path.isfile(path) and os.access(path, os.W_OK)
    os.unlink(_move_aside(path) if is_deletable else path)


def replace(source: AnyPath, target: AnyPath, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None) -> None:
    """Rename a file or directory. Windows replaces neither an open file nor an empty directory, so that takes two steps."""
    source = _resolved(source, src_dir_fd)
    target = _resolved(target, dst_dir_fd)
    try:
        os.replace(source, target)
    except PermissionError:
        if os.path.isdir(source) and os.path.isdir(target):
            os.rmdir(target)
            os.rename(source, target)
        elif os.path.isfile(source) and os.path.isfile(target):
            _replace_open_file(source, target)
        else:
            raise


def _replace_open_file(source: str, target: str) -> None:
    old_file = _move_aside(target)
    try:
        os.rename(source, target)
    except OSError:
        os.rename(old_file, target)
        raise
    os.unlink(old_file)
