"""The handshake of the shuffle, in which the listener sends a nonce, and the caller starts TLS with a key from the secret and that nonce.

Two kinds of connection stop after the nonce: those that certificates already encrypt, and those of a simulation, which has no network to
protect. So the protocol on top must still prove the secret, which it does with an HMAC of the nonce in each request.
"""

from __future__ import annotations

from collections.abc import Sequence

from bloompy.runtime.machine import REAL_MACHINE, Machine
from bloompy.runtime.transports.blocking.secure_socket import SecureSocket
from bloompy.runtime.transports.encryption.secret_tls import EncryptionDeclined, SecretTlsSession

_NONCE_BYTES = 16
_OFFERS_TLS = b"TLS\1"
"""The mark at the start of every nonce. A caller refuses a listener without it."""
_TLS_BINDING = b"shuffle\0"


def send_nonce(secure: SecureSocket, secrets: Sequence[bytes], machine: Machine) -> bytes:
    """Run the listener's side, which accepts any of the secrets. Return the nonce, or raise AuthenticationError."""
    nonce = _OFFERS_TLS + machine.token_bytes(_NONCE_BYTES)[len(_OFFERS_TLS) :]
    secure.sendall(nonce)
    if _needs_tls(secure, machine):
        if not secure.peer_starts_tls():
            error = EncryptionDeclined.by(secure.peer)
            secure.refuse(error, has_unread_message=True)
            raise error
        secure.start_tls(SecretTlsSession(secrets, _TLS_BINDING + nonce, server_side=True))
    return nonce


def receive_nonce(secure: SecureSocket, secret: bytes, machine: Machine) -> bytes:
    """Run the caller's side. Return the nonce, or raise AuthenticationError."""
    nonce = secure.receive_exactly(_NONCE_BYTES)
    if _needs_tls(secure, machine):
        if not nonce.startswith(_OFFERS_TLS):
            raise EncryptionDeclined.by(secure.peer)
        secure.start_tls(SecretTlsSession([secret], _TLS_BINDING + nonce, server_side=False))
    return nonce


def _needs_tls(secure: SecureSocket, machine: Machine) -> bool:
    """Return whether the secret must encrypt this connection. Nothing that the peer sends has a say in that."""
    return machine is REAL_MACHINE and not secure.is_encrypted
