"""Recognizes and describes the errors that occur when a resource runs out."""

from __future__ import annotations

import errno

_SHORTAGES = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS, errno.EAGAIN, errno.ENOSPC, errno.EDQUOT, errno.EFBIG})


def is_shortage(error: BaseException) -> bool:
    """Return whether the error means that file descriptors, disk space, memory, threads or processes have run out. A retry may succeed."""
    if isinstance(error, OSError):
        return error.errno in _SHORTAGES
    return isinstance(error, MemoryError) or isinstance(error, RuntimeError) and "can't start new thread" in str(error)


def is_out_of_space(error: BaseException) -> bool:
    """Return whether the error means that a disk has no bytes or inodes left, or that a quota is exhausted."""
    return isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT)


def described(error: BaseException) -> str:
    """Return "ClassName: message", or only the class name for an error without a message, such as a MemoryError."""
    return f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
