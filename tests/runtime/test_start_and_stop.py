"""`start` and `stop` from any thread and task, in any order, and callbacks that are coroutines."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack
from random import Random

import pytest

from bloompy import Bloom, Node, channel, row, rule, table
from bloompy.errors import CallTimeout, NodeStopped, StoreError, TransportError, UsageError
from bloompy.runtime.stores.memory import MemoryStore
from tests.runtime.waiting import until, until_sync

pytestmark = pytest.mark.anyio

LOCAL = "127.0.0.1:0"


class Notes(Bloom):
    add = channel("@to, client, no")
    added = channel("@client, no")
    never = channel("@client, no")
    note = table("no", durable=True)

    @rule
    def keep(self):
        self.note <= (a.no for a in self.add)
        self.added <~ (row(a) for a in self.add)


class Failing(MemoryStore):
    def sync(self):
        raise StoreError("the disk is gone")


def add(node, no):
    return node.call("add", (node.address, node.address, no), reply="added")


def node_threads():
    return [thread for thread in threading.enumerate() if thread.name.startswith("bloompy node")]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_any_order_from_any_thread_keeps_rows_and_address(seed, tmp_path):
    random = Random(seed)
    node = Node(Notes(), LOCAL, store=tmp_path / "notes.db")
    notes = set()
    addresses = set()
    with ThreadPoolExecutor(2) as pool:
        for step in range(8):
            method = random.choice(["start", "stop"])
            assert list(pool.map(lambda name: getattr(node, name)(), [method, method])) == [node, node]
            assert (node.state == "running") == (method == "start")
            if method == "start":
                notes.add((asyncio.run(add(node, step)).no,))
                addresses.add(node.address)
    node.stop()
    assert (len(addresses), node_threads()) == (1, [])
    with Node(Notes(), node.address, store=tmp_path / "notes.db") as later:
        later.call_sync("add", (later.address, later.address, "last"), reply="added")
        assert later.program.note.rows() == notes | {("last",)}
    with pytest.raises(UsageError, match="its store has changed since it stopped"):
        node.start()


def test_a_row_inserted_while_the_node_is_stopped_is_stored_after_the_next_start(tmp_path):
    node = Node(Notes(), LOCAL, store=tmp_path / "notes.db").start().stop()
    with pytest.warns(RuntimeWarning, match="waits until the program runs again"):
        node.program.note.insert("meanwhile")
    assert node.program.note.rows() == set()
    node.start().stop()
    with Node(Notes(), LOCAL, store=tmp_path / "notes.db") as later:
        later.call_sync("add", (later.address, later.address, "last"), reply="added")
        assert later.program.note.rows() == {("meanwhile",), ("last",)}


def test_a_start_that_failed_can_be_repeated():
    with Node(Notes(), LOCAL, store=MemoryStore()) as other:
        node = Node(Notes(), other.address, store=MemoryStore())
        with pytest.raises(TransportError):
            node.start()
    assert node.start().state == "running"
    assert node.stop().state == "stopped"


def test_stop_raises_the_error_that_ended_the_node():
    node = Node(Notes(), LOCAL, store=Failing()).start()
    node.program.note.insert(1)
    until_sync(lambda: node.error)
    with pytest.raises(StoreError, match="the disk is gone"):
        node.stop()
    node.stop()
    with pytest.raises(UsageError, match="StoreError has ended it"):
        node.start()


def test_a_callback_stops_its_own_node():
    node = Node(Notes(), LOCAL, store=MemoryStore()).start()

    async def stop(new):
        await node.stop()

    node.program.note.on_insert(stop)
    node.program.note.insert(1)
    until_sync(lambda: node.state == "stopped")
    node.stop()
    assert node_threads() == []


async def test_after_an_awaited_start_callbacks_run_in_the_callers_loop(monkeypatch):
    monkeypatch.setattr("bloompy.runtime.node_lifecycle._AWAIT_WITHIN_S", 1000)
    node = await Node(Notes(), LOCAL, store=MemoryStore()).start()
    plain, awaited = asyncio.Queue(), asyncio.Queue()
    node.program.note.on_insert(lambda new: plain.put_nowait(threading.current_thread()))
    node.program.note.on_insert(awaited.put)
    await add(node, 1)
    assert (await plain.get(), await awaited.get()) == (threading.current_thread(), (1,))
    with pytest.raises(CallTimeout):
        await node.call("add", (node.address, node.address, 2), reply="never", timeout_s=0.01)
    unanswered = asyncio.create_task(node.call("add", (node.address, node.address, 3), reply="never"))
    waiting = asyncio.create_task(node.wait())
    await until(lambda: (3,) in node.program.note)
    await node.stop()
    await waiting
    with pytest.raises(NodeStopped):
        await unanswered


async def test_async_with_ends_in_another_task_or_by_stop():
    stack = AsyncExitStack()
    nodes = [await asyncio.create_task(stack.enter_async_context(Node(Notes(), LOCAL, store=MemoryStore()))) for _ in range(3)]
    assert (await nodes[0].stop()).state == "stopped"
    assert (await asyncio.to_thread(nodes[1].stop)).state == "stopped"
    await add(nodes[2], 1)
    await asyncio.create_task(stack.aclose())
    assert nodes[2].state == "stopped"


async def test_a_failure_interrupts_the_body_and_leaves_the_task_uncancelled():
    with pytest.raises(StoreError, match="the disk is gone"):  # noqa: PT012
        async with Node(Notes(), LOCAL, store=Failing()) as node:
            node.program.note.insert(1)
            await asyncio.Event().wait()
    assert asyncio.current_task().cancelling() == 0


@pytest.mark.slow
async def test_callbacks_that_are_coroutines(caplog):
    log = []

    async def callback(new):
        try:
            await asyncio.sleep({"short": 0, "endless": 1e6, "wrong": None}[new.no])
            log.append(new.no)
        except asyncio.CancelledError:
            log.append("cancelled")
            raise

    async with Node(Notes(), LOCAL, store=MemoryStore()) as node:
        node.program.note.on_insert(callback)
        node.program.note.insert("endless", "wrong")
        await until(lambda: node.counters.callback_errors == 1)
        node.program.note.insert("short")  # The last tick, during the shutdown, inserts it.
    assert log == ["short", "cancelled"]
    assert "cancels 1 callback that had not ended" in caplog.text
