"""Memory and disk of the replicas of a key-value store, whose one key of 500 KB is written 600 times and then deleted.

Three replicas run as processes. Each figure is that of the replica that has the most. The disk is that of its store, without the
recording. With `--small`, there are 60 puts, and nobody waits until the log has forgotten them.
"""

from __future__ import annotations

import os
import time
from pathlib import Path

from benchmarks.measure import Figure, WrongResult, command
from bloompy.base.os_compat import resident_bytes
from bloompy.interfaces import ERASE_S
from bloompy.tools.serving.launchers import ProcessServer
from bloompy_paxos.cluster import LocalCluster
from bloompy_paxos.timeouts_and_size_limits import SLACK

VALUE_BYTES, PUTS = 500_000, 600
KEEP_S = 20.0
"""Less than the default, so that the benchmark need not wait for minutes; more than the puts take."""


def memory_mb(cluster: LocalCluster) -> float:
    """The resident memory of the largest replica."""
    processes = [server.process.pid for server in cluster.servers.values() if isinstance(server, ProcessServer)]
    return max(resident_bytes(processes).values()) / 1e6


def disk_mb(directory: Path) -> float:
    """The size of the largest store."""
    return max(sum(file.stat().st_size for file in store.parent.glob("replica.db*")) for store in directory.glob("*/replica.db")) / 1e6


def figures(small: bool = False) -> list[Figure]:
    with LocalCluster(3, processes=True, keep_s=KEEP_S) as cluster, cluster.client(timeout_s=60) as store:
        directory, most_memory_mb, most_disk_mb = Path(cluster.directory), 0.0, 0.0
        store.put("first", 1)
        first_mb = memory_mb(cluster)
        for number in range(PUTS // 10 if small else PUTS):
            store.put("one", value := os.urandom(VALUE_BYTES))
            if number % 20 == 19:
                most_memory_mb, most_disk_mb = max(most_memory_mb, memory_mb(cluster)), max(most_disk_mb, disk_mb(directory))
        if store.get("one") != value:
            raise WrongResult("the key does not have the last value")
        store.delete("one")
        found = [
            Figure("one key of 500 KB, written again and again: most memory of a replica", most_memory_mb, "MB", 200),
            Figure("most disk meanwhile", most_disk_mb, "MB"),
            Figure("disk just after its deletion", disk_mb(directory), "MB", 100),
        ]
        if small:
            return found
        time.sleep(SLACK * KEEP_S + ERASE_S + 5)
        return [
            *found,
            Figure("memory when the log has forgotten the puts", memory_mb(cluster), "MB"),
            Figure("memory before the puts", first_mb, "MB"),
            Figure("disk when the log has forgotten the puts", disk_mb(directory), "MB"),
        ]


if __name__ == "__main__":
    command(__doc__, figures)
