"""Nodes as their users see them."""
# ruff: noqa: B015
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

import asyncio
import io
import logging
import signal
import threading
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import anyio
import pytest

from bloompy import Bloom, Node, channel, periodic, rule, stdio, table
from bloompy.errors import CallTimeout, NodeStopped, RowError, StoreError, TransportError, UsageError
from bloompy.program import machine_of
from bloompy.runtime.event_loop_factory import run
from bloompy.runtime.stores.memory import MemoryStore
from tests.runtime.programs import Inverse, KeyValue, Protocol, Watched, put, served, start_and_stop
from tests.runtime.waiting import until, until_sync

pytestmark = pytest.mark.anyio

LOCAL = "127.0.0.1:0"


class Failing(MemoryStore):
    def sync(self) -> None:
        raise StoreError("the disk is gone")


# --- call and send ----------------------------------------------------------------------------------------------


async def test_a_call_into_an_input_is_answered_by_an_output() -> None:
    async with Node(Inverse()) as node:
        answer = await node.call("ask", (1, 4), reply="answer")
        assert (answer.number, answer.quotient) == (1, 25)
        with pytest.raises(ZeroDivisionError):
            await node.call("ask", (2, 0), reply="answer")
        with pytest.raises(CallTimeout, match="cannot be printed"):
            await node.call("ask", (10**5000, 1), reply="reply", timeout_s=0.05)


ROW = ("a", "b", 1, "k", "v")


@pytest.mark.parametrize(
    ("request_", "row", "reply", "timeout_s", "error", "match"),
    [
        ("put", ROW, "dead_letter", 1, UsageError, r"'dead_letter' .* has no key column of 'put'"),
        ("nothing", (), "stored", 1, UsageError, "no collection 'nothing'"),
        ("put", ROW, "nothing", 1, UsageError, "no collection 'nothing'"),
        ("put", ("a", "b", "1", "k", "v"), "stored", 1, RowError, r"put\.number: '1' is not of type int"),
        *[("put", ROW, "stored", timeout_s, UsageError, "timeout_s=") for timeout_s in (None, "5", float("nan"), -1)],
    ],
)
async def test_a_call_that_cannot_be_made_is_named(request_: str, row: Any, reply: str, timeout_s: Any, error: Any, match: str) -> None:
    async with Node(Protocol()) as node:
        with pytest.raises(error, match=match):
            await node.call(request_, row, reply=reply, timeout_s=timeout_s)
        assert node.counters.rows_sent == 0


async def test_rows_of_a_channel_are_sent_from_outside() -> None:
    async with Node(KeyValue(), listen=LOCAL) as server, Node(Protocol(), listen=LOCAL) as client:
        found: list[Any] = []
        client.program.stored.on_insert(found.append)
        client.send("put", *((server.address, client.address, number, "k", "v") for number in range(3)))
        await until(lambda: {row.number for row in found} == {0, 1, 2})
        with pytest.raises(UsageError, match="'data' is a table, but only rows of channels can be sent"):
            server.send("data", ("k", "v"))
        await asyncio.to_thread(client.send, "put", (server.address, client.address, 4, "k", "v"))
        await until(lambda: {row.number for row in found} == {0, 1, 2, 4})


# --- start and stop ---------------------------------------------------------------------------------------------


async def test_a_node_runs_once_and_a_program_in_one_node() -> None:
    node = Node(KeyValue(), listen=LOCAL)
    assert repr(node) == "<Node KeyValue at local, not started, 0 ticks>"
    async with node:
        await until(lambda: node.counters.ticks == 1)
        assert repr(node) == f"<Node KeyValue at {node.address}, running, 1 tick>"
        with pytest.raises(UsageError, match="another node already runs"):
            await start_and_stop(node.program)
        with pytest.raises(UsageError, match="a node, which calls tick"):
            node.program.tick()
        with pytest.raises(UsageError, match="a node can run only once"):
            async with node:
                pass
        assert (await put(node, node)).value == "v"  # it still runs
        assert node.counters.frames_sent == 0, "what is for itself"
    assert ", stopped, " in repr(node)


