"""Three real DataNodes on loopback: they end without notice, lose and damage data, and come where they do not belong."""

from __future__ import annotations

import asyncio
import os
import time
import tracemalloc
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from random import Random
from typing import Any

import anyio
import pytest

from bloompy.errors import UsageError
from bloompy.inspection.ui.cluster.site import cluster_site
from bloompy_fs import AsyncClient, ChunkLost, Client, DataNodeServer, FsError
from bloompy_fs.chunks.file_format import BLOCK_BYTES, ChunkDamaged, data_offset
from bloompy_fs.chunks.store import ChunkStore
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.commands import cluster_status
from bloompy_fs.servers import ClusterMismatch
from bloompy_fs.servers.local.quick_defaults import QUICK_HEARTBEAT_S
from tests.fs.patience import await_deaths, hasty_client

CLUSTER = {"datanodes": 3}
CLIENT = {"chunk_size": 300_000, "replication": 2}
DATA = Random(1).randbytes(912_345)


def replicas(cluster: LocalCluster, chunk: int | str = "[0-9]*") -> list[Path]:
    """The files of a chunk, or of all, at the DataNodes that run."""
    return [path for name in cluster.datanodes for path in (cluster.directory / name).glob(str(chunk))]


def node_of(cluster: LocalCluster, name: str) -> str:
    return cluster.datanodes[name].served.identity.node  # type: ignore[union-attr, no-any-return]


@pytest.mark.slow
def test_what_a_dead_datanode_had_is_copied_and_goes_when_it_returns(cluster: LocalCluster, fs: Client) -> None:
    fs.put(DATA, "/file")
    dead = node_of(cluster, "datanode0")
    cluster.kill_datanode("datanode0")
    assert fs.read("/file") == DATA  # also before the NameNode knows
    await_deaths(cluster, fs)
    cluster.wait_for(lambda: len(fs.datanodes()) == 2 and fs.health().short == 0, "every chunk to have its replicas")
    assert all(dead not in {holder.node for holder in chunk.holders} for chunk in fs.chunks("/file"))
    with closing(cluster_site([cluster.namenode], cluster.secret)) as site:
        cluster.wait_for(lambda: site.about().views["files"] is True, "the page to find the NameNode")
        (seen,) = site.views["files"].answer("now", {})  # type: ignore[union-attr]
    assert [one["id"] for one in seen["answer"]["nodes"] if not one["up"]] == [dead]
    assert [row["path"] for row in seen["answer"]["rows"]] == ["/file"]
    cluster.start_datanode("datanode0")
    cluster.wait_for(lambda: len(fs.datanodes()) == 3 and len(replicas(cluster)) == 2 * 4, "two replicas of four chunks to be left")
    assert fs.read("/file") == DATA


def test_a_writer_gets_over_datanodes_that_fail(cluster: LocalCluster, fs: Client) -> None:
    async def holders(client: AsyncClient) -> list[str]:
        """The DataNodes that have the first chunk, once the NameNode has heard of one."""
        with anyio.fail_after(60):
            while not (found := (await client.chunks("/file"))[0].holders):
                await asyncio.sleep(0.01)
        return [holder.node for holder in found]

    async def write() -> None:
        async with AsyncClient(cluster.namenode, cluster.secret, replication=2) as client, client.writer("/file", "a") as file:
            await file.write(DATA[:700])
            await file.flush()
            await file.write(DATA[700:400_000])
            names = {node_of(cluster, name): name for name in cluster.datanodes}
            first = names[(await holders(client))[0]]
            await asyncio.to_thread(cluster.kill_datanode, first)
            await file.write(DATA[400_000:900_000])
            await file.flush()
            assert first not in [names[node] for node in await holders(client)]  # wherever in the chain it was
            assert await client.read("/file") == DATA[:900_000]
            await asyncio.to_thread(cluster.start_datanode, first)
            await file.write(DATA[900_000:])

    asyncio.run(write())
    assert fs.read("/file") == DATA
    cluster.wait_for(lambda: fs.health().short == 0, "two replicas")


@pytest.mark.slow
def test_a_replica_that_somebody_harms_is_replaced(cluster: LocalCluster, fs: Client) -> None:
    fs.put(DATA, "/file")
    deleted, flipped = (chunk.number for chunk in fs.chunks("/file")[:2])
    replicas(cluster, deleted)[0].unlink()
    damaged = bytearray((harmed := replicas(cluster, flipped)[0]).read_bytes())
    damaged[data_offset(200_000)] ^= 1
    harmed.write_bytes(damaged)
    for _ in range(8):  # the reader chooses a replica at random
        assert fs.read("/file") == DATA

    def is_whole(path: Path) -> bool:
        try:
            return ChunkStore(path.parent).verify(int(path.name)) == 300_000
        except (ChunkDamaged, FileNotFoundError):
            return False

    for number in (deleted, flipped):
        cluster.wait_for(lambda number=number: [*map(is_whole, replicas(cluster, number))] == [True] * 2, "a whole replica in its place")


