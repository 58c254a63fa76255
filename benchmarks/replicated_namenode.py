"""What it costs that the NameNode is three that are one: the same load on one NameNode and on three, none of which fails.

All servers are processes on this machine, with their stores on its disk. Metadata: files are made, renamed, looked up and removed, by
so many clients at once, each of which waits for one answer after the other. Small files: so many at once are written and read back
with all their bytes, one replica of each. A job: the words of files are counted, which is what BOOM measured (EuroSys 2010, section 4).
The rounds of both contestants take turns.
"""

from __future__ import annotations

import asyncio
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from itertools import count
from pathlib import Path

from benchmarks.figures import Comparison
from benchmarks.inputs import text
from benchmarks.measure import WrongResult, command, in_turns
from bloompy_fs import AsyncClient
from bloompy_fs.cluster import LocalCluster
from bloompy_mr import LocalCluster as MapReduce
from bloompy_mr.examples.wordcount import make

METADATA_CLIENTS, WRITERS = 16, 4
FILE_BYTES = 10_000
JOB_FILES, TRACKERS = 16, 2


async def metadata(fs: AsyncClient, round_: str, files: int) -> None:
    """Make, look up, rename, look up, list and remove files in a directory."""
    await fs.mkdir(f"/{round_}")

    async def client(number: int) -> None:
        for i in range(files // METADATA_CLIENTS):
            path = f"/{round_}/{number}-{i}"
            await fs.create(path)
            await fs.stat(path)
            await fs.mv(path, path + "-moved", into=False)
            if not await fs.exists(path + "-moved") or await fs.exists(path):
                raise WrongResult(f"{path} was not renamed")
            await fs.rm(path + "-moved")

    await asyncio.gather(*map(client, range(METADATA_CLIENTS)))


async def small_files(fs: AsyncClient, round_: str, files: int) -> None:
    """Write files and read them back."""
    await fs.mkdir(f"/{round_}")
    data = bytes(range(250)) * (FILE_BYTES // 250)

    async def writer(number: int) -> None:
        for i in range(files // WRITERS):
            path = f"/{round_}/{number}-{i}"
            await fs.put(data, path)
            if await fs.read(path) != data:
                raise WrongResult(f"{path} holds other bytes")

    await asyncio.gather(*map(writer, range(WRITERS)))


def count_words(cluster: LocalCluster, round_: str) -> float:
    """How long a job takes over `JOB_FILES` files, with workers of its own."""
    root = f"fs://{cluster.namenode}"
    with MapReduce(TRACKERS, map_slots=1, reduce_slots=1, heartbeat_s=0.1, fs_secret=cluster.secret.encode()) as workers:
        began = time.perf_counter()
        workers.client.run(make(), f"{root}/input/*", f"{root}/{round_}")
        return time.perf_counter() - began


async def time_clients(cluster: LocalCluster, work: Callable[..., Awaitable[None]], round_: str, files: int) -> float:
    """Return the seconds that a load takes with a connected client."""
    async with AsyncClient(cluster.namenode, cluster.secret, replication=1) as fs:
        await fs.exists("/")
        began_s = time.perf_counter()
        await work(fs, round_, files)
        return time.perf_counter() - began_s


def time_loads(cluster: LocalCluster, names: Iterator[str], small: bool) -> dict[str, float]:
    """Return the seconds of each load. Each takes the name of its directory from `names`."""
    empty, written = (METADATA_CLIENTS, WRITERS) if small else (960, 80)
    return {
        f"six operations on each of {empty} names": asyncio.run(time_clients(cluster, metadata, next(names), empty)),
        f"write and read {written} small files": asyncio.run(time_clients(cluster, small_files, next(names), written)),
        "a word count": count_words(cluster, next(names)),
    }


def figures(small: bool = False) -> list[Comparison]:
    with (
        tempfile.TemporaryDirectory() as directory,
        LocalCluster(2, Path(directory, "one"), processes=True, heartbeat_s=1.0) as single,
        LocalCluster(2, Path(directory, "three"), processes=True, heartbeat_s=1.0, namenodes=3) as replicated,
    ):
        words = Path(directory, "words")
        text(words, 1)
        for cluster in (replicated, single):
            with cluster.client(replication=1) as fs:
                fs.mkdir("/input")
                for number in range(2 if small else JOB_FILES):
                    fs.put(words, f"/input/{number}")
        contestants = [partial(time_loads, cluster, map(str, count()), small) for cluster in (replicated, single)]
        ours, theirs = in_turns(contestants, 1) if small else in_turns(contestants, 3, warm_up=1)
    return [Comparison("three NameNodes sharing one disk", work, "our single NameNode", "s", ours[work], theirs[work]) for work in ours]


if __name__ == "__main__":
    command(__doc__, figures)
