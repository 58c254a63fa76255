"""A replicated group answers a burst of calls, runs each once, and recovers when the burst is over."""

from __future__ import annotations

import asyncio
from contextlib import closing, suppress
from functools import partial
from random import Random

import msgspec
import pytest

from bloompy import Bloom, agg, channel, rule, scratch, table
from bloompy.errors import CallTimeout
from bloompy.runtime.calls import call_window
from bloompy.runtime.calls.group_calls import GroupCalls
from bloompy.runtime.groups.routing_channels import BUSY, BusyReceipt, Receipt
from bloompy.sim import Faults, Simulation
from bloompy.stages import partitioned
from bloompy_paxos import replicated
from bloompy_paxos.replication.leading import inputs, queued_calls

WINDOW_CALLS = 8
FULL_CALLS = 40
PARTIES = 100


# fmt: off
class Messages(Bloom):
    put = channel("@to, client, no: int")
    done = channel("@client, no: int -> runs: int")


class Counting(Messages):
    runs = table("client, no: int -> total: int", default=0)

    @rule
    def counting(self):
        self.runs <+- ((p.client, p.no, self.runs[p.client, p.no].total + 1) for p in self.put)
        self.done <~ ((p.client, p.no, self.runs[p.client, p.no].total + 1) for p in self.put)


class Barrier(Messages):
    arrived = table("client, no: int")
    size = scratch("-> total", default=0)

    @rule
    def opening(self):
        self.arrived <= ((p.client, p.no) for p in self.put)
        self.size <= (agg.count() for a in self.arrived)
        self.done <~ ((a.client, a.no, 1) for a in self.arrived if self.size.total == PARTIES)
# fmt: on


Replicated = replicated(Counting)
Partitioned = partitioned(Replicated, by="put.no")


@pytest.fixture(autouse=True)
def queue_lengths(monkeypatch):
    """Make all limits small. Return a list that gets the length of a member's queue whenever that grows."""
    monkeypatch.setattr(call_window, "WINDOW_CALLS", WINDOW_CALLS)
    monkeypatch.setattr(queued_calls, "FULL_CALLS", FULL_CALLS)
    monkeypatch.setattr(queued_calls, "FEW_REQUESTS", 1)
    for module in (inputs, queued_calls):
        monkeypatch.setattr(module, "INPUT_CALLS", 16)
    lengths = []
    add = queued_calls.QueuedCalls.add
    monkeypatch.setattr(queued_calls.QueuedCalls, "add", lambda calls, *ticket: (add(calls, *ticket), lengths.append(len(calls._calls))))
    return lengths


def start_burst(sim, name, calls, replies, timeout_s=120):
    """Add a client that makes all its calls at once. `replies` gets how often each has run."""

    async def call(node, number):
        with suppress(CallTimeout):
            replies.append((await node.call("put", ("group", node.address, number), reply="done", timeout_s=timeout_s)).runs)

    async def main(node):
        await asyncio.gather(*map(partial(call, node), range(calls)))

    sim.add(Messages, name, main=main)


def wait_for(sim, replies, count, limit_s):
    end_s = sim.now + limit_s
    while len(replies) < count and sim.now < end_s:
        sim.run(for_s=0.1)
    assert replies == [1] * count


@pytest.mark.slow
@pytest.mark.campaign(size=3)
@pytest.mark.parametrize("has_window", [True, False], ids=["with a window", "without a window"])
def test_each_call_of_many_bursts_runs_once(seeds, has_window, queue_lengths, monkeypatch):
    if not has_window:
        monkeypatch.setattr(call_window, "WINDOW_CALLS", 10**9)
        monkeypatch.setattr(GroupCalls, "_slow_down", lambda calls, receipt: None)
    for seed in seeds:
        random = Random(seed)
        clients = random.choice([2, 10, 25])
        calls = 250 // clients
        faults = random.choice([Faults(), Faults(drop=0.05, duplicate=0.05, delay=0.1)])
        queue_lengths.clear()
        with closing(Simulation(seed, faults=faults, row_cost_s=1e-4, trace=False)) as sim:
            group = sim.add(Partitioned if seed % 3 == 2 else Replicated, "group")
            sim.run(for_s=1)
            replies = []
            for client in range(clients):
                start_burst(sim, f"client{client}", calls, replies)
            sim.run(for_s=random.random() / 5)
            if seed % 2:
                group.members[0].crash()
            wait_for(sim, replies, clients * calls, 100)
        assert max(queue_lengths) <= FULL_CALLS + calls + clients


@pytest.mark.slow
def test_a_bystander_passes_a_burst_and_the_overload_ends_with_it():
    with closing(Simulation(row_cost_s=5e-4, trace=False)) as sim:
        sim.add(Replicated, "group")
        sim.run(for_s=1)
        burst = []
        for client in range(8):
            start_burst(sim, f"client{client}", 250, burst, timeout_s=2)
        for name, pause_s, limit_s in ("during", 0.3, 1), ("after", 2, 0.3):
            sim.run(for_s=pause_s)
            start_burst(sim, name, 1, replies := [])
            wait_for(sim, replies, 1, limit_s)
        assert 0 < len(burst) < 1_000


@pytest.mark.slow
def test_calls_that_wait_for_each_other_do_not_fill_the_window():
    with closing(Simulation()) as sim:
        sim.add(replicated(Barrier), "group")
        sim.run(for_s=1)
        start_burst(sim, "client", PARTIES, replies := [])
        wait_for(sim, replies, PARTIES, 0.5)


@pytest.mark.slow
def test_a_full_member_tells_a_client_which_calls_it_has_refused(monkeypatch):
    monkeypatch.setattr(call_window, "WINDOW_CALLS", 10**9)
    receipts = []
    slow_down = GroupCalls._slow_down
    monkeypatch.setattr(GroupCalls, "_slow_down", lambda calls, receipt: (receipts.append(receipt), slow_down(calls, receipt)))
    with closing(Simulation(row_cost_s=1e-4, trace=False)) as sim:
        sim.add(Replicated, "group")
        sim.run(for_s=0.1)
        replies = []
        for client in range(3):
            start_burst(sim, f"client{client}", FULL_CALLS, replies)
        wait_for(sim, replies, 3 * FULL_CALLS, 10)
    assert any(receipt.refused for receipt in receipts)
    assert all(set(receipt.refused) <= set(receipt.arrived) for receipt in receipts)


def test_a_busy_receipt_keeps_its_format_and_ends_no_call_of_an_earlier_client():
    kept = b"\x96\x07\xa4busy\xa0\x90\x92\x01\x02\x91\x02"
    assert msgspec.msgpack.encode(BusyReceipt(7, BUSY, "", [], [1, 2], [2])) == kept
    assert msgspec.msgpack.decode(kept, type=Receipt).numbers == []
