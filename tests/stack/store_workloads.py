"""A test of the store under faults."""

from __future__ import annotations

from bloompy.sim import Simulation
from bloompy_paxos import LocalCluster


def writes_are_read_back(sim: Simulation) -> None:
    with LocalCluster(3, sim=sim) as cluster, cluster.client() as store:
        for number in range(4):
            store.put(f"key{number}", number)
        leader = cluster.leader()
        cluster.kill(leader)
        store.put("key4", 4)
        cluster.start(leader)
        assert dict(store.items()) == {f"key{number}": number for number in range(5)}
