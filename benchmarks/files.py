"""The file system beside the real HDFS, on this machine, in turns: names over WebHDFS, and one large file by the quickest client of each.

Both have one NameNode and one DataNode, keep one replica, and know no secret. Names: so many clients at once, each of which waits for one
answer after the other. The large file is written and read piece by piece through what `open` gives, and what is read is compared with what
was written.
"""

from __future__ import annotations

import getpass
import hashlib
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from importlib.util import find_spec
from pathlib import Path
from typing import Any, BinaryIO

from attrs import frozen

from benchmarks import hdfs
from benchmarks.measure import Figure, WrongResult, command, finished
from benchmarks.ports import HOST
from benchmarks.webhdfs import WebHdfs
from bloompy_fs import Client
from bloompy_fs.commands.supervisor import ServedDirectory

CLIENTS = 8
PIECE_BYTES = 8 * 1024 * 1024
OURS, THEIRS = "bloompy", "HDFS"

KINDS: Mapping[str, Callable[[WebHdfs, str], object]] = {
    "mkdir": lambda client, path: client.ask("PUT", path, "MKDIRS"),
    "create": lambda client, path: client.ask("PUT", f"{path}/file", "CREATE"),
    "stat": lambda client, path: client.ask("GET", f"{path}/file", "GETFILESTATUS"),
    "list": lambda client, path: client.ask("GET", path, "LISTSTATUS"),
    "rename": lambda client, path: client.ask("PUT", f"{path}/file", "RENAME", destination=f"{path}/other"),
    "delete": lambda client, path: client.ask("DELETE", path, "DELETE", recursive="true"),
}
"""What is done at one path after the other."""


@frozen
class Contestant:
    """A file system that runs.

    Attributes:
        web: "host:port" of its WebHDFS.
        writer, reader: open a file by its own client, to write and to read.
    """

    web: str
    writer: Callable[[str], Any]
    reader: Callable[[str], BinaryIO]


def bloompy(stack: ExitStack) -> Contestant:
    """Ours, as `bloompy fs serve` starts it."""
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    served = stack.enter_context(ServedDirectory(directory, datanodes=1))
    client = stack.enter_context(Client(served.namenode, replication=1))
    return Contestant(served.web[0], lambda path: client.open(path, "wb"), lambda path: client.open(path, "rb"))


def real(stack: ExitStack) -> Contestant:
    """The real one, with hdfs-native as its client."""
    from hdfs_native import Client as Native
    from hdfs_native import WriteOptions

    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    started = stack.enter_context(hdfs.cluster(directory))
    client = Native(started.address)
    options = WriteOptions(replication=1, overwrite=True)
    return Contestant(f"{HOST}:{started.web}", lambda path: client.create(path, options), client.read)


def missing() -> str:
    """What is lacking to compare with HDFS; "" if all is there."""
    if not hdfs.installed():
        return f"a Java and the jars of HDFS, in {hdfs.VARIABLE} (see `benchmarks/hdfs.py`)"
    return "" if find_spec("hdfs_native") else "hdfs-native, its client (pip install hdfs-native)"


# --- names ------------------------------------------------------------------------------------------------------


def names_s(contestant: Contestant, round_: int, paths: int) -> dict[str, float]:
    """How long each kind takes, done by all clients at as many paths each."""
    clients = [WebHdfs(contestant.web, getpass.getuser()) for _ in range(CLIENTS)]
    took = {}
    with ExitStack() as stack, ThreadPoolExecutor(CLIENTS) as threads:
        for client in clients:
            stack.enter_context(closing(client))
        for kind, do in KINDS.items():

            def work(number: int, do: Callable[[WebHdfs, str], object] = do) -> None:
                for i in range(paths):
                    do(clients[number], f"/names{round_}/{number}/{i}")

            began = time.perf_counter()
            list(threads.map(work, range(CLIENTS)))
            took[kind] = time.perf_counter() - began
    return took


