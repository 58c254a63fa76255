"""What nodes may rely on with every transport, and then what only some have."""

from __future__ import annotations

import asyncio
import socket
import ssl
import subprocess
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from itertools import count
from pathlib import Path
from typing import Any

import anyio
import msgspec
import pytest

from bloompy import Node
from bloompy.base.limits import Limits
from bloompy.errors import AuthenticationError, CallTimeout, TransportError, UsageError, WireError
from bloompy.runtime.transports import own_account
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.transports.connections.authentication_handshake import ACCEPTED, ClientHandshake, FrameAuthenticator
from bloompy.runtime.transports.connections.connection_admission import AdmissionControl
from bloompy.runtime.transports.connections.stream_framing import with_length_prefix
from bloompy.runtime.transports.descriptor_budget import MAX_UNAUTHENTICATED, DescriptorBudget
from bloompy.runtime.transports.memory import MemoryNetwork
from bloompy.runtime.transports.tls import TLS
from bloompy.runtime.transports.udp import DATAGRAM_BYTES, UdpTransport
from bloompy.runtime.transports.user_secret import user_secret
from tests.runtime.programs import KeyValue, Protocol, put, start_and_stop
from tests.runtime.waiting import PATIENCE_S, until

pytestmark = pytest.mark.anyio

LOCAL = "127.0.0.1:0"
HALF = "\ud800"
"""Half a surrogate pair, as file names that are no UTF-8 have in Python: no encoding takes it."""

# --- all --------------------------------------------------------------------------------------------------------


def joining(kind: str) -> Callable[..., dict[str, Any]]:
    """What gives each node on a network of a kind its arguments."""
    network, names = MemoryNetwork(), count()

    def arguments(address: str | None = None, secret: Any = None) -> dict[str, Any]:
        if kind == "memory":
            return {"transport": network.join(address or f"node {next(names)}")}
        if kind == "udp":
            return {"transport": UdpTransport(address or LOCAL, secret=secret)}
        return {"listen": address or LOCAL, "secret": secret}

    return arguments


@pytest.fixture(params=["tcp", "udp", "memory"])
def join(request: pytest.FixtureRequest) -> Any:
    return joining(request.param)


sockets = pytest.mark.parametrize("join", [joining("tcp"), joining("udp")], ids=["tcp", "udp"])


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "secret"), [("udp", None), ("memory", None), ("tcp", None), ("tcp", "a secret of the tests"), ("tcp", b"a secret of the tests")])
async def test_a_request_arrives_and_its_reply(kind: str, secret: Any) -> None:
    join = joining(kind)
    async with Node(KeyValue(), **join(secret=secret)) as server, Node(Protocol(), **join(secret=secret)) as client:
        value = (1, frozenset({2}))
        assert await put(client, server, value=value) == (client.address, server.address, 1, value)
        assert (server.program.me, server.counters.refused) == (server.address, {})


async def test_an_address_is_taken_once_and_free_again_after_the_node(join: Any) -> None:
    async with Node(KeyValue(), **join()) as first:
        with pytest.raises(TransportError, match=f"cannot listen on {first.address}|'{first.address}' is already used"):
            await start_and_stop(KeyValue(), **join(first.address))
        async with Node(Protocol(), **join()) as client:
            await put(client, first)
    async with Node(KeyValue(), **join(first.address)) as again:
        assert again.address == first.address


@pytest.mark.slow
@pytest.mark.parametrize("address", ["nowhere", "h:" + "9" * 5000, "..:80", "a\0b:80", "x" * 70 + ":80"])
async def test_a_reply_to_an_impossible_address_is_dropped_and_harms_nobody(join: Any, address: str) -> None:
    async with Node(KeyValue(), **join()) as server, Node(Protocol(), **join()) as client:
        client.send("put", (server.address, address, 1, "k", "v"))
        await put(client, server, 2)
        assert server.dropped + client.counters.dead_letters == 1  # a datagram has no room for a long one


