"""A forwarded port that records what passes. It can also alter that, and its sockets can belong to another account."""

from __future__ import annotations

import os
import socket
import sys
import threading
from contextlib import suppress

import pytest

from bloompy.runtime.transports.addresses import split_address

NOBODY = 65534
needs_other_account = pytest.mark.skipif(
    sys.platform != "linux" or os.geteuid() != 0, reason="needs root on Linux, to act as another account"
)


class Relay:
    """Forwards a free port to `target`. Use it in a `with` block.

    Args:
        foreign_to: "client" or "server", if that end should find a socket of `nobody` at the other end of its connection.
        alter: gets the direction ("forward" or "back"), the number of a piece in that direction and its bytes. It returns what to pass on.
    """

    def __init__(self, target, foreign_to="", alter=lambda direction, number, data: data):
        self._target, self._foreign_to, self._alter = split_address(target), foreign_to, alter
        self._port = socket.create_server(("127.0.0.1", 0))
        self._port.settimeout(0.02)
        self._sockets, self._streams = [], []
        self._is_open = True
        self._acceptor = threading.Thread(target=self._accept, daemon=True)
        self.address = f"127.0.0.1:{self._port.getsockname()[1]}"

    def __enter__(self):
        self._acceptor.start()
        return self

    def __exit__(self, *exception):
        self._is_open = False
        self._acceptor.join()
        for end in (self._port, *self._sockets):
            with suppress(OSError), end:
                end.shutdown(socket.SHUT_RDWR)

    @property
    def passed(self):
        """All that the two ends have sent."""
        return b"".join(self._streams)

    def _accept(self):
        while self._is_open:
            with suppress(OSError):
                self._sockets.append(near := self._port.accept()[0])
                self._sockets.append(far := socket.socket())
                # A server may look up the owner as soon as it has accepted the connection, so the owner must change before that.
                if self._foreign_to:
                    os.fchown({"client": near, "server": far}[self._foreign_to].fileno(), NOBODY, NOBODY)
                far.connect(self._target)
                for ends in (("forward", near, far), ("back", far, near)):
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, direction, source, sink):
        self._streams.append(stream := bytearray())
        with suppress(OSError):
            for number, data in enumerate(iter(lambda: source.recv(65536), b"")):
                stream += data
                sink.sendall(self._alter(direction, number, data))
        with suppress(OSError):
            sink.shutdown(socket.SHUT_WR)