def names(contestants: Mapping[str, Contestant], rounds: int, paths: int) -> Iterator[Figure]:
    """Operations a second, and by how many times ours are more."""
    took: dict[str, list[dict[str, float]]] = {name: [] for name in contestants}
    for number in range(rounds + 2):
        for name, contestant in contestants.items():
            took[name].append(names_s(contestant, number, paths))
    took = {name: each[2:] for name, each in took.items()}  # both compile what is often used
    for kind in KINDS:
        for name, each in took.items():
            rate = CLIENTS * paths / statistics.median(one[kind] for one in each)
            yield Figure(f"{kind} over WebHDFS, {CLIENTS} clients: {name}", rate, "operations/s", rate=True)
    # HDFS sends who makes a file to a DataNode, which takes long: that would hide all else.
    for what, kinds in {"all of these": [*KINDS], "all but create": [kind for kind in KINDS if kind != "create"]}.items():
        if len(took) == 2:
            seconds = {name: [sum(one[kind] for kind in kinds) for one in each] for name, each in took.items()}
            ratios = [other / one for one, other in zip(seconds[OURS], seconds[THEIRS], strict=True)]
            yield Figure(f"{what}: {OURS} / {THEIRS}", statistics.median(ratios), "times", 2, rate=True)


# --- a large file -----------------------------------------------------------------------------------------------


def pieces(count: int) -> list[bytes]:
    """Data that differs from piece to piece, and does not repeat within one."""
    block = hashlib.shake_128(b"files").digest(PIECE_BYTES)
    return [block[i:] + block[:i] for i in range(count)]


def write_s(contestant: Contestant, path: str, data: list[bytes]) -> float:
    """How long it takes to write a file."""
    began = time.perf_counter()
    with contestant.writer(path) as file:
        for piece in data:
            file.write(piece)
    return time.perf_counter() - began


def read_s(contestant: Contestant, path: str, data: list[bytes]) -> float:
    """How long it takes to read it."""
    found = []
    began = time.perf_counter()
    with contestant.reader(path) as file:
        while piece := file.read(PIECE_BYTES):
            found.append(piece)
    took = time.perf_counter() - began
    if b"".join(found) != b"".join(data):
        raise WrongResult(f"{path} holds other bytes")
    return took


def large_file(contestants: Mapping[str, Contestant], rounds: int, count: int) -> Iterator[Figure]:
    """MB a second, and ours as a part of theirs."""
    data = pieces(count)
    for what, measure in (("written", write_s), ("read", read_s)):
        took: dict[str, list[float]] = {name: [] for name in contestants}
        for _ in range(rounds + 1):
            for name, contestant in contestants.items():
                took[name].append(measure(contestant, "/large", data))
        for name, each in took.items():
            rate = count * PIECE_BYTES / 1e6 / statistics.median(each[1:])
            yield Figure(f"a file of {count * PIECE_BYTES / 1e6:.0f} MB {what}: {name}", rate, "MB/s", rate=True)
        if len(took) == 2:
            ratios = [other / one for one, other in zip(took[OURS][1:], took[THEIRS][1:], strict=True)]
            yield Figure(f"{what}: {OURS} / {THEIRS}", statistics.median(ratios), "times", 0.8, rate=True)


def figures(small: bool = False) -> list[Figure]:
    rounds, paths, count = (1, 2, 2) if small else (3, 40, 32)
    with ExitStack() as stack:
        contestants = {OURS: bloompy(stack)}
        if lacking := missing():
            print(f"there is no HDFS to compare with: it takes {lacking}", file=sys.stderr)
        else:
            contestants[THEIRS] = real(stack)
        return finished({
            "names": lambda: list(names(contestants, rounds, paths)),
            "a large file": lambda: list(large_file(contestants, rounds, count)),
        })  # fmt: skip


if __name__ == "__main__":
    command(__doc__, figures)
