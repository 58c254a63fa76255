"""Drives a `TlsSession` over a blocking connection: runs the handshake, and sends the replies and alerts of TLS.

The caller supplies `send` and `receive`, which move encrypted bytes. `peer` names the other end in error messages.
`ssl.SSLSocket` would need a real socket, whereas our connections must also run on the simulated machine.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable
from contextlib import suppress

from bloompy.runtime.transports.encryption.tls_session import TlsSession


def shake_hands(session: TlsSession, receive: Callable[[], bytes], send: Callable[[bytes], None], peer: str) -> bytes:
    """Run the handshake, and return any plaintext that arrived with its last message. `receive` must raise if the connection ends."""
    plain = decrypt(session, b"", send, peer)  # This starts the handshake: a client sends its first message here.
    while not session.is_ready:
        plain = decrypt(session, receive(), send, peer)
    return plain


def decrypt(session: TlsSession, data: bytes, send: Callable[[bytes], None], peer: str) -> bytes:
    """Pass received bytes to TLS, send any reply, and return the plaintext. A failure raises AuthenticationError."""
    try:
        plain = session.decrypt(data)
    except ssl.SSLError as error:
        with suppress(OSError):  # Try to send the TLS alert, which tells the peer what went wrong.
            send(session.take_output())
        raise session.explain(error, peer) from None
    if output := session.take_output():
        send(output)
    return plain
