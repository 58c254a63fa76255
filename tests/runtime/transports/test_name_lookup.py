"""Connections outlast the name server, and a name with an IPv6 and an IPv4 address works if either does."""

from __future__ import annotations

import asyncio
import socket
import threading
from contextlib import ExitStack, closing

import pytest

from bloompy import Node
from bloompy.base.limits import Limits
from bloompy.runtime.machine import REAL_MACHINE, name_lookup
from bloompy.runtime.transports.addresses import join_address, own_address, split_address
from bloompy.runtime.transports.connections import dialing, link_watch
from bloompy_fs.dataport.connection import DataConnection
from bloompy_fs.servers import DataNodeServer
from bloompy_mr.data.shuffle_transfer import ShuffleServer
from tests.proxy import Proxy
from tests.runtime.transports.fake_names import accepts, has_ipv6
from tests.runtime.transports.test_link_watch import call_until_answered, findings  # noqa: F401 - `findings` is a fixture.
from tests.runtime.transports.test_return_paths import Echo, Messages, until

pytestmark = pytest.mark.anyio

LOCAL = "127.0.0.1:0"
IPV6 = "::1" if has_ipv6() else "127.0.0.2"
"""The other address of a name. On a machine without IPv6, a second IPv4 address takes its place."""
FOREVER_S = 3_600
"""A timeout that no test outlasts, so that whatever waits for it fails the test."""


def named(address, name="server"):
    return f"{name}:{split_address(address)[1]}"


# -- the name server fails


@pytest.mark.parametrize("outage", ["error", "silence"])
async def test_a_probe_finds_its_peer_without_the_name_server(names, outage, findings, monkeypatch):  # noqa: F811
    monkeypatch.setattr(link_watch, "LOOKUP_S", 0.05)
    names.addresses["server"] = ["127.0.0.1"]
    async with Node(Echo(), LOCAL) as server, Node(Messages(), LOCAL) as sender:
        await call_until_answered(sender, named(server.address), 1)
        connection = sender.transport.outgoing[named(server.address)]
        names.outage = outage
        for _ in range(link_watch.UNREACHABLE_PROBES):
            await link_watch._probe(sender.transport, connection)
        assert set(findings) == {"WORKS"}
        await call_until_answered(sender, named(server.address), 2)
        assert sender.transport.outgoing[named(server.address)] is connection


async def test_a_probe_follows_a_name_to_its_new_address(names, findings, monkeypatch):  # noqa: F811
    monkeypatch.setattr(link_watch, "STALL_S", 0.2)
    monkeypatch.setattr(link_watch, "LOOKUP_S", FOREVER_S)
    names.addresses["server"] = ["127.0.0.1"]
    async with Node(Echo(), LOCAL) as server, Node(Messages()) as client:
        with Proxy(server.address) as proxy:
            await call_until_answered(client, named(proxy.address), 1)
            client.transport.outgoing[named(proxy.address)].ip_address = "the former address"
            proxy.go_silent()
            await call_until_answered(client, named(proxy.address), 2)
    assert "DEAD" in findings


async def test_hanging_lookups_hold_up_nothing_else(names):
    names.outage = "silence"
    async with Node(Echo(), LOCAL) as server, Node(Messages(), LOCAL, limits=Limits(handshake_s=0.05)) as sender:
        peers = [f"peer{number}:4001" for number in range(40)]  # The executor of asyncio has at most 32 threads.
        for peer in peers:
            sender.transport.connect(peer)
        await until(lambda: all("name server" in sender.transport.trouble(peer) for peer in peers))
        async with asyncio.timeout(60):
            assert await asyncio.to_thread(accepts, *split_address(server.address))


async def test_a_slow_lookup_does_not_count_against_the_handshake(names, monkeypatch):
    """With the first of two name servers down, every lookup takes as long as a handshake may."""
    may_answer = threading.Event()
    monkeypatch.setattr("bloompy.runtime.transports.connections.dialing.addresses_to_try", lambda *_: may_answer.wait(60) and ["127.0.0.1"])
    async with Node(Echo(), LOCAL) as server, Node(Messages(), LOCAL, limits=Limits(handshake_s=0.05)) as sender:
        sender.transport.connect(named(server.address))
        connection = sender.transport.outgoing[named(server.address)]
        await until(lambda: "name server" in connection.trouble)
        sender.transport.limits = Limits()
        may_answer.set()
        await until(lambda: connection.is_open)
        assert connection._failures == 0


# -- one family is blocked


@pytest.fixture
def block(names, monkeypatch):
    """Give the name "server" both loopback addresses, and return a function that makes one of them drop the packets for a port."""
    names.addresses["server"] = [IPV6, "127.0.0.1"]
    monkeypatch.setattr(name_lookup, "is_loopback_address", lambda ip_address: False)
    monkeypatch.setattr(name_lookup, "HEAD_START_S", 0.01)
    monkeypatch.setattr(name_lookup, "RACE_S", 60)
    monkeypatch.setattr(name_lookup, "_silent_until", {})

    def drop_packets(ip_address, port):
        # The kernel ignores further attempts once the queue of a port is full.
        family = name_lookup.family_of(ip_address)
        blocker = stack.enter_context(socket.create_server((ip_address, port), family=family, backlog=0))
        for _ in range(3):
            filler = stack.enter_context(socket.socket(family))
            filler.setblocking(False)
            filler.connect_ex((ip_address, port))
        return blocker

    with ExitStack() as stack:
        yield drop_packets


