"""Creates files and directories that only their owner can open, whatever the umask.

Workers cannot simply change their umask, because the job's output files must still get the permissions of the original umask.
"""

from __future__ import annotations

from pathlib import Path
from typing import BinaryIO

from bloompy.base.os_compat import portable_os


def create_private(path: str | Path, buffering: int = -1) -> BinaryIO:
    """Open a file for writing, as `open(path, "wb")` does. A new file gets the mode 0600."""
    return open(path, "wb", buffering, opener=lambda name, flags: portable_os.open(name, flags, 0o600))


def make_private(directory: Path) -> None:
    """Create a directory and its missing parents, each with the mode 0700. Existing directories keep their mode."""
    try:
        directory.mkdir(0o700, exist_ok=True)
    except FileNotFoundError:
        make_private(directory.parent)
        directory.mkdir(0o700, exist_ok=True)
