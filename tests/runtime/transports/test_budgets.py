"""The frames that wait to be sent, and those that are still arriving, are limited for the node as a whole."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack

import pytest

from bloompy import Node
from bloompy.base.limits import Limits
from bloompy.runtime.transports.connections import receive_budget
from bloompy.runtime.transports.connections.send_budget import SendBudget
from tests.runtime.transports.test_return_paths import Echo, Messages, echoed, until

pytestmark = pytest.mark.anyio

LARGE = "x" * 200_000


class Queue:
    def __init__(self, budget, size):
        self.queued_bytes = 0
        self.is_discarded = False
        assert all(self.send(budget, 1) for _ in range(size))

    def send(self, budget, size):
        is_admitted = budget.admits(self, size)
        self.queued_bytes += size * is_admitted
        return is_admitted

    def discard_queue(self, why):
        self.queued_bytes = 0
        self.is_discarded = True


@pytest.mark.parametrize(
    ("sizes", "stalled", "frame", "is_admitted", "discarded"),
    [
        ([50, 50, 50], {0, 1, 2}, 50, True, []),  # Nobody loses anything while there is room.
        ([50, 50, 50, 50], set(), 40, False, []),
        ([50, 50, 50, 50], {1}, 40, True, [1]),
        ([50, 50, 50, 50], {1, 2}, 60, True, [1, 2]),
        ([95, 55, 50], set(), 10, True, [0]),
        ([95, 55, 50], {2}, 10, True, [2]),
        ([], set(), 500, True, []),
    ],
)
async def test_who_loses_when_all_queues_are_full(sizes, stalled, frame, is_admitted, discarded):
    budget = SendBudget(100, 200)
    queues = [Queue(budget, size) for size in sizes]
    for _ in range(2):
        for number, queue in enumerate(queues):
            if number not in stalled:
                queue.queued_bytes -= 1
                assert queue.send(budget, 1)
        budget.close()
        budget._sample()
    assert Queue(budget, 0).send(budget, frame) == is_admitted
    assert [number for number, queue in enumerate(queues) if queue.is_discarded] == discarded
    budget.close()


@pytest.mark.parametrize(("is_tight", "admitted_count"), [(False, 4), (True, 2)])
async def test_a_frame_counts_in_full_until_its_last_byte_has_left(is_tight, admitted_count):
    budget = SendBudget(100, 200)
    if is_tight:
        budget.tighten()
    queues = [Queue(budget, 0) for _ in range(6)]
    for queue in queues:
        if queue.send(budget, 45):
            queue.queued_bytes = 1
    assert sum(queue.queued_bytes for queue in queues) == admitted_count
    queues[0].queued_bytes = 0
    assert queues[-1].send(budget, 45)
    budget.close()


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["without a port", "with a port", "before the handshake"])
async def test_clients_that_stop_reading_share_one_limit_and_lock_nobody_out(kind):
    limits = Limits(outgoing_bytes=1_000_000, handshake_s=60, reach_s=60)
    async with AsyncExitStack() as stack:
        server = await stack.enter_async_context(Node(Echo(), "127.0.0.1:0", limits=limits))
        transport = server.transport
        for _ in range(6):
            client = await stack.enter_async_context(Node(Messages(), None if kind == "without a port" else "127.0.0.1:0"))
            if kind != "before the handshake":
                await echoed(client, server)
            client.transport.pause()
            dropped = server.dropped
            while server.dropped == dropped:
                transport.send(client.address, bytes(100_000))
            queues = [*transport.incoming, *transport.outgoing.values(), transport.return_paths]
            assert 0 < sum(queue.queued_bytes for queue in queues) <= 1_510_000
            await asyncio.sleep(0)
        modest = await stack.enter_async_context(Node(Messages()))
        await until(lambda: all(usage.idle_samples >= 2 for usage in transport.send_budget._usage.values()))
        assert await echoed(modest, server, 4 * LARGE) == 4 * LARGE
        for connection in (*transport.incoming, *transport.outgoing.values()):
            connection.discard_queue("the test ends")


@pytest.mark.slow
@pytest.mark.parametrize("listen", [None, "127.0.0.1:0"])
async def test_large_requests_take_turns_and_none_is_lost(listen):
    async with AsyncExitStack() as stack:
        server = await stack.enter_async_context(Node(Echo(), "127.0.0.1:0", limits=Limits(mailbox_bytes=1_500_000)))
        clients = [await stack.enter_async_context(Node(Messages(), listen)) for _ in range(8)]
        calls = asyncio.gather(*(echoed(client, server, 5 * LARGE) for client in clients))
        most_bytes = 0
        while not calls.done():
            most_bytes = max(most_bytes, sum(len(connection._reader._buffer) for connection in server.transport.incoming))
            await asyncio.sleep(0)
        assert calls.result() == [5 * LARGE] * 8
        assert 0 < most_bytes <= 1_000_000 + 8 * receive_budget.SMALL_BYTES


@pytest.mark.slow
async def test_a_peer_that_stops_inside_a_frame_loses_its_room_only_if_others_wait(monkeypatch):
    monkeypatch.setattr(receive_budget, "SAMPLE_S", 0.02)
    limits = Limits(mailbox_bytes=300_000)
    async with Node(Echo(), "127.0.0.1:0", limits=limits) as server, Node(Messages()) as stalled, Node(Messages()) as other:
        await echoed(stalled, server)
        [connection] = server.transport.incoming
        stalled.transport.outgoing[server.address]._transport.write((250_000).to_bytes(4) + bytes(10))
        await until(lambda: connection._large_frame)
        await asyncio.sleep(0.1)
        assert await echoed(other, server) == "hello"
        assert not server.counters.refused
        assert await echoed(other, server, LARGE) == LARGE
        assert server.counters.refused == {"overloaded": 1}
