"""What `replicated` and `partitioned` cost. The program is `benchmarks.plain_store`, whose rules are written for one node.

Replicated, it is compared with `bloompy paxos serve`, whose store is written for the log by hand: three processes each, on this disk.
With four partitions, it is compared with one node, by the CPU time of the servers and the client. That needs Linux.
Each writer has one put of 100 bytes under way, and all writers are in one process.
"""

from __future__ import annotations

import asyncio
import itertools
import secrets
import statistics
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager
from pathlib import Path

from benchmarks.measure import Figure, WrongResult, command, finished
from benchmarks.plain_store import CHANNELS, Messages, PlainStore
from benchmarks.replicated_log import KEYS, VALUE, Load, Meter, bloompy_cluster, bloompy_load
from bloompy.program import Bloom
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.sim import Simulation
from bloompy.stages import partitioned
from bloompy.tools.serving.launchers import ProcessServer, free_addresses
from bloompy.tools.serving.local_group import LocalGroup
from bloompy.transports.tcp import TcpTransport

_PROGRAMS = "benchmarks.plain_store"
_SECRET = secrets.token_hex(16)
_ANSWER_S = 10.0

Request = Callable[..., Awaitable[str]]
"""Sends a put or a get, given as the channel and the last columns, and returns the value of the answer."""


@asynccontextmanager
async def client_of(addresses: Sequence[str]) -> AsyncIterator[Request]:
    """Connect to a store, or to several stores that each get some keys. The client never repeats a request."""
    numbers = itertools.count()
    async with ProtocolPeer(CHANNELS, TcpTransport("127.0.0.1:0", secret=_SECRET, is_client=True)) as peer:

        async def request(channel: str, key: str, *value: str) -> str:
            address = addresses[hash(key) % len(addresses)]
            answer = await peer.call(channel, (address, peer.address, next(numbers), key, *value), reply="answer", timeout_s=_ANSWER_S)
            return str(answer.value)

        yield request


async def plain_load(addresses: Sequence[str], writers: int, seconds: float, servers: Iterable[ProcessServer] = ()) -> tuple[Load, float]:
    """Put for some seconds. Return the load, and the CPU seconds that the servers and the client took for one put."""
    meter = Meter(seconds)
    is_running = True
    puts = 0
    async with client_of(addresses) as request:

        async def write(number: int) -> None:
            nonlocal puts
            while is_running:
                await request("put", KEYS[number % len(KEYS)], VALUE)
                number += writers
                puts += 1
                meter.done()

        began_s = _cpu_s(servers)
        tasks = [asyncio.create_task(write(number)) for number in range(writers)]
        load = await meter.run()
        is_running = False
        await asyncio.gather(*tasks)
        cpu_s = _cpu_s(servers) - began_s
        if await request("get", KEYS[0]) != VALUE:
            raise WrongResult("the store does not have a value that it has acknowledged")
    return load, cpu_s / puts


def _cpu_s(servers: Iterable[ProcessServer]) -> float:
    """Return the CPU seconds of this process and the servers. On Linux, the number of a process's clock follows from its id."""
    return time.process_time() + sum(time.clock_gettime(~server.process.pid << 3 | 2) for server in servers)


@contextmanager
def running_group(name: str) -> Iterator[LocalGroup]:
    """Start the processes of a group with new stores."""
    with tempfile.TemporaryDirectory() as directory, LocalGroup(f"{_PROGRAMS}:{name}", directory, _SECRET) as group:
        yield group


@contextmanager
def running_node() -> Iterator[tuple[str, ProcessServer]]:
    """Start the unchanged store as a single node. Yield its address and its process."""
    [address] = free_addresses(1)
    with tempfile.TemporaryDirectory() as directory:
        arguments = ["run", f"{_PROGRAMS}:PlainStore", "--listen", address, "--store", f"{directory}/store.db"]
        server = ProcessServer("bloompy", arguments, _SECRET, "node", Path(directory))
        try:
            server.wait_until_listening()
            yield address, server
        finally:
            server.stop()


# --- replicas ---------------------------------------------------------------------------------------------------


