"""Three real NameNodes and four DataNodes with 100,000 files go through `du`, a snapshot, the death of a DataNode and `rm -r`.

All servers have their default timeouts. Meanwhile a bystander sends a `stat` and a `mkdir` in turn, ten in a second.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from uuid import uuid4

from benchmarks.figures import Figure
from benchmarks.large_namespace import CONTENT, SERVER_TIMES
from benchmarks.measure import WrongResult, command
from benchmarks.prepared_cluster import DATANODES, DefaultCluster, restarted_cluster
from bloompy_fs import Client
from bloompy_paxos.status import Status


def longest_wait_s(cluster: DefaultCluster, event: Callable[[], None]) -> float:
    """Return the bystander's longest wait during an event."""
    is_over = threading.Event()

    def stand_by(fs: Client) -> float:
        waits_s = []
        while not (waits_s and is_over.is_set()):
            for request in (partial(fs.stat, "/small"), partial(fs.mkdir, f"/small/{uuid4()}")):
                began_s = time.monotonic()
                request()
                waits_s.append(time.monotonic() - began_s)
                time.sleep(0.1)
        return max(waits_s)

    with cluster.client() as fs, ThreadPoolExecutor(1) as thread:
        fs.stat("/small")  # The client finds the leader.
        bystander = thread.submit(stand_by, fs)
        try:
            event()
        finally:
            is_over.set()
        return bystander.result()


class Events:
    """Each method causes an event, and returns when the cluster has dealt with it."""

    def __init__(self, cluster: DefaultCluster, fs: Client, files: int) -> None:
        self._cluster = cluster
        self._fs = fs
        self._files = files

    def du(self) -> None:
        if (summary := self._fs.summary("/")).files != self._files:
            raise WrongResult(f"du has found {summary.files:,} files")

    def snapshot(self) -> None:
        """Stop a follower until the leader has dropped the log entries that it needs."""
        leader = self._cluster.leader()
        late = next(address for address in self._cluster.namenodes if address != leader)
        self._cluster.kill_namenode(late)
        needed_slot = statuses(self._fs)[leader].applied + 1
        while statuses(self._fs)[leader].first <= needed_slot:
            for _ in range(500):
                self._fs.mkdir(f"/small/{uuid4()}")
        goal_slot = statuses(self._fs)[leader].applied
        self._cluster.start_namenode(late)
        self._cluster.poll(lambda: statuses(self._fs)[late].applied >= goal_slot, "the snapshot")
        self._cluster.wait_for_rows("hb_chunk", range(3 * self._files, 4 * self._files + 1))

    def death(self) -> None:
        """Kill a DataNode, and watch the first rounds of repair."""
        self._cluster.kill_datanode(DATANODES[0])
        self._cluster.poll(lambda: len(self._fs.datanodes()) < len(DATANODES), "the death to be noticed")
        most_short = 0

        def is_repairing() -> bool:
            nonlocal most_short
            short = self._fs.health().short
            most_short = max(most_short, short)
            return short < most_short

        self._cluster.poll(is_repairing, "repairs")
        time.sleep(3 * SERVER_TIMES["repair_s"])
        if self._fs.read("/data/wide/part-00000001") != CONTENT:
            raise WrongResult("a file has other contents")

    def rm(self) -> None:
        self._fs.rm("/data", recursive=True)
        self._cluster.wait_for_rows("fchunk", range(1))


def statuses(fs: Client) -> dict[str, Status]:
    """Return the status of each NameNode, by its address."""
    [group] = fs.namenodes()
    return {status.address: status for status in group}


def highest_round(fs: Client) -> int:
    """Return a number that each election raises."""
    return max(status.ballot[0] for status in statuses(fs).values() if status.ballot)


def figures(small: bool = False) -> list[Figure]:
    files = 200 if small else 100_000
    with restarted_cluster(files) as cluster, cluster.client() as fs:
        events = Events(cluster, fs, files)
        first_round = highest_round(fs)
        measured = []
        for name, event in {"du": events.du, "a snapshot": events.snapshot, "a death": events.death, "rm -r": events.rm}.items():
            began_s = time.monotonic()
            measured.append(Figure(f"the longest wait during {name}", longest_wait_s(cluster, event), "s", 2))
            measured.append(Figure("it has lasted", time.monotonic() - began_s, "s"))
        return [*measured, Figure(f"elections with {files:,} files", highest_round(fs) - first_round, "", 0)]


if __name__ == "__main__":
    command(__doc__, figures)
