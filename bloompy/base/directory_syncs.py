"""Creates and syncs directories that the user has chosen, such as the target of a download or the output of a job."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from bloompy.base import file_errors, os_compat
from bloompy.base.os_compat.paths import strict_real_path


def make_directories(directory: str) -> None:
    """Create a directory and its missing parents, unless it exists. The new names are durable only after `sync_parents`."""
    try:
        os.makedirs(directory or ".", exist_ok=True)
    except FileExistsError:
        # `makedirs` also says this if it has failed to find out what is there. Looking again reveals the real error.
        if not file_errors.is_directory(directory or "."):
            raise


def sync_directory(directory: str, fsync: Callable[[str], None] = os_compat.fsync) -> None:
    """Make the names in a directory durable.

    Raises:
        OSError: the names may be lost. Don't retry, because a second call can succeed although they aren't on the disk.
    """
    try:
        fsync(directory or ".")
    except PermissionError:
        # A user may deliver files to a directory without the right to list it, but can't open such a directory in order to sync it.
        if os.access(directory or ".", os.W_OK):
            os.sync()


def sync_parents(directory: str) -> None:
    """Make the name of a directory durable, along with the names of all directories above it in the same file system.

    We can't tell which of them are new, because another process, or an earlier run that failed, may have created them.
    """
    path = Path(strict_real_path(directory or "."))
    device = path.stat().st_dev
    for parent in path.parents:
        try:
            if parent.stat().st_dev != device:
                return
        except PermissionError:  # The working directory may be below one that we can't enter, and in which we have created nothing.
            return
        sync_directory(str(parent))
