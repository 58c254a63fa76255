"""Whatever people and faults do to a file system of any shape, all at once: what is answered is right, and nothing is lost."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest

from bloompy.sim import Faults, Simulation
from bloompy.testing.histories import Recorder
from bloompy_fs.rules import pieces
from tests.campaigns.seeds import Seeds
from tests.fs.rules import actors
from tests.fs.rules.searching import check_under_faults
from tests.fs.rules.simulated_cluster import World

CLIENTS = frozenset({"s", "c1", "a1", "x", "y", "w0", "w1", "r", "o", "m"})
FAULTY_S = 5.0
FAULTS = Faults.mix(
    drop=0.05, duplicate=0.05, crashes=4, power_loss=0.5, partitions=2, pauses=2, pause_s=(0.1, 1.0), spare=CLIENTS, until_s=FAULTY_S
)


def cast(world: World) -> list[Any]:
    """Who is there in this run: some work on names, some write to one file, some operate, and leaders fall."""
    sim, several = world.sim, world.shape[1] > 1
    work = [actors.names(world, "/1"), actors.damage(world)]
    if sim.chance(0.5):
        history = actors.History()
        other = actors.HadoopWriter if world.shape[0] == 1 else actors.Writer
        work += [actors.Writer(world, "w0", history).work(), other(world, "w1", history).work(), actors.reader(world, history)]
    else:
        recorder = Recorder(lambda: sim.now)
        work += [actors.rival(world, name, recorder) for name in ("x", "y")]
        world.at_the_end.append(partial(actors.as_one, recorder))
    work += [actors.operator(world)] if sim.chance(0.5) else [actors.fill(world)]
    work += [actors.topple(world)] if several else []
    work += [actors.replace(world)] if world.may_change and sim.chance(0.5) else []
    return work


def all_at_once(partitions: int, members: int, sim: Simulation) -> None:
    """One run."""
    world = World(sim, partitions, members)
    world.done(world.client("s").ask("create", actors.PATH, 2))
    tasks = [sim.spawn(one) for one in cast(world)]
    sim.run(until=max(sim.now, FAULTY_S))  # faults may have delayed the first request
    sim.must(lambda: all(task.done() for task in tasks), within_s=120)
    for task in tasks:
        task.result()
    if world.left:
        sim.must(world.free_to_go, within_s=60)
        world.throw_away()
    sim.must(world.is_in_order, within_s=60)
    assert all(check() for check in world.at_the_end)


@pytest.fixture(autouse=True)
def bit_by_bit(monkeypatch: pytest.MonkeyPatch) -> None:
    """What was removed goes in many pieces."""
    monkeypatch.setattr(pieces, "PIECE", 2)


SHAPES = [(1, 1), (2, 1), (3, 1), (1, 3), (2, 3)]
"""Partitions, and replicas of each."""


@pytest.mark.slow
@pytest.mark.bloompy(faults=FAULTS, trace=False, allow="unknown nodes")  # a run has only some of the clients
@pytest.mark.parametrize(
    ("partitions", "members", "sim"),
    [
        (1, 1, {"seed": 4}),
        pytest.param(2, 1, {"seed": 3}, marks=pytest.mark.slow),
        pytest.param(1, 3, {"seed": 5}, marks=pytest.mark.slow),
    ],
    indirect=["sim"],
)
def test_all_at_once(partitions: int, members: int, sim: Simulation) -> None:
    """Together these runs have every actor."""
    all_at_once(partitions, members, sim)


@pytest.mark.slow
@pytest.mark.campaign(size=1)
@pytest.mark.parametrize(("partitions", "members"), SHAPES)
def test_all_at_once_under_random_faults(partitions: int, members: int, seeds: Seeds) -> None:
    # Only some shapes have the client that replaces a member.
    check_under_faults(partial(all_at_once, partitions, members), FAULTS, seeds, allow="unknown nodes")
