"""How the store copes with overload: a burst in a simulation, and ten times the load on real processes.

Clients in Python cannot begin ten times as many puts as the plain store commits. So that store gets ten times the writers that it needs
for its best rate. A store with one put in each slot, and one slot in flight, gets ten times its best rate, whatever it answers.
"""

from __future__ import annotations

import asyncio
import time
from contextlib import AsyncExitStack, suppress
from functools import partial
from statistics import median

from benchmarks.bursts import run_burst
from benchmarks.figures import Figure
from benchmarks.measure import command
from bloompy.sim import Simulation
from bloompy_paxos import AsyncClient, LocalCluster
from bloompy_paxos.errors import NoAnswer

_CLIENTS = 10
_VALUE = b"x" * 100
_SERVER_TIMES = {"pulse_s": 0.125, "election_s": 0.4}
"""The defaults of `bloompy paxos serve`."""


def burst_figures(puts: int) -> list[Figure]:
    """Send all puts at once to simulated replicas, whose ticks take time."""
    sim = Simulation(1, trace=False, latency_s=0.0005, row_cost_s=2e-6)
    with LocalCluster(3, sim=sim, **_SERVER_TIMES) as cluster:
        logs = [server.log for server in cluster.servers.values()]
        connect = partial(AsyncClient, cluster.addresses, cluster.secret)
        outcome = run_burst(sim, logs, connect, lambda client, key: client.put(key, _VALUE), _CLIENTS, puts // _CLIENTS)
    return [
        Figure(f"sends of each request in a simulated burst of {puts:,} puts", outcome.sends, "", limit=1.1),
        Figure("replicas that saw an election in that burst", outcome.elections, "", limit=0),
        Figure("the longest wait of another client", outcome.bystander_s, "s"),
    ]


async def commits_per_s(cluster: LocalCluster, seconds: float, writers: int = 0, offered_per_s: float = 0.0) -> float:
    """Return how many puts succeed in a second, after a warm-up.

    Args:
        writers: each of them begins its next put when the last one has ended.
        offered_per_s: so many further puts begin in a second.
    """
    ended_at: list[float] = []

    async def put(number: int) -> None:
        with suppress(NoAnswer):
            await clients[number % _CLIENTS].put(number % 1_000, _VALUE)
            ended_at.append(time.perf_counter())

    async def write(number: int) -> None:
        while True:
            await put(number)

    async with AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(AsyncClient(cluster.addresses, cluster.secret)) for _ in range(_CLIENTS)]
        # This also waits for the puts that the last measurement has left in the store.
        await asyncio.gather(*map(put, range(_CLIENTS)))
        tasks = [asyncio.create_task(write(number)) for number in range(writers)]
        began = time.perf_counter()
        while (elapsed_s := time.perf_counter() - began) < 1.5 * seconds:
            tasks += [asyncio.create_task(put(number)) for number in range(len(tasks), int(elapsed_s * offered_per_s))]
            await asyncio.sleep(0.01)
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
    return sum(0.5 * seconds <= at - began < 1.5 * seconds for at in ended_at) / seconds


def load_figures(small: bool) -> list[Figure]:
    """Compare the rates of real stores under overload with their best rates."""
    seconds = 0.5 if small else 4.0
    with LocalCluster(3, processes=True, **_SERVER_TIMES) as cluster:
        counts = (50,) if small else (250, 500, 1_000)
        writers = max(counts, key=lambda count: asyncio.run(commits_per_s(cluster, seconds, count)))
        # Single runs differ by a quarter, so the two loads take turns.
        rates = [asyncio.run(commits_per_s(cluster, seconds, count)) for count in (writers, 10 * writers) * (1 if small else 5)]
        best = median(rates[::2])
        crowded = median(rates[1::2])
    with LocalCluster(3, processes=True, window=1, batch_commands=1, **_SERVER_TIMES) as cluster:
        slow_best = asyncio.run(commits_per_s(cluster, seconds, _CLIENTS))
        flooded = asyncio.run(commits_per_s(cluster, seconds, offered_per_s=10 * max(slow_best, 1)))
    return [
        Figure(f"the best rate of commits, with {writers:,} writers", best, "/s", rate=True),
        Figure("commits with ten times the writers ÷ the best", crowded / max(best, 1), "", limit=0.6, rate=True),
        Figure("the best rate of a store with one put in flight", slow_best, "/s", rate=True),
        Figure("its commits at ten times that load ÷ the best", flooded / max(slow_best, 1), "", limit=0.7, rate=True),
    ]


def figures(small: bool = False) -> list[Figure]:
    return [*burst_figures(600 if small else 30_000), *load_figures(small)]


if __name__ == "__main__":
    command(__doc__, figures)
