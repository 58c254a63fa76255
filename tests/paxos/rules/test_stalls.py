"""A group keeps its leader while all members are slow, replaces one that alone is slow, and fails over quickly once the stalls are over."""

from __future__ import annotations

import logging
from contextlib import contextmanager

import pytest

from bloompy.program import machine_of
from bloompy.runtime.observing.lengthened_timeouts import SETTLED_S, LengthenedTimeouts
from bloompy.sim import Simulation
from bloompy_paxos import LocalCluster
from bloompy_paxos.common.timeouts_and_size_limits import RHYTHM

pytestmark = pytest.mark.slow

USUAL_FAILOVER_S = 2 * RHYTHM["election_s"] + 2 * RHYTHM["pulse_s"]
"""The longest timeout of a follower, and the pulses at which it and then its supporter notice the end."""


class Store:
    def __init__(self, sim, cluster, client):
        self.sim = sim
        self.client = client
        self.nodes = list(cluster.servers.values())
        client.put("first", 0)

    def leader(self):
        [leader] = [node for node in self.nodes if node.log.leading]
        return leader

    def followers(self):
        return [node for node in self.nodes if node is not self.leader()]

    def ballot(self):
        return max(node.log.promised[()].ballot[0] for node in self.nodes)

    def write_for(self, seconds):
        end = self.sim.now + seconds
        while self.sim.now < end:
            self.client.put("key", self.sim.now)
            self.sim.run(for_s=1)

    def failover_s(self):
        """Let the leader go silent, and return the time until another member leads."""
        followers = self.followers()
        began = self.sim.now
        self.leader().pause(1_000)
        self.sim.run_until(lambda: any(node.log.leading for node in followers), limit_s=200)
        return self.sim.now - began


@contextmanager
def store_of(seed):
    sim = Simulation(seed, trace=False, latency_s=0.0005)
    with LocalCluster(3, sim=sim, **RHYTHM) as cluster, cluster.client(timeout_s=120) as client:
        yield Store(sim, cluster, client)
        sim.calm()


SLOWDOWNS = {
    "short stalls": lambda node: node.starve(share=0.1, stall_s=1),
    "long stalls": lambda node: node.starve(share=0.1, stall_s=3),
    "slow fsyncs": lambda node: node.slow_disk(fsync_s=1),
}


@pytest.mark.parametrize("who", ["all", "followers"])
@pytest.mark.parametrize("slowdown", SLOWDOWNS)
@pytest.mark.campaign(size=1)
def test_a_slow_group_keeps_its_leader(slowdown, who, seeds):
    for seed in seeds:
        with store_of(seed) as store:
            for node in store.nodes if who == "all" else store.followers():
                SLOWDOWNS[slowdown](node)
            store.write_for(20)
            adapted = store.ballot()
            store.write_for(60)
            assert store.ballot() - adapted <= 1


@pytest.mark.parametrize("stall_s", [0.5, 2, 30])
@pytest.mark.campaign(size=4)
def test_a_stall_of_the_whole_machine_causes_no_election(stall_s, seeds):
    for seed in seeds:
        with store_of(seed) as store:
            store.sim.run(for_s=3 + store.sim.integer(0, 250) / 1_000)
            ballot = store.ballot()
            for node in store.nodes:
                node.pause(stall_s)
            store.sim.run(for_s=stall_s + 3)
            assert store.ballot() == ballot
            assert store.failover_s() <= USUAL_FAILOVER_S


def test_healthy_followers_replace_a_starved_leader():
    with store_of(0) as store:
        starved = store.leader()
        starved.starve(share=0.1, stall_s=3)
        store.sim.run_until(lambda: any(node.log.leading for node in store.nodes if node is not starved), limit_s=USUAL_FAILOVER_S)


@pytest.mark.parametrize("stall_s", [1, 3, 12])
def test_timeouts_are_reported_once_and_return_to_normal(stall_s, caplog):
    caplog.set_level(logging.INFO, "bloompy.node")
    with store_of(0) as store:
        timeouts = LengthenedTimeouts()
        timeouts.watch(machine_of(store.followers()[0].program))

        def watch_for(seconds):
            for _ in range(seconds):
                store.sim.run(for_s=1)
                timeouts.log_changes("member", store.sim.now)

        watch_for(5)
        assert timeouts.remark() == ""
        for node in store.nodes:
            node.starve(share=0.1, stall_s=stall_s, for_s=20 * stall_s)
        watch_for(20 * stall_s)
        assert max(timeouts.by_peer().values()) > 2 * stall_s
        watch_for(60)
        assert all(seconds <= 2 * RHYTHM["election_s"] for seconds in timeouts.by_peer().values())
        watch_for(10 + int(SETTLED_S))
        assert timeouts.by_peer() == {}
        assert [record.levelname for record in caplog.records if record.getMessage().startswith("member ")] == ["WARNING", "INFO"]
        assert store.failover_s() <= USUAL_FAILOVER_S
