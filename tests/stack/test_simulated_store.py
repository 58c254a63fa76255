"""The tools of the simulator work on a `LocalCluster` of the store, and misuse gets clear errors."""

from __future__ import annotations

import asyncio
import sys

import pytest

from bloompy.errors import UsageError
from bloompy.sim import Faults, Simulation
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.running import replay, run_once
from bloompy.testing.fault_search.shrinking import shrink
from bloompy_paxos import AsyncClient, LocalCluster
from bloompy_paxos.errors import RequestRefused
from bloompy_paxos.server import LostStore
from tests.pooled_simulations import POOL, pooled_sim_fixture, simulation
from tests.stack.repetition import assert_traces_repeat
from tests.stack.store_workloads import writes_are_read_back

pytestmark = pooled_sim_fixture


@pytest.mark.slow
def test_acknowledged_writes_survive_a_search():
    result = campaign(writes_are_read_back, runs=8, faults=Faults.mix(), processes=1, options={"pool": POOL})
    assert result.failure is None
    assert result.counts["crash"]


@pytest.mark.slow
def test_another_process_with_another_hash_seed_has_the_same_traces():
    assert_traces_repeat(writes_are_read_back, Faults.mix(), range(4))


def no_replica_restarts(sim):
    with LocalCluster(1, sim=sim) as cluster, cluster.client() as store:
        for number in sim.operations(5, int):
            store.put("x", number)
        assert sim["replica1"].incarnation == 1


@pytest.mark.slow
def test_a_failure_shrinks_and_its_token_repeats_it():
    outcomes = (run_once(no_replica_restarts, seed=seed, faults=Faults.mix(crashes=3), options={"pool": POOL}) for seed in range(20))
    failure = next(outcome for outcome in outcomes if outcome.failed and len(outcome.schedule) > 1)
    assert replay(no_replica_restarts, failure.word).sim.trace.digest == failure.sim.trace.digest
    smallest = shrink(no_replica_restarts, failure, runs=25).outcome
    assert [decision.kind for decision in smallest.schedule.decisions if decision.kind != "skip"] == ["crash"]
    assert "replica1 crashes" in smallest._repr_html_()


@pytest.mark.slow
def test_why_follows_a_row_through_a_restart(sim):
    with LocalCluster(1, sim=sim) as cluster, cluster.client() as store:
        store.put("x", 1)
        sim["replica1"].restart()
        assert store.get("x") == 1
        decided = next(row for row in sim["replica1"].log.decided if "put" in str(row))
        assert "request(" in str(sim.why("replica1", "log.decided", decided))


@pytest.mark.slow
def test_a_server_that_the_cluster_has_killed_stays_down(sim):
    with LocalCluster(1, sim=sim) as cluster:
        address = cluster.leader()
        sim["replica1"].crash(down_s=1)
        cluster.kill(address)
        sim.run(for_s=2)
        sim.calm()
        assert not sim["replica1"].up
        cluster.start(address)
        assert cluster.servers[cluster.leader()] is sim["replica1"]


def test_a_wiped_replica_restarts_with_its_usual_arguments(sim):
    with LocalCluster(3, sim=sim) as cluster:
        for replica in cluster.servers.values():
            replica.crash()
        replica.wipe()
        replica.restart()
        assert replica.up
        assert replica.served.program.members == tuple(cluster.addresses)


@pytest.mark.slow
def test_a_replica_that_stops_for_its_lost_store_is_just_down(sim):
    with LocalCluster(3, sim=sim) as cluster, cluster.client() as store:
        replica = sim[cluster.leader()]
        replica.served.abort(LostStore("it is empty"))
        store.put("x", 1)
        sim.calm()
        assert not replica.up
        assert isinstance(replica.ended_by, LostStore)
        sim.run(for_s=1)
        assert all(other.served.about.health().healthy for other in cluster.servers.values() if other is not replica)


@pytest.mark.slow
def test_the_cluster_itself_starts_no_replica_in_an_empty_directory(sim):
    with LocalCluster(1, sim=sim) as cluster:
        address = cluster.leader()
        cluster.kill(address)
        sim[address].wipe()
        with pytest.raises(LostStore):
            cluster.start(address)


@pytest.mark.slow
def test_a_server_sees_that_its_disk_is_nearly_full(sim):
    with LocalCluster(1, sim=sim) as cluster, cluster.client() as store:
        replica = sim["replica1"]
        replica.disk.free_bytes = 1_000
        assert replica._host.server_machine.files.space(cluster.directory).free == 1_000
        replica.disk.free_bytes = 0
        with pytest.raises(RequestRefused, match="the disk of the leader is full"):
            store.put("x", 1)
        replica.disk.free_bytes = None
        sim.run(for_s=1)
        store.put("x", 1)
        with pytest.raises(UsageError, match="free_bytes"):
            replica.disk.free_bytes = -1


@pytest.mark.slow
def test_a_server_that_dies_of_an_error_fails_the_run():
    with pytest.raises(ZeroDivisionError), LocalCluster(1, sim=simulation()) as cluster:
        cluster.servers[cluster.leader()].served.abort(ZeroDivisionError())
        cluster.leader()


def test_a_coroutine_can_use_the_async_client_but_not_the_blocking_one(sim):
    async def work():
        with pytest.raises(UsageError, match="makes a blocking call"):
            blocking.put("x", 2)
        async with AsyncClient(cluster.addresses, cluster.secret) as store:
            return await store.get("x")

    with LocalCluster(1, sim=sim) as cluster, cluster.client() as blocking:
        blocking.put("x", 1)
        task = sim.spawn(work)
        sim.run_until(task.done)
        assert task.result() == 1


def test_under_the_loop_of_a_notebook_blocking_calls_work(sim):
    async def cell():
        with LocalCluster(1, sim=sim) as cluster, cluster.client() as store:
            store.put("x", 1)
            assert store.get("x") == 1
            with pytest.raises(UsageError, match="sim.spawn"):
                await AsyncClient(cluster.addresses, cluster.secret).__aenter__()

    asyncio.run(cell())


@pytest.mark.parametrize("option", [{"processes": True}, {"directory": "data"}, {"tls": "certificates"}])
def test_what_cannot_be_simulated_is_refused(option):
    with pytest.raises(UsageError, match="cannot be simulated"):
        LocalCluster(sim=Simulation(), **option)


def test_sim_needs_a_simulation_and_greenlet(monkeypatch):
    with pytest.raises(UsageError, match="sim=True is not a simulation"):
        LocalCluster(sim=True)
    monkeypatch.setitem(sys.modules, "greenlet", None)
    with pytest.raises(UsageError, match="needs the package greenlet"):
        LocalCluster(sim=Simulation())
