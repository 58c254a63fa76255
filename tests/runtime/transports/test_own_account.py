"""Without a secret, a port and its clients talk only to their own account, with the help of the kernel or of a private file."""

from __future__ import annotations

import errno
import os
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import pytest

import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy import Node
from bloompy.errors import AuthenticationError, TransportError
from bloompy.runtime.transports import UdpTransport, own_account
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.transports.connections import authentication_handshake
from bloompy.runtime.transports.own_account import OtherAccount, UnknownAccount, can_check_accounts, check_own_account, owner_of_peer
from bloompy.runtime.transports.user_secret import user_secret, user_secret_path
from bloompy_fs.dataport.authentication import AuthenticatedStream
from bloompy_fs.dataport.packets import VERSION
from tests.relay import NOBODY, Relay, needs_other_account
from tests.runtime.programs import KeyValue, Protocol, put
from tests.runtime.waiting import PATIENCE_S, until

LOCAL = "127.0.0.1:0"
NEVER_S = 3600
"""The timeout of a call that must fail without waiting for it."""
on_linux = pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")


@pytest.fixture
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "settings"))


@pytest.fixture
def no_lookup(home, monkeypatch):
    """The kernel of macOS or Windows."""
    monkeypatch.setattr(own_account, "KNOWS_OWNERS", False)


# --- the kernel's lookup ----------------------------------------------------------------------------------------


@contextmanager
def connected(listen="127.0.0.1", dial="127.0.0.1"):
    try:
        listener = socket.create_server(
            (listen, 0), family=socket.AF_INET6 if ":" in listen else socket.AF_INET, dualstack_ipv6="ffff" in listen
        )
    except (OSError, ValueError) as error:
        pytest.skip(f"needs IPv6: {error}")
    with listener, socket.create_connection((dial, listener.getsockname()[1])) as client, listener.accept()[0] as server:
        yield client, server


@on_linux
@pytest.mark.parametrize(
    ("listen", "dial"),
    [
        ("127.0.0.1", "127.0.0.1"),
        ("127.0.0.2", "127.0.0.2"),
        ("::1", "::1"),
        ("::ffff:127.0.0.1", "127.0.0.1"),
        ("127.0.0.1", "::ffff:127.0.0.1"),
    ],
)
def test_each_end_finds_the_owner_of_the_other(listen, dial):
    with connected(listen, dial) as (client, server):
        assert owner_of_peer(client) == owner_of_peer(server) == os.geteuid()
        if os.geteuid() == 0:
            os.fchown(client.fileno(), NOBODY, NOBODY)
            assert (owner_of_peer(client), owner_of_peer(server)) == (0, NOBODY)


@on_linux
@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
@pytest.mark.parametrize("bound", ["client", "server", "client server"])
def test_an_end_that_is_bound_to_the_loopback_device_has_an_owner(host, bound):
    with connected(host, host) as (probe, _), socket.socket(probe.family) as client, socket.socket(probe.family) as listener:
        for name in bound.split():
            {"client": client, "server": listener}[name].setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
        listener.bind((host, 0))
        listener.listen()
        client.connect(listener.getsockname())
        with listener.accept()[0] as server:
            assert owner_of_peer(client) == owner_of_peer(server) == os.geteuid()


@on_linux
@pytest.mark.parametrize("has_unread_bytes", [False, True], ids=["closed", "reset"])
@pytest.mark.parametrize("leaving", [0, 1], ids=["client", "server"])
def test_a_closed_socket_is_not_taken_for_roots(leaving, has_unread_bytes):
    with connected() as ends:
        if has_unread_bytes:
            ends[1 - leaving].sendall(b"x")
        ends[leaving].close()
        with pytest.raises(UnknownAccount, match="has hung up"):
            check_own_account(ends[1 - leaving], "the peer")


@on_linux
@pytest.mark.parametrize(("number", "can_check"), [(errno.EPROTONOSUPPORT, False), (errno.EPERM, False), (errno.EMFILE, True)])
def test_a_sandbox_switches_to_the_file_but_a_shortage_lets_nobody_in(number, can_check, monkeypatch, request):
    def fail(*question):
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(own_account, "_ask_kernel", fail)
    own_account._kernel_answers.cache_clear()
    request.addfinalizer(own_account._kernel_answers.cache_clear)
    assert can_check_accounts() == can_check
    if can_check:
        with connected() as (client, _), pytest.raises(UnknownAccount, match="can't be looked up"):
            check_own_account(client, "the peer")


