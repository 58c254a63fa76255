"""After the leader's death, the next commit takes a fixed number of message delays, and no replica waits or compiles meanwhile."""

from __future__ import annotations

from functools import partial

import pytest

from bloompy.base.limits import Limits
from bloompy.engine.rule_codegen.disk_cache import DiskCacheEntry
from bloompy.program import machine_of
from bloompy.sim.node import SimNode
from bloompy_paxos import ReplicatedKeyValueStore, SimulatedGroup
from bloompy_paxos.common.timeouts_and_size_limits import IDLE_LINGER_S, LINGER_S, RHYTHM
from bloompy_paxos.node import replica_node
from tests.campaigns.seeds import Seeds
from tests.pooled_simulations import close_simulations, simulation

pytestmark = pytest.mark.slow

ROUND_S = 0.001
"""Every message takes this long."""
ELECTION_ROUNDS = 4
"""A pre-vote and phase 1 take two message delays each."""
COMMIT_ROUNDS = 4
"""The request, phase 2 and the reply."""
WAITING_ROUNDS = LINGER_S / ROUND_S
"""A replica applies one slot a tick. So a write that is decided together with a slot of the old leader may wait this long."""


def group_of_servers(seed: int, members: str = "abc", store: type[ReplicatedKeyValueStore] = ReplicatedKeyValueStore) -> SimulatedGroup:
    """Return replicas that have the timeouts of real servers, and postpone ticks as those do. They have committed some writes."""
    sim = simulation(seed, trace=False, latency_s=ROUND_S, limits=Limits(linger_s=LINGER_S, idle_linger_s=IDLE_LINGER_S))
    group = SimulatedGroup(store, members=members, sim=sim, **RHYTHM)
    for number in range(10):
        group.put("ann", "key", number)
    return group


def hang_up(node: SimNode, peer: str) -> None:
    """Do what a real node does when the connection of a peer closes."""
    node.driver.hung_up(peer)
    node.program.log.hung_up.insert((peer,))


def rounds_of_failover(group: SimulatedGroup) -> tuple[float, float]:
    """Kill the leader. Return how many message delays the election takes after the last follower has noticed, and how many a write takes."""
    sim = group.sim
    old_leader = group.elect()
    old_leader.crash()
    noticed = {node: sim.now + ROUND_S * (1 + sim.integer(0, 30) / 10) for node in group.replicas if node.up}
    for node, time in noticed.items():
        sim.at(time, partial(hang_up, node, old_leader.address))

    def has_undisputed_leader() -> bool:
        highest = max(node.log.promised[()].ballot for node in noticed)
        return any(node.log.leads[()].ballot == highest for node in group.leaders())

    sim.run_until(has_undisputed_leader)
    elected = sim.now
    group.put("bob", "key", "new")
    return round((elected - max(noticed.values())) / ROUND_S, 3), round((sim.now - elected) / ROUND_S, 3)


@pytest.mark.campaign(size=6)
@pytest.mark.parametrize("members", ["abc", "abcde"])
def test_an_election_and_a_commit_take_four_rounds_each(members: str, seeds: Seeds) -> None:
    for seed in seeds:
        group = group_of_servers(seed, members)
        group.sim.run(for_s=group.sim.integer(0, 400) * ROUND_S)
        election, commit = rounds_of_failover(group)
        assert election <= ELECTION_ROUNDS
        assert commit <= COMMIT_ROUNDS + WAITING_ROUNDS
        close_simulations()


@pytest.mark.campaign(size=2)
def test_pre_votes_that_failed_earlier_do_not_delay_an_election(seeds: Seeds) -> None:
    """A driver that has seen many votes without effect predicts that the next has none either, and would let it wait."""
    for seed in seeds:
        group = group_of_servers(seed)
        leader = group.elect()
        for follower in group.replicas:
            for _ in range(0 if follower is leader else 12):
                hang_up(follower, leader.address)  # Only this connection has broken, so the others do not agree.
                group.sim.run(for_s=0.3)
        assert group.leaders() == [leader]
        election, _ = rounds_of_failover(group)
        assert election <= ELECTION_ROUNDS
        close_simulations()


def test_a_server_has_compiled_what_a_failover_needs(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only a plan that depends on the sizes of tables can be new. Without compiling ahead, there are more than a hundred functions."""
    monkeypatch.setattr(DiskCacheEntry, "load", lambda entry: None)
    monkeypatch.setattr(DiskCacheEntry, "save", lambda entry, value: None)

    class Store(ReplicatedKeyValueStore):
        """A program that no other test has compiled."""

    server = replica_node(Store("a", members=("a", "b", "c"), **RHYTHM))
    prepared = machine_of(server.program).evaluator._state.graph.prepared
    assert prepared.functions.tick_codes

    group = group_of_servers(0, store=Store)
    assert all(machine_of(node.program).evaluator._state.graph.prepared is prepared for node in group.replicas)
    compiled = []
    monkeypatch.setattr(prepared.functions, "_in_other_files", lambda *function: compiled.append(function) or ())
    rounds_of_failover(group)
    assert len(compiled) <= 3, compiled
