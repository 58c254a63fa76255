"""Nobody waits for ever for a node, a client or a page: one that was never started, was stopped or has died gives a clear error."""

import asyncio
import multiprocessing
import threading
import warnings
from contextlib import suppress

import pytest

import bloompy_fs
import bloompy_paxos
from bloompy import Bloom, Node, channel, interface, module, table
from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import ClientClosed, NodeStopped, TransportError, UsageError
from bloompy.inspection.ui.cluster.poller import ClusterPoller, LiveClusterSource
from bloompy.inspection.ui.run_page_serving import Shown, live_site
from bloompy.runtime.calls.busy_notices import Withdrawal
from bloompy.runtime.clients.blocking_client import LoopThread
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.clients.session import ClientSession
from bloompy.runtime.stores.memory import MemoryStore
from bloompy.runtime.transports.connections.outbound_connection import OutboundConnection
from bloompy.runtime.transports.memory import MemoryNetwork
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy.runtime.transports.udp import UdpTransport
from bloompy_fs.extending import ANYONE, EVERYWHERE, read
from bloompy_fs.files import Chunk, Layout
from bloompy_paxos import replicated
from tests.never_waits import (
    HANG_S,
    Planted,
    assert_all_refuse,
    assert_clear,
    in_thread,
    kill_loop,
    kill_thread_of,
    mute_server,
    raise_planted,
)
from tests.runtime.waiting import until_sync

LOCAL = "127.0.0.1:0"
FOR_EVER_S = 1e6


# --- nodes --------------------------------------------------------------------------------------------------------


class Drawer(Bloom):
    item = table("no")


class Notes(Bloom):
    drawer = module(Drawer)
    note = table("no", durable=True)
    event = interface.input("no")
    ping = channel("@to, no")
    never = channel("@to, no")


NODE_ARGUMENTS = {"address": "peer", "take": print, "view": "note", "request": "note", "row": (1,), "reply": "never", "channel": "ping"}
NODE_NEEDS_NO_START = [
    *("abort", "run", "start", "stop", "dismiss", "on_hang_up"),
    *("address", "dropped", "error", "recorder", "state", "store", "transport", "trouble"),
]
CHANGES = {
    "insert": lambda program: program.note.insert(7),
    "upsert": lambda program: program.note.upsert(7),
    "delete": lambda program: program.note.delete(7),
    "input": lambda program: program.event.insert(7),
    "module": lambda program: program.drawer.item.insert(7),
}


def fail_store(node):
    node.store.sync = raise_planted
    node.program.note.insert(2)


ENDS = {
    "stop": (Node.stop, None),
    "the store fails": (fail_store, Planted),
    "abort": (lambda node: node.abort(Planted()), Planted),
    "the thread dies": (lambda node: kill_loop(node._loop), SystemExit),
}
"""Each way in which a node ends, with the cause that callers must get."""


def test_a_node_that_was_never_started_refuses_calls_but_takes_rows():
    node = Node(Notes(), LOCAL, store=MemoryStore())
    assert_all_refuse(node, NODE_ARGUMENTS, NODE_NEEDS_NO_START, says="Notes at local was never started")
    with warnings.catch_warnings(action="error"):
        node.abort(Planted())
        node.program.note.insert(1)
        assert node.start().stop().program.note.rows() == {(1,)}


@pytest.mark.parametrize("end", ENDS)
def test_the_end_of_a_node_reaches_all_waiting_and_later_calls(end):
    end_node, cause = ENDS[end]
    node = Node(Notes(), LOCAL, store=MemoryStore()).start()
    calls = [
        in_thread(lambda: node.call_sync("note", (0,), reply="never", timeout_s=FOR_EVER_S)),
        in_thread(lambda: asyncio.run(node.call("note", (1,), reply="never", timeout_s=FOR_EVER_S))),
    ]
    wait = in_thread(lambda: asyncio.run(node.wait()))
    until_sync(lambda: len(node.program.note) == 2 and node._ended._waiters)
    end_node(node)
    for call in calls:
        assert_clear(call, cause=cause)
    assert isinstance(wait.exception(HANG_S), cause or type(None))
    assert_all_refuse(node, NODE_ARGUMENTS, NODE_NEEDS_NO_START, cause=cause)
    if cause is not None:
        for change in CHANGES.values():
            assert_clear(in_thread(lambda change=change: change(node.program)), cause=cause)
        with pytest.raises(cause):
            node.stop()