# --- the ports --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("own_id", "id_map", "is_shared"), [(NOBODY, b"0 0 4294967295", False), (NOBODY, b"", True), (1000, b"", False)])
def test_a_user_namespace_may_give_strangers_our_id(own_id, id_map, is_shared, monkeypatch):
    monkeypatch.setattr(own_account, "user_id", lambda: own_id)
    monkeypatch.setattr(own_account.Path, "read_bytes", lambda path: id_map)
    assert own_account._shares_id_with_strangers() == is_shared


def call_node(address):
    with Node(Protocol()) as client:
        client.call_sync("put", (address, client.address, 1, "k", "v"), reply="stored", timeout_s=NEVER_S)


def call_store(address):
    with bloompy_paxos.Client([address], timeout_s=NEVER_S) as store:
        store.put("k", "v")


def call_namenode(address):
    with bloompy_fs.Client(address, timeout_s=NEVER_S) as files:
        files.mkdir("/a")


def call_jobtracker(address):
    with bloompy_mr.Client(address, timeout_s=NEVER_S) as client:
        client.jobs()


def call_data_port(address):
    with closing(AuthenticatedStream(PATIENCE_S)) as stream:
        stream.connect(address, None)


@contextmanager
def data_port():
    with bloompy_fs.LocalCluster(1, secret="") as cluster, cluster.client(replication=1) as files:
        files.put(b"data", "/a")
        assert files.read("/a") == b"data"
        yield files.chunks("/a")[0].holders[0].address


def asks_as_hadoop(address):
    """Begin a request as an HDFS client does, and return whether the data port answers instead of hanging up."""
    with socket.create_connection(split_address(address), PATIENCE_S) as client, suppress(ConnectionError):
        client.sendall(VERSION)
        return client.recv(1) != b""
    return False


@needs_other_account
@pytest.mark.parametrize(("foreign_to", "message"), [("client", "the server belongs"), ("server", "it refuses: the caller belongs")])
@pytest.mark.parametrize(
    "call", [call_node, *(pytest.param(call, marks=pytest.mark.slow) for call in (call_store, call_namenode, call_jobtracker))]
)
def test_a_call_between_accounts_fails_at_once(call, foreign_to, message):
    with Node(KeyValue(), LOCAL) as server, Relay(server.address, foreign_to) as relay:
        with pytest.raises(AuthenticationError, match=f"{message} to another account") as caught:
            call(relay.address)
        assert "--secret-file" in caught.value.hint
        assert server.counters.frames_received == 0


@needs_other_account
@pytest.mark.parametrize("foreign_to", ["client", "server"])
def test_accounts_that_share_a_secret_share_a_server(foreign_to):
    with Node(KeyValue(), LOCAL, secret="a secret of the tests") as server, Relay(server.address, foreign_to) as relay, Node(Protocol(), secret="a secret of the tests") as client:
        client.call_sync("put", (relay.address, client.address, 1, "k", "v"), reply="stored", timeout_s=PATIENCE_S)


@needs_other_account
@pytest.mark.slow
def test_the_data_port_and_its_clients_refuse_another_account(caplog):
    with data_port() as address:
        for foreign_to, message in [("client", "the DataNode at .* belongs"), ("server", "it refuses: the client belongs")]:
            with Relay(address, foreign_to) as relay, pytest.raises(OtherAccount, match=message):
                call_data_port(relay.address)
        with Relay(address, "server") as relay:
            assert not asks_as_hadoop(relay.address)
    assert caplog.text.count("the client belongs to another account") == 2


# --- without the lookup -----------------------------------------------------------------------------------------


@pytest.mark.usefixtures("no_lookup")
def test_the_file_keeps_another_account_out(monkeypatch):
    with Node(KeyValue(), LOCAL) as server:
        call_node(server.address)
        with Node(Protocol(), secret=user_secret()) as client:  # Whoever can read the file gets in.
            client.call_sync("put", (server.address, client.address, 2, "k2", "v"), reply="stored", timeout_s=PATIENCE_S)
        secrets = iter([b"of the server", b"of the client"] * 1000)
        monkeypatch.setattr(authentication_handshake, "user_secret", lambda: next(secrets))
        with pytest.raises(OtherAccount, match="belongs to another account, or has a secret"):
            call_node(server.address)


