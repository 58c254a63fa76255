"""Quorums below and above a majority, under lost messages, partitions, pauses, crashes and power losses.

The logs are so short that replicas truncate them and need snapshots. `scenarios.Observer` lists what must hold during a run.
Afterwards, all requests must get answers, and the clients' history must be linearizable.
"""

from __future__ import annotations

import re
from functools import cache
from types import SimpleNamespace
from typing import Any

import pytest

from bloompy import module, param
from bloompy.errors import InvariantViolation
from bloompy.sim import Faults, Simulation
from bloompy.testing.fault_search.campaign import campaign
from tests.campaigns.seeds import Seeds
from tests.misleading import misleading_rules_accepted
from tests.paxos.quorums.planted_mistakes import programs_with
from tests.paxos.rules import scenarios

pytestmark = pytest.mark.slow

QUORUMS = [("abc", 1), ("abcd", 2), ("abcde", 2), ("abc", 3), ("abcde", 4)]
SPLITS = 2
FAULTS = Faults(
    drop=0.05, duplicate=0.1, delay=0.2, delay_s=(0.0, 0.1), crashes=3, down_s=(0.0, 0.5), power_loss=0.5, pauses=1, pause_s=(0.05, 0.8),
    drift=0.01, until_s=2.0 * SPLITS, spare={"client"},
)  # fmt: skip


@cache
@misleading_rules_accepted()  # A mutant's copy of our rules counts as a user's class, which may not lead requests into the state.
def flexible_programs(mistake: str) -> SimpleNamespace:
    programs = programs_with(mistake)

    class Flexible(programs.MultiPaxos):
        write_size = param(1)

        def write_quorum(self, members):
            return self.write_size

    class FlexibleState(programs.ReplicatedState):
        write_size = param(1)
        log = module(Flexible, write_size=write_size)

    return SimpleNamespace(ReplicatedState=FlexibleState)


def split_again_and_again(sim: Simulation, members: str, write_size: int, mistake: str) -> None:
    """Cut the leader and a few followers off from the others, and send requests to both sides. Scattered faults rarely do that."""
    lease_s = sim.choose((0.0, 0.2))
    scenarios.cluster(flexible_programs(mistake), sim, members, write_size=write_size, lease_s=lease_s, keep=1, pulse_s=0.1, election_s=0.3)
    session = scenarios.Session(sim, "client", members)
    tasks: list[Any] = []

    def ask(kind: str, side: list[str]) -> None:
        number = len(tasks)
        replicas = scenarios.leading(sim, side) or side
        tasks.append(sim.spawn(session.do, f"request {number}", kind, number if kind == "write" else None, replicas))
        sim.run(for_s=0.1)

    for _ in range(SPLITS):
        sim.run(for_s=0.8)
        leader = sim.choose(scenarios.leading(sim, members) or members)
        near = [name for name in members if name == leader or sim.chance(0.2)]
        far = [name for name in members if name not in near]
        if far:
            sim.partition(set(near), set(far))
        for _ in range(3):
            ask("write", near)
        sim.run(for_s=0.7)
        ask("write", far or near)
        ask("read", near)
        sim.heal()
    scenarios.finish(sim, [session], members, tasks)


def search(quorums: list[tuple[str, int]], mistake: str = "", **options: Any) -> Any:
    """Run a campaign in which each run has one of these pairs of members and size."""
    flexible_programs(mistake)  # The runs must not change the cache.
    return campaign(lambda sim: split_again_and_again(sim, *sim.choose(quorums), mistake), faults=FAULTS, **options)


@pytest.mark.campaign(size=10)
def test_nothing_acknowledged_is_lost_or_read_too_old(seeds: Seeds) -> None:
    result = search(QUORUMS, runs=seeds.size, first_seed=seeds.first)
    if result.failure or seeds.are_fixed:  # With other seeds, only luck decides whether every kind of fault happens.
        result.check()


MISTAKES = [
    ("abc", 1, "a majority elects", "agreement|state identity"),
    ("abcde", 4, "a majority decides", "backed by a majority"),
    ("abcde", 2, "a majority elects", "agreement|state identity"),
    ("abcd", 2, "one member too few confirms a read", "linearizable"),
]
"""The members, the size, a mistake, and the property that it breaks."""


@pytest.mark.campaign(size=2)
def test_the_search_finds_a_planted_mistake(seeds: Seeds) -> None:
    for members, write_size, mistake, broken in seeds.cases(MISTAKES):
        with pytest.raises((AssertionError, InvariantViolation)) as failure:
            search([(members, write_size)], mistake, runs=50, shrink_runs=0).check()
        assert re.search(broken, str(failure.value)), mistake
