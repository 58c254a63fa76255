"""A peer from before the previous release is refused at once, with both versions and the way to upgrade.

The handshake decides that, so a node that only claims an old version can stand in for every kind of old server or client.
"""

from __future__ import annotations

import time
from contextlib import ExitStack, closing, contextmanager
from functools import partial

import pytest

import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy import Node
from bloompy.base.version import version
from bloompy.commands.serving.launchers import ThreadServer, free_addresses, wait_for
from bloompy.errors import IncompatibleVersion
from bloompy.runtime.clients.blocking_client import LoopThread
from bloompy.runtime.transports import TcpTransport
from bloompy.runtime.transports.connections.authentication_handshake import ClientHandshake, ServerHandshake
from bloompy.runtime.transports.greeting import OLDEST_PEER, Greeting
from bloompy_fs.dataport import authentication
from bloompy_fs.dataport.authentication import AuthenticatedStream
from bloompy_fs.servers import DataNodeServer, namenode_server
from bloompy_mr.node import jobtracker_node
from bloompy_mr.policies import make_jobtracker
from bloompy_paxos import ReplicatedKeyValueStore
from bloompy_paxos.node import replica_node
from tests.groups.served_groups import UNRECORDED
from tests.groups.served_programs import Messages
from tests.groups.test_links_of_clients import Announcers
from tests.paxos.backups.disasters import run
from tests.runtime.programs import KeyValue, Protocol

SECRET = "a secret for these tests"
OLD = Greeting("0.7.0", oldest="0.7.0")
REFUSAL = (
    f"bloompy {version()} does not work with bloompy 0.7.0, only with {OLDEST_PEER} and later; "
    f"upgrade to {OLDEST_PEER} first, or stop all servers and clients and then start them with {version()}"
)
TIMEOUT_S = 120
"""The timeout of each call. A refusal must take a small part of it, even on a busy machine."""


def old_node(program, listen="127.0.0.1:0"):
    transport = TcpTransport(listen, secret=SECRET)
    transport.greeting = OLD
    return Node(program, transport=transport, limits=UNRECORDED)


@contextmanager
def at_once():
    began = time.monotonic()
    yield
    assert time.monotonic() - began < TIMEOUT_S / 4


@pytest.fixture(scope="module")
def old_servers():
    """The addresses of old servers, by the shape of their system."""
    with old_node(Messages()) as first, old_node(Messages()) as second, old_node(Messages()) as third:
        [stopped] = free_addresses(1)
        yield {
            "one server": first.address,
            "three replicas": f"{first.address},{second.address},{third.address}",
            "two of three replicas": f"{stopped},{first.address},{second.address}",
        }


# --- today's clients, and old servers ---------------------------------------------------------------------------


def call_from_a_node(address, listen=None):
    with Node(Messages(), listen, secret=SECRET, limits=UNRECORDED) as node:
        node.call_sync("get", (address, node.address, 1, "key"), reply="answer", timeout_s=TIMEOUT_S)


def get_a_key(address):
    with bloompy_paxos.Client(address.split(","), SECRET, timeout_s=TIMEOUT_S) as store:
        store.get("key")


def list_files(address):
    with bloompy_fs.Client(address, SECRET, timeout_s=TIMEOUT_S) as files:
        files.ls("/")


def list_jobs(address):
    with bloompy_mr.Client(address, secret=SECRET, timeout_s=TIMEOUT_S) as client:
        client.jobs()


CLIENTS = {
    "a node without a port": call_from_a_node,
    "a node with a port": partial(call_from_a_node, listen="127.0.0.1:0"),
    "a store's client": get_a_key,
    "a file system's client": list_files,
    "a JobTracker's client": list_jobs,
}
SHAPES = ["one server", "three replicas", "two of three replicas"]
COMMANDS = [
    "group status --group {}",
    "group seal --group {}",
    "paxos get key --at {}",
    "paxos status --at {}",
    "paxos members --at {}",
    "paxos backup {folder}/backup --at {}",
    "fs ls / --namenode {}",
    "fs namenodes --namenode {}",
    "fs health --namenode {}",
    "fs members --namenode {}",
    "fs backup {folder}/backup --namenode {}",
    "mr jobs --jobtracker {}",
]


@pytest.mark.slow
@pytest.mark.parametrize("shape", SHAPES)
@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_refuses_old_servers(client, shape, old_servers):
    with at_once(), pytest.raises(IncompatibleVersion) as caught:
        CLIENTS[client](old_servers[shape])
    assert REFUSAL in str(caught.value)


@pytest.mark.slow
@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_refuses_old_servers(command, old_servers, tmp_path):
    words = command.format(old_servers["two of three replicas"], folder=tmp_path).split()
    with at_once():
        result = run(*words, env={"BLOOMPY_SECRET": SECRET, "BLOOMPY_TIMEOUT_S": str(TIMEOUT_S)})
    assert result.exit_code == 1
    assert REFUSAL in " ".join(result.output.split())


@pytest.mark.slow
def test_top_refuses_an_old_server(old_servers):
    with at_once():
        result = run("top", old_servers["one server"], "--json", env={"BLOOMPY_SECRET": SECRET})
    assert result.exit_code == 1
    assert REFUSAL in " ".join(result.output.split())