@on_linux
@pytest.mark.usefixtures("home")
@pytest.mark.parametrize("sandboxed", ["caller", "listener"])
@pytest.mark.parametrize("is_same_account", [True, False])
def test_the_file_decides_if_only_one_end_can_ask_the_kernel(monkeypatch, sandboxed, is_same_account):
    monkeypatch.setattr(own_account, "KNOWS_OWNERS", sandboxed != "caller")
    caller = authentication_handshake.ClientHandshake(None, "")
    monkeypatch.setattr(own_account, "KNOWS_OWNERS", sandboxed != "listener")
    listener = authentication_handshake.ServerHandshake(None, "")
    welcome, _ = listener.welcome(caller.hello)
    if is_same_account:
        listener.accept(caller.answer(welcome)[0])
        assert caller.secret == listener.secret == user_secret()
    else:
        user_secret_path().unlink()
        with pytest.raises(AuthenticationError, match="has a secret"):
            caller.answer(welcome)


@pytest.mark.usefixtures("no_lookup")
def test_neither_end_settles_for_an_empty_proof():
    without = {"secret": None, "address": "", "is_simulated": True}
    caller, listener = authentication_handshake.ClientHandshake(None, ""), authentication_handshake.ServerHandshake(None, "")
    with pytest.raises(OtherAccount, match="can't prove"):
        caller.answer(authentication_handshake.ServerHandshake(**without).welcome(caller.hello)[0])
    listener.welcome(authentication_handshake.ClientHandshake(**without).hello)
    with pytest.raises(AuthenticationError, match="does not know the secret"):
        listener.accept(b"")


@pytest.mark.slow
@pytest.mark.usefixtures("no_lookup")
def test_the_file_protects_the_data_port(caplog):
    with data_port() as address:
        with closing(AuthenticatedStream(PATIENCE_S)) as stream, pytest.raises(AuthenticationError, match="does not know the secret"):
            stream.connect(address, "of another account")
        assert not asks_as_hadoop(address)
    assert "HDFS clients need a cluster with a secret" in caplog.text


@pytest.mark.anyio
@pytest.mark.usefixtures("home")
async def test_udp_drops_the_datagrams_of_another_account():
    async with Node(KeyValue(), transport=UdpTransport(LOCAL)) as server, Node(Protocol(), transport=UdpTransport(LOCAL)) as friend:
        user_secret_path().unlink()
        async with Node(Protocol(), transport=UdpTransport(LOCAL)) as stranger:
            stranger.send("put", (server.address, stranger.address, 1, "theirs", "v"))
            await until(lambda: server.counters.refused == {"unauthenticated": 1})
        await put(friend, server)
        assert "theirs" not in server.program.data


def test_udp_stays_on_the_machine_and_takes_no_secret():
    with pytest.raises(TransportError, match="(?s)cannot be encrypted.*use TCP"):
        UdpTransport(LOCAL, secret="a secret of the tests")
    for listen in ("0.0.0.0:0", "[::]:0", "192.0.2.1:4000"):
        with pytest.raises(AuthenticationError, match="(?s)other machines.*use TCP"), Node(KeyValue(), transport=UdpTransport(listen)):
            pass


@pytest.mark.usefixtures("home")
def test_racing_starts_agree_on_one_private_file():
    with ThreadPoolExecutor(8) as pool:
        (secret,) = set(pool.map(lambda _: user_secret(), range(8)))
    path = user_secret_path()
    assert (len(secret), list(path.parent.iterdir())) == (64, [path])
    if os.name == "posix":
        assert (path.stat().st_mode & 0o777, path.parent.stat().st_mode & 0o777) == (0o600, 0o700)


SPOILED = {
    "readable": lambda path: path.chmod(0o644),
    "empty": lambda path: path.write_text("\n"),
    "a link": lambda path: path.symlink_to(path.rename(path.with_name("other"))),
    "no folder": lambda path: (path.unlink(), path.parent.rmdir(), path.parent.touch()),
    "foreign": lambda path: os.chown(path, NOBODY, NOBODY),
}


@on_linux
@pytest.mark.usefixtures("no_lookup")
@pytest.mark.parametrize("how", [pytest.param(how, marks=[needs_other_account] * (how == "foreign")) for how in SPOILED])
def test_no_server_starts_with_a_file_that_others_could_know(how):
    user_secret()
    SPOILED[how](user_secret_path())
    with pytest.raises(AuthenticationError, match="(?s)user-secret.*XDG_CONFIG_HOME"), Node(KeyValue(), LOCAL):
        pass
