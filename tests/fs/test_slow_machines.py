"""Stalls cause no repairs and end no leases, whether the NameNode is single, replicated or partitioned."""

from __future__ import annotations

import errno

import pytest

from bloompy.sim import Simulation
from bloompy_fs import FsError, LocalCluster
from tests.fs.rules.story_runner import ToldReplica

pytestmark = pytest.mark.slow

KINDS = {"single": {}, "replicated": {"namenodes": 3}, "partitioned": {"partitions": 2}}
TIMES = {"heartbeat_s": 0.5, "retention_s": 3.0, "sweep_s": 0.25, "repair_s": 0.5}


def stall_like_processes(sim: Simulation, cluster: LocalCluster, seconds: float) -> None:
    """Stall all NameNodes. They then fire their overdue timers before they get the messages that have waited."""
    holds = [sim.hold(None, node.name) for node in cluster.namenodes.values()]
    for node in cluster.namenodes.values():
        node.pause(seconds)
    sim.run(for_s=seconds + 0.005)
    for hold in holds:
        hold.release()


@pytest.mark.parametrize("kind", KINDS)
def test_stalled_namenodes_lose_no_datanode_and_no_writer(kind: str) -> None:
    sim = Simulation(0, trace=False)
    with LocalCluster(2, sim=sim, tend_s=5.0, soft_limit_s=25.0, **TIMES, **KINDS[kind]) as cluster, cluster.client() as fs:
        deaths: list[object] = []
        for node in cluster.namenodes.values():
            node.program.silent.on_insert(deaths.append)
        fs.create("/log", replication=2)
        with fs.open("/log", "ab") as log:
            stall_like_processes(sim, cluster, 40.0)
            with cluster.client() as rival, pytest.raises(FsError) as refusal:
                rival.open("/log", "ab")
            log.write(b"still mine")
        assert refusal.value.errno == errno.ETXTBSY
        assert fs.read("/log") == b"still mine"
        assert deaths == []
        assert not any(node.program._lengthened_timeout for node in cluster.namenodes.values())


@pytest.mark.parametrize("kind", KINDS)
def test_a_datanode_that_keeps_stalling_is_declared_dead_only_once(kind: str) -> None:
    sim = Simulation(0, trace=False)
    with LocalCluster(2, sim=sim, **TIMES, **KINDS[kind]) as cluster:
        namenodes = [node.program for node in cluster.namenodes.values()]
        deaths: list[object] = []
        for namenode in namenodes:
            namenode.silent.on_insert(deaths.append)
        for seconds in (4.0, 6.0, 5.0):
            sim["datanode0"].pause(seconds)
            sim.run(for_s=seconds + 0.5)
        assert len(deaths) == len(namenodes)
        assert [len(namenode._lengthened_timeout) for namenode in namenodes] == [1] * len(namenodes)


@pytest.mark.parametrize(("op", "path"), [("tend", "/f"), ("renew", "/")])
def test_a_renewal_counts_even_if_the_leader_cannot_answer_it_yet(op: str, path: str) -> None:
    """A leader answers a read only after its followers have confirmed it, and they may be stalled."""
    told = ToldReplica(tend_s=0.03)
    (lease,) = told.ask("create", "/f", 1, -1, 0, True)
    assert told.namenode.quiet
    told.responses.clear()
    told.send("s", op, path, lease)
    assert len(told.tick().inserted["tended"]) == 1
    assert told.responses == []
