"""Validates the arguments of RPC calls as HDFS does, and raises the same exceptions as HDFS."""

from __future__ import annotations

import errno

from bloompy_fs.common.argument_checks import path_of
from bloompy_fs.common.java_exceptions import RemoteException
from bloompy_fs.common.operations import REPLICATION_LIMIT
from bloompy_fs.common.paths import NAME_LIMIT_BYTES, PATH_LIMIT_BYTES
from bloompy_fs.errors import FsError, error_of

DEPTH_LIMIT = 1_000
"""The maximum number of components in a new path, as in HDFS. This also limits how many directories one call can create."""
RESERVED = "/.reserved"
"""HDFS uses paths below this one to address files by inode number, and to read the raw bytes of encrypted files."""
_SNAPSHOTS = "/.snapshot"


def old_path(text: str) -> str:
    """Normalize a path that the call expects to exist.

    Raise FsNotFound if the path is too long to exist, and RemoteException if it is invalid.
    """
    try:
        return path_of(text)
    except FsError as error:
        raise (error_of("ENOENT", text) if error.errno == errno.ENAMETOOLONG else _invalid(error)) from None


def new_path(text: str) -> str:
    """Normalize a path that the call will create. Raise RemoteException if the path is invalid, too long, too deep or reserved."""
    try:
        path = path_of(text)
    except FsError as error:
        raise (_too_long(text) if error.errno == errno.ENAMETOOLONG else _invalid(error)) from None
    if path.count("/") > DEPTH_LIMIT:
        raise RemoteException("IOException", f"A path may have at most {DEPTH_LIMIT} names: {path:.100}...")
    check_not_reserved(path)
    return path


def check_not_reserved(path: str) -> None:
    """Raise RemoteException if HDFS reserves the last component of a path.

    Only the last component is checked. A client that does not use `hdfs://` may have created a directory with a reserved name, and that
    directory must stay usable.
    """
    if path.endswith(_SNAPSHOTS) or path == RESERVED:
        raise RemoteException("HadoopIllegalArgumentException", f"Cannot create {path}: HDFS reserves this name. Choose another one.")


def check_replication(path: str, replication: int) -> None:
    """Raise RemoteException if the replication factor is out of range."""
    if not 1 <= replication <= REPLICATION_LIMIT:
        raise RemoteException("IOException", f"The replication of {path} must be from 1 to {REPLICATION_LIMIT}, not {replication}.")


def _invalid(error: FsError) -> RemoteException:
    return RemoteException("InvalidPathException", f"{error.strerror}: {error.filename}")


def _too_long(text: str) -> RemoteException:
    """Return the exception for a path that is too long, or that has a component that is too long."""
    if any(len(name.encode()) > NAME_LIMIT_BYTES for name in text.split("/")):
        return RemoteException(
            "FSLimitException$PathComponentTooLongException", f"A name may have at most {NAME_LIMIT_BYTES} bytes: {text:.1000}"
        )
    return RemoteException("IOException", f"A path may have at most {PATH_LIMIT_BYTES} bytes: {text:.100}...")
