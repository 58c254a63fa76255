"""`Files` is what a process sees of its machine's disks. Most methods are the calls of `os` with the same names and errors."""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Literal, NamedTuple

from bloompy.base import os_compat
from bloompy.base.directory_syncs import sync_parents
from bloompy.base.file_errors import exists, is_directory
from bloompy.base.os_compat import file_locks, portable_os
from bloompy.base.os_compat.disks import disk_status

type AnyPath = str | os.PathLike[str]
type FileMode = Literal["rb", "r+b", "wb", "ab"]

_BOOT_ID_FILE = Path("/proc/sys/kernel/random/boot_id")
"""The Linux boot id. Unlike a host name, it is the same in all containers of a machine, and differs between any two machines."""
_PROBE_WRITE_BYTES = 1024 * 1024
"""`probe` writes this much in one call."""


class DiskSpace(NamedTuple):
    """The space of a disk, in bytes. The total also counts the space that is reserved for the superuser."""

    free: int
    used: int
    total: int


class Files:
    """The files of the real machine. A simulated machine has a subclass, whose disk can lose what was not synced.

    A `file` is a descriptor from `open` or `dup`. Use it only with the object that returned it.
    New files and directories are private to their owner, unless the caller gives other permissions.
    """

    # -- open files

    def open(self, path: AnyPath, flags: int, permissions: int = 0o600, *, dir_fd: int | None = None) -> int:
        """Open a file or directory, and return its descriptor."""
        return portable_os.open(path, flags, permissions, dir_fd=dir_fd)

    def open_file(self, path: AnyPath, mode: FileMode, permissions: int = 0o600, *, buffering: int = -1) -> BinaryIO:
        """Return a file object, as the built-in `open` does."""
        return open(path, mode, buffering, opener=lambda name, flags: portable_os.open(name, flags, permissions))

    def dup(self, file: int) -> int:
        """Return a second descriptor of an open file."""
        return os.dup(file)

    def close(self, file: int) -> None:
        """Close a descriptor."""
        os.close(file)

    def pread(self, file: int, count: int, offset: int) -> bytes:
        """Read up to `count` bytes at an offset."""
        return portable_os.pread(file, count, offset)

    def write_at(self, file: int, data: bytes, offset: int) -> None:
        """Write all of `data` at an offset, even if that takes several system calls."""
        unwritten = memoryview(data)
        while unwritten:
            count = portable_os.pwrite(file, unwritten, offset)
            unwritten = unwritten[count:]
            offset += count

    def let_writes_finish(self) -> None:
        """Pause for a moment, because a read may have seen half of another thread's write."""
        time.sleep(0.001)

    def ftruncate(self, file: int, size: int) -> None:
        """Set the size of an open file."""
        portable_os.ftruncate(file, size)

    def fstat(self, file: int) -> os.stat_result:
        """Return the status of an open file."""
        return os.fstat(file)

    def lock(self, file: int, *, shared: bool = False) -> None:
        """Lock a file until it is closed or the process ends. Raise BlockingIOError if another lock is in the way."""
        file_locks.lock(file, shared=shared)

    # -- named pipes

    def mkfifo(self, path: AnyPath) -> None:
        """Create a named pipe."""
        os.mkfifo(path, 0o600)

    def write_pipe(self, pipe: int, data: bytes) -> None:
        """Write a few bytes into an open named pipe."""
        os.write(pipe, data)

    def read_pipe(self, pipe: int, count: int) -> bytes:
        """Take up to `count` bytes from a named pipe that was opened with `O_NONBLOCK`. An empty pipe gives none."""
        try:
            return os.read(pipe, count)
        except BlockingIOError:
            return b""

    # -- durability

    def fdatasync(self, file: int) -> None:
        """Make the bytes and the size of an open file durable. Its name needs an `fsync` of its directory."""
        os_compat.fdatasync(file)

    def fsync(self, file: int | AnyPath) -> None:
        """Make a file durable, or the names in a directory."""
        os_compat.fsync(file)

    def write_back(self, file: int, start: int, length: int) -> None:
        """Start writing a range of a file to the disk. That shortens the next sync, but promises nothing."""
        os_compat.write_back(file, start, length)

    # -- names

    def stat(self, path: AnyPath, *, dir_fd: int | None = None) -> os.stat_result:
        """Return the status of a file or directory."""
        return portable_os.stat(path, dir_fd=dir_fd)

    def listdir(self, directory: int | AnyPath) -> list[str]:
        """Return the names in a directory, in any order."""
        return portable_os.listdir(directory)

    def link(self, source: AnyPath, target: AnyPath, *, src_dir_fd: int | None = None, dst_dir_fd: int | None = None) -> None:
        """Give a file one more name."""
        portable_os.link(source, target, src_dir_fd=src_dir_fd, dst_dir_fd=dst_dir_fd)

    def replace(self, source: AnyPath, target: AnyPath, *, dir_fd: int | None = None) -> None:
        """Rename a file or directory atomically, even if the target exists."""
        portable_os.replace(source, target, src_dir_fd=dir_fd, dst_dir_fd=dir_fd)

    def unlink(self, path: AnyPath, *, dir_fd: int | None = None, missing_ok: bool = False) -> None:
        """Remove one name of a file."""
        try:
            portable_os.unlink(path, dir_fd=dir_fd)
        except FileNotFoundError:
            if not missing_ok:
                raise

    def mkdir(self, path: AnyPath, permissions: int = 0o700) -> None:
        """Create a directory in an existing one."""
        os.mkdir(path, permissions)

    def ensure_directory(self, path: Path, permissions: int = 0o700, *, durable: bool = False) -> None:
        """Create a directory unless it exists. Missing parents get the usual permissions.

        Args:
            durable: also sync the name of the directory, and of each new parent.
                Otherwise a power cut may lose the directory, even with synced files in it.
        """
        if not exists(path.parent, follow_links=False) and path.parent != path:
            with suppress(NotADirectoryError):  # The error below names the caller's path.
                self.ensure_directory(path.parent, 0o777, durable=durable)
        try:
            self.mkdir(path, permissions)
        except OSError:
            if not is_directory(path):
                raise
        if durable:
            # An existing directory needs this too, because its creator may have failed or been killed before the sync.
            self.sync_name(path)

    def sync_name(self, directory: Path) -> None:
        """Make the name of a directory durable, along with the names of the directories above it."""
        sync_parents(str(directory))

    def temporary_directory(self, parent: Path, prefix: str) -> Path:
        """Create a private directory with a new name in `parent`. The caller must remove it."""
        import tempfile  # It loads slowly, and few processes need it.

        return Path(tempfile.mkdtemp(prefix=prefix, dir=parent))

    def remove_tree(self, directory: AnyPath) -> None:
        """Remove as much as possible of a directory and its content. It need not exist."""
        import shutil  # It loads slowly, and few processes need it.

        shutil.rmtree(directory, ignore_errors=True)

    # -- the disk

    def space(self, file: int | AnyPath) -> DiskSpace:
        """Return the space of the disk that holds a file or directory."""
        disk = disk_status(file)
        return DiskSpace(disk.available_bytes, disk.total_bytes - disk.free_bytes, disk.total_bytes)

    def disk_id(self, directory: AnyPath) -> str:
        """Return an id for the disk that holds a directory. It is unique across machines, and valid until this machine reboots."""
        try:
            machine = _BOOT_ID_FILE.read_text(encoding="ascii").strip()
        except OSError:
            import socket

            machine = socket.gethostname()
        return f"{machine}:{portable_os.stat(directory).st_dev:x}"

    def probe(self, directory: Path, size_bytes: int = 1) -> None:
        """Write and sync a file without a name in a directory. Raise OSError if the disk fails, or has no room for the file."""
        import tempfile

        data = os.urandom(min(size_bytes, _PROBE_WRITE_BYTES))  # A file system that compresses would need no room for zeros.
        with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
            for offset in range(0, size_bytes, _PROBE_WRITE_BYTES):
                self.write_at(file.fileno(), data[: size_bytes - offset], offset)
            os_compat.fdatasync(file.fileno())
