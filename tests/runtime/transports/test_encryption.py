"""With a secret, each of bloompy's own protocols is encrypted, and nobody on the way can read it, change it or switch that off."""

from __future__ import annotations

import copy
import random
import ssl
import threading
from concurrent.futures import Future
from contextlib import closing, contextmanager, suppress
from functools import partial
from types import SimpleNamespace

import msgspec
import pytest
from anyio.from_thread import start_blocking_portal

import bloompy_paxos
from bloompy import Node
from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import AuthenticationError, BloomError
from bloompy.runtime.stores import MemoryStore
from bloompy.runtime.transports import own_account
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.transports.connections.authentication_handshake import ACCEPTED, ClientHandshake, Hello, ServerHandshake
from bloompy.runtime.transports.connections.stream_framing import with_length_prefix
from bloompy.runtime.transports.encryption import secret_tls
from bloompy.runtime.transports.encryption.secret_tls import EncryptionDeclined, SecretTlsSession
from bloompy.runtime.transports.encryption.tls_session import TlsSession
from bloompy_fs.dataport.authentication import AuthenticatedStream
from bloompy_fs.dataport.client import _receive_blocks
from bloompy_mr.credentials import cluster_secret_of
from bloompy_mr.data import shuffle_transfer
from bloompy_mr.data.shuffle_transfer import ShuffleFetcher, ShuffleServer
from bloompy_mr.errors import FetchFailed
from bloompy_mr.executor.call_handout_server import CallServer
from bloompy_mr.executor.call_state import CallState
from bloompy_mr.executor.executor_link import ExecutorLink
from bloompy_mr.executor.serialization import packed
from tests.fs.dataport.test_server import serving
from tests.relay import Relay
from tests.runtime.programs import KeyValue, Protocol
from tests.runtime.waiting import PATIENCE_S

SECRET = "a secret of the tests"
OTHER_SECRET = "another secret, as long"
OLD_SECRET = "the old secret of the tests"
NEW_SECRET = "the new secret of the tests"
LOCAL = "127.0.0.1:0"
MARK = b"the exam questions"


# --- the sessions -----------------------------------------------------------------------------------------------


def shake_hands(client, server):
    """Run the handshake in memory. A failure raises the error of the end that notices it first."""
    in_flight = b""
    for end in (client, server, client, server):
        try:
            end.decrypt(in_flight)
        except ssl.SSLError as error:
            raise end.explain(error, "the server" if end is client else "the client") from None
        in_flight = end.take_output()
    assert client.is_ready
    assert server.is_ready


def ours(side, *secrets, binding=b"this connection"):
    return SecretTlsSession(secrets or [b"s"], binding, server_side=side == "server")


