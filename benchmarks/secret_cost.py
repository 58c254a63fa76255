"""Compares what a cluster with a secret costs with the previous release: `python -m benchmarks.secret_cost`.

Each side is this script in a process of its own, with the argument `cpu` or `failover`. It measures once for each line of its input, so
that the two sides can take turns. It uses only the names of that release.
"""

import asyncio
import json
import logging
import os
import statistics
import subprocess
import sys
import time
from contextlib import AsyncExitStack, ExitStack
from itertools import count
from pathlib import Path

import bloompy_fs
import bloompy_paxos
from benchmarks.baseline import earlier_sources
from bloompy import Bloom, Node, channel, rule

SECRET = "s" * 32
ROUNDS = {"cpu": 30, "failover": 5}
CLIENTS = 1_000
FILE = os.urandom(4 << 20)


class Wire(Bloom):
    """The channels of an echo service."""

    ask = channel("@to, client, no -> text")
    told = channel("@client, no -> text")


class Echo(Wire):
    """Returns each request."""

    @rule
    def reply(self) -> None:
        """Answer with the text of the request."""
        self.told <~ ((a.client, a.no, a.text) for a in self.ask)  # fmt: skip


async def is_asked() -> bool:
    """Wait for the next line of input, and return False at its end."""
    return bool(await asyncio.to_thread(sys.stdin.readline))


async def measure_cpu() -> None:
    """Print the CPU seconds that all ends together spend on some requests and commits, and on writing and reading a file."""
    numbers = count()
    async with AsyncExitStack() as stack:
        store = stack.enter_context(bloompy_paxos.LocalCluster(3, secret=SECRET))
        fs = stack.enter_context(stack.enter_context(bloompy_fs.LocalCluster(1, secret=SECRET)).client(replication=1))
        server = await stack.enter_async_context(Node(Echo(), "127.0.0.1:0", secret=SECRET))
        client = await stack.enter_async_context(Node(Wire(), secret=SECRET))
        keys = await stack.enter_async_context(bloompy_paxos.AsyncClient(store.addresses, store.secret))

        async def requests() -> None:
            for _ in range(250):
                await client.call("ask", (server.address, client.address, next(numbers), "x" * 100), reply="told", timeout_s=30)

        async def commits() -> None:
            for key in range(40):
                await keys.put(key, b"x" * 100)

        async def writing() -> None:
            fs.put(FILE, "/file", replace=True)

        async def reading() -> None:
            assert fs.read("/file") == FILE

        while await is_asked():
            figures = {}
            for work in (requests, commits, writing, reading):
                began_s = time.process_time()
                await work()
                figures[work.__name__] = time.process_time() - began_s
            print(json.dumps(figures), flush=True)


async def measure_failover() -> None:
    """Print the seconds from the death of a leader until each of its clients has written again."""
    with bloompy_paxos.LocalCluster(3, secret=SECRET, processes=True, pulse_s=0.125, election_s=0.4) as store:
        while await is_asked():
            async with AsyncExitStack() as stack:
                clients = []
                for key in range(CLIENTS):
                    clients.append(await stack.enter_async_context(bloompy_paxos.AsyncClient(store.addresses, store.secret, timeout_s=60)))
                    await clients[-1].put(key, 0)
                leader = await asyncio.to_thread(store.leader)
                store.kill(leader)
                began_s = time.monotonic()
                await asyncio.gather(*(client.put(key, 1) for key, client in enumerate(clients)))
                pause_s = time.monotonic() - began_s
            await asyncio.to_thread(store.start, leader)
            print(json.dumps({"pause": pause_s}), flush=True)


def _next_figures(side: subprocess.Popen[str]) -> dict[str, float]:
    assert side.stdout is not None
    print(file=side.stdin, flush=True)
    figures: dict[str, float] = json.loads(side.stdout.readline())
    return figures


def compare(kind: str) -> None:
    """Print the median ratio of each figure to that of the previous release."""
    with earlier_sources() as earlier, ExitStack() as stack:
        sides = []
        for sources in (Path(__file__).parents[1], earlier):
            command, environment = [sys.executable, "-P", __file__, kind], os.environ | {"PYTHONPATH": str(sources)}
            side = subprocess.Popen(command, cwd=sources, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            sides.append(stack.enter_context(side))
        rounds = [[_next_figures(side) for side in sides] for _ in range(ROUNDS[kind])]
    for name in rounds[0][0]:
        print(f"{name}: {statistics.median(today[name] / then[name] for today, then in rounds):.2f}")


if __name__ == "__main__":
    if sys.argv[1:]:
        logging.disable()
        asyncio.run({"cpu": measure_cpu, "failover": measure_failover}[sys.argv[1]]())
    else:
        compare("cpu")
        compare("failover")