@pytest.mark.slow
def test_a_read_under_way_goes_on_while_its_replica_is_harmed(cluster: LocalCluster, fs: Client) -> None:
    data = DATA * 6
    fs.put(data, "/file", chunk_size=len(data))
    first, second = replicas(cluster, fs.chunks("/file")[0].number)
    blocks = fs.blocks("/file")
    got = next(blocks)
    os.truncate(first, data_offset(3 * BLOCK_BYTES))
    assert got + b"".join(blocks) == data
    second.unlink()
    cluster.wait_for(lambda: fs.health().lost == 1, "the loss to be noticed")


@pytest.mark.slow
def test_health_names_the_files_that_are_lost_or_short(
    cluster: LocalCluster, fs: Client, run: Callable[..., Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cluster_status, "SHORT_SHOWN", 3)
    assert "under-replicated  " not in run("health").output
    fs.put(DATA[:9], "/z\x1b[31m", replication=1)
    for name in "abcd":
        fs.put(b"x", f"/{name}", replication=4)  # there are three DataNodes
    replicas(cluster, fs.chunks("/z\x1b[31m")[0].number)[0].unlink()
    cluster.wait_for(lambda: fs.health().lost == 1, "the loss to be noticed")
    told = run("health")
    assert (told.exit_code, "5 under-replicated, 1 missing" in told.output) == (1, True)
    lines = told.output.splitlines()
    assert [line.split()[-1] for line in lines if line.startswith(("MISSING", "under-replicated"))] == ["/z\\x1b[31m", "/a", "/b"]
    assert lines[-1] == "and more; list all of them with bloompy fs health --all"
    assert run("health", "--all").output.count("\nunder-replicated") == 4
    assert [file.path for file in fs.short_files(2)] == ["/a", "/b"]
    assert [(file.path, file.short, file.lost) for file in fs.short_files(lost=True)] == [("/z\x1b[31m", 1, 1)]


@pytest.mark.slow
def test_a_chunk_that_nobody_has_is_an_error_that_says_so(cluster: LocalCluster, fs: Client) -> None:
    fs.put(DATA, "/file")
    cluster.kill_datanode("datanode0")
    fs.put(DATA, "/written")  # though the NameNode still counts on it
    assert fs.read("/written") == DATA
    for name in list(cluster.datanodes):
        cluster.kill_datanode(name)
    with hasty_client(cluster, 2.0) as hasty:  # it waits so long for one to come back
        with pytest.raises(ChunkLost, match=r"chunk \d+ cannot be read .*/file"):
            hasty.read("/file")
        await_deaths(cluster, fs)
        cluster.wait_for(lambda: fs.health().lost == 8, "the loss to be noticed")
        with pytest.raises(FsError, match=r"no live DataNode can store it, .* within 2 s: '/other'$"):
            hasty.put(b"x", "/other")


@pytest.mark.slow
def test_a_datanode_serves_one_cluster_alone_whoever_is_named_besides(cluster: LocalCluster, fs: Client, tmp_path: Path) -> None:
    """As after a NameNode was removed, at whose address another file system is served then."""

    def refused(error: type[Exception], namenode: str) -> str:
        async def join() -> None:
            async with DataNodeServer(namenode, cluster.directory / "datanode0", secret=cluster.secret, heartbeat_s=QUICK_HEARTBEAT_S):
                await anyio.sleep(60)

        with pytest.raises(BaseException) as raised:  # noqa: PT011  # maybe in groups of one
            anyio.run(join)
        found = raised.value
        while isinstance(found, BaseExceptionGroup):
            [found] = found.exceptions
        assert isinstance(found, error)
        return str(found)

    assert "in use by another DataNode" in refused(UsageError, cluster.namenode)
    cluster.stop_datanode("datanode0")
    await_deaths(cluster, fs)
    with LocalCluster(0, tmp_path) as other:
        other.secret = cluster.secret
        other.stop_namenode()
        other.start_namenode()
        assert "belongs to cluster" in refused(ClusterMismatch, other.namenode)
        named, cluster.namenode = cluster.namenode, f"{cluster.namenode},{other.namenode}"
        try:
            cluster.start_datanode("datanode0")
            server = cluster.datanodes["datanode0"].served  # type: ignore[union-attr]
            cluster.wait_for(lambda: server.refused_by == {other.namenode}, "the other one to refuse it")
            time.sleep(4 * QUICK_HEARTBEAT_S)
        finally:
            cluster.namenode = named
        cluster.wait_for(lambda: len(fs.datanodes()) == 3, "it to be there all the same")


@pytest.mark.slow
def test_a_file_larger_than_the_memory_allowed_is_streamed(cluster: LocalCluster) -> None:
    class Endless:
        """A source of 20 MB that is nowhere as a whole."""

        left = 20_000_000

        def read(self, size: int) -> bytes:
            size = min(size, self.left)
            self.left -= size
            return b"z" * size

    with cluster.client(chunk_size=2_000_000, replication=1) as fs:
        fs.put(b"first", "/small")  # this and the read import modules, whose memory must not count
        fs.read("/small")
        tracemalloc.start()
        try:
            fs.put(Endless(), "/large")  # type: ignore[arg-type]
            count = sum(map(len, fs.blocks("/large")))
            _, peak = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert count == 20_000_000
    assert peak < 16_000_000