def foreign(side, certificate=None, version=ssl.TLSVersion.TLSv1_3, key=None):
    """Return a session of somebody who accepts any peer."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if side == "server" else ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
    if certificate:
        context.load_cert_chain(certificate / "cert.pem", certificate / "key.pem")
    if key:
        context.set_ciphers("PSK")
        context.set_psk_server_callback(lambda _: key[1]) if side == "server" else context.set_psk_client_callback(lambda _: key)
    return TlsSession(context, server_side=side == "server")


def key_of(session):
    return next(iter(session._keys.items()))


@pytest.mark.parametrize("secret", [b"old", b"new"])
def test_a_session_is_tls_1_3_with_either_secret(secret):
    client, server = ours("client", secret), ours("server", b"old", b"new")
    shake_hands(client, server)
    assert (client.session.version(), client.session.session_reused) == ("TLSv1.3", True)
    assert server.decrypt(client.encrypt(MARK)) == MARK
    if hasattr(client.session, "group"):
        assert client.session.group().lower() == "x25519"


def test_large_data_passes_through_openssl_in_pieces():
    client, server = ours("client"), ours("server")
    shake_hands(client, server)
    sizes = []

    def watched(owner, buffer):
        """Return a stand-in for `owner` that notes the size of the buffer before each read."""

        def read(*arguments):
            sizes.append(buffer.pending)
            return owner.read(*arguments)

        return SimpleNamespace(read=read)

    client._to_send = watched(client._to_send, client._to_send)
    server.session = watched(server.session, server._received)
    data = random.Random(0).randbytes(300_001)
    assert server.decrypt(client.encrypt(data)) == data
    assert max(sizes) < 40_000


def test_nothing_piles_up_after_the_peer_has_closed_the_session():
    client, server = ours("client"), ours("server")
    shake_hands(client, server)
    last_words = client.encrypt(MARK)
    with pytest.raises(ssl.SSLWantReadError):
        client.session.unwrap()
    assert server.decrypt(last_words + client.take_output()) == MARK
    assert (server.decrypt(bytes(100_000)), server._received.pending) == (b"", 0)


TLS_1_2 = ssl.TLSVersion.TLSv1_2
MISMATCHES = {
    "another secret": lambda _: (ours("client", b"t"), ours("server")),
    "the key of another connection": lambda _: (ours("client", binding=b"another"), ours("server")),
    "a client without a key": lambda _: (foreign("client"), ours("server")),
    "a client with a certificate": lambda certificate: (foreign("client", certificate), ours("server")),
    "a client with only the identity": lambda _: (foreign("client", key=(key_of(ours("server"))[0], bytes(32))), ours("server")),
    "a client of TLS 1.2": lambda _: (foreign("client", version=TLS_1_2, key=key_of(ours("server"))), ours("server")),
    "a server without a key": lambda _: (ours("client"), foreign("server")),
    "a server with another key": lambda _: (ours("client"), foreign("server", key=("", bytes(32)))),
    "a server of TLS 1.2": lambda _: (ours("client"), foreign("server", version=TLS_1_2, key=key_of(ours("client")))),
}


@pytest.mark.parametrize("mismatch", MISMATCHES)
def test_no_session_starts_without_the_key(mismatch, shared_certificates):
    client, server = MISMATCHES[mismatch](shared_certificates.server())
    with pytest.raises(AuthenticationError):
        shake_hands(client, server)
    assert not client.is_ready
    assert not server.is_ready


def test_a_client_refuses_a_server_that_ignores_the_key_and_shows_a_certificate(shared_certificates, monkeypatch):
    certificate = shared_certificates.server()
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate / "ca.pem"))  # even one that the system trusts
    monkeypatch.setattr(secret_tls, "_context", secret_tls._context.__wrapped__)
    with pytest.raises(AuthenticationError, match="the server does not know the secret .*shows a certificate"):
        shake_hands(ours("client"), foreign("server", certificate))


def greeted():
    """Return a caller and a listener that have exchanged their proofs."""
    caller, listener = ClientHandshake(SECRET.encode(), "a:1"), ServerHandshake(SECRET.encode(), "b:2")
    listener.accept(caller.answer(listener.welcome(caller.hello)[0])[0])
    return caller, listener


def test_two_connections_cannot_be_spliced():
    caller, listener = greeted()
    shake_hands(listener.encryption, caller.encryption)
    (caller, _), (_, other_listener) = greeted(), greeted()
    with pytest.raises(AuthenticationError):
        shake_hands(other_listener.encryption, caller.encryption)


# --- the protocols ----------------------------------------------------------------------------------------------
# Each yields its address, and a function that gets the mark from an address with a secret.


@contextmanager
def messages(secret, tmp_path):
    def get(address, secret):
        with Node(Protocol(), secret=secret) as client:
            outcome = Future()
            threading.Thread(target=ask, args=(client, address, outcome), daemon=True).start()
            wait_for(lambda: outcome.done() or client.counters.refused or server.counters.refused, "an answer or a failure", PATIENCE_S)
            if not outcome.done():
                raise client._transport.rejections.get(address) or AuthenticationError("no connection")
            return outcome.result()

    def ask(client, address, outcome):
        with suppress(BloomError):
            outcome.set_result(client.call_sync("put", (address, client.address, 1, "k", MARK), reply="stored", timeout_s=PATIENCE_S).value)

    with Node(KeyValue(), LOCAL, secret=secret, store=MemoryStore()) as server:
        yield server.address, get


@contextmanager
def chunks(secret, tmp_path):
    def get(address, secret):
        with closing(AuthenticatedStream(PATIENCE_S)) as stream:
            return b"".join(_receive_blocks(stream, copy.replace(port.holder, address=address), secret, 1, 0, len(MARK)))

    with start_blocking_portal() as portal, portal.wrap_async_context_manager(serving(tmp_path, secret=secret)) as port:
        portal.call(partial(port.write, 1, data=MARK))
        yield port.holder.address, get


@contextmanager
def map_output(secret, tmp_path):
    def get(address, secret):
        with closing(ShuffleFetcher(cluster_secret_of(secret), PATIENCE_S)) as fetcher:
            return fetcher.log(address, 1, 0, 0)

    with closing(ShuffleServer(tmp_path, cluster_secret_of(secret))) as server:
        server.logs = lambda attempt: MARK
        yield server.address, get


@contextmanager
def executor_calls(secret, tmp_path):
    def get(address, secret):
        link = ExecutorLink(split_address(address), cluster_secret_of(secret), server.work.session, "")
        try:
            data = link.fetch(0)
        finally:
            link._disconnect()
        return MARK if MARK in data else data

    def call(number):
        return CallState(number, packed(partial(len, MARK)), Future())

    with closing(CallServer(LOCAL, LOCAL, cluster_secret_of(secret), call)) as server:
        yield f"127.0.0.1:{server.work.port}", get


PROTOCOLS = [messages, chunks, map_output, executor_calls]
WITH_GREETINGS = [messages, chunks, executor_calls]
FAILURES = (AuthenticationError, FetchFailed, ConnectionError)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ours", "theirs"), [(SECRET, SECRET), ([OLD_SECRET, NEW_SECRET], NEW_SECRET), (OLD_SECRET, [NEW_SECRET, OLD_SECRET]), ([OLD_SECRET, NEW_SECRET], [NEW_SECRET, OLD_SECRET])]
)
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_nothing_is_readable_even_during_a_rotation(protocol, ours, theirs, tmp_path):
    with protocol(ours, tmp_path) as (address, get), Relay(address) as relay:
        assert get(relay.address, theirs) == MARK
        assert len(relay.passed) > len(MARK)
        assert MARK not in relay.passed


@pytest.mark.parametrize("protocol", [messages, chunks])
def test_the_secret_of_the_account_encrypts_too(protocol, tmp_path, monkeypatch):
    monkeypatch.setattr(own_account, "KNOWS_OWNERS", False)
    with protocol(None, tmp_path) as (address, get), Relay(address) as relay:
        assert get(relay.address, None) == MARK
        assert MARK not in relay.passed


@pytest.mark.slow
@pytest.mark.parametrize("theirs", [OTHER_SECRET, None])
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_client_without_the_secret_gets_nothing(protocol, theirs, tmp_path):
    with protocol(SECRET, tmp_path) as (address, get), pytest.raises(FAILURES):
        get(address, theirs)


def without_encrypts(directions, direction, number, data):
    """Make the first message say that its sender doesn't encrypt."""
    if number or direction not in directions:
        return data
    message = msgspec.msgpack.decode(data[4:])
    hello = message if direction == "forward" else msgspec.msgpack.decode(message[0])
    assert hello.pop(Hello.__struct_fields__.index("encrypts")) is True
    return with_length_prefix(msgspec.msgpack.encode(hello if direction == "forward" else [msgspec.msgpack.encode(hello), *message[1:]]))


