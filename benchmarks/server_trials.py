"""The CPU trials of `benchmarks.servers` and `benchmarks.call_costs`. They also work in the tree of an earlier commit, and need Linux.

`python -m benchmarks.server_trials TRIAL` starts its servers. For each number on standard input, it makes so many requests, one at a time,
and prints the CPU seconds for one.
"""

from __future__ import annotations

import asyncio
import itertools
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from importlib.util import find_spec
from pathlib import Path

from benchmarks.measure import WrongResult

Trial = tuple[list[int], Callable[[int], Awaitable[object]]]
"""The processes that count, and a function that makes the request with a number."""


async def request(stack: AsyncExitStack) -> Trial:
    """Call a node in another process. The client has a port only if its release needs one."""
    from benchmarks.requests import PAYLOAD, Client
    from bloompy import Node

    words = [sys.executable, "-m", "benchmarks.requests", "bloompy"]
    server = stack.enter_context(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
    assert server.stdout is not None
    address = server.stdout.readline().strip()
    node = await stack.enter_async_context(Node(Client(), None if find_spec("bloompy.transports.return_paths") else "127.0.0.1:0"))
    return [server.pid, os.getpid()], lambda number: node.call("request", (address, node.address, number, PAYLOAD), reply="response")


async def commit(stack: AsyncExitStack) -> Trial:
    """Put a key into three replicas."""
    from benchmarks.replicated_log import KEYS, VALUE, bloompy_cluster
    from bloompy_paxos import AsyncClient

    cluster = stack.enter_context(bloompy_cluster(Path(stack.enter_context(tempfile.TemporaryDirectory()))))
    client = await stack.enter_async_context(AsyncClient(cluster.addresses, cluster.secret))
    processes = [os.getpid(), *(server.process.pid for server in cluster.servers.values())]
    return processes, lambda number: client.put(KEYS[number % len(KEYS)], VALUE)


async def idle(stack: AsyncExitStack) -> Trial:
    """Let three replicas wait. Each request is a pause of 10 ms, and only the replicas count."""
    [_, *replicas], put = await commit(stack)
    await put(0)
    return replicas, lambda number: asyncio.sleep(0.01)


async def group_call(stack: AsyncExitStack) -> Trial:
    """Call a replicated program with three members."""
    from benchmarks.group_trials import trial_of
    from benchmarks.replicated_log import KEYS

    trial = await stack.enter_async_context(trial_of("Plain"))
    processes = [os.getpid(), *(server.process.pid for server in trial.local.servers.values())]
    return processes, lambda number: trial.call("put", KEYS[number % len(KEYS)], f"{number:0100}")


async def listing(stack: AsyncExitStack) -> Trial:
    """List 100 files over `hdfs://`. Only the NameNode counts."""
    from benchmarks.hdfs_file import bloompy
    from benchmarks.hdfs_names import ENTRIES, create

    served = bloompy(stack)  # type: ignore[arg-type]  # both kinds of stack have `enter_context`
    for directory, name in itertools.product(range(2), ENTRIES):
        create(served.client, f"/{directory}/{name}")

    async def list_directory(number: int) -> None:
        if len(list(served.client.list_status(f"/{number % 2}"))) != len(ENTRIES):
            raise WrongResult("a listing lacks entries")

    return [served.servers[0].pid], list_directory


async def main(name: str) -> None:
    numbers = itertools.count()
    async with AsyncExitStack() as stack:
        trials = {trial.__name__: trial for trial in (request, commit, idle, group_call, listing)}
        processes, ask = await trials[name](stack)

        def cpu_s() -> float:
            return sum(time.clock_gettime(~pid << 3 | 2) for pid in processes)

        while line := await asyncio.to_thread(sys.stdin.readline):
            before_s = cpu_s()
            for number in itertools.islice(numbers, int(line)):
                await ask(number)
            print((cpu_s() - before_s) / int(line), flush=True)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
