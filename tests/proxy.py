"""A forwarded port for tests with real sockets. It can throttle its connections, let them go silent, or close them."""

from __future__ import annotations

import socket
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field

from bloompy.runtime.transports.addresses import split_address

DIRECTIONS = ("forward", "back")


@dataclass
class Link:
    """One connection through the proxy. In its `silent` directions, it still takes bytes, but passes on neither them nor the end."""

    caller: socket.socket
    listener: socket.socket
    silent: set[str] = field(default_factory=set)
    carried_bytes: dict[str, int] = field(default_factory=lambda: dict.fromkeys(DIRECTIONS, 0))

    def close(self):
        for end in (self.caller, self.listener):
            with suppress(OSError), end:
                end.shutdown(socket.SHUT_RDWR)


class Proxy:
    """Forwards a free port of this machine to `target`. Use it in a `with` block.

    Attributes:
        bytes_per_s: the bandwidth of each connection, in each direction.
        links: all connections so far.
    """

    def __init__(self, target, bytes_per_s=float("inf")):
        self.bytes_per_s = bytes_per_s
        self.links = []
        self._target = split_address(target)
        self._port = socket.create_server(("127.0.0.1", 0))
        self._port.settimeout(0.05)
        self._is_listening = True
        self._acceptor = threading.Thread(target=self._accept, daemon=True)
        self.address = f"127.0.0.1:{self._port.getsockname()[1]}"

    def __enter__(self):
        self._acceptor.start()
        return self

    def __exit__(self, *exception):
        self.stop_listening()
        self.close_links()

    @property
    def carried_bytes(self):
        """How many bytes all connections have passed on, in both directions."""
        return sum(sum(link.carried_bytes.values()) for link in self.links)

    def go_silent(self, directions=DIRECTIONS):
        """Let the open connections carry nothing more, as at a tunnel that has lost its other side. New ones work."""
        for link in self.links:
            link.silent.update(directions)

    def has_silenced(self, connection):
        """Return whether a socket is connected to one of the silent links."""
        addresses = (connection.getsockname(), connection.getpeername())
        for end in [end for link in self.links if link.silent for end in (link.caller, link.listener)]:
            with suppress(OSError):  # This end is no longer connected.
                if (end.getpeername(), end.getsockname()) == addresses:
                    return True
        return False

    def close_links(self):
        for link in self.links:
            link.close()

    def stop_listening(self):
        self._is_listening = False
        self._acceptor.join()
        self._port.close()

    def _accept(self):
        while self._is_listening:
            try:
                caller, _ = self._port.accept()
            except TimeoutError:
                continue
            try:
                link = Link(caller, socket.create_connection(self._target))
            except OSError:
                caller.close()
                continue
            self.links.append(link)
            for direction, source, sink in (("forward", link.caller, link.listener), ("back", link.listener, link.caller)):
                threading.Thread(target=self._pump, args=(link, direction, source, sink), daemon=True).start()

    def _pump(self, link, direction, source, sink):
        with suppress(OSError):
            while data := source.recv(4096):
                if pause_s := len(data) / self.bytes_per_s:
                    time.sleep(pause_s)  # This is the throttle; no test waits for a result by it.
                if direction not in link.silent:
                    link.carried_bytes[direction] += len(data)
                    sink.sendall(data)
        with suppress(OSError):
            if direction not in link.silent:
                sink.shutdown(socket.SHUT_WR)
