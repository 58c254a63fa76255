"""The limits of a client's window and of a server's queue, and what happens beyond them."""

from __future__ import annotations

import asyncio

import pytest

from bloompy.base.limits import Limits
from bloompy.errors import NodeStopped
from bloompy.runtime.clients import session
from bloompy.runtime.ticks import request_queue
from bloompy_paxos import AsyncClient, LocalCluster, ReplicatedKeyValueStore
from bloompy_paxos.errors import NoAnswer
from bloompy_paxos.protocol import Service
from tests.pooled_simulations import simulation

pytestmark = pytest.mark.slow


def run_with_client(work, replicas=1, timeout_s=10.0, **params):
    async def main():
        async with AsyncClient(cluster.addresses, cluster.secret, timeout_s=timeout_s) as store:
            await store.put("first", 0)
            return await work(store, cluster.servers[leader])

    with LocalCluster(replicas, sim=simulation(latency_s=0.005, allow="undeliverable"), **params) as cluster, cluster.machine.runner() as runner:
        leader = cluster.leader()
        return runner.run(main())


@pytest.fixture
def small_window(monkeypatch):
    monkeypatch.setattr(session, "WINDOW", 2)


def test_unsent_requests_keep_their_order_and_can_be_cancelled(small_window):
    async def work(store, server):
        puts = [asyncio.ensure_future(store.put("x", number)) for number in range(10)]
        await asyncio.sleep(0)
        for number in (0, 1, 9):
            puts[number].cancel()
        await asyncio.gather(*puts[2:9])
        return await store.get("x")

    assert run_with_client(work) == 8


def test_unsent_requests_end_at_their_deadline_or_with_their_client(small_window):
    async def work(store, server):
        server.pause(5)
        began = asyncio.get_running_loop().time()
        errors = await asyncio.gather(*(store.put("x", number) for number in range(10)), return_exceptions=True)
        assert set(map(type, errors)) == {NoAnswer}
        assert asyncio.get_running_loop().time() - began == pytest.approx(0.5, abs=0.05)
        async with AsyncClient([server.address], "a secret that the paused server never checks") as other:
            puts = [asyncio.ensure_future(other.put("x", number)) for number in range(10)]
            await asyncio.sleep(0)
        assert set(map(type, await asyncio.gather(*puts, return_exceptions=True))) == {NodeStopped}

    run_with_client(work, timeout_s=0.5)


def test_requests_that_wait_long_leave_the_window(small_window):
    async def work(store, server):
        changes = [asyncio.ensure_future(store._requests.ask("member", ("add-member", "127.0.0.1:9"))) for _ in range(2)]
        await asyncio.sleep(0)
        await store.put("x", 1)
        assert [change.cancel() for change in changes] == [True, True]

    run_with_client(work)


def test_requests_still_succeed_in_a_lasting_overload(small_window):
    async def work(store, server):
        puts = []
        for number in range(600):
            puts.append(asyncio.ensure_future(store.put("x", number)))
            await asyncio.sleep(0.001)
        return await asyncio.gather(*puts, return_exceptions=True)

    # Two puts take 10 ms, so a fifth of them can succeed.
    assert sum(not isinstance(outcome, NoAnswer) for outcome in run_with_client(work, timeout_s=0.1)[300:]) >= 50


def test_a_client_resends_what_a_full_queue_has_dropped(monkeypatch):
    monkeypatch.setattr(session, "WINDOW", 1_000)
    monkeypatch.setattr(request_queue, "_QUEUE_BYTES", 30_000)

    async def work(store, server):
        before = server.log.applied.index
        await asyncio.gather(*(store.put(number, 1) for number in range(600)))
        assert server.driver.counters.refused["busy"]
        assert server.log.applied.index == before + 600 + len(server.adoption.adopted)  # It may have adopted bundles.

    run_with_client(work)


def test_a_client_without_a_window_fills_no_more_than_the_queue(monkeypatch):
    monkeypatch.setattr(request_queue, "LONGEST_WAIT_S", 0.5)
    sim = simulation(latency_s=0.02, limits=Limits(mailbox_rows=3_000))
    servers = [sim.add(ReplicatedKeyValueStore, name, members=("a", "b"), window=1, batch_commands=10) for name in "ab"]
    sim.run_until(lambda: any(server.log.leads for server in servers))
    [leader] = [server for server in servers if server.log.leads]
    client = sim.add(Service, "client")
    replies = []
    client.reply.on_insert(replies.append)
    for _ in range(3):
        client.send("request", *((leader.address, "client", "eager", number, 0, "write", ("put", number, 1)) for number in range(2_000)))
        sim.run(for_s=0.03)
        assert 0 < leader.driver.requests.size <= 1_000
        assert len(leader.log.undecided) <= 256
    client.send("request", (leader.address, "client", "quiet", 1, 1, "write", ("put", "quiet", 1)))
    sim.run(for_s=3.5)
    assert leader.driver.requests.size == len(leader.log.undecided) == 0
    assert leader.log.applied.index == len(leader.kvs.store) < 1_000
    assert {(reply.session, reply.code) for reply in replies} == {("eager", ""), ("quiet", "")}


def test_copies_do_not_delay_a_read():
    sim = simulation(latency_s=0.02)
    servers = [sim.add(ReplicatedKeyValueStore, name, members=("a", "b")) for name in "ab"]
    sim.run_until(lambda: any(server.log.leads for server in servers))
    client = sim.add(Service, "client")
    replies = []
    client.reply.on_insert(replies.append)
    for _ in range(25):
        client.send("request", ("a", "client", "eager", 1, 1, "read", ("get", "x")))
        sim.run(for_s=0.01)
    assert replies