async def test_a_program_that_was_read_gets_its_address_and_one_that_has_ticked_keeps_what_it_has() -> None:
    program = KeyValue()
    assert len(program.data) == 0
    async with Node(program, listen=LOCAL) as node:
        assert program.me == node.address
    async with Node(KeyValue(me="127.0.0.1:4321"), listen=LOCAL) as node:
        assert node.address == node.program.me == "127.0.0.1:4321"
    for options, match in (({"listen": LOCAL}, "cannot get another address"), ({"store": MemoryStore()}, "cannot take its durable tables")):
        program = KeyValue()
        program.tick()
        with pytest.raises(UsageError, match=match):
            async with Node(program, **options):  # type: ignore[arg-type]
                pass


async def test_what_cannot_be_opened_lets_go_of_the_rest(tmp_path: Path) -> None:
    store = tmp_path / "a.db"
    async with Node(KeyValue(), listen=LOCAL) as first:
        with pytest.raises(TransportError, match="cannot listen"):
            await start_and_stop(KeyValue(), listen=first.address, store=store)
        async with Node(KeyValue(), listen=LOCAL, store=store) as second:
            for _ in range(2):  # who did not get it does not free it
                with pytest.raises(StoreError, match="in use by another node"):
                    await start_and_stop(KeyValue(), listen=LOCAL, store=store)
    await start_and_stop(KeyValue(), listen=second.address, store=store)


async def test_a_start_that_is_cancelled_lets_go_of_everything(tmp_path: Path) -> None:
    program, closed = KeyValue(), list[bool]()
    node = Node(program, LOCAL, store=tmp_path / "state.db")
    with anyio.CancelScope() as scope:

        async def start(receiver: object) -> None:
            scope.cancel()
            await anyio.sleep_forever()

        async def close() -> None:
            await anyio.sleep(0.001)  # as where something has still to be sent
            await at_last()
            closed.append(True)

        at_last, node._transport.close = node._transport.close, close  # type: ignore[method-assign]
        node._transport.start = start  # type: ignore[method-assign]
        async with node:
            pass
    assert closed
    assert machine_of(program).on_stage is None
    await start_and_stop(KeyValue(), node.address, store=tmp_path / "state.db")


async def test_a_transport_that_cannot_be_closed_does_not_keep_the_store(tmp_path: Path) -> None:
    node = Node(KeyValue(), LOCAL, store=tmp_path / "state.db")

    async def fail() -> None:
        raise OSError("no")

    with pytest.raises(OSError, match="no"):
        async with node:
            close, node._transport.close = node._transport.close, fail  # type: ignore[method-assign]
    await close()
    await start_and_stop(KeyValue(), store=tmp_path / "state.db")


