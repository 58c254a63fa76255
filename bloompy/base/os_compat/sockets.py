"""The calls on sockets and event loops that differ between systems."""

from __future__ import annotations

import errno
import os
import select
import socket
import struct
import sys
from typing import TYPE_CHECKING

from bloompy.base.os_compat import IS_WINDOWS, portable_os

if TYPE_CHECKING:
    import asyncio

LINGER_RESET = struct.pack("HH" if IS_WINDOWS else "ii", 1, 0)
"""The value of SO_LINGER that makes closing a socket send a reset: linger for 0 s."""
_COPIED_BYTES = 2**20
_INPUT_CHECK_S = 0.01


def loop_factory() -> type[asyncio.AbstractEventLoop] | None:
    """Return the class of an event loop that has `add_reader`, or None if asyncio's default loop has it."""
    import asyncio

    return asyncio.SelectorEventLoop if IS_WINDOWS else None


def with_posix_timeouts(connection: socket.socket) -> socket.socket:
    """Return a socket on which SO_RCVTIMEO and SO_SNDTIMEO work as on Linux. It takes the place of `connection`."""
    if sys.platform == "win32":
        from bloompy.base.os_compat.windows.sockets import PosixSocket

        timeout_s = connection.gettimeout()
        connection = PosixSocket(connection.family, connection.type, connection.proto, connection.detach())
        connection.settimeout(timeout_s)
    return connection


def wait_until_readable(connection: socket.socket, timeout_s: float) -> bool:
    """Wait for input, and return whether there is some."""
    if not hasattr(select, "poll"):  # Windows lacks it, but there `select` takes descriptors above 1,023.
        readable, _, _ = select.select([connection], [], [], timeout_s)
        return bool(readable)
    poll = select.poll()
    poll.register(connection, select.POLLIN)
    return bool(poll.poll(timeout_s * 1_000))


async def readable(connection: socket.socket) -> None:
    """Wait in the running event loop until a socket has input."""
    import asyncio

    loop = asyncio.get_running_loop()
    if IS_WINDOWS and not isinstance(loop, asyncio.SelectorEventLoop):  # The user's own loop cannot watch a socket.
        while not wait_until_readable(connection, 0):
            await asyncio.sleep(_INPUT_CHECK_S)
        return
    has_input = asyncio.Event()
    descriptor = connection.fileno()
    loop.add_reader(descriptor, has_input.set)
    try:
        await has_input.wait()
    finally:
        loop.remove_reader(descriptor)


def send_file(connection: socket.socket, file: int, offset: int, count: int) -> int:
    """Send up to `count` bytes of an open file, and return how many."""
    if IS_WINDOWS:
        return connection.send(portable_os.pread(file, min(count, _COPIED_BYTES), offset))
    return os.sendfile(connection.fileno(), file, offset, count)


def errno_of(error: OSError) -> int | None:
    """Return the errno of a connection's error. The default event loop of Windows reports a refused connection with EINVAL."""
    return errno.ECONNREFUSED if IS_WINDOWS and isinstance(error, ConnectionRefusedError) else error.errno
