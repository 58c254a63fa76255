"""Runs three replicas and one of the `LOADS` for `benchmarks.write_cost`. The previous release runs this file, too.

For each number in its input, it makes that many writes, and prints the CPU seconds of all four processes for one write.
"""

from __future__ import annotations

import asyncio
import itertools
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Any

from bloompy.commands.serving.local_group import LocalGroup
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy_paxos import AsyncClient, LocalCluster

type Put = Callable[[str, str], Awaitable[Any]]
type Load = tuple[Any, list[Put]]
"""The servers by address, and the function with which each concurrent writer puts."""

_SECRET = "a secret of the benchmark"
_WRITERS = 128


async def _store(stack: AsyncExitStack, directory: str, clients: int, writers: int) -> Load:
    # With slow heartbeats, a busy machine causes no elections.
    cluster = stack.enter_context(LocalCluster(3, directory, processes=True, pulse_s=0.25, election_s=2.0))
    cluster.leader()
    connected = [await stack.enter_async_context(AsyncClient(cluster.addresses, cluster.secret)) for _ in range(clients)]
    for _ in range(5):  # The group adopts bundles, so that even a lone writer meets a group that has them.
        await asyncio.gather(connected[0].put("a", "1"), connected[0].put("b", "2"))
        await asyncio.sleep(0.02)
    return cluster.servers, [connected[number % clients].put for number in range(writers)]


async def _channels(stack: AsyncExitStack, directory: str) -> Load:
    from benchmarks.plain_store import CHANNELS

    local = stack.enter_context(LocalGroup("benchmarks.plain_store:Replicated", directory, _SECRET))
    peer = await stack.enter_async_context(ProtocolPeer(CHANNELS, TcpTransport("127.0.0.1:0", secret=_SECRET, is_client=True)))
    numbers = itertools.count()

    def put(key: str, value: str) -> Awaitable[Any]:
        return peer.call("put", (local.group.address, peer.address, next(numbers), key, value), reply="answer", timeout_s=30)

    return local.servers, [put] * _WRITERS


async def _operation(stack: AsyncExitStack, directory: str) -> Load:
    from benchmarks.operation_store import OperationStore  # The previous release has no operations.
    from bloompy import connect

    local = stack.enter_context(LocalGroup("benchmarks.operation_store:Replicated", directory, _SECRET))
    store = await stack.enter_async_context(connect(OperationStore, local.group.address, secret=_SECRET))
    return local.servers, [store.put.aio] * _WRITERS


LOADS: dict[str, Callable[[AsyncExitStack, str], Awaitable[Load]]] = {
    "shared client": partial(_store, clients=1, writers=_WRITERS),
    "separate clients": partial(_store, clients=_WRITERS, writers=_WRITERS),
    "one writer": partial(_store, clients=1, writers=1),
    "channels": _channels,
    "operation": _operation,
}


def _cpu_s(servers: Any) -> float:
    threads = (path for server in servers.values() for path in Path(f"/proc/{server.process.pid}/task").glob("*/schedstat"))
    return time.process_time() + sum(int(path.read_text().split()[0]) for path in threads) / 1e9


async def _main(load: str) -> None:
    numbers = itertools.count()

    async def write(put: Put, count: int) -> None:
        for number in itertools.islice(numbers, count):
            await put(f"key{number % 1000}", f"{number:0100}")

    async with AsyncExitStack() as stack:
        servers, puts = await LOADS[load](stack, stack.enter_context(tempfile.TemporaryDirectory()))
        while line := await asyncio.to_thread(sys.stdin.readline):
            each = int(line) // len(puts)
            began_s = _cpu_s(servers)
            await asyncio.gather(*(write(put, each) for put in puts))
            await asyncio.sleep(0.3)  # The followers apply the last writes after the next heartbeat.
            print((_cpu_s(servers) - began_s) / (each * len(puts)), flush=True)


if __name__ == "__main__":
    asyncio.run(_main(sys.argv[1]))
