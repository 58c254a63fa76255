"""The errors of the file system. All of them are OSErrors, with an errno and a path."""

from __future__ import annotations

import errno
from typing import Any

from bloompy.base.os_compat import portable_os
from bloompy_fs.common.paths import is_under, path_fault


class FsError(OSError):
    """An operation of the file system failed.

    Attributes:
        errno: the number of the error, as in the operating system.
        filename: the path.
        timed_out: whether the client gave up waiting for a NameNode or for DataNodes, so that a later try may succeed.
    """

    def __init__(self, code: int, message: str, path: str, *, timed_out: bool = False) -> None:
        super().__init__(code, message, path)
        self.timed_out = timed_out or code in (errno.ETIMEDOUT, errno.EHOSTDOWN)


class FsNotFound(FsError, FileNotFoundError):
    """The path does not exist."""


class FsExists(FsError, FileExistsError):
    """The path already exists."""


class FsNotADirectory(FsError, NotADirectoryError):
    """The path is a file, but must be a directory."""


class FsIsADirectory(FsError, IsADirectoryError):
    """The path is a directory, but must be a file."""


class FsPermissionDenied(FsError, PermissionError):
    """The user may not do this, or the client has the wrong secret. The errno is EACCES or EPERM."""


class FsTimeout(FsError, TimeoutError):
    """The NameNode did not answer in time, or no DataNode was available to store a chunk."""


class ChunkLost(FsError):
    """No live DataNode has a correct replica of a chunk."""


class FileChanged(ChunkLost):
    """The file was replaced, removed or truncated while you read it, and the remaining data of the old file is gone."""


_BY_ERRNO: dict[int, type[FsError]] = {
    errno.ENOENT: FsNotFound,
    errno.EEXIST: FsExists,
    errno.ENOTDIR: FsNotADirectory,
    errno.EISDIR: FsIsADirectory,
    errno.EACCES: FsPermissionDenied,
    errno.EPERM: FsPermissionDenied,
}

NAMES_FULL = "the disk of the NameNode is nearly full, so nothing can be added; free some space there, and writes work again"
"""The default message for ENOSPC. If the NameNode sends this code without a message, then the NameNode's own disk is full."""
_MESSAGES = {
    "EAGAIN": "no live DataNode can store it",
    "ESTALE": "the request came so late that its answer is forgotten; it may have been done, and is not done again",
    "ENOSYS": "the NameNode does not know this operation; start it with the version or the class that has it",
    "ENOTSUP": "members can only change where several NameNodes form one partition",
    "EDOM": (
        "the NameNodes can change only if the log's write_quorum is a majority, both before and after the change; "
        "make a backup, and restore it with the NameNodes that you want"
    ),
    "EROFS": "the file system is read-only, because somebody switched on safe mode; `bloompy fs safemode leave` ends it",
    "ENOSPC": NAMES_FULL,
    "ETXTBSY": "another client is writing to it; if that client is gone, `bloompy fs recover` closes the file",
    "EBADF": "this writer did not respond for too long, so the file was closed, or another writer has it",
    "EBUSY": "the root directory cannot be moved or removed",
    "EHOSTDOWN": "a partition that is needed for this did not answer; nothing was changed",
    "EXDEV": (
        "the other partition cannot take the rows that a subclass of the NameNode has for this file, so nothing was changed; "
        "run the same class and version at all partitions, and give the rows only values that can be sent"
    ),
    "EFBIG": "the file has too many chunks or other rows to move to another partition; copy it, or rename its directory",
}
"""Custom messages for the error codes whose standard `strerror` text would be misleading."""
_RELATIVE = "not an absolute path: it must begin with '/'"
_INVALID_NAME = "not a valid path: a name in it is '.' or '..', or contains a character that is not allowed"


def error_of(code: str, path: str, target: str | None = None, result: Any = ()) -> FsError:
    """Return the exception for an error code that a NameNode has sent.

    Args:
        code: the name of an errno, such as "ENOENT".
        path: the path of the request.
        target: the destination, if the request is a rename.
        result: the result that came with the code: a tuple with the NameNode's message, or ().
    """
    number = getattr(errno, code, errno.EIO)
    path, reason = _blame(code, path, target)
    server_message = result and str(result[0])
    # Use the most specific message that there is.
    message = server_message or reason or _MESSAGES.get(code) or portable_os.strerror(number)
    error_class = _BY_ERRNO.get(number, FsError)
    return error_class(number, message, path)


def _blame(code: str, path: str, target: str | None) -> tuple[str, str]:
    """Return which of the two paths caused an error, and an explanation. The explanation is "" if the paths reveal nothing more."""
    paths = (path,) if target is None else (path, target)
    for candidate in paths:
        if path_fault(candidate) == code:
            if code != "EINVAL":
                return candidate, ""
            return candidate, _INVALID_NAME if candidate.startswith("/") else _RELATIVE
    if code == "EINVAL" and target is not None and (target == path or is_under(target, path)):
        return path, f"a directory cannot be moved into itself ({target})"
    return path, ""
