"""What a `mkdir` costs in a subclass of the NameNode, beside the plain class, with many writers.

The NameNodes and their client run in a simulation, so a busy machine causes no retries. That leaves out TCP and SQLite.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from itertools import count
from statistics import median
from typing import Any

from benchmarks.figures import Figure
from benchmarks.measure import WrongResult, command, timed_result
from bloompy import rule, table
from bloompy.sim import Simulation
from bloompy_fs import AsyncClient, LocalCluster, NameNode

_NAMES = count()
"""No two clusters get the same path, because the second would find it in the caches of this process."""


class CountingRemovals(NameNode):
    """Reads no `mkdir`."""

    # How many names a user has removed.
    total = table("user: str -> n: int", durable=True, default=0)

    @rule
    def count_removals(self) -> None:
        self.total <+- ((w.user, self.total[w.user].n + 1) for w in self.write_outcome(op="rm", code=""))


class CountingDirectories(NameNode):
    """Reads each `mkdir`."""

    # How many directories a user has made.
    total = table("user: str -> n: int", durable=True, default=0)

    @rule
    def count_directories(self) -> None:
        self.total <+- ((w.user, self.total[w.user].n + 1) for w in self.write_outcome(op="mkdir", code=""))


def cpu_per_mkdir_s(program: type[NameNode] | None, namenodes: int, writers: int = 64) -> Iterator[float]:
    """Yield the CPU time of a `mkdir` in one round after the other. In a round, each writer makes one directory."""
    sim = Simulation(trace=False, allow="different replicas")

    def run(job: Any) -> Any:
        task = sim.spawn(job)
        sim.run_until(task.done)
        return task.result()

    async def connect() -> AsyncClient:
        return await AsyncClient(cluster.namenode, cluster.secret).__aenter__()

    async def write() -> None:
        await asyncio.gather(*(client.mkdir(f"/{next(_NAMES)}") for _ in range(writers)))

    with closing(sim), LocalCluster(0, namenodes=namenodes, program=program, sim=sim) as cluster:
        client = run(connect)
        for turn in count(1):
            cpu_s, _ = timed_result(partial(run, write))
            totals = (row.n for node in cluster.namenodes.values() for row in node.total)
            if program is CountingDirectories and max(totals) != turn * writers:
                raise WrongResult("the subclass has not counted each directory once")
            yield cpu_s / writers


def ratio(first: Iterator[float], second: Iterator[float], rounds: int) -> float:
    """Return the median ratio of two series, which take turns. The first half of the rounds only warms up."""
    return median([next(first) / next(second) for _ in range(rounds)][rounds // 2 :])


def figures(small: bool = False) -> list[Figure]:
    found = []
    for namenodes, shape in [(1, "one NameNode")] if small else [(1, "one NameNode"), (3, "three replicas")]:
        series = partial(cpu_per_mkdir_s, namenodes=namenodes)
        unread = ratio(series(CountingRemovals), series(None), 1 if small else 60)
        read = ratio(series(CountingDirectories), series(None), 1 if small else 10)
        longer = ratio(series(CountingDirectories, writers=64 if small else 512), series(CountingDirectories), 1 if small else 3)
        found += [
            Figure(f"{shape}, 64 writers: a mkdir that no rule of the subclass reads ÷ the plain class", unread, "", limit=1.1),
            Figure(f"{shape}, 64 writers: a mkdir that it counts ÷ the plain class", read, ""),
            Figure(f"{shape}: a counted mkdir with 512 writers ÷ with 64", longer, "", limit=1.5),
        ]
    return found


if __name__ == "__main__":
    command(__doc__, figures)
