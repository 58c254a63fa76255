"""A connection between an executor and a worker, on which every message is authenticated. It does not encrypt.

Both ends send a nonce. The key of the connection is an HMAC of both nonces and the executor's name, by the secret of the cluster. A message
is its length, a seal of the length, a seal of the content, and the content. A seal covers the direction and the number of its message, so
nobody can repeat, reorder or reflect messages.
"""

from __future__ import annotations

import hmac
import secrets
import socket
from contextlib import suppress
from hashlib import blake2b

NONCE_BYTES, LENGTH_BYTES, SEAL_BYTES = 16, 8, 32
GREETING_S = 10.0
"""The other end must prove within this time that it has the secret."""


class Line:
    """One end of the connection. The constructor returns when the other end has proved that it has the secret.

    Args:
        connection: a connected socket.
        secret: the secret of the cluster.
        name: the name of the executor.
        serves: whether this is the executor's end.

    Raises:
        OSError: the connection broke, or a seal is wrong. The methods raise it, too.
    """

    def __init__(self, connection: socket.socket, secret: bytes, name: str, *, serves: bool) -> None:
        self._connection, self._reader = connection, connection.makefile("rb")
        self._sent, self._received = int(serves), int(not serves)  # one direction has the odd numbers
        try:
            self._greet(secret, name, serves)
        except BaseException:
            self.close()
            raise

    def _greet(self, secret: bytes, name: str, serves: bool) -> None:
        self._connection.settimeout(GREETING_S)
        self._connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        self._connection.sendall(own := secrets.token_bytes(NONCE_BYTES))
        other = self._read(NONCE_BYTES)
        nonces = own + other if serves else other + own
        self._key = hmac.digest(secret, b"bloompy_mr calls\0" + nonces + name.encode(), "sha256")
        self.send(b"")
        self.receive()
        self._connection.settimeout(None)  # a call may take any time

    def send(self, content: bytes) -> None:
        """Send a message."""
        self._sent += 2
        length = len(content).to_bytes(LENGTH_BYTES, "big")
        seals = self._seal(self._sent, b"length", length), self._seal(self._sent, b"content", content)
        self._connection.sendall(b"".join((length, *seals, content)))

    def receive(self) -> bytes:
        """Wait for the next message."""
        self._received += 2
        length, length_seal, content_seal = self._read(LENGTH_BYTES), self._read(SEAL_BYTES), self._read(SEAL_BYTES)
        self._check(length_seal, b"length", length)  # first, so that a stranger cannot make this end allocate memory
        content = self._read(int.from_bytes(length, "big"))
        self._check(content_seal, b"content", content)
        return content

    def close(self) -> None:
        """Close the connection."""
        self._reader.close()
        self._connection.close()

    def _seal(self, number: int, part: bytes, data: bytes) -> bytes:
        """Keyed BLAKE2, since each HMAC would hand the interpreter to another thread, and wait to get it back."""
        seal = blake2b(b"%d %b " % (number, part), key=self._key, digest_size=SEAL_BYTES)
        seal.update(data)
        return seal.digest()

    def _check(self, seal: bytes, part: bytes, data: bytes) -> None:
        if not hmac.compare_digest(seal, self._seal(self._received, part, data)):
            raise ConnectionError("a message is not signed with the secret of the cluster")

    def _read(self, size: int) -> bytes:
        if len(data := self._reader.read(size)) < size:
            raise ConnectionError("the other end closed the connection")
        return data


def hang_up(connection: socket.socket) -> None:
    """End a connection, and wake the thread that waits for it."""
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)
