"""One large file by hdfs-native, a client of HDFS: at our servers and at those of HDFS, in turns.

Both have one NameNode and one DataNode, keep one replica, and get blocks of one size. The processor time of the servers counts as well: it
says more on a busy machine.
"""

from __future__ import annotations

import statistics
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import psutil
from attrs import frozen

from benchmarks import hdfs
from benchmarks.files import OURS, PIECE_BYTES, THEIRS, missing, pieces
from benchmarks.measure import Figure, WrongResult, command
from bloompy_fs.commands.supervisor import LOOPBACK, ServedDirectory

PATH = "/large"
BLOCK_BYTES = 128 * 1024 * 1024
WORK = "written", "read"


@frozen
class Contestant:
    """A file system that runs.

    Attributes:
        address: of its NameNode.
        client: of hdfs-native.
        servers: its processes.
    """

    address: str
    client: Any
    servers: list[psutil.Process]

    def cpu_s(self) -> float:
        """What its servers have taken so far."""
        return sum(sum(process.cpu_times()[:2]) for process in self.servers)


def contestant(address: str, *servers: int) -> Contestant:
    """One at an address, with these processes."""
    from hdfs_native import Client

    first = [psutil.Process(pid) for pid in servers]
    return Contestant(address, Client(address), [*first, *(child for one in first for child in one.children(recursive=True))])


def bloompy(stack: ExitStack) -> Contestant:
    """Ours, as `bloompy fs serve` starts it."""
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    served = stack.enter_context(ServedDirectory(directory, datanodes=1, hdfs=LOOPBACK))
    return contestant(served.urls[-1], *(server.process.pid for server in (*served.namenodes.values(), *served.datanodes.values())))


def real(stack: ExitStack) -> Contestant:
    """The real one."""
    started = stack.enter_context(hdfs.cluster(Path(stack.enter_context(tempfile.TemporaryDirectory()))))
    return contestant(started.address, started.namenode.pid, started.datanode.pid)


def write(client: Any, data: list[bytes]) -> None:
    """Write the file."""
    from hdfs_native import WriteOptions

    with client.create(PATH, WriteOptions(replication=1, overwrite=True, block_size=BLOCK_BYTES)) as file:
        for piece in data:
            file.write(piece)


def read(client: Any, data: list[bytes]) -> None:
    """Read it, and compare."""
    with client.read(PATH) as file:
        if any(file.read(PIECE_BYTES) != piece for piece in data) or file.read(1):
            raise WrongResult(f"{PATH} holds other bytes")


def round_(one: Contestant, data: list[bytes]) -> dict[str, tuple[float, float]]:
    """Seconds, and those of the processors, to write and to read."""
    took = {}
    for what, work in zip(WORK, (write, read), strict=True):
        began, before = time.perf_counter(), one.cpu_s()
        work(one.client, data)
        took[what] = time.perf_counter() - began, one.cpu_s() - before
    return took


def compared(contestants: Mapping[str, Contestant], rounds: int, count: int) -> Iterator[Figure]:
    """MB a second, and seconds of the servers for a GB; ours as a part of theirs."""
    data, size = pieces(count), count * PIECE_BYTES
    took: dict[str, list[dict[str, tuple[float, float]]]] = {name: [] for name in contestants}
    for _ in range(rounds + 1):
        for name, one in contestants.items():
            took[name].append(round_(one, data))
    for what in WORK:
        for name, each in took.items():
            seconds, cpu = (statistics.median(one[what][place] for one in each[1:]) for place in (0, 1))
            yield Figure(f"a file of {size / 1e6:.0f} MB {what}: {name}", size / 1e6 / seconds, "MB/s", rate=True)
            yield Figure(f"a file of {size / 1e6:.0f} MB {what}: servers of {name}", cpu / size * 1e9, "s of CPU/GB")
        if len(took) == 2:
            pairs = [(ours[what], theirs[what]) for ours, theirs in zip(took[OURS][1:], took[THEIRS][1:], strict=True)]
            ratio, cpu = (statistics.median(pick) for pick in ([b[0] / a[0] for a, b in pairs], [a[1] / b[1] for a, b in pairs]))
            yield Figure(f"{what}: {OURS} / {THEIRS}", ratio, "times", 1 if what == "written" else 0.9, rate=True)
            yield Figure(f"{what}, CPU of the servers: {OURS} / {THEIRS}", cpu, "times")


def figures(small: bool = False) -> list[Figure]:
    rounds, count = (1, 2) if small else (5, 32)
    with ExitStack() as stack:
        if lacking := missing():
            print(f"not measured: it takes {lacking}", file=sys.stderr)
            return []
        return list(compared({OURS: bloompy(stack), THEIRS: real(stack)}, rounds, count))


if __name__ == "__main__":
    command(__doc__, figures)
