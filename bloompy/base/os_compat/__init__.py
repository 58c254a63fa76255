"""All that differs between Linux, macOS, Windows and a browser. Other modules need not know on which system they run.

This module syncs files, and measures the resources of a process. Its `portable_os` has the calls of `os` on files that Windows lacks or
does otherwise, such as `open` and `pread`. On other systems it is `os` itself, and so costs nothing.

The other subjects have a module each: `disks`, `file_locks`, `paths`, `processes`, `sockets` and `users`.
In a browser, Python is Pyodide, whose platform is "emscripten".
"""

from __future__ import annotations

import errno
import os
import stat
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import suppress

try:
    import fcntl
except ImportError:  # Windows and browsers
    fcntl = None  # type: ignore[assignment]

if sys.platform == "win32":
    from bloompy.base.os_compat.windows import files, kernel

    portable_os = files
else:
    portable_os = os

IS_WINDOWS = sys.platform == "win32"
FOLDERS_LACK_FSYNC = IS_WINDOWS
"""Whether a power failure can lose the name of a new file, whatever the program does."""
COUNTS_DELETED_LINKS = IS_WINDOWS
"""Whether the `st_nlink` of an open file may include names that were deleted."""
SIGKILL = 9
"""The number of this signal on all Unix systems. Simulated processes need it on Windows too."""
LIMITS_MEMORY = sys.platform != "darwin"
"""Whether the system enforces `RLIMIT_DATA`. macOS accepts the limit, but ignores it."""
HAS_THREADS = sys.platform != "emscripten"
"""Whether Python can start threads. In a browser it cannot."""
_UNSUPPORTED_ERRORS = frozenset({errno.EINVAL, errno.ENOTSUP, errno.ENOTTY})
"""These error numbers mean that a file system, such as a network file system, does not support some kind of sync."""
_devices_without_directory_sync: set[int] = set()
"""The file systems that `fsync` has warned about."""
_FADV_DONTNEED = getattr(os, "POSIX_FADV_DONTNEED", 0)

thread_time: Callable[[], float] = getattr(time, "thread_time", time.process_time)
"""Return the CPU seconds of this thread. Pyodide has no such clock, but it has only one thread, so the process's clock is the same."""


def fdatasync(file: int) -> None:
    """Make the data that was written to an open file durable, so that it survives a power failure.

    Raises:
        OSError: the data may be lost. Do not retry: a second call can succeed although the data is not on disk.
    """
    try:
        _flush_to_disk(file, os.fdatasync if hasattr(os, "fdatasync") else os.fsync)
    except OSError as error:
        name_file_in(error, file)
        raise


def fsync(file: int | str | os.PathLike[str]) -> None:
    """Make a file or directory durable, including its metadata and, for a directory, its entries.

    Windows can't sync a directory, so nothing happens there. Some file systems can't either, such as CIFS shares and the shared folders
    of virtual machines. They are tolerated, with one warning for each file system.

    Args:
        file: a file descriptor, or a path.

    Raises:
        OSError: the data may be lost. Do not retry: a second call can succeed although the data is not on disk.
    """
    if IS_WINDOWS and stat.S_ISDIR(os.stat(file).st_mode):
        return
    descriptor = file if isinstance(file, int) else portable_os.open(file, os.O_RDWR if IS_WINDOWS else os.O_RDONLY)
    try:
        _flush_to_disk(descriptor, os.fsync)
    except OSError as error:
        name_file_in(error, file)
        if error.errno not in _UNSUPPORTED_ERRORS or not stat.S_ISDIR((status := os.fstat(descriptor)).st_mode):
            raise
        _warn_of_unsynced_directory(error, status.st_dev)
    finally:
        if not isinstance(file, int):
            os.close(descriptor)


def _warn_of_unsynced_directory(error: OSError, device: int) -> None:
    import logging  # Most programs never get here, and start faster without this module.

    if device not in _devices_without_directory_sync:
        _devices_without_directory_sync.add(device)
        logging.getLogger("bloompy.node").warning(
            "the file system of %s can't sync a directory (%s), so a power failure may lose the files that were created there most "
            "recently; keep valuable data on a local disk",
            error.filename or "a directory",
            error.strerror,
        )


def name_file_in(error: OSError, file: int | str | os.PathLike[str]) -> None:
    """Add a file's path to an error that names none, as the errors of `read`, `write` and `fsync` don't.

    Args:
        file: the path, or an open descriptor, whose path is then looked up.
    """
    if error.errno is not None and (error.filename is None or isinstance(error.filename, int)):
        error.filename = path_of_descriptor(file) if isinstance(file, int) else os.fspath(file)


def path_of_descriptor(file: int) -> str | None:
    """Return the path of an open file or directory, or None if the system doesn't tell."""
    with suppress(OSError):
        if sys.platform == "win32":
            return kernel.path_of(file)
        if hasattr(fcntl, "F_GETPATH"):  # macOS, where a path has at most 1,024 bytes
            return os.fsdecode(fcntl.fcntl(file, fcntl.F_GETPATH, bytes(1024)).rstrip(b"\0"))
        return os.readlink(f"/proc/self/fd/{file}")
    return None