@pytest.mark.parametrize("change", CHANGES)
def test_a_change_in_a_stopped_node_warns_at_the_line_of_the_caller(change):
    node = Node(Notes(), LOCAL, store=MemoryStore()).start().stop()
    with pytest.warns(RuntimeWarning, match=r"Notes at .* has stopped.*node\.start\(\)") as caught:
        CHANGES[change](node.program)
    assert [(it.filename, it.lineno) for it in caught] == [(__file__, CHANGES[change].__code__.co_firstlineno)]
    with warnings.catch_warnings(action="error"):
        CHANGES[change](node.start().program)
        node.stop()


def test_a_member_that_has_stopped_rejects_rows():
    [address] = free_addresses(1)
    node = Node(replicated(Drawer)(me=address), address, store=MemoryStore()).start().stop()
    assert_clear(in_thread(lambda: node.program.item.insert(1)), says="was stopped")


def test_the_program_of_a_node_that_cannot_start_again_continues_by_hand_or_in_a_new_node():
    program = Drawer()
    for continue_program in (program.tick, lambda: Node(program)):
        Node(program, transport=MemoryNetwork().join("a")).start().stop()
        with pytest.warns(RuntimeWarning, match="its transport is closed"):
            program.item.insert(1)
        continue_program()
        with warnings.catch_warnings(action="error"):
            program.item.insert(2)
    program.tick()
    assert program.item.rows() == {(1,), (2,)}


@pytest.mark.anyio
async def test_a_callback_of_the_last_tick_gets_no_warning():
    with warnings.catch_warnings(action="error"):
        async with Node(Notes(), store=MemoryStore()) as node:
            node.program.note.on_insert(lambda new: node.program.event.insert(1))
            node.program.note.insert(1)
            node._driver._turn_scheduled = True  # Only the shutdown runs a tick now.
    assert (len(node.program.note), node.counters.callback_errors) == (1, 0)


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")  # Python warns of a fork beside threads, which is the subject here.
def test_a_forked_child_cannot_call_the_nodes_and_clients_of_its_parent():
    def in_child():
        assert_all_refuse(node, NODE_ARGUMENTS, [*NODE_NEEDS_NO_START, "admit"], says="parent process")
        assert_clear(in_thread(lambda: client.get("x")), ClientClosed, says="parent process")
        assert_clear(in_thread(lambda: node.program.note.insert((1,))), NodeStopped, says="parent process")

    with Node(Notes(), LOCAL, store=MemoryStore()) as node, bloompy_paxos.Client([node.address]) as client:
        until_sync(lambda: node.counters.ticks)  # The child must not inherit a lock that a thread holds for an import.
        child = multiprocessing.get_context("fork").Process(target=in_child, daemon=True)
        child.start()
        child.join(HANG_S)
    assert child.exitcode == 0


def test_an_unexpected_error_in_connecting_does_not_cut_a_peer_off_for_ever(monkeypatch):
    connect_once = OutboundConnection.connect_once

    def fail_once(connection, **timeouts):
        monkeypatch.setattr(OutboundConnection, "connect_once", connect_once)
        raise_planted()

    monkeypatch.setattr(OutboundConnection, "connect_once", fail_once)
    with Node(Notes(), LOCAL, store=MemoryStore()) as sender, Node(Notes(), LOCAL, store=MemoryStore()) as receiver:
        sender.send("ping", (receiver.address, 1))
        until_sync(lambda: receiver.counters.rows_received)


# --- clients ------------------------------------------------------------------------------------------------------


class Pinging(Bloom):
    to_ping = read(EVERYWHERE, needs=ANYONE)


def client_arguments(address, directory):
    """Return the arguments for the methods of all clients, by name. "method.name" is for one method only."""
    (directory / "local").write_bytes(b"data")
    return {
        **dict.fromkeys(("key", "value", "name", "question", "command", "query"), "now"),
        "operation": Pinging.to_ping,
        **dict.fromkeys(("path", "paths", "pattern"), "/a"),
        **dict.fromkeys(("address", "node"), address),
        **dict.fromkeys(("length", "replication", "after", "moment", "since", "until"), 1),
        **dict.fromkeys(("get.target", "get_tree.target"), str(directory / "copy")),
        "target": "/b",
        "source": b"data",
        "sources": ["/b"],
        "put_tree.sources": str(directory / "local"),
        "permission": 0o600,
        "params": {},
        "layout": Layout("/a", (1, 0), (Chunk(1, 0, 1, ()),)),
        "copy_from.source": bloompy_fs.AsyncClient(address),
    }


