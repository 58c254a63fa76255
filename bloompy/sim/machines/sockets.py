"""`SimulatedSocket`, which imitates a TCP socket of Linux, and `Ports`, by which such sockets find each other."""

from __future__ import annotations

import errno
import io
import math
import socket
import struct
from collections import Counter, deque
from collections.abc import Callable
from itertools import count
from random import Random
from typing import Any, NoReturn, Self, cast

from bloompy.base.os_compat import portable_os
from bloompy.errors import UsageError
from bloompy.sim.machines.host import MachineHost
from bloompy.sim.machines.process import Process
from bloompy.sim.machines.streams import RETRY_S, StreamEnd, latency_s
from bloompy.sim.machines.threads import Signal, error_of_dead

_FIRST_PORT = 18_001
_TIMEVAL = struct.Struct("@ll")


def _os_error(code: int) -> OSError:
    return OSError(code, portable_os.strerror(code))


class Ports:
    """The ports of all simulated computers. Each number belongs to one computer for good, so the host in an address does not matter."""

    def __init__(self) -> None:
        self.owners: dict[int, MachineHost] = {}
        self.listeners: dict[int, SimulatedSocket] = {}
        self.socket_numbers = count(1)
        self.connection_counts: Counter[str] = Counter()  # by pair of computers

    def bind(self, host: MachineHost, port: int, listener: SimulatedSocket) -> int:
        """Take a port, or with 0 the first free one, and return its number."""
        for candidate in [port] if port else count(_FIRST_PORT):
            if candidate not in self.listeners and self.owners.setdefault(candidate, host) is host:
                self.listeners[candidate] = listener
                return candidate
        raise _os_error(errno.EADDRINUSE)


