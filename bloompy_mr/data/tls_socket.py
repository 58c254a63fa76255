"""TLS on a blocking socket.

This module replaces `ssl.SSLSocket`, which is not safe to shut down from another thread. An `SSLSocket` drops its TLS state before it shuts
down, so it may send the next bytes unencrypted.
"""

from __future__ import annotations

import io
import socket
from typing import Any

from bloompy.runtime.transports.encryption import blocking_tls
from bloompy.runtime.transports.encryption.tls_session import TlsSession

PIECE_BYTES = 256 << 10


class BlockingTlsSocket(io.RawIOBase):
    """A TLS connection with `recv` and `sendall`, like a socket. It is also a raw file. The constructor performs the handshake.

    Args:
        connection: a connected socket, which `close` closes.
        encryption: a new session.
        peer: how error messages name the other end, such as "the executor".

    Attributes:
        session: gives access to the certificate of the other end.

    Raises:
        AuthenticationError: one end rejects the other, or the data was tampered with. `recv` can raise this error too.
        OSError: the connection broke.
    """

    def __init__(self, connection: socket.socket, encryption: TlsSession, peer: str) -> None:
        self._connection = connection
        self._peer = peer
        self._encryption = encryption
        self.session = self._encryption.session
        self._plain = memoryview(blocking_tls.shake_hands(self._encryption, self._receive_handshake, connection.sendall, peer))

    def recv(self, max_bytes: int) -> bytes:
        """Wait for data, and return at most `max_bytes` of it. Return b"" when the other end has closed the connection."""
        while not self._plain:
            if not (data := self._connection.recv(PIECE_BYTES)):
                return b""
            self._plain = memoryview(blocking_tls.decrypt(self._encryption, data, self._connection.sendall, self._peer))
        taken = self._plain[:max_bytes]
        self._plain = self._plain[max_bytes:]
        return bytes(taken)

    def sendall(self, data: bytes) -> None:
        """Send all of the bytes."""
        view: Any = memoryview(data)
        for begin in range(0, len(view), PIECE_BYTES):
            self._connection.sendall(self._encryption.encrypt(view[begin : begin + PIECE_BYTES]))

    def _receive_handshake(self) -> bytes:
        if not (data := self._connection.recv(PIECE_BYTES)):
            raise ConnectionError(f"{self._peer} closed the connection during the handshake of TLS")
        return data

    # -- as a raw file

    def readable(self) -> bool:
        """Return True."""
        return True

    def writable(self) -> bool:
        """Return True."""
        return True

    def readinto(self, buffer: Any) -> int:
        """Receive into a buffer, and return the number of bytes."""
        data = self.recv(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def write(self, data: Any) -> int:
        """Send all of the data, and return its length."""
        self.sendall(data)
        return len(data)

    def close(self) -> None:
        """Close the connection."""
        super().close()
        self._connection.close()
