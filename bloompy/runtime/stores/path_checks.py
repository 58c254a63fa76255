"""Checks the path of a store before SQLite sees it.

SQLite gives some paths a special meaning, such as "" and ":memory:". A store at such a path would silently keep nothing.
"""

from __future__ import annotations

import errno
import os
from pathlib import Path
from typing import Any

from bloompy.base.file_errors import exists, is_directory
from bloompy.base.os_compat.disks import disk_status
from bloompy.errors import StoreError, UsageError


def checked_path(argument: Any) -> str:
    """Return the argument `store=` as the text of a path.

    Raises:
        UsageError: if the argument does not name a file: for example "", ":memory:" or a URI.
    """
    if not isinstance(argument, str | os.PathLike):
        raise UsageError(f"store={argument!r:.200} is not a path", hint='give a str or a Path, such as "state.db"')
    path = os.fsdecode(argument)
    if not path or "\0" in path:
        raise UsageError(f"store={path!r:.200} does not name a file", hint='give a path such as "state.db", or no store at all')
    if path == ":memory:":
        raise UsageError(f"store={path!r} would keep nothing", hint="give the path of a file, or bloompy.runtime.stores.MemoryStore()")
    if isinstance(argument, str) and (path.startswith("file:") or "://" in path) and not os.path.exists(path):
        raise UsageError(f"store={path!r:.200} is a URI, but a store must be a file", hint='give its path, such as "state.db"')
    return path


def check_can_open(path: str) -> None:
    """Check that a store can be opened at this path, and raise an error with the reason if not.

    SQLite would only say that it cannot open the file.

    Raises:
        StoreError: if the path is a directory, its directory does not exist, or the node's user may not write there.
        OSError: if the disk fails, or is read-only.
    """
    if is_directory(path):
        raise StoreError(f"{path} cannot be opened: it is a directory", hint=f"give a file in it, such as {Path(path) / 'state.db'}")
    directory = os.path.dirname(os.path.realpath(path))
    if not is_directory(directory):
        raise StoreError(f"{path} cannot be opened: there is no directory {directory}", hint="create it, or give another path")
    # The directory must be writable too, because the logs are created in it.
    must_be_writable = [directory, *([path] if exists(path) else [])]
    if disk_status(directory).is_read_only:
        raise OSError(errno.EROFS, os.strerror(errno.EROFS))
    for checked in must_be_writable:
        if not os.access(checked, os.R_OK | os.W_OK, effective_ids=os.access in os.supports_effective_ids):
            raise StoreError(f"{path} cannot be opened: you may not write to {checked}", hint="allow it, or give another path")