@sockets
async def test_a_row_that_does_not_fit_is_set_aside_by_its_sender(join: Any) -> None:
    limits = Limits(frame_bytes=1000)
    async with Node(KeyValue(), **join()) as server, Node(Protocol(), **join(), limits=limits) as client:
        with pytest.raises(WireError, match="a frame holds"):
            await put(client, server, value="x" * DATAGRAM_BYTES)
        await until(lambda: len(client.program.dead_letter) == 1)
        (letter,) = client.program.dead_letter
        assert letter.channel == "put"
        assert "a row of 'put' takes" in letter.error
        with pytest.raises(WireError, match="surrogates"):
            await put(client, server, value=HALF)
        await put(client, server, 2)


@pytest.mark.slow
@pytest.mark.parametrize(("ours", "theirs"), [("a secret of the tests", "another secret, as long"), ("a secret of the tests", None), (None, "another secret, as long")])
async def test_nodes_of_different_secrets_do_not_talk(ours: str | None, theirs: str | None) -> None:
    join = joining("tcp")
    async with Node(KeyValue(), **join(secret=ours)) as server, Node(Protocol(), **join(secret=theirs)) as client:
        with pytest.raises(CallTimeout):
            await put(client, server, timeout_s=0.2)
        await until(lambda: server.counters.refused or client.counters.refused)
        assert (server.counters.refused | client.counters.refused).keys() == {"unauthenticated"}
        assert len(server.program.data) == 0
        async with Node(Protocol(), **join(secret=ours)) as friend:
            await put(friend, server)


async def test_an_address_that_others_reach_needs_a_secret_and_a_name() -> None:
    join = joining("tcp")
    for listen in ("0.0.0.0:0", "[::]:0", "192.0.2.1:4000"):
        with pytest.raises(AuthenticationError, match="can be reached from other machines") as caught:
            await start_and_stop(KeyValue(), **join(listen))
        assert "secret" in str(caught.value.hint)
    with pytest.raises(TransportError, match="peers do not know where to send") as unnamed:
        await start_and_stop(KeyValue(), **join("0.0.0.0:0", "a secret of the tests"))
    assert "me=" in str(unnamed.value.hint)


@pytest.mark.parametrize("address", ["4000", "host", "host:", "host:99999", ":80", "host:-1", HALF + ":80", "x" * 5000])
def test_what_is_no_address_is_named(address: str) -> None:
    with pytest.raises(TransportError, match="is not an address") as caught:
        split_address(address)
    assert len(str(caught.value)) < 1000


def test_a_secret_is_not_empty_and_shows_nowhere() -> None:
    for secret in ("", 5):
        with pytest.raises(UsageError, match="a secret must be a str or bytes, and not empty"):
            Node(KeyValue(), listen=LOCAL, secret=secret)  # type: ignore[arg-type]
    node = Node(KeyValue(), listen=LOCAL, secret="hunter2 hunter2 hunter2")
    assert "hunter2" not in f"{node!r} {node._transport!r}"


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["tcp", "memory"])  # a datagram cannot wait
async def test_a_full_mailbox_makes_peers_wait_and_loses_nothing(kind: str) -> None:
    join, limits = joining(kind), Limits(mailbox_rows=10, tick_rows=5)
    async with Node(KeyValue(), **join(), limits=limits) as server, Node(Protocol(), **join()) as client:
        pauses: list[bool] = []
        pause = server._transport.pause
        server._transport.pause = lambda: (pauses.append(True), pause())  # type: ignore[method-assign, assignment, func-returns-value]
        replies = await asyncio.gather(*(put(client, server, number, f"k{number}", number) for number in range(200)))
        assert [reply.value for reply in replies] == list(range(200))
        assert pauses
        assert server.counters.refused == {}


# --- in memory --------------------------------------------------------------------------------------------------


async def test_a_run_in_memory_is_the_same_every_time() -> None:
    async def run() -> list[tuple[int, object]]:
        network, order = MemoryNetwork(), []
        async with Node(KeyValue(), transport=network.join("server")) as server:
            server.program.put.on_insert(lambda row: order.append((server.program.step, row)))
            async with Node(Protocol(), transport=network.join("a")) as a, Node(Protocol(), transport=network.join("b")) as b:
                await asyncio.gather(*(put(one, server, number, f"{one.address}{number}") for number in range(5) for one in (a, b)))
        return order

    assert await run() == await run()


