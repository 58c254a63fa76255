"""The data port of a TaskTracker: serves runs of map output to reduce tasks. Plain Python, not rules.

A connection begins with a nonce from the server. Each request is the numbers of job, map task, its attempt and the reduce task
(8 bytes each, big-endian) with an HMAC-SHA256 of nonce and numbers by the cluster's secret; the answer is the length of the run
(8 bytes; 2^64 - 1: not here) and the run. Paths are made of these numbers alone. A reduce task of the number 2^64 - 1 stands for what the
attempt printed and logged. A client may send several requests before it reads the answers.
"""

from __future__ import annotations

import contextlib
import hashlib
import hmac
import secrets
import socket
import socketserver
import struct
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from bloompy_mr.data.outputs import map_output_path, open_run
from bloompy_mr.errors import FetchFailed

if TYPE_CHECKING:
    from bloompy.transports.door import Guest

NONCE_BYTES = 16
_REQUEST = struct.Struct(">4Q")
_LENGTH = struct.Struct(">Q")
_ABSENT = 2**64 - 1
_NOTHING = b"no such run"  # compared by identity
LOG = 2**64 - 1
"""In place of the number of a reduce task."""
LONG_BYTES = 4 << 20
LOOK_S = 0.5
"""So often a server looks whether it is closed, if nothing else wakes it."""
IDLE_TIMEOUT_S = 5.0
"""A connection that asks for nothing for so long is closed, so that idle and foreign ones do not keep others out."""
MAX_ANSWERS = 64
"""So many runs are sent at once; more wait."""
PIECE_BYTES = 1 << 20
ASKED_AT_ONCE = 64
"""So many requests fit into the buffers of any connection."""
_SEALED_BYTES = _REQUEST.size + 32


def _seal(secret: bytes, nonce: bytes, request: bytes) -> bytes:
    return hmac.digest(secret, b"bloompy_mr fetch\0" + nonce + request, hashlib.sha256)


