"""The longest pause of any replica during a snapshot of a million keys or files, beside that of a plain dict, in CPU time.

A table is a dict, and Python copies a dict in one go whenever it outgrows its memory. No slicing of the snapshot can shorten that pause,
so the guard allows a small multiple of it. Work on the whole state in a single tick would take seconds.

The replicas are simulated, so they have no disk, and garbage collection is off. The receiver first lacks all rows, and then only a few.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Callable, Iterable
from itertools import count, pairwise
from typing import Any

import bloompy_fs
import bloompy_paxos
from benchmarks.figures import Figure
from benchmarks.large_namespace import SERVER_TIMES, LargeNamespace
from benchmarks.measure import command
from benchmarks.stepped_namenode import pieces
from bloompy import Bloom, table
from bloompy.sim import Simulation

KEPT_SLOTS = 4

LIMIT = 4
"""A table and its indexes have equally many entries, so they may all grow in the same tick. We have measured up to 3.2."""


class Keys(Bloom):
    stored = table("key: str -> value: bytes", durable=True)


def keys(size: int) -> Iterable[tuple[str, bytes]]:
    return ((f"user/{number:08}", b"%0100d" % number) for number in range(size))


def fill(sim: Simulation, collection: Any, rows: Iterable[Any]) -> None:
    for piece in pieces(rows):
        collection.insert(*piece)
        sim.run(for_s=0.02)


def longest_pause_s(sim: Simulation, cut_off: Callable[[], object], write: Callable[[str], object], is_level: Callable[[], bool]) -> float:
    """Let a replica miss some writes and catch up, twice. Return the longest event from then until the snapshot is dropped."""
    longest_s = 0.0
    names = (f"/new-{number}" for number in count())
    times: list[float] = []
    sim.on_call = lambda call: times.append(time.thread_time())
    for _ in range(2):
        cut_off()
        for _ in range(4 * KEPT_SLOTS):
            write(next(names))
            sim.run(for_s=0.1)
        times.clear()
        sim.heal()
        sim.run_until(is_level)
        sim.run(for_s=10)
        longest_s = max(longest_s, *(after - before for before, after in pairwise(times)))
    return longest_s


def _of_servers(sim: Simulation, replicas: list[Any], leader: Any, write: Callable[[str], object]) -> float:
    late, other = (replica for replica in replicas if replica is not leader)
    return longest_pause_s(
        sim, lambda: sim.partition([late], [leader, other]), write, lambda: late.log.applied.slot == leader.log.applied.slot
    )


def of_store(sim: Simulation, size: int) -> float:
    with bloompy_paxos.LocalCluster(3, sim=sim, keep=KEPT_SLOTS, pulse_s=0.125, election_s=0.4) as cluster, cluster.client() as store:
        store.put("first", 1)
        leader: Any = cluster.servers[cluster.leader()]
        fill(sim, leader.kvs.store, keys(size))
        return _of_servers(sim, list(cluster.servers.values()), leader, lambda key: store.put(key, 1))


def of_namenodes(sim: Simulation, size: int) -> float:
    with bloompy_fs.LocalCluster(0, namenodes=3, sim=sim, keep=KEPT_SLOTS, **SERVER_TIMES) as cluster, cluster.client() as fs:
        fs.mkdir("/first")
        sim.run(for_s=2)
        leader: Any = cluster.namenodes[cluster.leader()]
        namespace = LargeNamespace(size, leader.reached.index + 1, replication=1)
        leader.skipped.upsert((leader.skipped.numbers + namespace.id_count,))
        leader.reached.upsert((leader.reached.index + namespace.id_count,))
        fill(sim, leader.inode, namespace.inodes())
        fill(sim, leader.fchunk, namespace.fchunks())
        return _of_servers(sim, list(cluster.namenodes.values()), leader, fs.mkdir)


def of_group(sim: Simulation, size: int) -> float:
    group: Any = sim.add(bloompy_paxos.replicated(Keys, keep=KEPT_SLOTS), "keys")
    sim.run(for_s=2)
    leader = group.leader
    late, other = (member for member in group.members if member.address != leader.address)

    def cut_off() -> None:
        sim.partition([late], [leader, other])

    cut_off()
    fill(sim, leader.stored, keys(size))
    return longest_pause_s(sim, cut_off, lambda key: leader.stored.insert((key, b"")), lambda: len(late.stored) == len(leader.stored))


SYSTEMS = {"the store": of_store, "NameNodes": of_namenodes, "a group": of_group}


def measured_s(system: str, size: int) -> float:
    gc.collect()
    gc.disable()
    try:
        # Only the leader gets the rows, so that the snapshot brings all of them.
        return SYSTEMS[system](Simulation(trace=False, allow="different replicas"), size)
    finally:
        gc.enable()


def dict_pause_s(size: int) -> float:
    """Return the longest time that one insertion takes while a dict is filled with as many keys."""
    rows = list(keys(size))
    stored = {}
    longest_s = 0.0
    for row in rows:
        before_s = time.thread_time()
        stored[row[0]] = row
        longest_s = max(longest_s, time.thread_time() - before_s)
    return longest_s


def figures(small: bool = False) -> list[Figure]:
    size = 1_000 if small else 1_000_000
    floor_s = dict_pause_s(size)
    shown = [Figure(f"a dict, {size:,}", 1_000 * floor_s, "ms")]
    for system in SYSTEMS:
        measured_s(system, size // 100)  # The first use of a rule compiles it.
        pause_s = measured_s(system, size)
        shown += [Figure(f"{system}, {size:,}", 1_000 * pause_s, "ms"), Figure(system, pause_s / floor_s, "times a dict", LIMIT)]
    return shown


if __name__ == "__main__":
    command(__doc__, figures)
