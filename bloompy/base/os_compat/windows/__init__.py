"""The calls of POSIX that bloompy needs, built from those of Windows. Only `os_compat` imports these modules, and only on Windows.

- `files` stands in for the module `os`.
- `sockets` has a socket with the timeouts of POSIX.
- `kernel` calls the Windows API where Python has no function for it.

`mypy --platform win32 -p bloompy.base.os_compat.windows` checks their types.
"""

import sys

if sys.platform != "win32":
    __path__ = []  # The package is empty here, so tools that import all modules of bloompy do not fail.
