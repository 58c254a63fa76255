"""The key-value store behaves the same on real servers and in a simulation."""

from __future__ import annotations

import asyncio

import pytest

from bloompy import rule
from bloompy.errors import NodeStopped
from bloompy_paxos import AsyncClient, Client, ExtensibleStore, LocalCluster
from bloompy_paxos.common.program_checks import WrongProgram
from bloompy_paxos.errors import NoAnswer, WrongSecret

pytestmark = pytest.mark.slow


class Copying(ExtensibleStore):
    def fits(self, kind, command):
        return (kind, command) == ("write", ("copy",)) or super().fits(kind, command)

    @rule
    def copy_x_to_y(self):
        self.to_put <= (("y", self.stored["x"].value) for c in self.command if c.command == ("copy",))


def test_values_survive_a_failover_and_a_new_member(maybe_sim):
    with LocalCluster(3, sim=maybe_sim) as cluster, cluster.client() as store:
        store.put("x", 1)
        leader = cluster.leader()
        cluster.kill(leader)
        store.put("y", 2)
        cluster.start(leader)
        cluster.add()
        cluster.remove(leader)
        assert dict(store.items()) == {"x": 1, "y": 2}


def test_a_restart_brings_a_class_that_the_store_then_needs(maybe_sim):
    with LocalCluster(2, sim=maybe_sim) as cluster, cluster.client() as store:
        store.put("x", 1)
        for address in cluster.addresses:
            cluster.stop(address)
            cluster.start(address, Copying)
        store.command(("copy",))
        assert store.get("y") == 1
        leader = cluster.leader()
        cluster.stop(leader)
        with pytest.raises(WrongProgram, match="Copying"):
            cluster.start(leader, ExtensibleStore)
        cluster.start(leader)
        assert store.get("y") == 1


def test_a_cluster_and_its_clients_need_no_with(maybe_sim):
    cluster = LocalCluster(1, sim=maybe_sim).start()
    store = Client(cluster.addresses, cluster.secret)
    store.put("x", 1)
    assert cluster.start() is cluster
    assert store.get("x") == 1
    store.close()
    cluster.stop()
    cluster.stop()
    assert not cluster.directory.exists()
    for call in (cluster.client, lambda: cluster.start(cluster.addresses[0]), lambda: cluster.stop(cluster.addresses[0])):
        with pytest.raises(NodeStopped, match="it was stopped"):
            call()


def test_an_async_client_writes_many_keys_at_once(maybe_sim):
    async def write():
        async with AsyncClient(cluster.addresses, cluster.secret) as store:
            await asyncio.gather(*(store.put(number, number) for number in range(20)))
            return [value async for _, value in store.items()]

    with LocalCluster(1, sim=maybe_sim) as cluster, cluster.machine.runner() as runner:
        assert runner.run(write()) == list(range(20))


def test_clients_learn_why_they_get_no_answer(maybe_sim):
    with LocalCluster(2, sim=maybe_sim) as cluster:
        with pytest.raises(WrongSecret), Client(cluster.addresses, "another secret, which is long enough") as stranger:
            stranger.get("x")
        cluster.kill(cluster.addresses[0])
        with pytest.raises(NoAnswer), cluster.client(timeout_s=0.2) as store:
            store.put("x", 1)
