"""The CPU time of reading a file by lines and at random places, with our own client and through fsspec, and of `fs ls` with a pattern.

The servers run in other processes, so only the client's work counts.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from click.testing import CliRunner

from benchmarks.figures import Figure
from benchmarks.measure import WrongResult, command
from bloompy_fs import LocalCluster
from bloompy_fs.commands import fs as commands
from bloompy_fs.filesystem import BloompyFileSystem

LINE = b"x" * 19 + b"\n"
RANDOM_READS = 100


def least_cpu_s(work: Callable[[], object]) -> float:
    times = []
    for _ in range(5):
        before_s = time.process_time()
        work()
        times.append(time.process_time() - before_s)
    return min(times)


def read_lines(open_file: Callable[[str], Any]) -> None:
    with open_file("/lines") as file:
        for _ in file:
            pass


def read_at_random(open_file: Callable[[str], Any], size: int) -> None:
    chance = random.Random(1)
    with open_file("/large") as file:
        for _ in range(RANDOM_READS):
            file.seek(chance.randrange(size))
            file.read(100)


def run_ls(cluster: LocalCluster, files: int, *arguments: str) -> None:
    said = CliRunner().invoke(commands, ["--namenode", cluster.namenode, "--secret", str(cluster.secret), "ls", *arguments])
    if said.output.count(".txt") != files:
        raise WrongResult(f"ls has printed {said.output[:200]!r}")


def figures(small: bool = False) -> list[Figure]:
    lines, size, files = (1_000, 1_000_000, 10) if small else (100_000, 50_000_000, 1_000)
    with LocalCluster(1, processes=True) as cluster, cluster.client(replication=1) as client:
        fs = BloompyFileSystem(cluster.namenode, secret=cluster.secret, skip_instance_cache=True)
        client.put(LINE * lines, "/lines")
        client.put(bytes(size), "/large")
        fs.makedirs("/tree/below")
        for number in range(files):
            client.put(b"", f"/tree/below/{number}.txt")
        own_s, fsspec_s = (least_cpu_s(partial(read_lines, each.open)) for each in (client, fs))
        own_random_s, fsspec_random_s = (least_cpu_s(partial(read_at_random, each.open, size)) for each in (client, fs))
        glob_s, walk_s = (least_cpu_s(partial(run_ls, cluster, files, *arguments)) for arguments in (["/tree/**/*.txt"], ["-R", "/tree"]))
    return [
        Figure(f"{lines:,} lines through fsspec", fsspec_s, "s of CPU"),
        Figure(f"{lines:,} lines through fsspec", fsspec_s / own_s, "times Client.open", 3),
        Figure("100 bytes after a seek, Client.open", 1_000 * own_random_s / RANDOM_READS, "ms of CPU"),
        Figure("100 bytes after a seek, fsspec", 1_000 * fsspec_random_s / RANDOM_READS, "ms of CPU"),
        Figure(f"ls of {files:,} files with **", glob_s / walk_s, "times ls -R", 3),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
