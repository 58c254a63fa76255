"""The trials of `benchmarks.data_path`. They also work in the tree of the previous release.

The arguments are the name of a trial and its megabytes. For each line of input, the trial does its work once, and prints the CPU seconds.
"""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import bloompy_fs.cluster
import bloompy_mr
from benchmarks.inputs import text
from benchmarks.measure import WrongResult
from bloompy_mr.examples import wordcount

_SETTLE_S = 0.1
"""After a round, its workers get this long to end."""


@contextmanager
def large_file(directory: Path, megabytes: int) -> Iterator[Callable[[], None]]:
    """Yield a function that writes a file to three DataNodes, reads it, and removes it."""
    data = os.urandom(1_000_000) * megabytes
    with bloompy_fs.cluster.LocalCluster(3, directory, processes=True) as cluster, cluster.client() as fs:

        def write_and_read() -> None:
            fs.put(data, "/large", replication=3)
            if fs.read("/large") != data:
                raise WrongResult("the file has other bytes")
            fs.rm("/large")

        yield write_and_read


@contextmanager
def word_count(directory: Path, megabytes: int) -> Iterator[Callable[[], None]]:
    """Yield a function that runs a job on two TaskTrackers, with a map task for each megabyte."""
    source = directory / "text"
    output = directory / "counts"
    text(source, megabytes)
    words = len(source.read_bytes().split())
    with bloompy_mr.LocalCluster(2, map_slots=1, reduce_slots=1, speculation="none") as cluster:

        def count_words() -> None:
            cluster.client.run(wordcount.make(), str(source), str(output), split_bytes=1 << 20, reduces=2)
            lines = (line for part in output.glob("part-*") for line in part.read_bytes().splitlines())
            if sum(int(line.split()[-1]) for line in lines) != words:
                raise WrongResult("the job has counted other words")
            shutil.rmtree(output)

        yield count_words


def cpu_of_family() -> float:
    """Return the CPU seconds of this process and of all its descendants, also those that have ended."""
    children = defaultdict[int, list[int]](list)
    clock_ticks = {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with suppress(OSError):  # The process may have ended meanwhile.
            _, parent, *fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
            children[int(parent)].append(pid)
            clock_ticks[pid] = sum(map(int, fields[9:13]))  # utime, stime, cutime and cstime

    def total(pid: int) -> int:
        return clock_ticks[pid] + sum(map(total, children[pid]))

    return total(os.getpid()) / os.sysconf("SC_CLK_TCK")


def main(name: str, megabytes: str) -> None:
    trial = {"large_file": large_file, "word_count": word_count}[name]
    with tempfile.TemporaryDirectory() as directory, trial(Path(directory), int(megabytes)) as work:
        for _ in sys.stdin:
            before_s = cpu_of_family()
            work()
            time.sleep(_SETTLE_S)
            print(cpu_of_family() - before_s, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
