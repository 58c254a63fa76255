"""`SecureSocket`, a blocking socket that can switch to TLS.

We encrypt in memory instead of using `ssl.SSLSocket`, which isn't safe to shut down from another thread: it drops its TLS state first, so
it may send the next bytes unencrypted. This also lets the socket keep its kernel timeouts, and run on the simulated machine.
"""

from __future__ import annotations

import socket
import ssl
from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Protocol

from bloompy.errors import BloomError
from bloompy.runtime.transports.connections.refusals import refusal
from bloompy.runtime.transports.encryption.tls_session import HANDSHAKE, TlsSession

if TYPE_CHECKING:  # The workers of MapReduce start faster without these imports.
    from bloompy.runtime.transports.certificate_subjects import Subject
    from bloompy.runtime.transports.tls import TLS

PREFIX_BYTES = 4
"""The size of the length that precedes each message of a handshake."""
_TLS_PIECE_BYTES = 256 << 10
"""The amount to encrypt or decrypt at once. It fits into the CPU cache, and the peer can decrypt one piece while we encrypt more."""
_MAX_READ_BYTES = 1 << 20
"""`recv` allocates all the bytes that it is asked for, however few arrive."""


class SocketIo(Protocol):
    """The two methods of `socket.socket` through which all bytes pass."""

    def sendall(self, data: bytes | memoryview, /) -> None: ...

    def recv(self, max_bytes: int, flags: int = 0, /) -> bytes: ...


class SecureSocket:
    """One end of a connection, which is unencrypted until TLS is started on it. Nothing switches TLS off again.

    Before TLS, it never reads ahead. So bytes that somebody injects before the switch can only make the TLS handshake fail, and are never
    mistaken for decrypted ones.

    The methods raise OSError if the connection breaks, and AuthenticationError if one end rejects the other or the data was tampered with.

    Args:
        connection: a connected socket. Its owner sets the timeouts, and closes it.
        peer: how error messages name the other end, such as "the executor".
        io: sends and receives in place of the socket's own methods, for an owner that has its own kind of timeouts.

    Attributes:
        has_certified_peer: whether the other end has had to show a certificate.
    """

    def __init__(self, connection: socket.socket, peer: str, io: SocketIo | None = None) -> None:
        self.connection = connection
        self.peer = peer
        self.has_certified_peer = False
        self._io: SocketIo = connection if io is None else io
        self._encryption: TlsSession | None = None
        self._plaintext = memoryview(b"")  # decrypted, but not yet consumed

    @property
    def is_encrypted(self) -> bool:
        """Whether TLS has been started."""
        return self._encryption is not None

    @property
    def has_pending_bytes(self) -> bool:
        """Whether decrypted bytes are waiting. Polling the socket doesn't reveal them."""
        return bool(self._plaintext)

    # -- starting TLS

    def peer_starts_tls(self) -> bool:
        """Wait for the peer's next byte, and return whether it begins a TLS handshake. The byte isn't consumed."""
        return self._receive_raw(1, socket.MSG_PEEK) == HANDSHAKE[:1]

    def start_tls(self, encryption: TlsSession) -> None:
        """Run the handshake of a new session, and pass all further bytes through it."""
        encryption.piece_bytes = _TLS_PIECE_BYTES
        self._encryption = encryption
        self._decrypt(encryption, b"")  # A TLS client sends its first message here.
        while not encryption.is_ready:
            self._decrypt(encryption, self._receive_raw(_TLS_PIECE_BYTES))

    def start_tls_as_client(self, tls: TLS, host: str | None, context: ssl.SSLContext | None = None) -> None:
        """Start TLS with certificates, and check that the peer has a server's certificate.

        Args:
            host: as for `TlsSession`.
            context: replaces the current client context of `tls`.
        """
        encryption = TlsSession(context or tls.current().client, server_side=False, host=host)
        self.start_tls(encryption)
        tls.check_is_server(encryption.session, self.peer)
        self.has_certified_peer = True

    def start_tls_as_server(self, tls: TLS) -> Subject | None:
        """Start TLS with certificates. Return the user at the other end, or None if the peer has full rights."""
        encryption = TlsSession(tls.current().server, server_side=True)
        self.start_tls(encryption)
        user = tls.user_at(encryption.session)
        self.has_certified_peer = tls.authenticates
        return user

    def _decrypt(self, encryption: TlsSession, data: bytes) -> None:
        """Pass received bytes to TLS, keep the plaintext, and send any reply. The earlier plaintext must have been consumed."""
        try:
            self._plaintext = memoryview(encryption.decrypt(data))
        except ssl.SSLError as error:
            with suppress(OSError):  # The TLS alert tells the peer what went wrong.
                self._io.sendall(encryption.take_output())
            raise encryption.explain(error, self.peer) from None
        if output := encryption.take_output():
            self._io.sendall(output)

    # -- sending

    def sendall(self, data: bytes | memoryview) -> None:
        """Send all of the bytes."""
        if self._encryption is None:
            self._io.sendall(data)
            return
        view = memoryview(data)
        for start in range(0, len(view), _TLS_PIECE_BYTES):
            self._io.sendall(self._encryption.encrypt(view[start : start + _TLS_PIECE_BYTES]))

    def send_prefixed(self, message: bytes) -> None:
        """Send a message of a handshake, preceded by its length."""
        self.sendall(len(message).to_bytes(PREFIX_BYTES) + message)

    def refuse(self, error: BloomError, *, has_unread_message: bool = False) -> None:
        """Tell the peer why the handshake ends, if it still listens.

        Args:
            has_unread_message: whether the peer sends something before it reads. We discard that first, because closing a socket with
                unread bytes resets the connection, and the peer would miss the refusal.
        """
        if self._encryption is not None and not self._encryption.is_ready:
            return  # TLS itself has failed, and has sent its own alert.
        with suppress(OSError):
            if has_unread_message:
                self.recv(_TLS_PIECE_BYTES)
            self.send_prefixed(refusal(error))

    # -- receiving

    def recv(self, max_bytes: int) -> bytes:
        """Wait for data, and return at most `max_bytes` of it. Return b"" when the other end has closed the connection."""
        return bytes(self._next_piece(max_bytes))

    def receive_exactly(self, count: int) -> bytes:
        """Return the next `count` bytes. Raise ConnectionResetError if the connection ends first."""
        return b"".join(self.receive_pieces(count))

    def receive_pieces(self, count: int) -> Iterator[bytes | memoryview]:
        """Yield the next `count` bytes in pieces, as they arrive. Raise ConnectionResetError if the connection ends first."""
        while count:
            if not (piece := self._next_piece(count)):
                raise self._closed()
            count -= len(piece)
            yield piece

    def _next_piece(self, max_bytes: int) -> bytes | memoryview:
        """Do what `recv` does, but without copying."""
        if self._encryption is None:
            return self._io.recv(min(max_bytes, _MAX_READ_BYTES))
        while not self._plaintext:
            if not (data := self._io.recv(_TLS_PIECE_BYTES)):
                return b""
            self._decrypt(self._encryption, data)
        piece = self._plaintext[:max_bytes]
        self._plaintext = self._plaintext[max_bytes:]
        return piece

    def _receive_raw(self, max_bytes: int, flags: int = 0) -> bytes:
        """Return at least one byte as it came from the network."""
        if not (data := self._io.recv(max_bytes, flags)):
            raise self._closed()
        return data

    def _closed(self) -> ConnectionResetError:
        return ConnectionResetError("the other side closed the connection")