class ShuffleServer:
    """Serves the map output below a directory, from a thread of its own.

    Args:
        directory: the tracker's work directory.
        secret: the cluster's secret.
        host: address to listen at; the port is free.

    Attributes:
        logs: what attempts printed, by job, task and number.
    """

    def __init__(self, directory: Path, secret: bytes, host: str = "127.0.0.1") -> None:
        self.directory, self.secret = directory, secret
        self.logs: Callable[[tuple[int, int, int]], bytes] = lambda attempt: b""
        self.slots = threading.BoundedSemaphore(MAX_ANSWERS)
        from bloompy.base.limits import Limits  # here, since worker processes only fetch, and start sooner without
        from bloompy.transports.door import Door

        self.door = Door(Limits().connections)
        outer = self

        class Handler(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                if not outer._closed:
                    outer._serve(self.request)

        class Server(socketserver.ThreadingTCPServer):
            daemon_threads = True
            request_queue_size = 128
            timeout = LOOK_S
            address_family = socket.AF_INET6 if ":" in host else socket.AF_INET

        self._server = Server((host, 0), Handler)
        self.port: int = self._server.server_address[1]
        self.host = host
        self._closed = False
        self._thread = threading.Thread(target=self._listen, name="shuffle", daemon=True)
        self._thread.start()

    @property
    def address(self) -> str:
        """host:port."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def close(self) -> None:
        """Stop serving."""
        self._closed = True
        with contextlib.suppress(OSError):  # wakes it at once, unless the address is gone or there are no descriptors left
            socket.create_connection((self.host, self.port), 1.0).close()
        self._thread.join()
        self._server.server_close()

    def _listen(self) -> None:
        while not self._closed:
            self._server.handle_request()  # waits for one a while, and hands it to a thread

    def _serve(self, connection: socket.socket) -> None:
        guest = self.door.enter(lambda: _end(connection))
        try:
            with contextlib.suppress(OSError, EOFError):
                self._requests(connection, guest)
        finally:
            guest.left()

    def _requests(self, connection: socket.socket, guest: Guest) -> None:
        connection.settimeout(IDLE_TIMEOUT_S)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # else each small run waits for a delayed ACK
        nonce = secrets.token_bytes(NONCE_BYTES)
        connection.sendall(nonce)
        with connection.makefile("wb") as out:
            while asked := connection.recv(ASKED_AT_ONCE * _SEALED_BYTES):
                asked += _receive(connection, -len(asked) % _SEALED_BYTES)
                for begin in range(0, len(asked), _SEALED_BYTES):
                    request, seal = asked[begin : begin + _REQUEST.size], asked[begin + _REQUEST.size : begin + _SEALED_BYTES]
                    if not hmac.compare_digest(seal, _seal(self.secret, nonce, request)):
                        return
                    guest.proved()
                    with self.slots:
                        self._answer(out, *_REQUEST.unpack(request))
                out.flush()

    def _answer(self, out: BinaryIO, jobid: int, taskid: int, n: int, reduce: int) -> None:
        if reduce == LOG:
            text = self.logs((jobid, taskid, n))
            out.write(_LENGTH.pack(len(text)) + text)
            return
        try:
            source, length = open_run(map_output_path(self.directory, jobid, taskid, n), reduce)
        except FetchFailed:
            out.write(_LENGTH.pack(_ABSENT))
            return
        with source:
            out.write(_LENGTH.pack(length))
            while piece := source.read(PIECE_BYTES):
                out.write(piece)


class Fetcher:
    """The other side: fetches runs, keeping a connection to each tracker.

    Args:
        secret: the cluster's secret.
        timeout_s: seconds to wait for a tracker.
    """

    def __init__(self, secret: bytes, timeout_s: float = 20.0) -> None:
        self.secret, self.timeout_s = secret, timeout_s
        self._open: dict[str, tuple[socket.socket, bytes]] = {}
        self._announced: dict[str, deque[bytes]] = {}

    def announce(self, runs: Iterable[tuple[str, int, int, int, int]]) -> None:
        """Ask for runs at once, where a connection is open. `fetch` must then get the same arguments, in this order.

        Args:
            runs: address, job, map task, attempt and reduce task of each; at most `ASKED_AT_ONCE`.
        """
        asked = dict[str, deque[bytes]]()
        for address, *numbers in runs:
            if address in self._open:
                asked.setdefault(address, deque()).append(_REQUEST.pack(*numbers))
        for address, requests in asked.items():
            connection, nonce = self._open[address]
            self._announced.setdefault(address, deque()).extend(requests)
            try:
                connection.sendall(b"".join(one + _seal(self.secret, nonce, one) for one in requests))
            except OSError:  # `fetch` connects again
                self._drop(address)

    def fetch(self, address: str, jobid: int, taskid: int, n: int, reduce: int, long: Path | None = None) -> bytes | Path:
        """The run of a reduce task in the output of a map attempt.

        Args:
            address: of the tracker's data port.
            long: a file for a long run, which is returned in its place; without one all is returned.

        Raises:
            FetchFailed: the tracker cannot be reached or does not have it.
        """
        request = _REQUEST.pack(jobid, taskid, n, reduce)
        try:
            found = self._again(address, request, long) if address in self._open else None
            if found is None:
                found = self._ask(address, request, self._connect(address), long)
        except (OSError, EOFError) as error:
            self._drop(address)
            raise FetchFailed(f"map output {taskid}.{n} of job {jobid} cannot be fetched from {address}: {error}") from error
        if found is _NOTHING:
            raise FetchFailed(f"{address} has no output of map {taskid}.{n} of job {jobid}")
        return found

    def log(self, address: str, jobid: int, taskid: int, n: int) -> bytes:
        """What an attempt printed and logged, or the end of it.

        Raises:
            FetchFailed: the tracker cannot be reached.
        """
        found = self.fetch(address, jobid, taskid, n, LOG)
        assert isinstance(found, bytes)
        return found

    def _again(self, address: str, request: bytes, long: Path | None) -> bytes | Path | None:
        """Ask over the connection that is open; None if the tracker has closed it meanwhile, as it does with idle ones."""
        try:
            return self._ask(address, request, self._open[address], long)
        except (OSError, EOFError):
            self._drop(address)
            return None

    def _ask(self, address: str, request: bytes, held: tuple[socket.socket, bytes], long: Path | None) -> bytes | Path:
        connection, nonce = held
        if not self._announced.get(address):
            connection.sendall(request + _seal(self.secret, nonce, request))
        elif self._announced[address].popleft() != request:
            raise EOFError("the next answer is that of another request")
        (length,) = _LENGTH.unpack(_receive(connection, _LENGTH.size))
        if length == _ABSENT:
            return _NOTHING
        if long is None or length <= LONG_BYTES:
            return _receive(connection, length)
        long.parent.mkdir(parents=True, exist_ok=True)
        with long.open("wb") as out:
            for part in _parts(connection, length):
                out.write(part)
        return long

    def _drop(self, address: str) -> None:
        self._announced.pop(address, None)
        if held := self._open.pop(address, None):
            held[0].close()

    def _connect(self, address: str) -> tuple[socket.socket, bytes]:
        host, _, port = address.rpartition(":")
        connection = socket.create_connection((host.strip("[]"), int(port)), self.timeout_s)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        held = self._open[address] = (connection, _receive(connection, NONCE_BYTES))
        return held

    def close(self) -> None:
        """Close all connections."""
        for connection, _ in self._open.values():
            connection.close()
        self._open.clear()
        self._announced.clear()


def _end(connection: socket.socket) -> None:
    """Have the thread that waits for this connection go on."""
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def _receive(connection: socket.socket, size: int) -> bytes:
    return b"".join(_parts(connection, size))


def _parts(connection: socket.socket, size: int) -> Iterator[bytes]:
    while size:
        part = connection.recv(min(size, PIECE_BYTES))
        if not part:
            raise EOFError("the connection was closed")
        yield part
        size -= len(part)