def test_a_refused_request_never_reaches_the_upgraded_server():
    with old_node(KeyValue()) as server, Node(Protocol(), secret=SECRET) as client:

        def put(number, key):
            client.call_sync("put", (server.address, client.address, number, key, "value"), reply="stored", timeout_s=TIMEOUT_S)

        with pytest.raises(IncompatibleVersion):
            put(1, "refused")
        server.transport.greeting = Greeting()
        wait_for(lambda: not client.trouble(server.address), "a handshake")
        put(2, "accepted")
        wait_for(lambda: "accepted" in server.program.data, "the next tick")
        assert [row.key for row in server.program.data] == ["accepted"]


@pytest.mark.slow
def test_one_old_member_does_not_fail_the_calls_to_its_group(tmp_path):
    members = free_addresses(3)
    group = ",".join(members)
    with ExitStack() as stack:
        stack.enter_context(old_node(Messages(), members[0]))
        for member in members[1:]:
            stack.enter_context(Node(Announcers(me=group), member, secret=SECRET, store=tmp_path / member, limits=UNRECORDED))
        with Node(Messages(), secret=SECRET) as client:
            assert client.call_sync("get", (group, client.address, 1, 1), reply="answer", timeout_s=TIMEOUT_S).result == "x"


# --- today's servers, and old peers -----------------------------------------------------------------------------


def plain_node(own, peers, directory, stack):
    node = stack.enter_context(Node(Messages(), own, secret=SECRET))
    node.send("get", (peers[0], own, 1, "key"))


def group_member(own, peers, directory, stack):
    stack.enter_context(Node(Announcers(me=",".join([own, *peers])), own, secret=SECRET, store=directory / "db", limits=UNRECORDED))


def store_replica(own, peers, directory, stack):
    program = ReplicatedKeyValueStore(own, members=(own, *peers))
    stack.enter_context(replica_node(program, listen=own, secret=SECRET, store=directory / "db"))


def namenode(own, peers, directory, stack):
    stack.callback(ThreadServer(lambda: namenode_server(own, directory / "db", SECRET, members=",".join([own, *peers]))).stop)


def datanode(own, peers, directory, stack):
    stack.callback(LoopThread(DataNodeServer(peers[0], directory, listen=own, secret=SECRET), "a DataNode").end)


def jobtracker(own, peers, directory, stack):
    program = make_jobtracker(secret=SECRET, group_address=",".join([own, *peers]))
    stack.enter_context(jobtracker_node(program, own, secret=SECRET, store=directory / "db"))


def tasktracker(own, peers, directory, stack):
    stack.enter_context(bloompy_mr.TaskTracker(peers[0], listen=own, secret=SECRET))


@pytest.mark.slow
@pytest.mark.parametrize("start", [plain_node, group_member, store_replica, namenode, datanode, jobtracker, tasktracker])
def test_a_server_logs_why_it_cannot_work_with_old_servers_and_refuses_old_callers(start, tmp_path, caplog):
    [own] = free_addresses(1)
    with at_once(), ExitStack() as stack:
        peers = [stack.enter_context(old_node(Messages())) for _ in range(2)]
        start(own, [peer.address for peer in peers], tmp_path, stack)
        wait_for(lambda: REFUSAL in caplog.text, "the reason in the log", TIMEOUT_S)
        caller = peers[0]
        with pytest.raises(IncompatibleVersion) as caught:
            caller.call_sync("get", (own, caller.address, 1, "key"), reply="answer", timeout_s=TIMEOUT_S)
        assert f"it refuses: {REFUSAL}" in str(caught.value)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("start", "command"),
    [(group_member, "group status --group"), (store_replica, "paxos status --at"), (namenode, "fs namenodes --namenode")],
)
def test_a_status_shows_the_other_members_beside_an_old_one(start, command, tmp_path):
    own, old, stopped = free_addresses(3)
    with old_node(Messages(), old), ExitStack() as stack:
        start(own, [old, stopped], tmp_path, stack)
        output = run(*command.split(), f"{own},{old},{stopped}", env={"BLOOMPY_SECRET": SECRET}).stdout
    assert own in output
    assert old in output


@pytest.mark.slow
@pytest.mark.parametrize(("side", "handshake"), [("ClientHandshake", ClientHandshake), ("ServerHandshake", ServerHandshake)])
def test_a_data_port_refuses_an_old_client_and_a_client_refuses_an_old_data_port(side, handshake, monkeypatch):
    with bloompy_fs.LocalCluster(1, secret=SECRET) as cluster, cluster.client(replication=1) as files:
        files.put(b"content", "/file")
        [holder] = files.chunks("/file")[0].holders
        monkeypatch.setattr(authentication, side, partial(handshake, greeting=OLD))
        with at_once(), closing(AuthenticatedStream(TIMEOUT_S)) as stream, pytest.raises(IncompatibleVersion) as caught:
            stream.connect(holder.address, SECRET)
        assert REFUSAL in str(caught.value)
