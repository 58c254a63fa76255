"""The proofs of a session."""

from __future__ import annotations

import msgspec
import pytest

from bloompy.errors import AuthenticationError, WireError
from bloompy.runtime.transports.connections.authentication_handshake import ClientHandshake, FrameAuthenticator, ServerHandshake, Welcome

SECRET = b"a secret of the tests"
OTHER_SECRET = b"another secret, as long"


def session(caller_secret: bytes | None, listener_secret: bytes | None) -> tuple[FrameAuthenticator, FrameAuthenticator]:
    """Return the two authenticators of a session with tags, as in a simulation."""
    caller = ClientHandshake(caller_secret, "a:1", is_simulated=True)
    listener = ServerHandshake(listener_secret, "b:2", is_simulated=True)
    welcome, address = listener.welcome(caller.hello)
    assert address == "a:1"
    proof, sending = caller.answer(welcome)
    return sending, listener.accept(proof)


@pytest.mark.parametrize(
    ("caller", "listener", "message"),
    [
        (SECRET, OTHER_SECRET, "that was called does not know the secret"),
        (SECRET, None, "that was called does not know the secret"),
        (None, SECRET, "(?s)has a secret, but this node has none.*same secret"),
    ],
)
def test_a_caller_talks_to_no_listener_of_another_secret(caller: bytes | None, listener: bytes | None, message: str) -> None:
    with pytest.raises(AuthenticationError, match=message):
        session(caller, listener)


@pytest.mark.parametrize("proof", ["none", "garbage", "the listener's own", "of another session", "for a listener without a secret"])
def test_a_listener_accepts_no_caller_without_the_secret(proof: str) -> None:
    caller, listener = ClientHandshake(SECRET, "a:1"), ServerHandshake(None if "without" in proof else SECRET, "b:2")
    welcome, _ = listener.welcome(caller.hello)
    given = {"none": b"", "the listener's own": msgspec.msgpack.decode(welcome, type=Welcome).proof}.get(proof, b"x" * 32)
    if proof == "of another session":
        given, _ = caller.answer(ServerHandshake(SECRET, "b:2").welcome(caller.hello)[0])
    with pytest.raises(AuthenticationError, match="the caller (does not know the|has a) secret"):
        listener.accept(given)


@pytest.mark.parametrize("attack", ["change", "repeat", "leave out", "no tag"])
def test_the_seal_shows_every_tampering(attack: str) -> None:
    sending, receiving = session(SECRET, SECRET)
    first, second = sending.close(b"first"), sending.close(b"second")
    if attack == "repeat":
        receiving.open(first)
    forged = {"change": first[:-1] + b"x", "repeat": first, "leave out": second, "no tag": b"first"}[attack]
    with pytest.raises(AuthenticationError, match="tag of its session"):
        receiving.open(forged)


@pytest.mark.parametrize(
    ("hello", "message"),
    [
        (msgspec.msgpack.encode(["bloompy", 99, "a:1", b"n" * 32]), "speaks version 99 of the protocol, this node 1"),
        (b"", "malformed hello"),
        (b"GET / HTTP/1.1", "malformed hello"),
        (msgspec.msgpack.encode(["bloompy", 1, "a" * 400, b"n" * 32]), "malformed hello"),
    ],
)
def test_a_hello_of_something_else_is_named(hello: bytes, message: str) -> None:
    with pytest.raises(WireError, match=message):
        ServerHandshake(None, "b:2").welcome(hello)
