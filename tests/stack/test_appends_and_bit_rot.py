"""An append never leaves a rotten replica as the only current one, and small appends do not reread their chunk."""

from __future__ import annotations

from contextlib import closing
from random import Random

import pytest

from bloompy.sim import SimNode, Simulation
from bloompy_fs import Client, LocalCluster
from bloompy_fs.chunks.checksums import PIECE_BYTES
from bloompy_fs.chunks.file_format import ChunkReader
from tests.pooled_simulations import POOL
from tests.stack.file_workloads import QUICK_REPAIR, flip_a_bit

pytestmark = pytest.mark.slow

OLD = Random(0).randbytes(100 * PIECE_BYTES)


@pytest.fixture
def sim():
    with closing(Simulation(pool=POOL)) as simulation:
        yield simulation


def write_log(fs: Client) -> None:
    """Write `OLD` in two steps, because the first append to a chunk always verifies it."""
    fs.put(OLD[:-1], "/log")
    fs.append(OLD[-1:], "/log")


def rot(fs: Client, datanode: SimNode) -> None:
    [chunk] = fs.chunks("/log")
    flip_a_bit(datanode.served.store.directory / str(chunk.number), 0)


def restart_and_check_log(fs: Client, datanode: SimNode) -> None:
    datanode.restart()
    assert fs.read("/log") == OLD + b"new"


@pytest.mark.parametrize("number", [0, 1, 2])
def test_an_append_misses_the_only_good_replica(sim, number):
    """The good replica has each place in the chain in turn."""
    with LocalCluster(3, sim=sim, **QUICK_REPAIR) as cluster, cluster.client(replication=3) as fs:
        write_log(fs)
        datanodes = list(cluster.datanodes.values())
        good = datanodes.pop(number)
        good.crash()
        for datanode in datanodes:
            rot(fs, datanode)
        fs.append(b"new", "/log")
        restart_and_check_log(fs, good)


@pytest.mark.parametrize("rotten", [0, 1])
def test_an_open_file_loses_its_good_replica_before_the_last_bytes(sim, rotten):
    with LocalCluster(2, sim=sim, **QUICK_REPAIR) as cluster, cluster.client(replication=2) as fs:
        datanodes = list(cluster.datanodes.values())
        with fs.open("/log", "ab") as file:
            file.write(OLD)
            file.flush()
            rot(fs, datanodes.pop(rotten))
            [good] = datanodes
            good.crash()
            file.write(b"new")
        restart_and_check_log(fs, good)


@pytest.mark.parametrize("rotten", ["original", "copy"])
def test_a_lone_replica_was_copied_since_the_last_append(sim, rotten):
    with LocalCluster(1, sim=sim, **QUICK_REPAIR) as cluster, cluster.client(replication=2) as fs:
        write_log(fs)
        cluster.start_datanode("datanode1")
        cluster.wait_for(lambda: len(fs.chunks("/log")[0].holders) == 2, "the copy")
        datanodes = dict(zip(("original", "copy"), cluster.datanodes.values(), strict=True))
        rot(fs, datanodes.pop(rotten))
        [good] = datanodes.values()
        good.power_loss()
        cluster.wait_for(lambda: len(fs.chunks("/log")[0].holders) == 1, "the NameNode to miss the DataNode")
        fs.append(b"new", "/log")
        restart_and_check_log(fs, good)


def test_a_log_without_a_good_replica_goes_on_in_a_new_chunk(sim):
    with LocalCluster(1, sim=sim) as cluster, cluster.client(replication=1) as fs:
        fs.put(OLD, "/log")
        rot(fs, cluster.datanodes["datanode0"])
        fs.append(b"new", "/log")
        assert fs.read("/log", len(OLD)) == b"new"
        cluster.wait_for(lambda: fs.health().lost == 1, "the report of the damage")


@pytest.mark.parametrize("datanodes", [1, 3])
def test_small_appends_verify_only_the_last_piece(sim, monkeypatch, datanodes):
    verified_sizes = []
    checked = ChunkReader.checked

    def counted(reader, start, stop):
        verified_sizes.append(stop - start)
        return checked(reader, start, stop)

    with LocalCluster(datanodes, sim=sim) as cluster, cluster.client(replication=3) as fs:
        write_log(fs)
        monkeypatch.setattr(ChunkReader, "checked", counted)
        for _ in range(8):
            fs.append(b"new", "/log")
        assert len(fs.chunks("/log")) == 1
    assert max(verified_sizes) <= PIECE_BYTES
