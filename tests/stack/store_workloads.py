"""A test of the store under faults. As a script, this prints the digests of some runs."""

from __future__ import annotations

from bloompy.search.running import run_once
from bloompy.sim import EvaluatorPool, Faults, Simulation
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


def digests() -> list[str]:
    options = {"pool": EvaluatorPool()}
    outcomes = [run_once(writes_are_read_back, seed=seed, faults=Faults.mix(), options=options) for seed in range(4)]
    assert [outcome.error for outcome in outcomes] == [None] * 4
    return [outcome.sim.trace.digest for outcome in outcomes]


if __name__ == "__main__":
    print(*digests())