def test_a_transport_has_its_own_settings() -> None:
    with pytest.raises(UsageError, match="a transport has its own listen"):
        Node(Protocol(), listen=LOCAL, transport=MemoryNetwork().join("a"))


# --- UDP --------------------------------------------------------------------------------------------------------


async def test_datagrams_have_bounds_and_are_for_one_node() -> None:
    join, taken = joining("udp"), list[bytes]()
    async with Node(KeyValue(), **join()) as server, Node(KeyValue(), **join()) as client:
        take = server._transport.take  # type: ignore[attr-defined]
        server._transport.take = lambda datagram, peer: (taken.append(datagram), take(datagram, peer))  # type: ignore[attr-defined]
        client.send("put", *((server.address, client.address, number, f"k{number}", "x" * 50) for number in range(60)))
        await until(lambda: len(server.program.data) == 60)
        assert 1 < len(taken) < 60
        assert max(map(len, taken)) <= DATAGRAM_BYTES
        client._transport.take(taken[0], "replayed")  # type: ignore[attr-defined]
        assert client.counters.refused == {"malformed": 1}


@pytest.mark.parametrize(("data", "reason"), [(b"", "unauthenticated"), (bytes(16) + b"\x05", "unauthenticated"), (b"\x05", "malformed")])
async def test_any_datagram_is_survived(data: bytes, reason: str) -> None:
    join = joining("udp")
    async with Node(KeyValue(), **join()) as server, Node(Protocol(), **join()) as client:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
            tag = server._transport._tag(data) if reason == "malformed" else b""  # type: ignore[attr-defined]
            stranger.sendto(tag + data, split_address(server.address))
        await until(lambda: server.counters.refused)
        assert server.counters.refused == {reason: 1}
        await put(client, server)


# --- TCP: what comes in -----------------------------------------------------------------------------------------


