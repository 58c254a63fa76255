"""Commits of a replicated key-value store: bloompy_paxos and etcd, three processes each, on this disk and in memory.

Values of 100 bytes under a thousand keys, so many outstanding at any time from one client process. etcd gets a client that costs next
to nothing (`benchmarks.etcd`), at its leader; bloompy its own. All members have their default settings.
Both stores work for minutes before anything counts, so that their logs are full and get truncated.
"""

from __future__ import annotations

import asyncio
import tempfile
import time
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from pathlib import Path

from attrs import define, field

from benchmarks import etcd
from benchmarks.figures import Comparison
from benchmarks.measure import PeerFailure, Unavailable, WrongResult, command, in_turns, with_retries
from bloompy_paxos.client import AsyncClient
from bloompy_paxos.cluster import LocalCluster

OUTSTANDING = (1, 32, 128)
KEYS = [f"key{number}" for number in range(1000)]
VALUE = "x" * 100
MEMORY = Path("/dev/shm")
FAILOVER = "from the kill to the next commit"
ANSWER_S = 10.0
"""A replica on a busy machine may take long to say how it is."""


@define
class Meter:
    """Counts commits between a start and an end."""

    seconds: float
    commits: int = 0
    _counting: bool = field(default=False, init=False)

    def done(self, commits: int = 1) -> None:
        """So many more were acknowledged."""
        if self._counting:
            self.commits += commits

    async def run(self) -> float:
        """Let the load settle, then count for the seconds. Return the commits a second."""
        await asyncio.sleep(self.seconds / 4)
        self._counting = True
        began_s = time.perf_counter()
        await asyncio.sleep(self.seconds)
        self._counting = False
        return self.commits / (time.perf_counter() - began_s)


# --- etcd -------------------------------------------------------------------------------------------------------


