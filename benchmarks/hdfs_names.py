"""Metadata operations over `hdfs://`: eight processes of hdfs-native at our NameNode and at that of HDFS, in turns.

Each client waits for one answer after the other, and checks it. Both NameNodes make a write durable before they answer it. To create an
empty file takes two calls. Java compiles only what runs often, so HDFS warms up with 30,000 operations of each kind.
"""

from __future__ import annotations

import multiprocessing
import statistics
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from functools import cache
from typing import Any

from benchmarks.files import CLIENTS, OURS, THEIRS, missing
from benchmarks.hdfs_file import Contestant, bloompy, real
from benchmarks.measure import Figure, WrongResult, command

ENTRIES = [f"part-{number:05}" for number in range(100)]
GOALS = {"mkdir": 0.5, "create": 0.5, "stat": 0.4, "list 100": 0.25, "rename": 0.5, "delete": 0.5}
"""Our rate as a part of that of HDFS."""

Took = dict[str, tuple[float, float]]
"""By kind of operation: seconds, and those of the servers' processors."""


def create(client: Any, path: str) -> None:
    """Make an empty file."""
    from hdfs_native import WriteOptions

    client.create(path, WriteOptions(replication=1)).close()


def listed(path: str) -> str:
    """The directory that the client of a path lists. Each has its own, so that no answer serves two of them."""
    return f"/listed/{path.split('/')[2]}"


KINDS: Mapping[str, Callable[[Any, str], bool]] = {
    "mkdir": lambda client, path: client.mkdirs(path) is None,
    "create": lambda client, path: create(client, f"{path}/file") is None,
    "stat": lambda client, path: not client.get_file_info(f"{path}/file").isdir,
    "list 100": lambda client, path: [one.path.rpartition("/")[2] for one in client.list_status(listed(path))] == ENTRIES,
    "rename": lambda client, path: client.rename(f"{path}/file", f"{path}/other") is None,
    "delete": lambda client, path: client.delete(f"{path}/other") is True,
}
"""Each does its operation at a path, and returns whether the answer is right. It fails unless the write before it has taken effect."""


@cache
def connected(address: str) -> Any:
    """The client of this process for a NameNode."""
    from hdfs_native import Client

    return Client(address)


def work(address: str, kind: str, directory: str, count: int) -> None:
    """Do operations of one kind at so many paths in a directory. It runs in the process of a client."""
    client, do = connected(address), KINDS[kind]
    for number in range(count):
        if not do(client, f"{directory}/{number}"):
            raise WrongResult(f"{address} gave a wrong answer to {kind} at {directory}/{number}")


def round_(one: Contestant, clients: list[ProcessPoolExecutor], count: int) -> Took:
    """Have all clients do each kind so many times, then remove what they made."""
    directories, took = [f"/names/{number}" for number in range(len(clients))], {}
    for directory in directories:
        one.client.mkdirs(directory, create_parent=True)
    for kind in KINDS:
        began, before = time.perf_counter(), one.cpu_s()
        for done in [client.submit(work, one.address, kind, path, count) for client, path in zip(clients, directories, strict=True)]:
            done.result()
        took[kind] = time.perf_counter() - began, one.cpu_s() - before
    left = one.client.get_content_summary("/names")
    if (left.directory_count, left.file_count) != (1 + len(clients) * (1 + count), 0):
        raise WrongResult(f"{one.address} has {left.directory_count} directories and {left.file_count} files after a round")
    one.client.delete("/names", recursive=True)
    return took


def prepare(one: Contestant, clients: list[ProcessPoolExecutor], rounds: int, count: int) -> None:
    """Fill the directories that clients list, and warm the servers up."""
    for number in range(len(clients)):
        one.client.mkdirs(f"/listed/{number}", create_parent=True)
        for name in ENTRIES:
            create(one.client, f"/listed/{number}/{name}")
    for _ in range(rounds):
        round_(one, clients, count)


def compared(took: Mapping[str, list[Took]], operations: int) -> Iterator[Figure]:
    """Operations a second, and the processor time of the servers for one; ours as a part of theirs."""
    for kind, goal in GOALS.items():
        for name, rounds in took.items():
            seconds, cpu = (statistics.median(one[kind][place] for one in rounds) for place in (0, 1))
            yield Figure(f"{kind} over hdfs://, {CLIENTS} clients: {name}", operations / seconds, "operations/s", rate=True)
            yield Figure(f"{kind} over hdfs://: servers of {name}", cpu / operations * 1e6, "µs of CPU")
        ratio = statistics.median(theirs[kind][0] / ours[kind][0] for ours, theirs in zip(took[OURS], took[THEIRS], strict=True))
        yield Figure(f"{kind} over hdfs://: {OURS} / {THEIRS}", ratio, "times", goal, rate=True)


def figures(small: bool = False) -> list[Figure]:
    if lacking := missing():
        print(f"not measured: it takes {lacking}", file=sys.stderr)
        return []
    rounds, warming, count = (1, 1, 2) if small else (7, 15, 250)
    with ExitStack() as stack:
        contestants = {OURS: bloompy(stack), THEIRS: real(stack)}
        clients = [stack.enter_context(ProcessPoolExecutor(1, multiprocessing.get_context("spawn"))) for _ in range(CLIENTS)]
        prepare(contestants[THEIRS], clients, warming, count)
        prepare(contestants[OURS], clients, 1, count)
        took: dict[str, list[Took]] = {name: [] for name in contestants}
        for _ in range(rounds):
            for name, one in contestants.items():
                took[name].append(round_(one, clients, count))
    return list(compared(took, CLIENTS * count))


if __name__ == "__main__":
    command(__doc__, figures)
