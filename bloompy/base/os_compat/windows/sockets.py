"""`PosixSocket` gives a blocking socket of Windows the timeouts and flags that socket(7) and recv(2) describe."""

from __future__ import annotations

import errno
import math
import os
import select
import socket
import struct
import time
from typing import Any

_TIMEVAL = struct.Struct("@ll")
_SHUTDOWN_CHECK_S = 0.1
"""On Windows, `shutdown` does not wake a thread that waits for input. So that thread checks at this interval."""
_PEEK_PAUSE_S = 0.005


class PosixSocket(socket.socket):
    """A socket that stays usable after a receive has timed out. Winsock does not promise that, so this class waits with `select`."""

    _receive_timeout_s = math.inf
    _is_input_shut = False

    def setsockopt(self, level: int, option: int, value: Any, *length: Any) -> None:
        """Set an option. A timeout is a `struct timeval`."""
        if level != socket.SOL_SOCKET or option not in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO):
            super().setsockopt(level, option, value, *length)
            return
        seconds, microseconds = _TIMEVAL.unpack(value)
        timeout_s = seconds + microseconds / 1e6
        if option == socket.SO_RCVTIMEO:
            self._receive_timeout_s = timeout_s or math.inf
        else:  # A send that times out ends the connection anyway.
            super().setsockopt(level, option, math.ceil(timeout_s * 1_000))

    def shutdown(self, how: int) -> None:
        """End one direction or both. A thread that waits for input then finds the end of the stream."""
        self._is_input_shut |= how != socket.SHUT_WR
        super().shutdown(how)

    def recv(self, size: int, flags: int = 0) -> bytes:
        """Receive up to `size` bytes. `MSG_WAITALL` only counts for a peek, because other callers must expect fewer bytes anyway."""
        deadline = time.monotonic() + self._receive_timeout_s
        while size and self._wait_for_input(deadline):
            data = super().recv(size, flags & ~socket.MSG_WAITALL)
            lacks_bytes = flags == socket.MSG_PEEK | socket.MSG_WAITALL and 0 < len(data) < size
            if not lacks_bytes or time.monotonic() >= deadline:
                return data
            time.sleep(_PEEK_PAUSE_S)  # `select` would return at once, because the peeked bytes are still there.
        return b""

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        """Receive some bytes into a buffer, and return how many."""
        if not self._wait_for_input(time.monotonic() + self._receive_timeout_s):
            return 0
        return super().recv_into(buffer, nbytes, flags & ~socket.MSG_WAITALL)

    def _wait_for_input(self, deadline: float) -> bool:
        """Return True when the caller may receive, and False after a shutdown. Raise BlockingIOError at the deadline."""
        while not self._is_input_shut:
            if self.gettimeout() is not None or self.fileno() < 0:  # Python itself handles its own timeout, and a closed socket.
                return True
            left_s = max(0.0, deadline - time.monotonic())
            readable, _, _ = select.select([self], [], [], min(left_s, _SHUTDOWN_CHECK_S))
            if readable:
                return True
            if not left_s:
                raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))
        return False
