"""The limits that keep a node's memory bounded under large requests and replies. `benchmarks/overloaded_memory.py` measures the total."""

import asyncio
import gc
from contextlib import closing
from unittest.mock import Mock

import pytest

import bloompy_fs
import bloompy_paxos
from bloompy import Bloom, Node, channel, rule, table
from bloompy.base.limits import Limits
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.calls.reply_frames import cut_between_replies
from bloompy.runtime.counters import Counters
from bloompy.runtime.recording import recorder
from bloompy.runtime.stores import MemoryStore
from bloompy.runtime.ticks import tick_results
from bloompy.runtime.ticks.mailbox import Mailbox
from bloompy.runtime.transports.connections.send_budget import SendBudget
from bloompy.sim import Simulation
from bloompy_fs.common.operations import request_weight

pytestmark = pytest.mark.slow


# fmt: off
class Messages(Bloom):
    ask = channel("@to, client, no -> body, size")
    answer = channel("@client, no -> body")


class Server(Messages):
    served = table("no", durable=True)

    @rule
    def serving(self):
        for a in self.ask:
            self.served <+ (a.no + len(self.served) * 0,)
            self.answer <~ (a.client, a.no, bytes(a.size))
# fmt: on


@pytest.mark.parametrize("count", [12, 60], ids=["mailbox", "backlog"])
@pytest.mark.parametrize(("size", "most_held"), [(10, None), (4_000, 3)])
def test_large_replies_end_a_group_commit(monkeypatch, count, size, most_held):
    monkeypatch.setattr(tick_results, "HELD_BYTES", 10_000)
    held = []
    release = tick_results.TickResults.release

    def counting(results):
        held.append(sum(len(tick.sent.get("answer", ())) for tick in results.ticks))
        release(results)

    monkeypatch.setattr(tick_results.TickResults, "release", counting)
    with closing(Simulation(trace=False)) as sim:
        sim.add(Server, "server")
        sim.add(Messages, "a").send("ask", *(("server", "a", no, b"", size) for no in range(count)))
        sim.run(for_s=1)
    assert sum(held) == count
    assert max(held) == (most_held or count)


def test_a_failed_request_is_freed_at_once_and_its_error_is_short(monkeypatch):
    notes = []
    monkeypatch.setattr(Counters, "set_aside", lambda counters, channel, error: notes.extend(error.__notes__))

    async def garbage_of_a_failure():
        async with Node(Server(), listen="127.0.0.1:0", store=MemoryStore()) as server:
            gc.collect()
            gc.set_debug(gc.DEBUG_SAVEALL)
            try:
                server.send("ask", (server.address, server.address, 0, bytes(100_000), -1))
                while not server.program.dead_letter:
                    await asyncio.sleep(0.01)
                gc.collect()
                return list(gc.garbage)
            finally:
                gc.set_debug(0)
                gc.garbage.clear()

    assert TickBatch not in map(type, asyncio.run(asyncio.wait_for(garbage_of_a_failure(), 60)))
    assert 2_000 < sum(map(len, notes)) < 3_000


def test_the_notes_of_a_leader_keep_few_received_rows_until_the_commit(monkeypatch, tmp_path):
    monkeypatch.setattr(recorder, "WAITING_BYTES", 2_500)
    clock = Mock(now=lambda: 0.0)
    with closing(recorder.Recorder(Server(), tmp_path, Limits(), clock)) as recording:
        for _ in range(2):
            recording.hold()
            for no, size in enumerate([1_000, 1_000, 1_000, 100]):
                recording.came_to_replica("a", bytes(size), [("ask", [("server", "a", no, bytes(size), 0)])])
            frames = [note[-1] for note in recording._notes if note[0] == recorder.FRAME_RECEIVED]
            assert [len(rows) for [(_, rows)] in frames] == [1, 1, 0, 1]
            recording.release(is_committed=True)


@pytest.mark.parametrize("namenodes", [1, 3])
def test_a_namenode_answers_few_listings_in_one_tick(monkeypatch, namenodes):
    replies = []
    queue_messages = tick_results.TickResults.queue_messages

    def counting(results, sent, may_send_early):
        replies.append(len(sent.get("response", ())))
        queue_messages(results, sent, may_send_early)

    async def list_often():
        async with bloompy_fs.AsyncClient(cluster.namenode, cluster.secret) as fs:
            await fs.mkdir("/a")
            return await asyncio.gather(*(fs.ls("/") for _ in range(100)))

    monkeypatch.setattr(tick_results.TickResults, "queue_messages", counting)
    with closing(Simulation(trace=False, allow="undeliverable")) as sim, bloompy_fs.LocalCluster(0, namenodes=namenodes, sim=sim) as cluster:
        task = sim.spawn(list_often)
        sim.run_until(task.done, limit_s=30)
    assert [[entry.name for entry in listing] for listing in task.result()] == [["a"]] * 100
    assert 4 <= max(replies) <= 8