@pytest.mark.parametrize("body", ["insert", "wait", "call"])
async def test_a_store_that_fails_ends_the_node_its_body_and_its_calls(body: str) -> None:
    node = Node(KeyValue(), listen=LOCAL, store=Failing())
    with pytest.raises(StoreError, match="the disk is gone"):
        async with node:
            if body == "call":
                with pytest.raises(NodeStopped, match="the disk is gone"):
                    await put(node, node)
            else:
                node.program.data.insert(("a", 1))
            await (node.wait() if body == "wait" else asyncio.sleep(60))
    assert "ended by StoreError" in repr(node)


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
async def test_tables_survive_whatever_evaluates_the_rules(evaluator: str, tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    for number in range(2):
        async with Node(KeyValue(evaluator=evaluator), listen=LOCAL, store=tmp_path / "a.db") as node:
            assert node.program.data.rows() == node.program.copy.rows() == {(f"k{one}", (one,)) for one in range(number)}
            await put(node, node, number, f"k{number}", (number,))
    assert not caplog.text


@pytest.mark.parametrize(("mode", "kept"), [("raise", {(5,)}), ("log", {(5,), (50,)})])
async def test_a_violated_invariant(mode: Any, kept: set[Any], caplog: pytest.LogCaptureFixture) -> None:
    async with Node(Watched(), on_invariant=mode) as node:
        node.program.kept.insert((5,), (50,))  # the second is too large
        await until(lambda: node.program.kept.rows() == kept)
        await until(lambda: "Watched.small" in caplog.text)


def test_what_no_node_can_run_is_named_when_it_is_made() -> None:
    with pytest.raises(UsageError, match="on_invariant='ignore'"):
        Node(Watched(), on_invariant="ignore")  # type: ignore[arg-type]
    wrong = type("Wrong", (Bloom,), {"message": channel("@to: str, what: list")})()
    with pytest.raises(UsageError, match="column 'what' of 'message' has type list"):
        Node(wrong)
    with pytest.raises(UsageError, match="period of 'beat'"):
        type("Odd", (Bloom,), {"beat": periodic(1e-310)})().tick()


# --- plain `with` -----------------------------------------------------------------------------------------------


def ask(client: Node[Any], server: Node[Any], number: int = 1, key: str = "k") -> Any:
    return client.call_sync("put", (server.address, client.address, number, key, number), reply="stored").value


def test_a_node_in_a_thread_of_its_own() -> None:
    with Node(KeyValue(), listen=LOCAL) as server, Node(Protocol(), listen=LOCAL) as client:
        assert ask(client, server, 5) == 5
        with pytest.raises(UsageError, match="a node can run only once"), client:
            pass
        assert ask(client, server, 6) == 6
    with pytest.raises(NodeStopped, match="not running"):
        ask(client, server)
    assert not [thread for thread in threading.enumerate() if thread.name.startswith("bloompy node")]


async def test_another_loop_can_await_a_node_in_its_own_thread() -> None:
    with Node(KeyValue(), LOCAL) as node:
        assert ask(node, node, 5) == 5
        assert (await put(node, node)).value == "v"


@pytest.mark.slow
def test_inserts_from_many_threads_arrive_and_reads_are_whole_ticks() -> None:
    """`copy` and `data` change in one tick: no reader may see one without the other."""
    torn, over = list[int](), threading.Event()
    with Node(KeyValue(), listen=LOCAL) as node:

        def insert(start: int) -> None:
            for number in range(start, start + 200):
                node.program.data.insert((f"k{number}", number))

        def read() -> None:
            machine = node._machine
            while not over.is_set():
                with machine.lock:
                    data = {row for row in node.program.data.rows() if row[0].startswith("both")}
                    if data != node.program.copy.rows():
                        torn.append(machine.step)

        threads = [threading.Thread(target=insert, args=(start,)) for start in range(0, 600, 200)]
        reader = threading.Thread(target=read)
        for thread in (reader, *threads):
            thread.start()
        for number in range(50):
            ask(node, node, number, f"both{number % 7}")
        for thread in threads:
            thread.join()
        over.set()
        reader.join()
    assert not torn
    assert len(node.program.data) == 607


async def test_errors_come_out_of_both_forms_as_they_are() -> None:
    with pytest.raises(TransportError, match="is not an address"), Node(KeyValue(), listen="nonsense"):
        pass
    with pytest.raises(StoreError, match="the disk is gone"), Node(KeyValue(), store=Failing()) as node:
        node.program.data.insert(("a", 1))
        until_sync(lambda: node._error)
    error = ValueError("mine")
    with pytest.raises(ValueError, match="mine") as caught, Node(KeyValue()):
        raise error
    with pytest.raises(ValueError, match="mine") as awaited:
        async with Node(KeyValue()):
            raise error
    assert caught.value is awaited.value is error


def test_call_sync_from_a_callback_would_wait_for_itself() -> None:
    caught: list[BaseException] = []
    with Node(KeyValue(), listen=LOCAL) as node:

        def call(row: object) -> None:
            try:
                ask(node, node, 2)
            except UsageError as error:
                caught.append(error)

        node.program.put.on_insert(call)
        ask(node, node)
        until_sync(lambda: caught)
    assert "would block the node" in str(caught[0])


@pytest.mark.slow
def test_a_call_that_the_loop_took_and_never_began_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    with Node(KeyValue()) as node:

        def take(work: Any, loop: Any) -> Future[Any]:
            work.close()
            node._thread.end()
            return Future()

        monkeypatch.setattr(asyncio, "run_coroutine_threadsafe", take)
        with pytest.raises(NodeStopped):
            node.call_sync("put", ("a", "b", 1, "k", "v"), reply="stored")


# --- the terminal, Ctrl-C ---------------------------------------------------------------------------------------


class Talk(Bloom):
    terminal = stdio()
    line = table("text: str")

    @rule
    def answer(self):
        self.line <= ((t.line,) for t in self.terminal)
        self.terminal <~ ((t.line.upper(),) for t in self.terminal)


async def test_lines_typed_arrive_and_lines_sent_are_printed(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], caplog: pytest.LogCaptureFixture
) -> None:
    """One that is no text is left out, and those after it are read."""
    typed = "\ufeffone\r\n".encode() + b"M\xfcller\n" + "größer\n".encode()
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(typed), "utf-8"))
    async with Node(Talk()) as node:
        await until(lambda: {row.text for row in node.program.line} == {"one", "größer"})
    assert sorted(capsys.readouterr().out.split()) == ["GRÖSSER", "ONE"]
    assert "skipped line 2 of standard input, since it is not in utf-8" in caplog.text


