"""Foreign clients have a file open while DataNodes restart. Readers go on. Writers may fail, but they lose no synced byte.

These commands run the whole table of writers, and print how each writer has ended:

    python -m pytest -m 'campaign and not foreign' tests/fs/hdfs/test_datanode_restarts.py --seeds 0:12 -s
    .ci/foreign tests/fs/hdfs/test_datanode_restarts.py --seeds 0:12 -s
"""

from __future__ import annotations

import random
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from bloompy_fs.testing import HdfsCluster
from tests.campaigns.seeds import Seeds
from tests.fs.hdfs import hadoop, pausing_writer
from tests.fs.hdfs.pausing_writer import CANNOT_APPEND, OVER_HDFS, OVER_WEBHDFS, PATH
from tests.fs.patience import PATIENT

hdfs_native = pytest.importorskip("hdfs_native")

REPLICAS = 3
EARLIER = random.Random(0).randbytes(1_000)
"""The bytes that a file has before an append."""
FIRST = random.Random(1).randbytes(2_500_000)
"""The piece before the pause. It exceeds the buffers on its way, so the DataNodes get some of it even if the client cannot sync."""
SECOND = random.Random(2).randbytes(100)
HANG_S = 30
"""A writer that has not ended after this time is killed. Its synced bytes must survive that, too."""
CLIENTS = [
    *(pytest.param(name, marks=pytest.mark.slow) for name in OVER_HDFS | OVER_WEBHDFS),
    *(pytest.param(version, marks=pytest.mark.foreign, id=f"java-{version}") for version in hadoop.JAVAS),
]


class Case(NamedTuple):
    """The size of the cluster, how many holders of the open chunk restart, and whether the writer creates the file or appends."""

    datanodes: int
    restarts: int
    mode: str


CASES = [Case(datanodes, restarts, mode) for datanodes in (3, 4) for restarts in (1, 2, REPLICAS) for mode in ("append", "create")]


def restart_in_turn(cluster: HdfsCluster, names: Iterable[str]) -> None:
    for name in names:
        cluster.stop_datanode(name)
        cluster.restart_datanode(name)


def holders_of_first_piece(cluster: HdfsCluster) -> list[str]:
    """Return the DataNodes that have received bytes from the writer."""
    servers: dict[str, Any] = cluster.datanodes
    return [name for name, server in servers.items() if server.served.plane.bytes_in > len(EARLIER)]


def writer_command(client: str, cluster: HdfsCluster, folder: Path) -> list[str]:
    if client in hadoop.JAVAS:
        return [*hadoop.java(client, folder), str(Path(__file__).with_name("PausingWriter.java")), cluster.hdfs_url]
    if client == "hdfs-cli":
        hadoop.go(folder, cluster.hdfs[0])  # This skips the test if the program is missing.
    return [sys.executable, pausing_writer.__file__, client, cluster.hdfs_url if client in OVER_HDFS else cluster.http_url]


def write_through_restarts(client: str, case: Case, cluster: HdfsCluster, folder: Path) -> bytes:
    """Run a writer, and restart DataNodes while it pauses. Return the bytes that its client has called durable."""
    command = [*writer_command(client, cluster, folder), case.mode]
    pipes: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "encoding": "utf-8"}
    with hadoop.ended(subprocess.Popen(command, cwd=folder, env=hadoop.environment(folder), **pipes)) as writer:
        assert writer.stdout is not None
        output = ""
        while (line := writer.stdout.readline()) != "paused\n":
            assert line, f"the writer has ended before its pause:\n{output}"
            output += line
        cluster.wait_for(lambda: len(holders_of_first_piece(cluster)) >= REPLICAS, "the first piece to reach its DataNodes")
        restart_in_turn(cluster, holders_of_first_piece(cluster)[: case.restarts])
        try:
            rest, _ = writer.communicate(timeout=HANG_S)
        except subprocess.TimeoutExpired:
            # hdfs-native 0.14 waits for ever if it notices a broken pipeline only during an `hsync`.
            writer.kill()
            rest, _ = writer.communicate()
    print(f"{client}, {case}: exit status {writer.returncode}\n{rest}")
    if writer.returncode == 0:
        return FIRST + SECOND
    synced_pieces = (output + rest).splitlines().count("synced")
    return b"".join([FIRST, SECOND][:synced_pieces])


@pytest.mark.campaign(size=1)
@pytest.mark.parametrize("client", CLIENTS)
def test_a_writer_keeps_what_it_has_synced(client: str, seeds: Seeds, tmp_path: Path) -> None:
    (tmp_path / "first").write_bytes(FIRST)
    (tmp_path / "second").write_bytes(SECOND)
    for case in seeds.cases([case for case in CASES if case.mode == "create" or client not in CANNOT_APPEND]):
        with HdfsCluster(case.datanodes, **PATIENT) as cluster, cluster.client() as fs:
            earlier = b""
            if case.mode == "append":
                earlier = EARLIER
                fs.put(earlier, PATH)
            synced = earlier + write_through_restarts(client, case, cluster, tmp_path)
            if client == "hdfs-cli" and fs.stat(PATH).is_open:
                synced = b""  # Its `put` ignores a failed close, so its exit status promises nothing unless the file is closed.
            stored = b""
            if fs.exists(PATH):
                fs.recover(PATH)
                stored = fs.read(PATH)
            assert len(stored) >= len(synced), case
            assert (earlier + FIRST + SECOND).startswith(stored), case


@pytest.mark.slow
def test_readers_outlive_a_rolling_restart(tmp_path: Path) -> None:
    """hdfs-native and hdfs-cli ask only once where the blocks are."""
    with HdfsCluster(2, **PATIENT) as cluster, cluster.client(replication=2, chunk_size=2**20) as fs:
        hadoop.go(tmp_path, cluster.hdfs[0])  # This skips the test if the program is missing.
        fs.put(FIRST, PATH)
        environment = hadoop.environment(tmp_path, HADOOP_NAMENODE=cluster.hdfs[0])
        with (
            hdfs_native.Client(cluster.hdfs_url).read(PATH) as file,
            subprocess.Popen(["hdfs", "cat", PATH], env=environment, stdout=subprocess.PIPE) as cat,
        ):
            readers = [file, cat.stdout]
            for reader in readers:
                assert reader.read(1_000) == FIRST[:1_000]
            restart_in_turn(cluster, sorted(cluster.datanodes))
            for reader in readers:
                assert reader.read() == FIRST[1_000:]