class SimulatedSocket:
    """A socket of a simulated process. The methods without a docstring do what those of `socket.socket` do.

    Attributes:
        changed: is notified when the socket may have become readable or writable.
    """

    def __init__(self, process: Process, ports: Ports) -> None:
        if not process.is_alive:
            raise error_of_dead(process)
        self.changed = Signal(process)
        self._process = process
        self._ports = ports
        self._number = next(ports.socket_numbers)
        self._name = (process.host.address.rpartition(":")[0], 0)
        self._peer_name = ("", 0)
        self._stream: StreamEnd | None = None
        self._unaccepted: deque[SimulatedSocket] = deque()
        self._timeout_s: float | None = None
        self._kernel_timeouts_s: dict[int, float] = {}  # by socket option
        self._is_shut = False  # for reading, accepting and connecting
        self._is_closed = False
        process.on_kill[self.close] = None

    def __hash__(self) -> int:
        return self._number  # So a set of sockets has the same order in each run.

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    # -- connecting

    def listen_at(self, host: str, port: int) -> None:
        """Bind the socket, and accept connections."""
        self._name = host, self._ports.bind(self._process.host, port, self)

    def accept(self) -> tuple[SimulatedSocket, tuple[str, int]]:
        self._wait(self.is_readable, socket.SO_RCVTIMEO)
        if self._is_shut:
            raise _os_error(errno.EINVAL)
        connection = self._unaccepted.popleft()
        return connection, connection.getpeername()

    def connect(self, address: tuple[str, int]) -> None:
        _, port = address
        clock = self._process.clock
        here = self._process.host
        there = self._ports.owners.get(port, here)
        deadline = clock.now() + (math.inf if self._timeout_s is None else self._timeout_s)
        pause_s = latency_s(here, there) + latency_s(there, here)
        while True:
            remaining_s = deadline - clock.now()
            if self.changed.wait(lambda: self._is_shut, min(pause_s, remaining_s)):
                raise _os_error(errno.ECONNABORTED)
            if remaining_s < pause_s:
                raise TimeoutError("timed out")
            if here.reaches(there) and there.reaches(here):
                break
            pause_s = RETRY_S
        listener = self._ports.listeners.get(port)
        if listener is None:
            raise _os_error(errno.ECONNREFUSED)
        accepted = SimulatedSocket(listener._process, self._ports)
        accepted._name = listener._name
        self.pair_with(accepted)
        listener._unaccepted.append(accepted)
        listener.changed.notify()

    def pair_with(self, other: SimulatedSocket) -> None:
        """Connect two new sockets at once."""
        route = f"{self._process.host.address} {other._process.host.address}"
        self._ports.connection_counts[route] += 1
        # Each connection has its own generator. So if shrinking removes a fault, other connections keep their timing.
        jitter = Random(f"{self._process.sim.seed} {route} {self._ports.connection_counts[route]}")
        self._stream = StreamEnd(self._process.host, self.changed, jitter)
        other._stream = StreamEnd(other._process.host, other.changed, jitter)
        for near, far in ((self, other), (other, self)):
            near.stream.peer = far.stream
            near._peer_name = far._name

    @property
    def stream(self) -> StreamEnd:
        """The kernel's end of the connection. Raises OSError if there is none."""
        self._check_open()
        if self._stream is None:
            raise _os_error(errno.ENOTCONN)
        return self._stream

    # -- bytes

    def is_readable(self, wanted: int = 1) -> bool:
        """Return whether `accept`, or a `recv` of so many bytes, would not block."""
        if self._is_shut or self._unaccepted:
            return True
        return self._stream is not None and (len(self._stream.unread) >= wanted or self._stream.input_has_ended)

    def is_writable(self) -> bool:
        """Return whether `send` would not block."""
        return self._is_closed or self.stream.room > 0 or self.stream.output_has_ended

    def send(self, data: bytes | bytearray | memoryview) -> int:
        stream = self.stream
        self._wait(self.is_writable, socket.SO_SNDTIMEO)
        if stream.output_has_ended:
            raise _os_error(errno.EPIPE)
        part = bytes(data[: stream.room])
        stream.send(part)
        return len(part)

    def sendall(self, data: bytes | bytearray | memoryview) -> None:
        unsent = memoryview(bytes(data))
        while unsent:
            unsent = unsent[self.send(unsent) :]

    def recv(self, size: int, flags: int = 0) -> bytes:
        stream = self.stream
        # Python's own timeouts make the kernel ignore MSG_WAITALL.
        wanted = size if flags & socket.MSG_WAITALL and self._timeout_s is None else min(size, 1)
        data = b""
        try:
            if flags & socket.MSG_PEEK:
                self._wait(lambda: self.is_readable(wanted), socket.SO_RCVTIMEO)
            else:
                while len(data) < wanted:
                    self._wait(self.is_readable, socket.SO_RCVTIMEO)
                    if not stream.unread:
                        break
                    data += stream.take(size - len(data))
        except BlockingIOError:
            if not data and not stream.unread:
                raise
        if flags & socket.MSG_PEEK:
            data = bytes(stream.unread[:size])
        if size and not data and stream.has_unseen_reset:
            stream.has_unseen_reset = False
            raise _os_error(errno.ECONNRESET)
        return data

    def recv_into(self, buffer: bytearray | memoryview, size: int = 0, flags: int = 0) -> int:
        data = self.recv(size or len(buffer), flags)
        buffer[: len(data)] = data
        return len(data)

    def makefile(self, mode: str) -> io.BufferedIOBase:
        """Return a buffered file for the mode "rb" or "wb". Unlike a real one, it does not keep a closed socket open."""
        buffered: Any = {"rb": io.BufferedReader, "wb": io.BufferedWriter}[mode]
        return cast(io.BufferedIOBase, buffered(_SocketFile(self, self._process), 8192))  # Python's default depends on its version.

    def _wait(self, condition: Callable[[], bool], kernel_option: int) -> None:
        """Wait for a condition. Raise what a real socket raises at its kind of timeout."""
        timeout_s = self._kernel_timeouts_s.get(kernel_option) if self._timeout_s is None else self._timeout_s
        if not self.changed.wait(condition, timeout_s):
            raise TimeoutError("timed out") if self._timeout_s else _os_error(errno.EAGAIN)
        self._check_open()

    def _check_open(self) -> None:
        if self._is_closed:
            raise _os_error(errno.EBADF) if self._process.is_alive else error_of_dead(self._process)

    # -- settings

    def settimeout(self, seconds: float | None) -> None:
        self._timeout_s = seconds

    def gettimeout(self) -> float | None:
        return self._timeout_s

    def setblocking(self, blocks: bool) -> None:
        self._timeout_s = None if blocks else 0.0

    def setsockopt(self, level: int, option: int, value: Any) -> None:
        """Set a timeout of the kernel. Other options have no effect."""
        if level == socket.SOL_SOCKET and option in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO):
            seconds, microseconds = _TIMEVAL.unpack(value)
            self._kernel_timeouts_s[option] = seconds + microseconds / 1e6 or math.inf

    def getsockname(self) -> tuple[str, int]:
        return self._name

    def getpeername(self) -> tuple[str, int]:
        return self._peer_name

    def fileno(self) -> NoReturn:
        """Fail the run, because the caller is about to ask the real kernel."""
        error = UsageError("a simulated socket has no file descriptor", hint="use the methods of the Machine that has created it")
        self._process.sim.fail(error, self._process.host)
        raise error

    # -- ending

    def shutdown(self, how: int) -> None:
        if self._is_closed:
            raise _os_error(errno.EBADF)
        if how != socket.SHUT_RD and self._stream is not None:
            self._stream.end_output()
        if how != socket.SHUT_WR:
            self._stop_input()
        self.changed.notify()

    def close(self) -> None:
        if self._is_closed:
            return
        self._is_closed = True
        self._process.on_kill.pop(self.close, None)
        self._stop_input()
        if self._stream is not None:
            self._stream.close()
        self.changed.notify()

    def _stop_input(self) -> None:
        self._is_shut = True
        _, port = self._name
        if self._ports.listeners.get(port) is self:
            del self._ports.listeners[port]
        while self._unaccepted:
            self._unaccepted.popleft().close()


class _SocketFile(io.RawIOBase):
    def __init__(self, connection: SimulatedSocket, process: Process) -> None:
        self._connection = connection
        self._process = process

    def readable(self) -> bool:
        return True

    def writable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._connection.recv_into(buffer)

    def write(self, data: Any) -> int:
        # The garbage collector flushes the buffers of a killed process, and would print an error.
        return self._connection.send(data) if self._process.is_alive else len(data)