@pytest.mark.parametrize("args", [(), ("",), ("", None), ("", "9"), ("", -1), ("", 10**30), ("", 1.5)])
def test_a_malformed_listing_counts_as_one_request(args):
    assert request_weight("ls", args) == 1


@pytest.mark.parametrize("namenodes", [1, 3])
def test_a_namenode_refuses_overlong_paths_without_keeping_them(monkeypatch, namenodes):
    long = 50_000 * "/a"
    requests = [("mkdir", long, ()), ("rename", "/a", (long, False, False)), ("concat", "/a", (("/b", long),))]
    sizes = []
    put = Mailbox.put

    def measuring(mailbox, channel, rows, *arguments):
        if channel in ("request", "passed"):
            sizes.extend(len(repr(row)) for row in rows)
        put(mailbox, channel, rows, *arguments)

    async def ask():
        async with bloompy_fs.AsyncClient(cluster.namenode, cluster.secret) as fs:
            [session] = fs._metadata._partitions  # The client's own methods would refuse these paths.
            return [(await session.answer(*request))[0] for request in requests]

    monkeypatch.setattr(Mailbox, "put", measuring)
    sim = Simulation(trace=False, allow="undeliverable")
    with closing(sim), bloompy_fs.LocalCluster(0, namenodes=namenodes, sim=sim) as cluster:
        task = sim.spawn(ask)
        sim.run_until(task.done, limit_s=30)
    assert task.result() == ["ENAMETOOLONG", "ENAMETOOLONG", "EINVAL"]
    assert max(sizes) < 5_000


class UnreadQueue:
    """As in uvloop, the memory of a discarded queue is freed only when the event loop runs again."""

    def __init__(self):
        self.queued_bytes = self.held_bytes = 0

    def discard_queue(self, why):
        self.queued_bytes = 0
        asyncio.get_running_loop().call_soon(setattr, self, "held_bytes", 0)


@pytest.mark.anyio
@pytest.mark.parametrize("frames_per_peer", [3, 15, 60])
async def test_replies_to_many_peers_in_one_tick_cannot_pile_up_in_discarded_queues(frames_per_peer):
    queues = []
    with closing(SendBudget(100, 100)) as budget:
        for _ in range(3):
            new_queues = [UnreadQueue() for _ in range(100)]
            queues += new_queues
            for queue in new_queues:
                for _ in range(frames_per_peer):
                    if budget.admits(queue, 1):
                        queue.queued_bytes += 1
                        queue.held_bytes += 1
            assert 100 < sum(queue.held_bytes for queue in queues) <= 125 + frames_per_peer
            await asyncio.sleep(0)


@pytest.mark.parametrize(
    ("kilobytes", "parts"),
    [
        ([1, 1, 1], [[1, 1, 1]]),
        ([600, 600, 600], [[600], [600], [600]]),
        ([400, 400, 400, 1], [[400, 400], [400, 1]]),
        ([3_000, 1, 1, 1, 3_000], [[3_000], [1, 1, 1], [3_000]]),
    ],
)
def test_only_large_replies_are_cut_apart_and_all_rows_keep_their_order(kilobytes, parts):
    others = [(bytes(2_000_000),)] * 2
    expected = [{"reply": [(bytes(1_000 * size),) for size in part]} for part in parts]
    expected[0] = {"before": others} | expected[0]
    expected[-1] |= {"after": others}
    cut = cut_between_replies({"before": others, "reply": [(bytes(1_000 * size),) for size in kilobytes], "after": others}, "reply")
    assert [list(part.items()) for part in cut] == [list(part.items()) for part in expected]


def test_a_store_gives_each_large_reply_a_frame_of_its_own(monkeypatch):
    value = bytes(600_000)
    replies_by_frame = []
    send_frames = Outbox._send_frames

    def counting(outbox, address, frames, rows_by_channel):
        replies_by_frame.append(sum(value in row for row in rows_by_channel.get("reply", ())))
        send_frames(outbox, address, frames, rows_by_channel)

    async def get_often():
        async with bloompy_paxos.AsyncClient(cluster.addresses, cluster.secret) as store:
            await store.put("large", value)
            return await asyncio.gather(*(store.get("large") for _ in range(10)))

    monkeypatch.setattr(Outbox, "_send_frames", counting)
    with bloompy_paxos.LocalCluster(1) as cluster:
        assert asyncio.run(get_often()) == [value] * 10
    assert max(replies_by_frame) == 1
