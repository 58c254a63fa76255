"""Replicas stay equal while they change their class, and no answer ever changes. The simulation compares their states."""

from random import Random

import pytest

from bloompy.sim import Faults, Simulation
from tests.paxos.verdicts.shares import ERROR, Group, Mended, Shares, StillWrong

pytestmark = pytest.mark.slow


def mixed_group(program=Shares, keep=1_000, **options):
    """Return a group whose replicas may have different classes. Cluster invariants don't compare those, but the simulation does."""
    return Group(program, sim=Simulation(dead_letters="allow", allow="separate classes", **options), keep=keep)


@pytest.mark.parametrize("keep", [1_000, 1], ids=["entries", "snapshot"])
@pytest.mark.parametrize("has_voted", [False, True])
def test_a_mended_replica_that_lagged_fails_the_command_too(has_voted, keep):
    group = mixed_group(keep=keep)
    late = group.followers()[0]
    group.send(0)
    if has_voted:
        group.sim.run_until(lambda: len(late.log.vote))
        group.sim.run(for_s=0.0005)
    late.crash()
    for _ in range(4):
        group.sim.run(for_s=0.05)
        group.send(1)
    group.sim.run(for_s=0.1)
    late.restart(Mended)
    assert group.outcomes() == [ERROR, 100, 100, 100, 100]


@pytest.mark.parametrize("after_ms", [2, 4, 6])
def test_all_restart_with_the_mended_class(after_ms):
    group = mixed_group()
    group.send(0)
    group.sim.run(for_s=after_ms / 1000)
    for node in group.replicas:
        node.power_loss()
        node.restart(Mended)
    assert group.outcomes() in ([ERROR], [-1])


@pytest.mark.parametrize("after_ms", [2, 3, 4, 5])
def test_the_leader_dies_between_entry_and_verdict(after_ms):
    group = mixed_group()
    leader = group.elect()
    group.send(0)
    group.sim.run(for_s=after_ms / 1000)
    leader.crash()
    assert group.outcomes() == [ERROR]
    leader.restart(Mended)
    assert group.outcomes() == [ERROR]


def test_nobody_fails_what_a_mended_leader_has_acknowledged():
    group = mixed_group(Mended)
    leader = group.elect()
    for node in group.followers():
        node.restart(Shares)
    group.sim.run(for_s=0.1)
    name = group.send(0)
    group.sim.run_until(lambda: group.outcome(name))
    leader.power_loss()
    group.sim.run(for_s=1.5)
    leader.restart()
    assert group.outcomes() == [-1]


@pytest.mark.parametrize("edition", [Mended, StillWrong])
@pytest.mark.parametrize("is_leader_first", [True, False])
def test_a_rolling_restart_while_bad_requests_arrive(is_leader_first, edition):
    group = mixed_group()
    group.send(0)
    group.outcomes()
    order = [group.elect(), *group.followers()]
    for node in order if is_leader_first else reversed(order):
        group.send(0)
        group.send(1)
        group.sim.run(for_s=0.0025)
        node.restart(edition)
        group.outcomes()
    group.send(0)
    assert group.outcomes()[-1] == (-1 if edition is Mended else ERROR)


@pytest.mark.campaign(size=1)
def test_random_faults_and_classes(seeds):
    for seed in seeds:
        run_with_faults(seed)


def run_with_faults(seed):
    random = Random(seed)
    faults = Faults(drop=0.1, duplicate=0.1, delay=0.2, delay_s=(0.0, 0.05))
    group = mixed_group(seed=seed, faults=faults, keep=random.choice([2, 1_000]))
    editions = random.choice([[Shares], [Shares, Mended]])
    for _ in range(25):
        leader = group.elect()
        for _ in range(random.choice([1, 1, 3])):
            group.send(random.choice([0, 1]), to=leader)
        group.sim.run(for_s=random.uniform(0, random.choice([0.008, 0.1])))
        victim = random.choice([leader, *group.replicas])
        if random.random() < 0.25:
            victim.power_loss()
            group.sim.run(for_s=random.choice([0.001, 0.4]))
            victim.restart(random.choice(editions))
        elif random.random() < 0.15:
            group.sim.partition([victim], for_s=0.4)
    for node in group.replicas:
        node.restart(editions[-1])
    for request, outcome in zip(group.requests.values(), group.outcomes(), strict=True):
        assert outcome in ((100,) if request[-1][2] else (ERROR, -1))