def replica_rates(rounds: int, seconds: float) -> list[Figure]:
    """Compare the puts a second of both replicated stores, which take turns. The first load of each only warms it up."""
    by_hand: dict[int, list[float]] = {1: [], 128: []}
    by_one_word: dict[int, list[float]] = {1: [], 128: []}
    for _ in range(rounds):
        with tempfile.TemporaryDirectory() as directory, bloompy_cluster(Path(directory)) as cluster:
            asyncio.run(bloompy_load(cluster, 32, seconds / 2))
            for writers, rates in by_hand.items():
                rates.append(asyncio.run(bloompy_load(cluster, writers, seconds)).rate)
        with running_group("Replicated") as group:
            asyncio.run(plain_load([group.group.address], 32, seconds / 2))
            for writers, rates in by_one_word.items():
                load, _ = asyncio.run(plain_load([group.group.address], writers, seconds))
                rates.append(load.rate)
    figures = []
    for writers in by_hand:
        where = f"{writers} writing"
        ratios = [ours / theirs for ours, theirs in zip(by_one_word[writers], by_hand[writers], strict=True)]
        figures += [
            Figure(f"{where}: bloompy paxos serve", statistics.median(by_hand[writers]), "puts/s", rate=True),
            Figure(f"{where}: replicated(PlainStore)", statistics.median(by_one_word[writers]), "puts/s", rate=True),
            Figure(f"{where}: replicated(PlainStore) / bloompy paxos serve", statistics.median(ratios), "times", 0.7, rate=True),
        ]
    return figures


# --- partitions -------------------------------------------------------------------------------------------------


def partition_cpu(rounds: int, seconds: float) -> list[Figure]:
    """Compare the CPU time of one put. A server shares a tick and an fsync among its waiting puts, so the load of each server matters.

    Four processes also cost more than one without any group, because they take turns on the cores. Four separate nodes show how much.
    """
    # By name: the number of writers for one node, and for four servers.
    loads = {"1 writer": (1, 1), "32 writers for each server": (32, 128)}
    to_one: dict[str, list[float]] = {name: [] for name in loads}
    to_four: dict[str, list[float]] = {name: [] for name in loads}
    with ExitStack() as stack:
        nodes = dict(stack.enter_context(running_node()) for _ in range(4))
        group = stack.enter_context(running_group("FourPartitions"))
        first = next(iter(nodes))
        for round_number in range(rounds + 1):
            for name, (node_writers, group_writers) in loads.items():
                _, node_s = asyncio.run(plain_load([first], node_writers, seconds, [nodes[first]]))
                _, separate_s = asyncio.run(plain_load(list(nodes), group_writers, seconds, nodes.values()))
                _, group_s = asyncio.run(plain_load([group.group.address], group_writers, seconds, group.servers.values()))
                if round_number:  # The first round only warms up.
                    to_one[name].append(group_s / node_s)
                    to_four[name].append(group_s / separate_s)
    figures = []
    for name in loads:
        figures += [
            Figure(f"CPU for a put, {name}: 4 partitions / one node", statistics.median(to_one[name]), "times", 1.15),
            Figure(f"CPU for a put, {name}: 4 partitions / 4 separate nodes", statistics.median(to_four[name]), "times"),
        ]
    return figures


def _frames_per_put(store: type[Bloom], puts: int) -> float:
    """Simulate one put after the other, and return the frames for each. That includes those with which the client finds its way."""
    sim = Simulation()
    sim.add(store, "store")
    client = sim.add(Messages, "client")
    for number in range(puts):
        answer = client.call("put", ("store", "client", number, KEYS[number % len(KEYS)], VALUE), reply="answer")
        sim.run_until(answer.done)
    sim.settle()
    return sum(sim.link(source, destination).sent for source in sim.members for destination in sim.members) / puts


def partition_messages(puts: int) -> list[Figure]:
    """Count the messages in a simulation."""
    single = _frames_per_put(PlainStore, puts)
    spread = _frames_per_put(partitioned(PlainStore, partitions=64), puts)
    return [
        Figure("messages for a put: one node", single, "messages"),
        Figure("messages for a put: 64 simulated partitions", spread, "messages"),
    ]


def figures(small: bool = False) -> list[Figure]:
    seconds = 0.3 if small else 1.5
    parts: dict[str, Callable[[], list[Figure]]] = {
        "rates": lambda: replica_rates(1 if small else 5, seconds),
        "CPU": lambda: partition_cpu(1 if small else 5, seconds / 2),
        "messages": lambda: partition_messages(100 if small else 2_000),
    }
    return finished(parts)


if __name__ == "__main__":
    command(__doc__, figures)
