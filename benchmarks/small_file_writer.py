"""Runs three NameNodes and four DataNodes, and writes small files for `small_files`. It also runs with the previous release.

Each line of input has a number of files and a number of writers. The answer is the CPU seconds of all processes for those files.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Iterator
from itertools import count, islice
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.measure import WrongResult
from benchmarks.prepared_cluster import DATANODES, DefaultCluster
from bloompy_fs import AsyncClient

CONTENT = bytes(range(250)) * 4
_SETTLE_S = 0.3
"""The last block reports count too, and they come after the last file is complete."""


async def write_files(fs: AsyncClient, paths: Iterator[str]) -> None:
    for path in paths:
        await fs.put(CONTENT, path)


async def answer_requests(cluster: DefaultCluster) -> None:
    new_paths = (f"/{number}" for number in count())
    async with AsyncClient(cluster.namenode, cluster.secret) as fs:
        while line := await asyncio.to_thread(sys.stdin.readline):
            files, writers = map(int, line.split())
            paths = islice(new_paths, files)
            before_s = cluster.cpu_s() + time.process_time()
            await asyncio.gather(*(write_files(fs, paths) for _ in range(writers)))
            await asyncio.sleep(_SETTLE_S)
            used_s = cluster.cpu_s() + time.process_time() - before_s
            if await fs.read("/0") != CONTENT or (await fs.health()).short:
                raise WrongResult("a file has other contents, or too few replicas")
            print(used_s, flush=True)


def main() -> None:
    with TemporaryDirectory() as directory, DefaultCluster(Path(directory)) as cluster:
        with cluster.client() as fs:
            cluster.poll(lambda: len(fs.datanodes()) == len(DATANODES), "the DataNodes to join")
        asyncio.run(answer_requests(cluster))


if __name__ == "__main__":
    main()
