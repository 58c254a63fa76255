"""Partitions replace their NameNodes, and all others still reach them. These clusters are simulated."""

from __future__ import annotations

import errno
from collections.abc import Iterator
from contextlib import closing, contextmanager

import pytest

from bloompy.errors import UsageError
from bloompy.runtime.machine import running_on
from bloompy.sim import Simulation
from bloompy_fs import Client, FsError, LocalCluster
from bloompy_fs.common.partition_labels import label_of
from bloompy_fs.placement import partition_of
from bloompy_fs.servers import full_namenode
from bloompy_paxos.errors import WrongMember

pytestmark = pytest.mark.slow

CALM = {"pulse_s": 0.25, "election_s": 0.75, "heartbeat_s": 1.0, "retention_s": 10.0, "sweep_s": 1.0, "repair_s": 1.0}
"""With few heartbeats, a simulated second is cheap."""


@contextmanager
def two_partitions(**options: str) -> Iterator[tuple[Simulation, LocalCluster, Client]]:
    with (
        closing(Simulation(trace=False, **options)) as sim,
        LocalCluster(1, partitions=2, namenodes=3, sim=sim, **CALM) as cluster,
        cluster.client(replication=1) as fs,
    ):
        yield sim, cluster, fs


def members(cluster: LocalCluster, partition: int) -> list[str]:
    return cluster.namenode.split(";")[partition].split(",")


def directories(fs: Client) -> tuple[str, str]:
    """Make directories, and return one whose files are on partition 0, and one for partition 1."""
    paths: dict[int, str] = {}
    for number in range(100):
        fs.mkdir(path := f"/d{number}")
        paths[partition_of(fs.stat(path).fid, 2)] = path
        if len(paths) == 2:
            break
    return paths[0], paths[1]


def replace_all(cluster: LocalCluster, partition: int) -> None:
    for old in members(cluster, partition):
        cluster.add_namenode(partition)
        cluster.remove_namenode(old)


def test_all_first_members_are_replaced_and_everything_restarts() -> None:
    with two_partitions() as (sim, cluster, fs):
        first = cluster.namenode
        left, right = directories(fs)
        fs.put(b"words", f"{left}/f")
        replace_all(cluster, 1)
        # The DataNode restarts with the first addresses. It finds partition 1 through partition 0, and so do old and new clients.
        sim["datanode0"].crash()
        sim["datanode0"].restart()
        fs.mv(f"{left}/f", f"{right}/f")
        with running_on(cluster.machine), Client(first, cluster.secret) as late:
            assert {status.address for status in late.namenodes(0.5)[1] if status.members} == set(members(cluster, 1))
            assert late.read(f"{right}/f") == b"words"
        assert fs.read(f"{right}/f") == b"words"

        replace_all(cluster, 0)
        fs.mkdir("/before")
        for address in cluster.namenodes:
            sim[address].crash()
        for address in cluster.namenodes:
            sim[address].restart()
        fs.mkdir("/after")
        assert fs.read(f"{right}/f") == b"words"
        # The chunk goes back to its home, which deletes it.
        fs.rm(f"{right}/f")
        cluster.wait_for(lambda: not len(sim["datanode0"].local), "the chunk to be deleted")


def test_a_move_in_flight_ends_although_its_participant_has_missed_all_changes() -> None:
    with two_partitions() as (sim, cluster, fs):
        left, right = directories(fs)
        fs.put(b"words", f"{left}/f")
        absent = members(cluster, 1)
        # The participant prepares, but its vote is lost.
        for address in absent:
            for coordinator in members(cluster, 0):
                sim.link(address, coordinator).drop = 1.0
        with cluster.client(timeout_s=1.0) as hasty, pytest.raises(FsError):
            hasty.mv(f"{left}/f", f"{right}/f")
        assert all(len(sim[address].prepared) for address in absent)
        for address in absent:
            cluster.kill_namenode(address)
        replace_all(cluster, 0)
        for address in absent:
            cluster.start_namenode(address)
        with cluster.client() as fresh:
            assert [fresh.read(status.path) for path in (left, right) for status in fresh.ls(path)] == [b"words"]
        cluster.wait_for(lambda: not any(len(sim[address].decision) for address in members(cluster, 0)), "the transaction to end")


def test_each_partition_replaces_a_lost_disk_at_the_same_address() -> None:
    with two_partitions() as (_, cluster, fs):
        fs.mkdir("/a")
        lost = [cluster.leader(0), cluster.leader(1)]
        for address in lost:
            cluster.kill_namenode(address)
        with pytest.raises(UsageError, match="is still a member"):
            cluster.add_namenode(address=lost[0])
        for partition, address in enumerate(lost):
            fs.remove_namenode(address)
            assert cluster.add_namenode(address=address) == members(cluster, partition)[-1] == address
            cluster.kill_namenode(members(cluster, partition)[0])  # From now on, a majority needs the new member.
        fs.mkdir("/b")
        assert [status.path for status in fs.ls("/")] == ["/a", "/b"]


def test_wrong_changes_are_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    with two_partitions(allow="undeliverable") as (sim, cluster, fs):

        def add_without_checks(address: str) -> int | None:
            """Ask partition 0 without the client's own checks, and return the errno."""
            with pytest.raises(FsError) as caught:
                fs._run(lambda: fs._client._metadata.ask_partition(0, "members", "add", address))
            return caught.value.errno

        with pytest.raises(WrongMember, match="is not a member"):
            fs.remove_namenode("127.0.0.1:1")
        with pytest.raises(UsageError, match="has no partition 2"):
            cluster.add_namenode(2)
        assert add_without_checks(members(cluster, 1)[0]) == errno.EADDRINUSE

        monkeypatch.setattr(full_namenode, "label_of", lambda groups, number: label_of(groups[::-1], number))
        with pytest.raises(WrongMember, match="of other --members"):
            cluster.add_namenode(0)
        assert add_without_checks(list(cluster.namenodes)[-1]) == errno.EAGAIN

        # A plain `--join` has no label.
        monkeypatch.setattr(full_namenode, "announce_partition", lambda *arguments: None)
        with pytest.raises(WrongMember, match="was not started for a partition"):
            cluster.add_namenode(0)
