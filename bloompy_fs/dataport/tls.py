"""TLS for a connection of the data port.

We encrypt in memory, instead of wrapping the socket in an `ssl.SSLSocket`. So the socket keeps its kernel timeouts, and any thread can shut
it down.
"""

from __future__ import annotations

import socket
from collections import deque

from bloompy.runtime.transports.encryption import blocking_tls
from bloompy.runtime.transports.encryption.tls_session import TlsSession
from bloompy_fs.dataport.connection import DataConnection
from bloompy_fs.dataport.packets import Buffer, PacketStream

_PIECE_BYTES = 256 * 1024
"""The amount to encrypt or decrypt at once. It fits into the CPU cache, and the peer can decrypt one piece while we encrypt more."""


class TlsStream(PacketStream):
    """A packet stream that is unencrypted until `shake_hands` is called, and uses TLS from then on. Failures raise AuthenticationError."""

    def __init__(self, timeout_s: float, connection: socket.socket | None = None) -> None:
        super().__init__(timeout_s, connection)
        self._encryption: TlsSession | None = None
        self._peer = ""
        self._decrypted: deque[memoryview] = deque()  # plaintext that has been received, but not yet consumed

    @property
    def is_encrypted(self) -> bool:
        """Whether the stream uses TLS."""
        return self._encryption is not None

    def open(self, address: str) -> None:
        """Connect to `address`, and forget the TLS session of an earlier connection."""
        self._encryption = None
        self._decrypted.clear()
        super().open(address)

    def shake_hands(self, encryption: TlsSession, peer: str) -> None:
        """Run the TLS handshake. `peer` names the other side in error messages."""
        self._encryption = encryption
        self._peer = peer
        if plain := blocking_tls.shake_hands(encryption, self._receive_ciphertext, super()._send, peer):
            self._decrypted.append(memoryview(plain))

    def _send(self, *parts: Buffer) -> None:
        if self._encryption is None:
            super()._send(*parts)
            return
        for part in parts:
            for start in range(0, len(part), _PIECE_BYTES):
                self._encryption.session.write(memoryview(part)[start : start + _PIECE_BYTES])
                super()._send(self._encryption.take_output())

    def _exactly(self, count: int) -> bytes:
        """Return exactly `count` bytes of plaintext, receiving and decrypting more as needed."""
        if self._encryption is None:
            return super()._exactly(count)
        parts = []
        while count:
            while not self._decrypted:
                if plain := blocking_tls.decrypt(self._encryption, self._receive_ciphertext(), super()._send, self._peer):
                    self._decrypted.append(memoryview(plain))
            first = self._decrypted.popleft()
            if len(first) > count:
                self._decrypted.appendleft(first[count:])
            parts.append(first[:count])
            count -= len(parts[-1])
        return b"".join(parts)

    @property
    def has_more(self) -> bool:
        return bool(self._decrypted)

    def waits(self, seconds: float) -> bool:
        return not self._decrypted and super().waits(seconds)

    async def ready(self, other: DataConnection | None = None) -> None:
        if not self._decrypted:
            await super().ready(other)

    def _receive_ciphertext(self) -> bytes:
        """Wait for encrypted input, and return as much as has arrived, up to `_PIECE_BYTES`."""
        return self._receive(_PIECE_BYTES, flags=0)
