"""Atomically creates files that hold user data, such as backups.

A file gets its name only when it is complete and durable, so a crash never leaves a partial file under that name.
Only the owner can read the file.
"""

from __future__ import annotations

import errno
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from bloompy.base.file_errors import exists, is_directory, naming_file
from bloompy.base.os_compat import fsync
from bloompy.base.os_compat.disks import disk_status
from bloompy.errors import UsageError


def check_is_new(target: Path) -> None:
    """Raise UsageError unless a new file can be created at `target`."""
    if exists(target, follow_links=False):
        raise _already_exists_error(target)
    if not is_directory(target.parent):
        raise UsageError(f"{target.parent} is not a directory", hint="create it, or choose another place")
    if not os.access(target.parent, os.W_OK | os.X_OK):
        reason = os.strerror(errno.EROFS if disk_status(target.parent).is_read_only else errno.EACCES)
        raise UsageError(f"you cannot create files in {target.parent}: {reason}", hint="choose another place")


@contextmanager
def temporary_directory(prefix: str, parent: Path | None = None) -> Iterator[Path]:
    """Yield a new private directory, and afterwards remove as much of it as the disk allows.

    With `tempfile.TemporaryDirectory`, a failure to remove it would replace the error of the block, or fail work that has succeeded.
    """
    directory = Path(tempfile.mkdtemp(prefix=prefix, dir=parent))
    try:
        yield directory
    finally:
        shutil.rmtree(directory, ignore_errors=True)


@contextmanager
def new_file(target: Path) -> Iterator[Path]:
    """Yield a temporary path in a private directory.

    The `with` block must write a file at that path. If the block succeeds, that file becomes `target`.

    Raises:
        UsageError: if the target exists, or its directory does not. An existing file is never replaced.
        OSError: if the disk fails. The target is then removed, so that the caller can try again.
    """
    check_is_new(target)
    # The temporary file is in a directory next to the target, because links and renames work only within one file system.
    with naming_file(target), temporary_directory(f".{target.name[:50]}-", target.parent) as directory:
        draft = directory / "draft"
        yield draft
        draft.chmod(0o600)
        # The data is fsynced before it gets its name. Otherwise a power failure could leave the name with partial contents.
        fsync(draft)
        try:
            os.link(draft, target)  # unlike a rename, a link fails if somebody has created the target meanwhile
        except FileExistsError:
            raise _already_exists_error(target) from None
        except OSError:  # FAT and some network file systems have no hard links
            check_is_new(target)
            os.rename(draft, target)
    try:
        # Without this fsync, a power failure could lose the name after the caller has reported success.
        fsync(target.parent)
    except OSError:
        with suppress(OSError):
            target.unlink()
        raise


def _already_exists_error(target: Path) -> UsageError:
    return UsageError(f"{target} already exists", hint="name a new file each time")