def without_mark(direction, number, data):
    return bytes(4) + data[4:] if (direction, number) == ("back", 0) else data


DOWNGRADES = [
    *(
        (protocol, partial(without_encrypts, directions))
        for protocol in WITH_GREETINGS
        for directions in ("forward", "back", "forward back")
    ),
    (map_output, without_mark),
]


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "alter"), DOWNGRADES)
def test_nobody_on_the_way_can_switch_encryption_off(protocol, alter, tmp_path):
    with protocol(SECRET, tmp_path) as (address, get), Relay(address, alter=alter) as relay:
        with pytest.raises((AuthenticationError, FetchFailed)):
            get(relay.address, SECRET)
        assert MARK not in relay.passed


@pytest.mark.slow
@pytest.mark.parametrize("changed", [("forward", 1), ("forward", 2), ("back", 1), ("back", 2)])
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_changed_byte_ends_the_connection(protocol, changed, tmp_path):
    def flip(direction, number, data):
        is_hit = direction == changed[0] and number >= changed[1]
        return data[:-1] + bytes([data[-1] ^ 1]) if is_hit else data

    if protocol is map_output:  # It has no proofs, so its exchange is one turn shorter.
        changed = changed[0], changed[1] - (changed[0] == "forward")
    with protocol(SECRET, tmp_path) as (address, get), Relay(address, alter=flip) as relay, pytest.raises(FAILURES):
        get(relay.address, SECRET)


