"""A lock service: the unchanged `LeaseServer` as partitions of replicas, with the unchanged `LeaseHolder` as its client."""

from __future__ import annotations

import asyncio
import os
import signal
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from bloompy import Node
from bloompy.commands.route_query import route_query
from bloompy.commands.serving.local_group import LocalGroup
from bloompy.sim import Faults, Simulation
from bloompy.std import LeaseHolder, LeaseServer
from bloompy.testing.fault_search.campaign import campaign
from tests.campaigns.seeds import Seeds
from tests.groups.shared_classes import partitioned, replicated
from tests.pooled_simulations import simulation

pytestmark = pytest.mark.slow

Locks = partitioned(replicated(LeaseServer), by="request.resource")

RESOURCES = ("disk", "mail", "tape")
HOLDERS = ("a", "b")
TERM_S = 1.0
RATE_ERROR = 0.02
"""How much faster or slower than real time a holder's clock runs."""
OFFSET_S = 0.2
"""How far apart the clocks of the replicas are at most."""
FAULTS = Faults(
    drop=0.05, duplicate=0.1, delay=0.2, delay_s=(0.0, 0.3), partitions=2, partition_s=(0.5, 2.0), crashes=2, down_s=(0.0, 1.0),
    power_loss=0.5, pauses=1, pause_s=(0.1, 1.5), until_s=8.0,
)  # fmt: skip
"""The tests set the clocks themselves, because holders and replicas have different bounds."""


def tokens_of(sim: Simulation, resource: str) -> dict[str, int]:
    """Return the token of each node that holds a resource, by that node's own clock."""
    leases = {holder: sim[holder].held.get(resource) for holder in HOLDERS if sim[holder].up}
    return {holder: lease.token for holder, lease in leases.items() if lease and sim[holder].own_clock.now() < lease.until}


def one_holder_and_growing_tokens(sim: Simulation) -> None:
    """Holders take turns, and vanish without giving their leases back. Meanwhile the leaders crash."""
    locks = sim.add(Locks, "locks", term_s=TERM_S)
    for member in locks.members:
        member.skew(sim.choose([0.0, OFFSET_S]))
    for holder in HOLDERS:
        node = sim.add(LeaseHolder, holder, server="locks", renew_s=0.2, drift=RATE_ERROR + OFFSET_S / TERM_S)
        node.skew(sim.integer(-50, 50))
        node.drift(1 + sim.choose([-RATE_ERROR, RATE_ERROR]))
    latest = dict.fromkeys(RESOURCES, (0, ""))  # the token and the holder

    def tokens_grow() -> bool:
        for resource in RESOURCES:
            for holder, token in tokens_of(sim, resource).items():
                if (token, holder) != latest[resource] and token <= latest[resource][0]:
                    return False
                latest[resource] = token, holder
        return True

    sim.always(lambda: all(len(tokens_of(sim, resource)) <= 1 for resource in RESOURCES), "one holder")
    sim.always(tokens_grow, "tokens grow")
    for turn in range(6):
        for holder in HOLDERS:
            if sim[holder].up:
                sim[holder].want.insert(*RESOURCES)
        sim.run(for_s=0.5)
        holder = sim[HOLDERS[turn % 2]]
        if holder.up and sim.chance(0.5):
            holder.release.insert(*RESOURCES)
        else:
            sim.partition(holder.address)
        for member in sim.choose(locks.partitions).members:
            if member.leads:
                member.crash(down_s=0.5)
        sim.run(for_s=1.2)
        sim.heal()

    sim.calm()
    sim.run(for_s=2)
    before = dict(latest)
    sim["a"].crash()
    sim["b"].release.insert(*RESOURCES)
    sim.run(for_s=2 * TERM_S)
    sim["b"].want.insert(*RESOURCES)
    sim.run_until(lambda: all(latest[resource][0] > before[resource][0] for resource in RESOURCES), limit_s=10)
    assert all(len(partition.lease) for partition in locks.partitions)


@pytest.mark.campaign(size=3)
def test_one_holder_and_growing_tokens(seeds: Seeds) -> None:
    result = campaign(one_holder_and_growing_tokens, runs=seeds.size, first_seed=seeds.first, faults=FAULTS)
    if result.failure or seeds.are_fixed:  # With other seeds, only luck decides whether a fault happens.
        result.check(every_kind=False)