class Raw:
    """A peer that may send anything."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer

    async def frame(self) -> bytes:
        return await self.reader.readexactly(int.from_bytes(await self.reader.readexactly(4), "big"))

    def send(self, frame: bytes) -> None:
        self.writer.write(with_length_prefix(frame))

    async def prove(self, secret: bytes | None = None) -> FrameAuthenticator:
        """Shake hands without TLS. A node accepts that only if it was given no secret."""
        caller = ClientHandshake(secret, "127.0.0.1:9", is_simulated=True)
        self.send(caller.hello)
        proof, seal = caller.answer(await self.frame())
        self.send(proof)
        assert await self.frame() == ACCEPTED
        return seal

    async def ended(self) -> None:
        """Wait until the node has ended the connection."""
        with anyio.fail_after(PATIENCE_S), suppress(ConnectionError):
            while await self.reader.read(1000):
                pass


@asynccontextmanager
async def raw(node: Node[Any]) -> AsyncIterator[Raw]:
    peer = Raw(*await asyncio.open_connection(*split_address(node.address)))
    try:
        yield peer
    finally:
        peer.writer.close()


async def works(server: Node[Any], **options: Any) -> None:
    """The server serves an honest client."""
    async with Node(Protocol(), listen=LOCAL, **options) as client:
        await put(client, server)


def frame_of(pairs: Any) -> bytes:
    return msgspec.msgpack.encode(pairs)


HELLO = frame_of(["bloompy", 1, "abcd", b"x" * 32])
STRANGE = [
    b"GET / HTTP/1.1\r\n\r\n",
    b"\0\0\0\x05hello",
    b"\xff" * 100,
    with_length_prefix(b""),
    with_length_prefix(HELLO.replace(b"abcd", b"ab\xff\xff")),
]


@pytest.mark.slow
@pytest.mark.parametrize("data", [*STRANGE, with_length_prefix(frame_of(["bloompy", 2, "", b"x" * 32]))])
async def test_strangers_are_refused(data: bytes) -> None:
    async with Node(KeyValue(), listen=LOCAL) as server:
        async with raw(server) as peer:
            peer.writer.write(data)
            await peer.ended()
        assert server.counters.refused == {"malformed": 1}
        await works(server)


@pytest.mark.parametrize(("reason", "pairs"), [("malformed", 5), ("unfit", [["put", [["a", "b", "1", "k", "v"]]]])])  # others: test_frames
async def test_bad_frames_are_refused_and_the_connection_lives(reason: str, pairs: Any) -> None:
    async with Node(KeyValue(), listen=LOCAL) as server, raw(server) as peer:
        await peer.prove()
        peer.send(frame_of(pairs))
        peer.send(frame_of([["put", [[server.address, server.address, 1, "good", "row"]]]]))
        await until(lambda: "good" in server.program.data)
        assert server.counters.refused == {reason: 1}
        assert len(server.program.data) == 1


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["oversized", "no proof", "no tag", "silent"])
async def test_a_peer_that_breaks_the_protocol_loses_its_connection_only(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The node uses the secret of its account, with which a peer may tag its frames instead of encrypting them."""
    monkeypatch.setattr(own_account, "KNOWS_OWNERS", False)
    limits = Limits(frame_bytes=1000, handshake_s=0.1 if fault == "silent" else 10.0)
    async with Node(KeyValue(), listen=LOCAL, limits=limits) as server:
        async with raw(server) as peer:
            if fault == "oversized":
                await peer.prove(user_secret())
                peer.writer.write((2000).to_bytes(4, "big"))
            elif fault == "no tag":
                frame, seal = frame_of([["put", [[server.address, server.address, 1, "k", "v"]]]]), await peer.prove(user_secret())
                peer.send(seal.close(frame))
                await until(lambda: "k" in server.program.data)
                peer.send(frame)
            elif fault == "no proof":
                peer.send(ClientHandshake(None, "").hello)
                await peer.frame()
                peer.send(b"")
            await peer.ended()
        assert server.counters.refused == {{"oversized": "oversized", "silent": "slow"}.get(fault, "unauthenticated"): 1}
        if fault != "silent":
            await works(server)


async def test_strangers_that_only_connect_do_not_keep_peers_out() -> None:
    limits = Limits(connections=3)
    async with Node(KeyValue(), listen=LOCAL, limits=limits) as server, raw(server) as peer, raw(server) as first, raw(server):
        seal = await peer.prove()
        await until(lambda: len(server._transport.incoming) == 3)  # type: ignore[attr-defined]
        await works(server)  # the first of the strangers has to go for it
        await first.ended()
        assert server.counters.refused == {"overloaded": 1}
        peer.send(seal.close(frame_of([["put", [[server.address, "", 2, "k2", 2]]]])))
        await until(lambda: server.program.data.get("k2"))


class Guest:
    """A connection at a door, and whether it was sent away."""

    def __init__(self, door: AdmissionControl, known: bool = False) -> None:
        self.here = True
        self.guest = door.enter(lambda: setattr(self, "here", False))
        if known:
            self.guest.proved()


