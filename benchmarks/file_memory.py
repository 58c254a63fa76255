"""What a file costs in the memory of the NameNode: all that Python allocates for it, its name, numbers, tables, indexes and views.

Files are made as clients make them, many in a tick: without data, and with one chunk on one DataNode, which reports it. What counts is
what the files from `FROM` to `TO` add. Beside it stands what a file without data adds to the live heap of the real HDFS.
"""

from __future__ import annotations

import gc
import tempfile
import tracemalloc
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from benchmarks import hdfs
from benchmarks.figures import Comparison
from benchmarks.file_systems import require_hdfs
from benchmarks.measure import WrongResult, command
from bloompy_fs.namenode import NameNode

FROM, TO = 12_000, 16_000
AT_ONCE = 500
PER_DIRECTORY = 1_000


class Filled:
    """A NameNode that is stepped by hand.

    Args:
        replicas: DataNodes, each of which gets every chunk; 0: files have no data.
    """

    def __init__(self, replicas: int) -> None:
        self.nodes = [f"datanode{i}" for i in range(replicas)]
        self.namenode = NameNode("127.0.0.1:8001", reserve_bytes=0)
        self.now, self.number, self.files = 1_000.0, 0, 0
        self.tick()
        for i, node in enumerate(self.nodes):
            place = f"127.0.0.1:{8100 + i}", f"127.0.0.1:{8200 + i}", "host"
            self.namenode.heartbeat.insert((self.namenode.me, node, 1, 1, *place, "", 10**12, 0, ()))
        self.tick()

    def tick(self) -> list[Any]:
        """The responses of one tick."""
        self.now += 0.001
        return self.namenode.tick(self.now).sent.get("response", [])

    def ask(self, requests: list[tuple[Any, ...]]) -> list[Any]:
        """The results of operations of as many clients, which must all succeed."""
        self.number += 1
        me = self.namenode.me
        sessions = [f"session {i}" for i in range(len(requests))]
        for session, (op, path, *args) in zip(sessions, requests, strict=True):
            self.namenode.request.insert((me, "client", session, self.number, self.number, op, path, tuple(args)))
        found = {session: (code, result) for _, _, session, _, code, result in self.tick() + self.tick()}
        if wrong := [found.get(session) for session in sessions if found.get(session, ("lost",))[0]]:
            raise WrongResult(f"{requests[0]} and others: {wrong[0]}")
        return [found[session][1] for session in sessions]

    def fill(self, files: int) -> None:
        """Make files until there are so many."""
        while self.files < files:
            directory = f"/directory{self.files // PER_DIRECTORY}"
            if self.files % PER_DIRECTORY == 0:
                self.ask([("mkdir", directory)])
            paths = [f"{directory}/part-{self.files + i:08}" for i in range(AT_ONCE)]
            leases = [result[0] for result in self.ask([("begin", f"{path}.new", max(1, len(self.nodes))) for path in paths])]
            if self.nodes:
                self._write([f"{path}.new" for path in paths], leases)
            self.ask([("rename", f"{path}.new", path, False, False) for path in paths])
            self.files += AT_ONCE

    def _write(self, paths: list[str], leases: list[int]) -> None:
        """Give each file a chunk, and have the DataNodes report it."""
        added = self.ask([("addchunk", path, "host", (), lease) for path, lease in zip(paths, leases, strict=True)])
        chunks = [(result[0], 1_000_000 + self.files + i) for i, result in enumerate(added)]
        stored = tuple(self.nodes)
        self.ask([("commit", path, *chunk, stored, lease) for path, chunk, lease in zip(paths, chunks, leases, strict=True)])
        self.number += 1
        for datanode in self.namenode.datanode:
            said = datanode.node, 1, self.number
            self.namenode.report.insert(
                *((self.namenode.me, *said, chunk, datanode.address, datanode.registration, length, "ok") for chunk, length in chunks)
            )
        self.tick()


def file_bytes(replicas: int, few: int, many: int) -> float:
    """What a file costs."""
    filled = Filled(replicas)
    held = []
    tracemalloc.start()
    try:
        for files in (few, many):
            filled.fill(files)
            filled.tick()
            gc.collect()
            held.append(tracemalloc.get_traced_memory()[0])
    finally:
        tracemalloc.stop()
    if len(filled.namenode.inode) < many:
        raise WrongResult(f"there are {len(filled.namenode.inode)} inodes")
    return (held[1] - held[0]) / (many - few)


def hdfs_file_bytes(few: int, many: int) -> float:
    """What a file without data costs the real one."""
    from hdfs_native import Client

    with tempfile.TemporaryDirectory() as directory, hdfs.cluster(Path(directory)) as started:
        client, held = Client(started.address), []
        with ThreadPoolExecutor(8) as threads:
            for numbers in (range(few), range(few, many)):
                list(threads.map(lambda i: client.create(f"/directory{i // PER_DIRECTORY}/part-{i:08}").close(), numbers))
                held.append(started.heap_bytes())
    return (held[1] - held[0]) / (many - few)


def figures(small: bool = False) -> list[Comparison]:
    require_hdfs()
    few, many = (500, 1_000) if small else (FROM, TO)
    theirs = [hdfs_file_bytes(few, many)]
    return [
        Comparison("the NameNode's memory for a file", work, "an empty file in HDFS", "bytes", [file_bytes(replicas, few, many)], theirs)
        for work, replicas in {"an empty file": 0, "a file with one chunk": 1}.items()
    ]


if __name__ == "__main__":
    command(__doc__, figures)
