"""Crosses each kind of service with each kind of load, in simulated time. To print the whole table, run

    python -m tests.overload.sweep

Arguments select cells, as in `python -m tests.overload.sweep replicated burst`.

The simulator models two of the loads only in part. It has no socket buffers, so a client that stops reading is one whose replies never
arrive, and the clients of the store and the NameNode can't be singled out for that. A full disk reports its shortage, but takes all writes.
"""

from __future__ import annotations

import asyncio
import logging
import sys
from contextlib import closing
from functools import cache
from itertools import cycle, islice
from typing import NamedTuple

from bloompy_paxos.replication.driver import ReplicaDriver
from tests.overload.services import SERVICES, TIMEOUT_S

_LOAD_S = 3 * TIMEOUT_S
"""A steady load lasts this long, and its first third is a warm-up.

It begins with as many requests as the service can answer in one timeout, since a mild overload would take long to build up that queue.
"""
_MODEST_PER_S = 5
_NORMAL_S = TIMEOUT_S / 4
"""The modest client is served normally if a call takes less than this."""


class Load(NamedTuple):
    """Clients that offer `factor` times the capacity. With `is_burst`, they begin all requests of that time at once."""

    factor: float
    kinds: tuple[str, ...] = ("small",)
    is_burst: bool = False
    clients: int = 4
    has_deaf_client: bool = False
    fills_disk: bool = False


LOADS = {
    "burst": Load(2, is_burst=True),
    "125%": Load(1.25),
    "300%": Load(3),
    "large-requests": Load(1.5, ("large request",)),
    "large-replies": Load(1.5, ("large reply",)),
    "failing": Load(1.5, ("small", "failing")),
    "deaf-client": Load(1.5, has_deaf_client=True),
    "full-disk": Load(1.5, fills_disk=True),
}
_LEFT_OUT = {("store", "deaf-client"), ("namenode", "deaf-client")}
CELLS = [(name, load) for name in SERVICES for load in LOADS if (name, load) not in _LEFT_OUT]


class Outcome(NamedTuple):
    """How a service has coped with a load.

    Attributes:
        capacity: the requests per second that it answers for callers who wait for each answer.
        goodput: the requests per second that it has answered in time, as a fraction of that. For a burst, this covers one timeout.
        modest_share: the fraction of a modest client's calls that have succeeded under the load.
        recovery_s: from the last request of the load to the last call of the modest client that was not served normally.
        queued: the most bytes of messages that have waited at one server.
        suspicions: how many live nodes were taken for dead.
    """

    capacity: float
    goodput: float
    modest_share: float
    recovery_s: float
    queued: int
    suspicions: int


class Call(NamedTuple):
    began_at: float
    ended_at: float
    is_answered: bool


async def timed_call(sim, request, kind):
    began_at = sim.now
    is_answered = await request(kind)
    return Call(began_at, sim.now, is_answered)


async def offer(service, kinds, at_once, later=0, pause_s=0.0, delay_s=0.0, **options):
    """Begin some calls at once, and further ones at a fixed rate, whatever becomes of the earlier ones."""
    await asyncio.sleep(delay_s)
    async with service.client(**options) as request:
        tasks = []
        for number, kind in zip(range(at_once + later), cycle(kinds)):
            if number >= at_once:
                await asyncio.sleep(pause_s)
            tasks.append(asyncio.create_task(timed_call(service.sim, request, kind)))
        return await asyncio.gather(*tasks)


async def watch(service, for_s):
    """Return the longest queue of any node, and the most suspicions."""
    queued = suspicions = 0
    for _ in range(round(for_s * 10)):
        await asyncio.sleep(0.1)
        queued = max(queued, *(queued_at(host) for host in service.sim.hosts.values() if host.up))
        suspicions = max(suspicions, service.suspicions())
    return queued, suspicions


def queued_at(host):
    """Return the size of the messages that wait at a node, as they were in their frames."""
    driver = host.front
    if isinstance(driver, ReplicaDriver):
        return driver._replica.queue.size_bytes
    return driver.mailbox.size_bytes + getattr(driver.requests, "_size_bytes", 0) + (driver.backlog.size_bytes if driver.backlog else 0)


def run(sim, coroutines):
    """Return the results of some coroutines."""

    async def main():
        return await asyncio.gather(*coroutines)

    task = sim.spawn(main)
    sim.run_until(task.done, limit_s=120)
    return task.result()


@cache
def capacity_of(name, kinds):
    """Return how many requests a service answers per second, if it always has enough to do."""
    callers = 48
    with closing(SERVICES[name](0)) as service:
        sim = service.sim

        async def call_in_turn(request, first):
            return [await timed_call(sim, request, kind) for kind in islice(cycle(kinds), first, first + 4)]

        async def measure():
            async with service.client(timeout_s=60) as request:
                await request("small")
                return await asyncio.gather(*(call_in_turn(request, caller) for caller in range(callers)))

        calls = [call for of_caller in run(sim, [measure()])[0] for call in of_caller]
    assert all(call.is_answered for call in calls)
    return len(calls) / (max(call.ended_at for call in calls) - min(call.began_at for call in calls))


def run_cell(name, load, seed=0):
    """Put a load on a new service, beside a modest client."""
    capacity = capacity_of(name, load.kinds)
    each = round(load.factor * capacity * _LOAD_S / load.clients)
    load_s = 0.0 if load.is_burst else _LOAD_S
    with closing(SERVICES[name](seed)) as service:
        sim = service.sim
        run(sim, [offer(service, load.kinds[:1], 0, 3, 0.1)])  # The service has been in use before.
        start = sim.now
        if load.fills_disk:
            service.fill_disk()
        modest_calls = round(_MODEST_PER_S * (load_s + 3 * TIMEOUT_S))
        clients = [offer(service, ("small",), 0, modest_calls, 1 / _MODEST_PER_S)]
        for number in range(load.clients):
            if load.is_burst:
                clients.append(offer(service, load.kinds, each))
            else:
                options = {"is_deaf": True} if load.has_deaf_client and not number else {}
                pause_s = load_s / each
                head_start = round(capacity * TIMEOUT_S / load.clients)
                clients.append(offer(service, load.kinds, head_start, each, pause_s, pause_s * number / load.clients, **options))
        (queued, suspicions), modest, *loaded = run(sim, [watch(service, load_s + 3 * TIMEOUT_S), *clients])
    first, last = (start, start + TIMEOUT_S) if load.is_burst else (start + TIMEOUT_S, start + load_s)
    answered = sum(call.is_answered and first <= call.ended_at < last for calls in (modest, *loaded) for call in calls)
    under_load = [call.is_answered for call in modest if call.began_at < last]
    slow = [call.began_at for call in modest if not call.is_answered or call.ended_at - call.began_at >= _NORMAL_S]
    recovery_s = max(max(slow, default=start) - (start + load_s), 0.0)
    return Outcome(capacity, answered / (last - first) / capacity, sum(under_load) / len(under_load), recovery_s, queued, suspicions)


def main(words):
    logging.disable(logging.CRITICAL)
    print("| service | load | capacity | goodput | modest client | recovery | queued | taken for dead |\n" + "|---" * 8 + "|")
    names = SERVICES.keys() & words or SERVICES
    loads = LOADS.keys() & words or LOADS
    for name, load in CELLS:
        if name in names and load in loads:
            cell = run_cell(name, LOADS[load])
            figures = f"{cell.capacity:.0f}/s | {cell.goodput:.2f} | {cell.modest_share:.2f} | {cell.recovery_s:.1f} s | {cell.queued:,} B"
            print(f"| {name} | {load} | {figures} | {cell.suspicions} |", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
