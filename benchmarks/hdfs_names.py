"""Metadata operations over `hdfs://`: eight processes of hdfs-native at our NameNode and at that of HDFS, in turns.

Each client waits for one answer after the other, and checks it. Both NameNodes make a write durable before they answer it. To create an
empty file takes two calls. Java compiles only what runs often, so HDFS warms up with 30,000 operations of each kind.
"""

from __future__ import annotations

import multiprocessing
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from functools import cache, partial
from typing import Any

from benchmarks.figures import Comparison
from benchmarks.file_systems import both_file_systems
from benchmarks.measure import WrongResult, command, in_turns

ENTRIES = [f"part-{number:05}" for number in range(100)]
CLIENTS = 8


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


def round_(address: str, clients: list[ProcessPoolExecutor], count: int) -> dict[str, float]:
    """Have all clients do each kind so many times, then remove what they made. Return the operations a second."""
    directories = [f"/names/{number}" for number in range(len(clients))]
    rates = {}
    for directory in directories:
        connected(address).mkdirs(directory, create_parent=True)
    for kind in KINDS:
        began_s = time.perf_counter()
        for done in [client.submit(work, address, kind, path, count) for client, path in zip(clients, directories, strict=True)]:
            done.result()
        rates[kind] = len(clients) * count / (time.perf_counter() - began_s)
    left = connected(address).get_content_summary("/names")
    if (left.directory_count, left.file_count) != (1 + len(clients) * (1 + count), 0):
        raise WrongResult(f"{address} has {left.directory_count} directories and {left.file_count} files after a round")
    connected(address).delete("/names", recursive=True)
    return rates


def prepare(address: str, clients: list[ProcessPoolExecutor], rounds: int, count: int) -> None:
    """Fill the directories that clients list, and warm the servers up."""
    for number in range(len(clients)):
        connected(address).mkdirs(f"/listed/{number}", create_parent=True)
        for name in ENTRIES:
            create(connected(address), f"/listed/{number}/{name}")
    for _ in range(rounds):
        round_(address, clients, count)


def figures(small: bool = False) -> list[Comparison]:
    rounds, warming, count = (1, 1, 2) if small else (3, 15, 250)
    with both_file_systems() as (served, hdfs_url), ExitStack() as stack:
        clients = [stack.enter_context(ProcessPoolExecutor(1, multiprocessing.get_context("spawn"))) for _ in range(CLIENTS)]
        prepare(hdfs_url, clients, warming, count)
        prepare(served.urls[-1], clients, 1, count)
        ours, theirs = in_turns([partial(round_, url, clients, count) for url in (served.urls[-1], hdfs_url)], rounds)
    return [Comparison("operations on names", kind, "HDFS", "operations/s", ours[kind], theirs[kind]) for kind in KINDS]


if __name__ == "__main__":
    command(__doc__, figures)