@pytest.mark.slow
@pytest.mark.parametrize("forged", [with_length_prefix(ACCEPTED), with_length_prefix(b"x" * 50)[:10]], ids=["a frame", "the start of one"])
@pytest.mark.parametrize("turn", [("forward", 1), ("back", 0)], ids=["after the proof", "after the welcome"])
def test_unencrypted_bytes_before_tls_count_for_nothing(turn, forged, tmp_path):
    def append(direction, number, data):
        return data + forged if (direction, number) == turn else data

    with messages(SECRET, tmp_path) as (address, get), Relay(address, alter=append) as relay:
        assert get(relay.address, SECRET) == MARK
        assert MARK not in relay.passed


def decline_encryption(side, monkeypatch):
    """Let the clients or the servers of all protocols prove the secret correctly, but go on in clear text."""
    handshake = ClientHandshake if side == "client" else ServerHandshake
    initialize = handshake.__init__
    monkeypatch.setattr(handshake, "__init__", lambda *arguments, **options: initialize(*arguments, **options | {"is_simulated": True}))
    if side == "client":
        monkeypatch.setattr(shuffle_transfer, "receive_nonce", lambda secure, *_: secure.receive_exactly(16))
    else:
        monkeypatch.setattr(shuffle_transfer, "send_nonce", lambda secure, *_: secure.sendall(bytes(16)) or bytes(16))


@pytest.mark.slow
@pytest.mark.parametrize("side", ["client", "server"])
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_peer_that_has_the_secret_but_declines_encryption_is_refused(protocol, side, tmp_path, monkeypatch):
    with protocol(SECRET, tmp_path) as (address, get), Relay(address) as relay:
        decline_encryption(side, monkeypatch)
        with pytest.raises((AuthenticationError, FetchFailed)) as caught:
            get(relay.address, SECRET)
        if side == "server":
            assert "declines encryption, which a secret requires" in str(caught.value)
        else:
            wait_for(lambda: b"declines encryption, which a secret requires" in relay.passed, "the server's refusal", PATIENCE_S)
        assert MARK not in relay.passed


@pytest.mark.slow
def test_a_client_of_a_service_does_not_blame_the_secret_if_the_server_declines_encryption(monkeypatch):
    with bloompy_paxos.LocalCluster(1, secret=SECRET) as cluster:
        decline_encryption("server", monkeypatch)
        with bloompy_paxos.Client(cluster.addresses, SECRET, timeout_s=PATIENCE_S) as store, pytest.raises(EncryptionDeclined):
            store.get("key")


@pytest.mark.parametrize(("caller_has_psk", "listener_has_psk"), [(True, False), (False, True), (False, False)])
def test_the_secret_of_the_account_tags_the_frames_if_a_python_cannot_encrypt(caller_has_psk, listener_has_psk, monkeypatch):
    monkeypatch.setattr(own_account, "KNOWS_OWNERS", False)
    monkeypatch.setattr(ssl, "HAS_PSK", caller_has_psk)
    caller = ClientHandshake(None, "a:1")
    monkeypatch.setattr(ssl, "HAS_PSK", listener_has_psk)
    listener = ServerHandshake(None, "b:2")
    proof, sending = caller.answer(listener.welcome(caller.hello)[0])
    receiving = listener.accept(proof)
    assert receiving.open(sending.close(MARK)) == MARK
    with pytest.raises(AuthenticationError, match="does not carry the tag"):
        receiving.open(MARK)


@pytest.mark.parametrize("protocol", [chunks, executor_calls])
def test_a_blocking_socket_never_takes_unencrypted_bytes_for_decrypted_ones(protocol, tmp_path):
    def append(direction, number, data):
        return data + with_length_prefix(ACCEPTED) if (direction, number) == ("back", 0) else data

    with protocol(SECRET, tmp_path) as (address, get), Relay(address, alter=append) as relay, pytest.raises(AuthenticationError, match="TLS"):
        get(relay.address, SECRET)


def test_a_python_without_pre_shared_keys_starts_only_with_certificates(monkeypatch, server_tls):
    monkeypatch.setattr(ssl, "HAS_PSK", False)
    for listen in (LOCAL, None):
        with pytest.raises(AuthenticationError, match="(?s)lacks pre-shared keys.*--tls"), Node(Protocol(), listen, secret=SECRET):
            pass
    monkeypatch.setattr(own_account, "KNOWS_OWNERS", False)
    for options in ({"secret": SECRET, "tls": server_tls}, {}):
        with Node(KeyValue(), LOCAL, store=MemoryStore(), **options) as server, Node(Protocol(), **options) as client:
            client.call_sync("put", (server.address, client.address, 1, "k", "v"), reply="stored", timeout_s=PATIENCE_S)
