"""What a put costs in a subclass of `ExtensibleStore`, beside the plain store, with 64 writers.

Three replicas and their client run in a simulation, so a busy machine causes no retries. That leaves out TCP and SQLite.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from benchmarks.figures import Figure
from benchmarks.measure import WrongResult, command, timed_result
from bloompy import rule, scratch
from bloompy.sim import Simulation
from bloompy_paxos import AsyncClient, ExtensibleStore, LocalCluster, ReplicatedKeyValueStore

_WRITERS = 64


class Adding(ExtensibleStore):
    """Has a rule for a command of its own, and reads no put."""

    @rule
    def add(self) -> None:
        for c in self.command:
            match c.command:
                case ("add", key, amount):
                    self.to_put <= (key, (self.stored[key].value or 0) + amount)


class Indexed(ExtensibleStore):
    """Has a unique index, which each put must pass."""

    # The key that has a value.
    holder = scratch("value -> key")

    @rule
    def index_the_values(self) -> None:
        self.holder <= ((s.value, s.key) for s in self.stored)


def cpu_per_put_s(program: type[ReplicatedKeyValueStore], rounds: int, puts_per_writer: int) -> float:
    """Return the CPU time of a put in the best of some rounds. The first round also compiles the rules."""
    sim = Simulation(allow="different replicas")

    def run(*jobs: Any) -> list[Any]:
        tasks = [sim.spawn(job) for job in jobs]
        for task in tasks:
            sim.run_until(task.done)
        return [task.result() for task in tasks]

    async def connect() -> AsyncClient:
        return await AsyncClient(cluster.addresses, cluster.secret).__aenter__()

    async def write(prefix: str) -> None:
        for number in range(puts_per_writer):
            await client.put(f"{prefix}/{number}", f"{prefix}/{number}")

    with LocalCluster(3, program=program, sim=sim) as cluster:
        [client] = run(connect)
        times_s = []
        for turn in range(rounds):
            writers = [partial(write, f"{turn}/{writer}") for writer in range(_WRITERS)]
            times_s.append(timed_result(partial(run, *writers))[0])
        if run(partial(client.get, "0/0/0")) != ["0/0/0"]:
            raise WrongResult(f"{program.__name__} has lost a put")
        run(partial(client.__aexit__, None, None, None))
    return min(times_s) / (_WRITERS * puts_per_writer)


def figures(small: bool = False) -> list[Figure]:
    measured = partial(cpu_per_put_s, rounds=1 if small else 4, puts_per_writer=1 if small else 3)
    # The two take turns, because the speed of a shared machine changes.
    pairs_s = [(measured(ReplicatedKeyValueStore), measured(Adding)) for _ in range(1 if small else 5)]
    plain_s, adding_s = map(min, zip(*pairs_s, strict=True))
    return [
        Figure("CPU of a put in the plain store", plain_s * 1e6, "µs"),
        Figure("a put that no rule of the subclass reads ÷ the plain store", adding_s / plain_s, "", limit=2.0),
        Figure("a put that an index reads ÷ the plain store", measured(Indexed) / plain_s, ""),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
