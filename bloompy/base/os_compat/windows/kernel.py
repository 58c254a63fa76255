"""The functions of kernel32.dll that Python does not offer. The constants and structures are those of Microsoft's Win32 reference."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import _winapi
import ctypes
import errno
import msvcrt
import os
import struct
from ctypes.wintypes import HANDLE

_KERNEL = ctypes.WinDLL("kernel32", use_last_error=True)

_FILE_SHARE_ALL = 7
"""Others may read, write, rename and delete the file while it is open."""
_FILE_FLAG_BACKUP_SEMANTICS = 0x0200_0000
"""With this flag, `CreateFile` also opens directories."""
_LOCKFILE_FAIL_IMMEDIATELY = 1
_LOCKFILE_EXCLUSIVE_LOCK = 2
_ERROR_LOCK_VIOLATION = 33
_ERROR_INVALID_PARAMETER = 87
_LOCKED_OFFSET = 2**62
"""Nobody else can read or write a locked range. So a lock covers one byte beyond the end of any file."""
_LONGEST_PATH = 32_768
_FROM_1601_TO_1970_NS = 11_644_473_600 * 10**9

_OVERLAPPED = struct.Struct("PPQP")
"""Two fields for the system, an offset in a file, and an event."""
_MEMORYSTATUSEX = struct.Struct("II7Q")
"""Its own size, the load in percent, the physical memory, and six other sizes."""
_PROCESS_MEMORY_COUNTERS = struct.Struct("II8N")
"""Its own size, the page faults, the peak of the working set, the working set, and six other sizes."""


def _call(function: str, *arguments: object) -> None:
    """Call a function that returns zero if it fails. Raise OSError in that case."""
    if not getattr(_KERNEL, function)(*arguments):
        raise ctypes.WinError(ctypes.get_last_error())


def _handle_of(file: int) -> HANDLE:
    return HANDLE(msvcrt.get_osfhandle(file))


def create_file(path: str, access: int, disposition: int) -> int:
    """Open or create a file, and return its handle."""
    try:
        return _winapi.CreateFile(path, access, _FILE_SHARE_ALL, _winapi.NULL, disposition, _FILE_FLAG_BACKUP_SEMANTICS, _winapi.NULL)
    except OSError as error:
        error.filename = path
        raise


def _locked_position() -> ctypes.Array[ctypes.c_char]:
    return ctypes.create_string_buffer(_OVERLAPPED.pack(0, 0, _LOCKED_OFFSET, 0))


def lock(file: int, shared: bool, wait: bool) -> None:
    """Lock an open file. Without `wait`, raise BlockingIOError if another lock is in the way."""
    flags = 0 if shared else _LOCKFILE_EXCLUSIVE_LOCK
    if not wait:
        flags |= _LOCKFILE_FAIL_IMMEDIATELY
    try:
        _call("LockFileEx", _handle_of(file), flags, 0, 1, 0, _locked_position())
    except OSError as error:
        if error.winerror == _ERROR_LOCK_VIOLATION:
            raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN)) from None
        raise


def unlock(file: int) -> None:
    """End the lock on an open file."""
    _call("UnlockFileEx", _handle_of(file), 0, 1, 0, _locked_position())


def path_of(file: int) -> str:
    """Return the full path of an open file or directory."""
    path = ctypes.create_unicode_buffer(_LONGEST_PATH)
    _call("GetFinalPathNameByHandleW", _handle_of(file), path, len(path), 0)
    return str(path.value)


def set_file_times(file: int, accessed_ns: int, modified_ns: int) -> None:
    """Set the times of a file that is open for writing."""
    accessed, modified = (ctypes.c_uint64((time_ns + _FROM_1601_TO_1970_NS) // 100) for time_ns in (accessed_ns, modified_ns))
    _call("SetFileTime", _handle_of(file), None, ctypes.byref(accessed), ctypes.byref(modified))


def physical_memory_bytes() -> int:
    """Return the size of this computer's memory."""
    status = ctypes.create_string_buffer(struct.pack("I", _MEMORYSTATUSEX.size), _MEMORYSTATUSEX.size)
    _call("GlobalMemoryStatusEx", status)
    _, _, physical_bytes, *_ = _MEMORYSTATUSEX.unpack(status.raw)
    return int(physical_bytes)


def working_set_bytes() -> int:
    """Return the resident memory of this process."""
    counters = ctypes.create_string_buffer(_PROCESS_MEMORY_COUNTERS.size)
    _call("K32GetProcessMemoryInfo", HANDLE(_winapi.GetCurrentProcess()), counters, len(counters))
    _, _, _, resident_bytes, *_ = _PROCESS_MEMORY_COUNTERS.unpack(counters.raw)
    return int(resident_bytes)


def is_running(pid: int) -> bool:
    """Return whether a process runs. Raise PermissionError if it belongs to another user."""
    try:
        process = _winapi.OpenProcess(_winapi.SYNCHRONIZE, False, pid)
    except OSError as error:
        if error.winerror == _ERROR_INVALID_PARAMETER:  # No process has this id.
            return False
        raise
    try:
        return _winapi.WaitForSingleObject(process, 0) == _winapi.WAIT_TIMEOUT
    finally:
        _winapi.CloseHandle(process)