BLOCKING_CLIENTS = {
    "paxos": (lambda address: bloompy_paxos.Client([address], timeout_s=FOR_EVER_S), lambda client: client.get("x"), ["replicas"]),
    "fs": (lambda address: bloompy_fs.Client(address, timeout_s=FOR_EVER_S), lambda client: client.ls("/"), ["certified_user"]),
    "page": (
        lambda address: LiveClusterSource(ClusterPoller([address], None)),
        lambda client: client._run(client._client.ask, client._client.named[0], "who", {}, FOR_EVER_S),
        [],
    ),
}
"""For each client: how to make it, a call that waits, and the members that need no connection."""
ASYNC_CLIENTS = {
    "paxos": (lambda address: bloompy_paxos.AsyncClient([address]), ["replicas"]),
    # These three ask the NameNodes for their status over a connection of their own, with a time limit.
    "fs": (bloompy_fs.AsyncClient, ["namenodes", "add_namenode", "remove_namenode"]),
}


@pytest.mark.slow
@pytest.mark.parametrize("cause", [None, SystemExit], ids=["closed", "its thread dies"])
@pytest.mark.parametrize("kind", BLOCKING_CLIENTS)
def test_the_end_of_a_blocking_client_reaches_all_waiting_and_later_calls(kind, cause, tmp_path):
    make, wait, harmless = BLOCKING_CLIENTS[kind]
    with mute_server() as server:
        client = make(server.address)
        call = in_thread(lambda: wait(client))
        server.await_client()
        if cause is None:
            client.close()
        else:
            kill_thread_of(client)
        assert_clear(call, cause=cause)
        assert_all_refuse(client, client_arguments(server.address, tmp_path), ["close", *harmless], ClientClosed, cause=cause)
        with suppress(SystemExit):
            client.close()


@pytest.mark.slow
@pytest.mark.parametrize("state", ["was never started", "was closed"])
@pytest.mark.parametrize("kind", ASYNC_CLIENTS)
def test_an_async_client_refuses_calls_outside_its_block(kind, state, tmp_path):
    async def open_and_close():
        async with client:
            pass

    make, harmless = ASYNC_CLIENTS[kind]
    with mute_server() as server:
        client = make(server.address)
        arguments = client_arguments(server.address, tmp_path) | {"copy_from.source": client}
        if state == "was closed":
            asyncio.run(open_and_close())
        assert_all_refuse(client, arguments, harmless, says=state)


def test_a_peer_refuses_calls_before_its_start():
    peer = ProtocolPeer({"ping": "@to: str, no: int"}, MemoryNetwork().join("a"))
    arguments = {"request": "ping", "channel": "ping", "reply": "ping", "row": ("b", 1), "timeout_s": FOR_EVER_S, "callback": print}
    arguments |= {"server": "b", "withdrawal": Withdrawal.of_session("a", 1)}
    harmless = ["connect_directly", "greeting_of", "is_running", "listen", "not_running_error", "on_unsendable", "receive", "refuse"]
    assert_all_refuse(peer, arguments, harmless, says="was never started")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["paxos", "fs"])
def test_an_error_in_the_retries_fails_the_waiting_calls(kind, monkeypatch):
    make, wait, _ = BLOCKING_CLIENTS[kind]
    monkeypatch.setattr(ClientSession, "_check_timeouts", raise_planted)
    with mute_server() as server, make(server.address) as client:
        for _ in range(2):
            assert_clear(in_thread(lambda: wait(client)), says=server.address, cause=Planted)


def test_a_client_that_is_called_in_its_own_thread_does_not_wait_for_itself():
    async def callback():
        client.get("x")

    with mute_server() as server, bloompy_paxos.Client([server.address]) as client:
        assert_clear(in_thread(lambda: client._run(callback)), UsageError, says="its own background thread")


# --- pages --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("dies", [False, True], ids=["closed", "its thread dies"])
def test_the_end_of_a_page_ends_the_wait_for_it(dies, monkeypatch):
    page = Shown(live_site(Drawer()), Drawer())
    is_waiting = threading.Event()
    wait_for_thread = LoopThread.wait
    monkeypatch.setattr(LoopThread, "wait", lambda thread: (is_waiting.set(), wait_for_thread(thread)))
    wait = in_thread(page.wait)
    assert is_waiting.wait(HANG_S)
    if dies:
        kill_thread_of(page._server)
    else:
        page.close()
    assert isinstance(wait.exception(HANG_S), SystemExit if dies else type(None))
    assert_all_refuse(page, {}, ["close"], ClientClosed, says="HTTP server is closed")
    assert repr(page) == "<page, closed>"


@pytest.mark.parametrize("transport", [TcpTransport, UdpTransport])
def test_a_transport_that_was_never_opened_says_so(transport):
    with pytest.raises(TransportError, match="cannot send to 127.0.0.1:1, because it is not open"):
        transport("127.0.0.1:0").send("127.0.0.1:1", b"frame")
