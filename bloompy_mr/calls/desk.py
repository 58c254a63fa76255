"""The port of an executor. A worker sends the number of a call, gets the call, and sends the outcome."""

from __future__ import annotations

import secrets
import socket
import threading
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial

from bloompy.base.limits import Limits
from bloompy.transports.addresses import own_address, split_address
from bloompy.transports.door import Door, Guest
from bloompy_mr.calls.call import Call
from bloompy_mr.calls.line import Line, hang_up
from bloompy_mr.calls.work import Calls
from bloompy_mr.errors import ClusterError

LOOK_S = 0.5
"""How often the desk checks whether it is closed, on systems where closing does not wake it."""


class Desk:
    """Serves calls to workers, with a thread for each.

    Args:
        listen: "host:port"; port 0 is any free one.
        jobtracker: its address. If the desk listens on all interfaces, workers use the one towards it.
        secret: the secret of the cluster.
        asked: returns the call of a number; None if it is over.

    Attributes:
        work: what the tasks of jobs do to get their calls here.

    Raises:
        ClusterError: it cannot listen there.
    """

    def __init__(self, listen: str, jobtracker: str, secret: bytes, asked: Callable[[int], Call | None]) -> None:
        self._secret, self._asked, self._door = secret, asked, Door(Limits().connections)
        self._connections, self._closed = set[socket.socket](), threading.Event()
        self._server = _listening(listen)
        host, port = self._server.getsockname()[:2]
        if host in ("0.0.0.0", "::"):
            host = split_address(own_address([jobtracker]))[0]
        self.work = Calls(host, port, secrets.token_hex(8))
        threading.Thread(target=self._accept, name="executor's port", daemon=True).start()

    def close(self) -> None:
        """Stop listening, and end all connections."""
        self._closed.set()
        for connection in (self._server, *self._connections.copy()):
            hang_up(connection)

    def _accept(self) -> None:
        with self._server:
            while not self._closed.is_set():
                try:
                    connection, _ = self._server.accept()
                except TimeoutError:
                    continue
                except OSError:  # closed, or out of descriptors for now
                    self._closed.wait(LOOK_S)
                    continue
                self._connections.add(connection)
                guest = self._door.enter(partial(hang_up, connection))
                threading.Thread(target=self._serve, args=(connection, guest), name="executor's worker", daemon=True).start()

    def _serve(self, connection: socket.socket, guest: Guest) -> None:
        try:
            with suppress(OSError), closing(Line(connection, self._secret, self.work.session, serves=True)) as line:
                guest.proved()
                while not self._closed.is_set():
                    self._serve_call(line)
        finally:
            guest.left()
            self._connections.discard(connection)

    def _serve_call(self, line: Line) -> None:
        call = self._asked(int(line.receive()))
        data = call.begin() if call else b""
        if call is None or not data:
            line.send(b"")
            return
        with call.awaited():
            line.send(data)
            call.finish(line.receive())


def _listening(address: str) -> socket.socket:
    host, port = split_address(address)
    try:
        server = socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET, backlog=socket.SOMAXCONN)
    except OSError as error:
        hint = "choose a free port and an address of this machine with executor(listen=…)"
        raise ClusterError(f"the executor cannot listen at {address}: {error.strerror or error}", hint=hint) from error
    server.settimeout(LOOK_S)
    return server
