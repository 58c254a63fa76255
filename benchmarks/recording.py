"""What the recorder costs: CPU of the leader of three replicas for a commit, under full load, recording and not.

Two runs of the same cluster differ by more than the recorder costs. So one cluster runs, and its recorders are switched on and off in
turns. Each turn ends with writing all notes. A node that `recorded_share` makes leave rows out pays the figure for "only times".
"""

from __future__ import annotations

import asyncio
import os
import signal
import tempfile
import time
from pathlib import Path
from unittest.mock import patch

from benchmarks.measure import Figure, WrongResult, command
from benchmarks.replicated_log import KEYS, OUTSTANDING, VALUE
from benchmarks.switched_replica import ONLY_TIMES
from bloompy.base.limits import RECORDED_BYTES
from bloompy.recording.reader import RecordingReader
from bloompy.tools.serving.launchers import ProcessServer
from bloompy_paxos.client import AsyncClient
from bloompy_paxos.cluster import LocalCluster

TURN_S = 0.5
GOAL = 1.03
RING_BYTES = 512_000_000
"""The log of 128 commands a slot is too large for the default."""


class Cluster(LocalCluster):
    """Replicas whose recorders can be switched. Linux only, where the number of a process's clock follows from its id."""

    MODULE = "benchmarks.switched_replica"

    def switch(self, on: bool) -> None:
        for server in self.servers.values():
            assert isinstance(server, ProcessServer)
            server.process.send_signal(signal.SIGUSR2 if on else signal.SIGUSR1)

    def cpu_s(self, address: str) -> float:
        server = self.servers[address]
        assert isinstance(server, ProcessServer)
        return time.clock_gettime(~server.process.pid << 3 | 2)


async def cost_s(cluster: Cluster, leader: str, outstanding: int, turns: int) -> dict[bool, float]:
    """CPU seconds of the leader for a commit, by whether it records."""
    commits, running = 0, True
    counted, spent_s = {True: 0, False: 0}, {True: 0.0, False: 0.0}
    async with AsyncClient(cluster.addresses, cluster.secret) as client:

        async def work(number: int) -> None:
            nonlocal commits
            while running:
                await client.put(KEYS[number % len(KEYS)], VALUE)
                number, commits = number + outstanding, commits + 1

        tasks = [asyncio.create_task(work(number)) for number in range(outstanding)]
        for turn in range(-2, turns):
            on = turn % 4 in (0, 3)  # so that a machine that gets slower favours neither
            cluster.switch(on)
            await asyncio.sleep(0.01)
            before, before_s = commits, cluster.cpu_s(leader)
            await asyncio.sleep(TURN_S)
            cluster.switch(on)
            await asyncio.sleep(0.01)
            if turn >= 0:
                counted[on] += commits - before
                spent_s[on] += cluster.cpu_s(leader) - before_s
        running = False
        await asyncio.gather(*tasks)
    return {on: spent_s[on] / counted[on] for on in counted}


def cost_figures(what: str, rows: bool, small: bool) -> list[Figure]:
    """The ratios of a cluster that records its rows, or only times."""
    found, variables = [], {RECORDED_BYTES: str(RING_BYTES), ONLY_TIMES: "" if rows else "1"}
    with patch.dict(os.environ, variables), tempfile.TemporaryDirectory() as directory, Cluster(3, directory, processes=True) as cluster:
        leader = cluster.leader()
        for outstanding in OUTSTANDING[: 1 if small else None]:
            cost = asyncio.run(cost_s(cluster, leader, outstanding, 2 if small else 60))
            found.append(Figure(f"{outstanding} outstanding, {what} / not recording", cost[True] / cost[False], "times", GOAL))
        files = [file for path in Path(directory).rglob("*.recording") for file in RecordingReader(path).files()]
        if not small and (cluster.leader() != leader or not files or any(bool(file.header.left_out) == rows for file in files)):
            raise WrongResult(f"the leader changed, or the replicas were not {what}")
    return found


def figures(small: bool = False) -> list[Figure]:
    found = cost_figures("recording all rows", True, small)
    return found if small else found + cost_figures("recording only times", False, small)


if __name__ == "__main__":
    command(__doc__, figures)
