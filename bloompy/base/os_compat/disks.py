"""The size and the state of the disk that holds a file."""

from __future__ import annotations

import os
import sys
from pathlib import Path
from typing import NamedTuple


class DiskStatus(NamedTuple):
    """The state of a disk. All sizes are 0 if the system does not report them, as with some network file systems.

    Attributes:
        free_bytes: the unused space, including the part that is reserved for the superuser.
        available_bytes: the space that other users can still fill.
    """

    total_bytes: int = 0
    free_bytes: int = 0
    available_bytes: int = 0
    is_read_only: bool = False


def disk_status(file: int | str | os.PathLike[str]) -> DiskStatus:
    """Return the state of the disk that holds a file or directory, which is given by its descriptor or its path."""
    if sys.platform == "win32":
        import shutil

        from bloompy.base.os_compat.windows import kernel

        path = Path(kernel.path_of(file) if isinstance(file, int) else file).absolute()
        # The call takes only a directory. An open file may have been deleted, also with its directory.
        usage = shutil.disk_usage(next(filter(os.path.isdir, (path, *path.parents)), path))
        return DiskStatus(usage.total, usage.free, usage.free)
    if not hasattr(os, "statvfs"):
        return DiskStatus()
    disk = os.statvfs(file)
    return DiskStatus(
        total_bytes=disk.f_blocks * disk.f_frsize,
        free_bytes=disk.f_bfree * disk.f_frsize,
        available_bytes=disk.f_bavail * disk.f_frsize,
        is_read_only=bool(disk.f_flag & os.ST_RDONLY),
    )