async def test_run_says_what_to_do_where_it_cannot_run() -> None:
    with pytest.raises(UsageError, match="without a running event loop"):  # as in a notebook
        Node(Protocol()).run()
    with pytest.raises(UsageError, match="main thread"):
        await asyncio.to_thread(Node(Protocol()).run)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("form", "number", "said"),
    [
        ("node.run(tell)", signal.SIGTERM, "ended in order"),
        ("with node: tell(node); time.sleep(60)", signal.SIGINT, "interrupted\nended in order"),
        ("asyncio.run(serve())", signal.SIGINT, "interrupted\nended in order"),
    ],
)
def test_ctrl_c_ends_a_server_in_order(form: str, number: signal.Signals, said: str, tmp_path: Path) -> None:
    process, address = served(KeyValue, tmp_path / "a.db", form)
    try:
        with Node(Protocol(), listen=LOCAL) as client:
            client.call_sync("put", (address, client.address, 1, "k", "v"), reply="stored")
        process.send_signal(number)
        out, err = process.communicate(timeout=60)
    finally:
        process.kill()
    assert (out.strip(), err.strip(), process.returncode) == (said, "", 0)
    with Node(KeyValue(), store=tmp_path / "a.db") as node:
        assert node.program.data.rows() == {("k", "v")}


async def test_what_is_refused_or_set_aside_is_logged_once_a_second(caplog: pytest.LogCaptureFixture) -> None:
    async with Node(KeyValue(), listen=LOCAL) as node:
        caplog.set_level(logging.WARNING)
        node.counters.clock = lambda: 0.0  # All of it happens within one second, however slow the machine is.
        for number in range(100):
            node._running().refuse("peer", "malformed", ValueError("a\x1b[31m"))
            node._running().set_aside("put", (node.address, node.address, number, "k", "v"), ValueError("a\x1b[31m"))
        assert (node.counters.refused["malformed"], node.counters.dead_letters) == (100, 100)
        assert caplog.text.count("rejected a message from") == 1
        assert caplog.text.count("moved to dead_letter: a row of 'put': ValueError: a\\x1b[31m (1 so far)") == caplog.text.count("moved to dead_letter") == 1
        assert "\x1b" not in caplog.text


def test_servers_and_clients_run_on_uvloop_where_it_is_installed() -> None:
    """`benchmarks/replicated_log.py` commits less a second without it."""
    uvloop = pytest.importorskip("uvloop")

    async def kind() -> type:
        return type(asyncio.get_running_loop())

    assert run(kind()) is uvloop.Loop