BLOCKED_AND_WORKING = pytest.mark.parametrize(("blocked", "working"), [(IPV6, "127.0.0.1"), ("127.0.0.1", IPV6)])


@BLOCKED_AND_WORKING
async def test_a_node_reaches_its_peer_over_the_family_that_works(block, blocked, working):
    async with Node(Echo(), join_address(working, 0)) as server, Node(Messages(), limits=Limits(handshake_s=FOREVER_S)) as client:
        block(blocked, split_address(server.address)[1])
        assert (await call_until_answered(client, named(server.address), 1)).no == 1


@BLOCKED_AND_WORKING
def test_data_takes_the_family_that_works(block, blocked, working):
    with REAL_MACHINE.listen(working, 0, 10) as server:
        port = server.getsockname()[1]
        block(blocked, port)
        assert name_lookup.addresses_to_try("server", port) == [working]
        with REAL_MACHINE.connect("server", port, FOREVER_S) as connection:
            assert connection.getpeername()[0] == working
        with closing(DataConnection(FOREVER_S)) as data_connection:
            data_connection.open(f"server:{port}")
            assert data_connection.connection.getpeername()[0] == working
        announced_host, _ = split_address(own_address([f"server:{port}"]))
        assert name_lookup.family_of(announced_host) == name_lookup.family_of(working)


def dial_socket(port):
    REAL_MACHINE.connect("server", port, FOREVER_S).close()


def dial_data_port(port):
    with closing(DataConnection(FOREVER_S)) as connection:
        connection.open(f"server:{port}")


def dial_node(port):
    async def dial():
        await dialing.connect_to_first(asyncio.Protocol, await dialing.look_up("server", port), port)

    asyncio.run(dial())


@pytest.fixture
def refusing_port():
    """Return a function that reserves a port at an IP address without listening there."""
    with ExitStack() as stack:

        def reserve(ip_address):
            unused = stack.enter_context(socket.socket(name_lookup.family_of(ip_address)))
            unused.bind((ip_address, 0))
            return unused.getsockname()[1]

        yield reserve


@BLOCKED_AND_WORKING
@pytest.mark.parametrize("dial", [dial_socket, dial_data_port, dial_node])
def test_a_refusal_ends_the_dialing(block, refusing_port, blocked, working, dial, monkeypatch):
    port = refusing_port(working)
    block(blocked, port)
    monkeypatch.setattr(name_lookup, "SILENT_S", FOREVER_S)
    for race_s in (0.02, FOREVER_S):  # Only the first attempt waits for the silent address at all.
        monkeypatch.setattr(name_lookup, "RACE_S", race_s)
        with pytest.raises(ConnectionRefusedError):
            dial(port)


def test_only_the_first_connection_gives_a_silent_address_its_head_start(block, monkeypatch):
    monkeypatch.setattr(name_lookup, "SILENT_S", FOREVER_S)
    with REAL_MACHINE.listen("127.0.0.1", 0, 10) as server:
        port = server.getsockname()[1]
        block(IPV6, port)
        for head_start_s in (0.01, FOREVER_S):
            monkeypatch.setattr(name_lookup, "HEAD_START_S", head_start_s)
            assert name_lookup.addresses_to_try("server", port) == ["127.0.0.1"]


@BLOCKED_AND_WORKING
def test_a_silent_address_gets_another_chance(block, refusing_port, blocked, working, monkeypatch):
    port = refusing_port(working)
    blocker = block(blocked, port)
    monkeypatch.setattr(name_lookup, "SILENT_S", 0)
    monkeypatch.setattr(name_lookup, "RACE_S", 0.02)
    assert name_lookup.addresses_to_try("server", port) == [working]
    blocker.listen(100)
    monkeypatch.setattr(name_lookup, "RACE_S", 60)
    assert name_lookup.addresses_to_try("server", port) == [blocked]


def test_a_worker_that_starts_before_its_master_announces_the_family_that_refuses(block, refusing_port, monkeypatch):
    monkeypatch.setattr(name_lookup, "RACE_S", 0.1)
    port = refusing_port("127.0.0.1")
    block(IPV6, port)
    assert own_address([f"server:{port}"]) == "127.0.0.1:0"


async def test_a_server_listens_on_both_addresses_of_its_name(names, tmp_path):
    names.addresses["server"] = [IPV6, "127.0.0.1"]
    async with DataNodeServer("127.0.0.1:1", tmp_path, "server:0", "the secret of our side") as server:
        for address in (server.address, server.data):
            assert accepts(IPV6, split_address(address)[1])
            assert accepts("127.0.0.1", split_address(address)[1])


def test_map_output_is_served_under_a_name_without_ipv4(names, tmp_path):
    names.addresses["server"] = [IPV6]
    with closing(ShuffleServer(tmp_path, b"the secret of our side", "server")) as server:
        assert accepts(IPV6, server.port)
