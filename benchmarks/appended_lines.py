"""A log in the file system: lines that were appended one by one, each safe when the next one comes, and how long it takes to read them."""

from __future__ import annotations

import statistics
import tempfile
import time
from pathlib import Path

from benchmarks.measure import Figure, WrongResult, command
from bloompy_fs import Client
from bloompy_fs.commands.supervisor import ServedDirectory

LINES = 5_000
GOAL_S = 0.1


def figures(small: bool = False) -> list[Figure]:
    lines = 20 if small else LINES
    with (
        tempfile.TemporaryDirectory() as directory,
        ServedDirectory(Path(directory), datanodes=1) as served,
        Client(served.namenode, replication=1) as fs,
    ):
        fs.put(b"", "/lines")
        began = time.perf_counter()
        for number in range(lines):
            fs.append(b"line %d\n" % number, "/lines")
        took = time.perf_counter() - began
        reads = []
        for _ in range(5):
            began = time.perf_counter()
            data = fs.read("/lines")
            reads.append(time.perf_counter() - began)
        if data != b"".join(b"line %d\n" % number for number in range(lines)):
            raise WrongResult("the file does not hold the lines")
    return [
        Figure(f"a file of {lines:,} appended lines, read", statistics.median(reads), "s", GOAL_S),
        Figure("a line appended", took / lines * 1e3, "ms"),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
