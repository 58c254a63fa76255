"""TLS 1.3 for peers that share a secret. It uses an external pre-shared key (RFC 8446, section 2.2), so there are no certificates.

Each connection has its own key, which is an HMAC of what the two ends have said before TLS began. With one key for the whole cluster,
somebody on the network could let a node greet one peer, and then splice its encrypted bytes into the connection of another.
OpenSSL always adds an ephemeral Diffie-Hellman exchange, so a secret that leaks later doesn't reveal recorded traffic.
"""

from __future__ import annotations

import hmac
import ssl
from collections.abc import Mapping, Sequence
from contextlib import suppress
from contextvars import ContextVar
from functools import cache

from bloompy.errors import AuthenticationError
from bloompy.runtime.transports.encryption.tls_session import TlsSession, reason_of

_KEYS: ContextVar[Mapping[str, bytes]] = ContextVar("bloompy pre-shared keys")
"""The keys of the session whose handshake is running, by their identity.

`ssl` doesn't tell a callback which session is asking, and a context for each connection would be costly. But it calls back only from
within `do_handshake`, in the same thread. If that ever changed, the callback would find no keys and the handshake would fail.
"""


class EncryptionDeclined(AuthenticationError):
    """A peer wants to go on in clear text, although the connection has a secret."""

    @classmethod
    def by(cls, peer: str) -> EncryptionDeclined:
        """Return the error for a peer, such as "the caller". The remedy is in the message, because logs show no separate hint."""
        return cls(f"{peer} declines encryption, which a secret requires; upgrade its bloompy, or check what lies between the two")


def check_can_encrypt() -> None:
    """Raise AuthenticationError if this Python can't encrypt with a secret."""
    if not ssl.HAS_PSK:
        raise AuthenticationError(
            f"traffic can't be encrypted with a secret, because this Python's {ssl.OPENSSL_VERSION} lacks pre-shared keys",
            hint="use certificates instead, with --tls DIRECTORY (in Python, tls=…), or install another build of Python",
        )


class SecretTlsSession(TlsSession):
    """One end of a TLS session whose key is derived from a secret.

    Args:
        secrets: a TLS server accepts any of them, and a TLS client offers the first.
        binding: bytes that both ends know, and that no other connection of any protocol has.
        server_side: whether this end takes the TLS server role.
    """

    def __init__(self, secrets: Sequence[bytes], binding: bytes, *, server_side: bool) -> None:
        check_can_encrypt()
        super().__init__(_context(server_side), server_side=server_side)
        keys = [hmac.digest(secret, b"bloompy tls key 1\0" + binding, "sha256") for secret in secrets]
        # An identity travels in clear text. It is a separate HMAC, so that the key is used for nothing but TLS.
        identities = [hmac.digest(secret, b"bloompy tls identity 1\0" + binding, "sha256")[:8].hex() for secret in secrets]
        self._keys = dict(zip(identities, keys, strict=True))

    def _continue_handshake(self) -> None:
        with _KEYS.set(self._keys):
            super()._continue_handshake()

    def explain(self, error: ssl.SSLError, peer: str) -> AuthenticationError:
        """Convert a failure of this session to an error that speaks of the secret."""
        if self.is_ready:
            return AuthenticationError(f"the data from {peer} was changed on its way: {reason_of(error)}")
        cause = "shows a certificate instead" if isinstance(error, ssl.SSLCertVerificationError) else reason_of(error)
        return AuthenticationError(f"{peer} does not know the secret (TLS: {cause})", hint="give both sides the same secret")


@cache
def _context(server_side: bool) -> ssl.SSLContext:
    """Return the context for all sessions in one role."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server_side else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    # The default adds ML-KEM, which nearly quadruples the cost of a handshake. Against a quantum computer, the secret already does its job.
    with suppress(ssl.SSLError, ValueError):  # A build that lacks the curve keeps its defaults.
        context.set_ecdh_curve("X25519")
    # Such a key works only with the suites that use SHA-256, of which OpenSSL would pick the slower. Python 3.14 can't change that.
    if set_ciphersuites := getattr(context, "set_ciphersuites", None):
        set_ciphersuites("TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256")
    if server_side:
        # The server has no certificate and issues no tickets, so a client without the key has no way to finish the handshake.
        context.num_tickets = 0
        context.set_psk_server_callback(lambda identity: _KEYS.get().get(identity or "", b""))
    else:
        # A server may ignore the key and show a certificate. We require a valid one and trust no authority, so that always fails.
        context.check_hostname = False
        context.verify_mode = ssl.CERT_REQUIRED
        context.set_psk_client_callback(lambda hint: next(iter(_KEYS.get().items())))
    return context
