"""What servers of the file system say of their health, state by state."""

from __future__ import annotations

import time
from types import SimpleNamespace

import pytest

from bloompy_fs.namenode import NameNode
from bloompy_fs.replicated import ReplicatedNameNode
from bloompy_fs.rules.datanode import DataNode
from bloompy_fs.servers.metrics import datanode_health, namenode_health, namenode_metrics
from bloompy_paxos.servers.replica_health_check import ReplicaHealth
from tests.fs.rules.ticks import Stepped


def test_a_namenode_in_safe_mode_serves_and_says_so() -> None:
    namenode = NameNode("nn", safe_timeout_s=10.0, repair_s=1.0)
    namenode.inode.insert((0, "f", 1, False, 1, 0.0))
    namenode.fchunk.insert((1, 0, 2, 5))
    for now in range(3):
        namenode.tick(now=float(now))
    health = namenode_health(namenode)
    assert (health.healthy, health.why[:9]) == (True, "safe mode")
    found = {one.name: one.samples[0][2] for one in namenode_metrics(namenode)}
    assert found["bloompy_fs_safe_mode"] == found["bloompy_fs_chunks_lost"] == found["bloompy_fs_chunks_short"] == 1
    for now in (12, 13):
        namenode.tick(now=float(now))
    assert namenode_health(namenode).why == ""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("members", "why"),
    [(("a:1", "b:1", "c:1"), "no leader: it has asked for votes"), ((), "it is not a member yet")],
)
def test_a_replica_that_no_majority_follows_is_not_well(members: tuple[str, ...], why: str) -> None:
    replica = ReplicatedNameNode("a:1", members=members)
    for now in range(10):
        replica.tick(now=float(now))
    health = ReplicaHealth(replica, trouble=lambda address: "")()
    assert not health.healthy
    assert health.why.startswith(why)


def test_a_datanode_is_well_while_a_namenode_answers() -> None:
    datanode = DataNode("dn", heartbeat_s=1.0)
    server = SimpleNamespace(program=datanode, refused_by=set())
    datanode.tick()
    assert not datanode_health(server).healthy
    for silent_s, healthy in ((0.0, True), (60.0, False)):
        datanode.member.upsert(("nn", "a registration", 1, time.time() - silent_s))
        datanode.tick()
        assert datanode_health(server).healthy is healthy


def test_a_disk_that_several_datanodes_share_counts_once() -> None:
    cluster = Stepped()
    for node, disk, free in (("d0", "shared", 70), ("d1", "shared", 60), ("d2", "own", 5), ("d3", "", 1), ("d4", "", 1)):
        cluster.beat(node, disk=disk, free=free, used=100 - free)
    cluster.settle()
    found = {one.name: one.samples[0][2] for one in namenode_metrics(cluster.namenode)}
    assert (found["bloompy_fs_free_bytes"], found["bloompy_fs_used_bytes"]) == (60 + 5 + 2, 40 + 95 + 198)