async def etcd_load(port: int, outstanding: int, seconds: float) -> float:
    """Puts at one member, on a connection for each 32 of them: the fastest of 1 to 64 connections, where it was tried."""
    requests = [etcd.put_request(key.encode(), VALUE.encode()) for key in KEYS]
    meter, connections, given, running = Meter(seconds), list[etcd.PutConnection](), 0, True

    def more(connection: int, count: int) -> None:
        nonlocal given
        meter.done(count)
        if running:
            connections[connection].put(*(requests[(given + i) % len(requests)] for i in range(count)))
            given += count

    for number in range(max(1, outstanding // 32)):
        connections.append(await etcd.connect(port, lambda count, number=number: more(number, count)))  # type: ignore[misc]
    for number in range(len(connections)):
        more(number, outstanding // len(connections))
    meter.commits = 0
    rate = await meter.run()
    running = False
    await asyncio.sleep(0.2)
    for connection in connections:
        connection.close()
    if refused := sum(connection.refused for connection in connections):
        raise PeerFailure(f"etcd has refused {refused} puts")
    return rate


async def etcd_failover(members: list[etcd.Member]) -> float:
    """Seconds from the leader's end to the first commit of a put begun after it; both others are asked all the time."""
    request, done = etcd.put_request(b"key", VALUE.encode()), asyncio.Event()
    connections = [await etcd.connect(member.port, lambda count: done.set()) for member in members[1:]]
    await asyncio.sleep(0.1)
    began = time.perf_counter()
    members[0].kill()
    while not done.is_set():
        for connection in connections:
            connection.put(request)
        await asyncio.sleep(0.005)
    took = time.perf_counter() - began
    for connection in connections:
        connection.close()
    return took


# --- bloompy ----------------------------------------------------------------------------------------------------


async def put_rate(put: Callable[[str, str], Awaitable[object]], outstanding: int, seconds: float) -> float:
    """Let so many writers make one put after the other. Return the commits a second."""
    meter, running = Meter(seconds), True

    async def work(number: int) -> None:
        while running:
            await put(KEYS[number % len(KEYS)], VALUE)
            number += outstanding
            meter.done()

    tasks = [asyncio.create_task(work(number)) for number in range(outstanding)]
    rate = await meter.run()
    running = False
    await asyncio.gather(*tasks)
    return rate


async def bloompy_load(cluster: LocalCluster, outstanding: int, seconds: float) -> float:
    """Puts by one client."""
    async with AsyncClient(cluster.addresses, cluster.secret) as client:
        return await put_rate(client.put, outstanding, seconds)


async def bloompy_failover(cluster: LocalCluster, leader: str) -> float:
    """Seconds from the leader's end to the first commit of a put begun after it; one put after the other."""
    async with AsyncClient(cluster.addresses, cluster.secret) as client:
        for number in range(20):
            await client.put(f"key{number}", VALUE)
        began = time.perf_counter()
        cluster.kill(leader)
        await client.put("key", VALUE)
        took = time.perf_counter() - began
        if not any(one.role == "leader" for one in await client.status(ANSWER_S, list(cluster.servers))):
            raise WrongResult("the put was answered though nobody leads")
        return took


# --- together ---------------------------------------------------------------------------------------------------


def rates(load: Callable[[int, float], Coroutine[None, None, float]], seconds: float) -> dict[str, float]:
    """Return the commits a second for each number of outstanding puts."""
    return {f"{outstanding} in flight": asyncio.run(load(outstanding, seconds)) for outstanding in OUTSTANDING}


def leader_first(members: list[etcd.Member]) -> list[etcd.Member]:
    """Sort the members of etcd. A load may have caused an election."""
    return sorted(members, key=lambda member: not member.leads())


def etcd_rates(members: list[etcd.Member], seconds: float) -> dict[str, float]:
    """Return the rates of etcd at its current leader."""
    return rates(partial(etcd_load, leader_first(members)[0].port), seconds)


def measured_in(place: Path, seconds: float, aging_rounds: int, rounds: int) -> list[dict[str, list[float]]]:
    """Start both stores in a directory, age them, measure their rates, and then kill their leaders. Return our values, and etcd's."""
    with (
        tempfile.TemporaryDirectory(dir=place) as our_directory,
        tempfile.TemporaryDirectory(dir=place) as their_directory,
        LocalCluster(3, our_directory, processes=True) as cluster,
        etcd.cluster(Path(their_directory)) as members,
    ):
        cluster.leader()
        contestants = [
            lambda: rates(partial(bloompy_load, cluster), seconds),
            lambda: with_retries(partial(etcd_rates, members, seconds)),
        ]
        ours, theirs = in_turns(contestants, rounds, warm_up=aging_rounds)
        ours[FAILOVER] = [asyncio.run(bloompy_failover(cluster, cluster.leader()))]
        theirs[FAILOVER] = [asyncio.run(etcd_failover(leader_first(members)))]
        return [ours, theirs]


def figures(small: bool = False) -> list[Comparison]:
    if etcd.installed() is None:
        raise Unavailable("etcd is not on the PATH. Install it with `apt-get install etcd-server`.")
    seconds, aging_rounds, rounds = (0.3, 0, 1) if small else (1.0, 15, 5)
    media = {"sharing one disk": Path(tempfile.gettempdir())}
    if MEMORY.is_dir():
        media["on a RAM disk"] = MEMORY
    comparisons = []
    our_pauses_s = []
    their_pauses_s = []
    for medium, place in media.items():
        ours, theirs = measured_in(place, seconds, aging_rounds, rounds)
        our_pauses_s += ours.pop(FAILOVER)
        their_pauses_s += theirs.pop(FAILOVER)
        topic = f"writes to three replicas {medium}"
        comparisons += [Comparison(topic, load, "etcd", "commits/s", ours[load], theirs[load]) for load in ours]
    peer = "etcd with its default election timeout of 1 s"
    return [*comparisons, Comparison("the leader's process is killed", FAILOVER, peer, "s", our_pauses_s, their_pauses_s)]


if __name__ == "__main__":
    command(__doc__, figures)
