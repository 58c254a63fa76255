"""The calls of POSIX that bloompy needs, built from those of Windows. Only `os_compat` imports these modules, and only on Windows.

- `files` stands in for the module `os`.
- `sockets` has a socket with the timeouts of POSIX.
- `kernel` calls the Windows API where Python has no function for it.

`mypy --platform win32 -p bloompy.base.os_compat.windows` checks their types.
"""