def _flush_to_disk(file: int, fallback: Callable[[int], None]) -> None:
    """Flush a file with `F_FULLFSYNC` if the system and the file system support that, and otherwise with `fallback`.

    On macOS, `fsync` only hands the data to the disk, which may keep it in a volatile cache. `F_FULLFSYNC` waits until it is written.
    """
    if hasattr(fcntl, "F_FULLFSYNC"):
        try:
            fcntl.fcntl(file, fcntl.F_FULLFSYNC)
            return
        except OSError as error:
            if error.errno not in _UNSUPPORTED_ERRORS:
                raise
    fallback(file)


def write_back(file: int, start: int, length: int) -> None:
    """Ask the kernel to start writing a range of an open file to disk, without waiting. Do nothing if the system has no such call."""
    if hasattr(os, "posix_fadvise"):
        # On Linux, this advice starts the writeback of the range's dirty pages.
        os.posix_fadvise(file, start, length, _FADV_DONTNEED)


def unacknowledged_bytes(connection: int) -> int:
    """Return how many bytes a TCP socket has taken that its peer has not acknowledged. Only Linux tells; elsewhere, return 0."""
    if sys.platform != "linux":
        return 0
    import termios  # It has the number of SIOCOUTQ, which tcp(7) describes, under the name TIOCOUTQ.

    return int.from_bytes(fcntl.ioctl(connection, termios.TIOCOUTQ, bytes(4)), sys.byteorder)


def after_fork_in_child(function: Callable[[], object]) -> None:
    """Let each forked child of this process call a function. Windows and browsers never fork."""
    if hasattr(os, "register_at_fork"):
        os.register_at_fork(after_in_child=function)


def remember_working_directory() -> Callable[[], None]:
    """Return a function that goes back to the present working directory. Call it exactly once."""
    if not hasattr(os, "fchdir"):
        path = os.getcwd()
        return lambda: os.chdir(path)
    directory = os.open(os.curdir, os.O_RDONLY)  # Unlike a path, a descriptor also leads to a directory that was removed.

    def go_back() -> None:
        os.fchdir(directory)
        os.close(directory)

    return go_back


def reload_time_zone() -> None:
    """Apply a change of the variable TZ. A process on Windows keeps the zone with which it has started."""
    if hasattr(time, "tzset"):
        time.tzset()


def cores() -> int:
    """Return how many processor cores this process may use."""
    return os.process_cpu_count() or 1


def open_files_limit() -> int:
    """Return how many files and connections this process may have open at once."""
    try:
        import resource
    except ImportError:  # Windows
        return sys.maxsize
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if soft == resource.RLIM_INFINITY else soft


def raise_open_files_limit() -> None:
    """Raise the limit on open files as far as the system allows, up to 65,536. Most systems start a process with a far lower limit."""
    try:
        import resource
    except ImportError:  # Windows
        return
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for wanted in (65_536, 10_240):  # macOS may reject more than 10,240, although it reports no hard limit.
        wanted = wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)
        if soft != resource.RLIM_INFINITY and soft < wanted:
            with suppress(ValueError, OSError):
                resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
                return


def limit_memory(limit_bytes: int) -> None:
    """Limit the data of this process, which must run on Unix. `LIMITS_MEMORY` says whether the system enforces that."""
    import resource

    resource.setrlimit(resource.RLIMIT_DATA, (limit_bytes, limit_bytes))


def physical_memory_bytes() -> int:
    """Return the size of this computer's memory, or `sys.maxsize` if the system does not tell."""
    if sys.platform == "win32":
        return kernel.physical_memory_bytes()
    return os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") if hasattr(os, "sysconf") else sys.maxsize


def resident_bytes(processes: Iterable[int]) -> dict[int, int]:
    """Return the resident memory in bytes of each of these processes, by pid. Processes that have exited are left out."""
    import subprocess  # Imported late: few callers need it, and it loads more slowly than the rest of this module.

    pid_list = ",".join(map(str, processes))
    if not pid_list:
        return {}
    output = subprocess.run(["ps", "-o", "pid=,rss=", "-p", pid_list], capture_output=True, text=True, check=False).stdout
    return {int(pid): int(kib) << 10 for pid, kib in map(str.split, output.splitlines())}


def own_memory_bytes() -> int:
    """Return the memory of this process in bytes, without starting a subprocess.

    On Linux and Windows, this is the current resident size. On macOS it is the peak, and in a browser it is 0.
    """
    if IS_WINDOWS or (sys.platform == "linux" and os.path.exists("/proc/self/statm")):
        with suppress(OSError):  # If no file descriptor is left, fall back to the peak.
            return own_resident_bytes()
    try:
        import resource
    except ImportError:
        return 0
    # macOS reports `ru_maxrss` in bytes, and Linux in KiB.
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)


def own_resident_bytes() -> int:
    """Return the current resident memory of this process in bytes. On a Unix without `/proc`, this runs `ps`."""
    if sys.platform == "win32":
        return kernel.working_set_bytes()
    try:
        with open("/proc/self/statm", "rb") as file:
            return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    except FileNotFoundError:
        return resident_bytes([os.getpid()])[os.getpid()]