def test_who_has_to_go_when_too_many_come(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy.runtime.transports.descriptor_budget.open_files_limit", lambda: 65_536)
    monkeypatch.setattr(
        "bloompy.runtime.transports.connections.connection_admission.BUDGET", DescriptorBudget()
    )  # these guests never leave
    door = AdmissionControl(3)
    guests = [Guest(door, known=True), Guest(door), Guest(door), Guest(door)]
    assert [one.here for one in guests] == [True, False, True, True], "the oldest stranger"
    door = AdmissionControl(2)
    known = [Guest(door, known=True), Guest(door, known=True)]
    assert not Guest(door).here, "all others are known"
    known[0].guest.left()
    assert Guest(door).here
    door = AdmissionControl(10_000)
    strangers = [Guest(door) for _ in range(MAX_UNAUTHENTICATED + 50)]
    assert [one.here for one in strangers] == [False] * 50 + [True] * MAX_UNAUTHENTICATED, "a process may not open any number of files"


async def test_a_fast_peer_waits_and_loses_nothing() -> None:
    async with Node(KeyValue(), listen=LOCAL, limits=Limits(frames_per_s=100)) as server, raw(server) as peer:
        await peer.prove()
        for number in range(250):  # After a slow handshake, the peer has earned a second burst of 100.
            peer.send(frame_of([["put", [[server.address, server.address, number, f"k{number}", number]]]]))
        await until(lambda: len(server.program.data) == 250)
        assert server._transport.slowed > 0  # type: ignore[attr-defined]
        assert server.counters.refused == {}


# --- TCP: peers that go and return ------------------------------------------------------------------------------


async def test_a_peer_that_comes_up_later_or_returns_is_found() -> None:
    async with Node(KeyValue(), listen=LOCAL) as first:
        address = first.address
    async with Node(Protocol(), listen=LOCAL) as client:
        call = asyncio.create_task(client.call("put", (address, client.address, 0, "k", "v"), reply="stored", timeout_s=20))
        await until(lambda: client._transport.trouble(address))  # type: ignore[attr-defined]
        for number in range(1, 4):
            async with Node(KeyValue(), listen=address) as server:
                await put(client, server, number)
        assert (await call).value == "v"
        assert client.dropped == 0


async def test_a_peer_that_cannot_be_reached_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*args: object, **options: object) -> None:
        raise UnicodeError("label too long")

    with socket.socket() as silent:  # nobody listens at its port, and nobody else gets it
        silent.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        async with Node(Protocol(), listen=LOCAL, limits=Limits(reach_s=0.05, outgoing_bytes=1000)) as client:
            for _ in range(3):  # the third finds no room in the queue
                client._transport.send(address, b"x" * 400)
            assert client.dropped == 1
            await until(lambda: client.dropped == 3)
            monkeypatch.setattr(socket, "getaddrinfo", refuse)  # as nobody has foreseen
            client._transport.send("example.invalid:1", b"frame")
            await until(lambda: client.dropped == 4)
            assert not client._transport.outgoing  # type: ignore[attr-defined]


@pytest.mark.slow
async def test_what_was_sent_before_the_end_arrives(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy.runtime.transports.tcp._FLUSH_S", 60)
    async with Node(KeyValue(), listen=LOCAL) as server:
        async with Node(Protocol(), listen=LOCAL) as client:
            client.send("put", *((server.address, client.address, number, f"k{number}", "v" * 1000) for number in range(2000)))
        await until(lambda: len(server.program.data) == 2000)


# --- TLS --------------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path]:
    """A certificate made for these tests, and its key."""
    made = tmp_path_factory.mktemp("tls")
    command = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=127.0.0.1 -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem"
    try:
        subprocess.run(["openssl", *command.split()], check=True, capture_output=True, cwd=made)
    except FileNotFoundError:
        pytest.skip("needs the openssl command to make a certificate")
    return made / "cert.pem", made / "key.pem"


@pytest.mark.slow
@pytest.mark.parametrize("of_clients", [False, True])
async def test_tls_needs_a_secret_or_certificates_of_clients(certificate: tuple[Path, Path], of_clients: bool) -> None:
    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.create_default_context(cafile=str(certificate[0]))
    server.load_cert_chain(*certificate)
    if of_clients:
        server.verify_mode = ssl.CERT_REQUIRED
        server.load_verify_locations(certificate[0])
        client.load_cert_chain(*certificate)
    tls, secret = TLS(server, client), None if of_clients else "a secret of the tests"
    assert tls.authenticates == of_clients
    async with Node(KeyValue(), listen=LOCAL, tls=tls, secret=secret) as node:
        await works(node, tls=tls, secret=secret)
        async with raw(node) as peer:
            peer.send(ClientHandshake(b"a secret of the tests", "").hello)
            await peer.ended()
    if not of_clients:
        with pytest.raises(AuthenticationError, match="can be reached from other machines"):
            await start_and_stop(KeyValue(me="127.0.0.1:1"), listen="0.0.0.0:0", tls=tls)