# --- the clock of a new leader


def hand_over(ahead_s: float, drift: float) -> tuple[float, float]:
    """Cut off the holder of a lease of 10 s, and crash the leader. The clocks of the other replicas are `ahead_s` ahead of the leader's.

    Return for how many seconds the first holder keeps the lease, and after how many the second one gets it.
    """
    sim = simulation(trace=False)
    locks = sim.add(replicated(LeaseServer), "locks", term_s=10.0)
    leader = locks.leader
    for member in locks.members:
        if member is not leader:
            member.skew(ahead_s)
    for holder in HOLDERS:
        sim.add(LeaseHolder, holder, server="locks", renew_s=0.25, drift=drift)
    start = sim.now
    sim["a"].want.insert("disk")
    sim.run_until(lambda: tokens_of(sim, "disk") == {"a": 1})
    sim.partition("a")
    leader.crash()
    sim["b"].want.insert("disk")
    sim.run_until(lambda: tokens_of(sim, "disk").get("b") == 2)
    return sim["a"].held.get("disk").until - start, sim.now - start


@pytest.mark.parametrize(
    ("ahead_s", "drift", "has_two_holders"),
    [(0.0, 0.01, False), (2.0, 0.01, True), (2.0, 0.01 + 2.0 / 10.0, False), (-2.0, 0.01, False)],
)
def test_a_new_leader_whose_clock_is_ahead_ends_leases_early(ahead_s: float, drift: float, has_two_holders: bool) -> None:
    """A margin in `drift` covers that. A clock that is behind only makes the lease longer. The token grows in each case."""
    kept_s, passed_s = hand_over(ahead_s, drift)
    assert passed_s == pytest.approx(10.0 - ahead_s, abs=0.5)
    assert (passed_s < kept_s) == has_two_holders


# --- real processes


def until(condition: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + 120
    while not (result := condition()):
        assert time.monotonic() < deadline, "it did not happen in time"
        time.sleep(0.02)
    return result


def leaders_of(address: str) -> set[str]:
    async def ask() -> set[str]:
        async with route_query(address, None) as query:
            routes = await query.routes(address.replace("/", ",").split(","), 5.0)
        return {member for member, route in routes.items() if route.leader == member}

    return asyncio.run(ask())


def test_leases_survive_kill_9_of_all_leaders(tmp_path: Path) -> None:
    """The term is longer than the test. So only a release can move a lease."""
    source = tmp_path / "locks.py"
    source.write_text(
        "from bloompy.stages import partitioned\nfrom bloompy.std import LeaseServer\nfrom bloompy_paxos import replicated\n"
        'Locks = partitioned(replicated(LeaseServer), by="request.resource")\n'
    )
    with LocalGroup(f"{source}:Locks", tmp_path / "locks", options=["--set=term_s=3600"]) as service:
        address = service.group.address
        a, b = (LeaseHolder(server=address, renew_s=0.1) for _ in HOLDERS)
        with Node(a, "127.0.0.1:0", store=tmp_path / "a.db"), Node(b, "127.0.0.1:0", store=tmp_path / "b.db"):
            a.want.insert(*RESOURCES)
            until(lambda: len(a.held) == len(RESOURCES))
            tokens = {lease.resource: lease.token for lease in a.held}
            leaders = until(lambda: len(current := leaders_of(address)) == 2 and current)
            for leader in leaders:
                os.kill(service.servers[leader].process.pid, signal.SIGKILL)
                service.servers[leader].process.wait()
            b.want.insert(*RESOURCES, "free")
            # Only a new leader can answer a request that was sent after the kill.
            killed_at = time.time()
            until(lambda: all(lease.until > killed_at + a.safe_s(3600) for lease in a.held) and b.held)
            assert {lease.resource: lease.token for lease in a.held} == tokens
            assert [lease.resource for lease in b.held] == ["free"]
            a.release.insert(*RESOURCES)
            until(lambda: len(b.held) == len(RESOURCES) + 1)
            assert all(b.held.get(resource).token > tokens[resource] for resource in RESOURCES)
            assert not a.held
