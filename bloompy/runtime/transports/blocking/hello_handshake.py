"""Runs the handshake of `authentication_handshake.py` on a `SecureSocket`.

Where a node puts its address into its Hello, these peers put a name by which they recognize each other, such as that of their protocol.
Each function accepts a `check_name`, which gets the peer's name and rejects it with an AuthenticationError or an IncompatibleVersion.

Both functions return the authenticator for the session, which has a key only if a secret is in use but hasn't brought TLS.
"""

from __future__ import annotations

from collections.abc import Callable

from bloompy.errors import AuthenticationError, IncompatibleVersion, WireError
from bloompy.runtime.transports.blocking.secure_socket import PREFIX_BYTES, SecureSocket
from bloompy.runtime.transports.connections.authentication_handshake import (
    ACCEPTED,
    HELLO_BYTES,
    ClientHandshake,
    FrameAuthenticator,
    ServerHandshake,
)
from bloompy.runtime.transports.connections.refusals import raise_if_refusal
from bloompy.runtime.transports.own_account import UnknownAccount, check_own_account


def shake_hands_as_caller(
    secure: SecureSocket, handshake: ClientHandshake, check_name: Callable[[str], None] = lambda name: None
) -> FrameAuthenticator:
    """Run the caller's side. Raise BloomError if either side rejects the other."""
    secure.send_prefixed(handshake.hello)
    proof, authenticator = handshake.answer(_receive_message(secure))
    _check_account(secure, handshake)
    check_name(handshake.listener_address)
    secure.send_prefixed(proof)
    if handshake.encryption is not None:
        secure.start_tls(handshake.encryption)
    if (verdict := _receive_message(secure)) != ACCEPTED:
        raise_if_refusal(verdict)
        raise WireError(f"{secure.peer} has neither accepted nor refused the connection")
    return authenticator


def shake_hands_as_listener(secure: SecureSocket, handshake: ServerHandshake, check_name: Callable[[str], None]) -> FrameAuthenticator:
    """Run the listener's side. If it rejects the caller, tell the caller why, and raise BloomError."""
    hello = _receive_message(secure)
    try:
        _check_account(secure, handshake)
        welcome, caller_name = handshake.welcome(hello)
        check_name(caller_name)
        secure.send_prefixed(welcome)
        authenticator = handshake.accept(_receive_message(secure))
    except UnknownAccount:  # Another attempt may succeed, whereas a refusal would make the caller give up.
        raise
    except (AuthenticationError, IncompatibleVersion) as error:
        secure.refuse(error)
        raise
    if handshake.encryption is not None:
        secure.start_tls(handshake.encryption)
    secure.send_prefixed(ACCEPTED)
    return authenticator


def _check_account(secure: SecureSocket, handshake: ClientHandshake | ServerHandshake) -> None:
    """Raise OtherAccount if the peer belongs to another account, unless a secret or a certificate decides who may connect."""
    if handshake.lacks_secret and not secure.has_certified_peer:
        check_own_account(secure.connection, secure.peer)


def _receive_message(secure: SecureSocket) -> bytes:
    length = int.from_bytes(secure.receive_exactly(PREFIX_BYTES))
    if length > HELLO_BYTES:
        raise WireError(f"{secure.peer} does not begin with the handshake of bloompy")
    return secure.receive_exactly(length)
