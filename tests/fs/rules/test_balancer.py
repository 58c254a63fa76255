"""Disks that are equally full: chunks move to emptier ones."""

from __future__ import annotations

import pytest

from bloompy.sim import Simulation
from bloompy_fs.namenode import NameNode
from bloompy_fs.rules.wings.balancer import FEW
from tests.fs.rules.simulated_cluster import User
from tests.fs.rules.ticks import Stepped
from tests.fs.rules.world import World

pytestmark = pytest.mark.slow


def test_a_new_disk_is_filled_until_all_are_within_the_threshold(plain_sim: Simulation) -> None:
    world = World(plain_sim)
    world.furnish({f"/f{i}": (1, 10) for i in range(8)})
    world.start_datanode("d4", rack="/a")
    world.sim.run(for_s=3)
    assert not world.chunks_on("d4")
    client = User(world)
    assert world.done(client.ask("balance", "/", 0.1)) == ("", ())
    told = [(0.0, 1.0, 0)]
    while told[-1][0] >= 0:
        world.sim.run(for_s=0.1)
        told.append(world.done(client.ask("balancer", "/"))[1])
    assert told[1][1] > 0.1 >= told[-1][1]
    assert max(one[2] for one in told) > 1
    assert world.is_in_order()


class Plain(Stepped):
    """Without invariants."""

    kind = NameNode


def test_many_disks_make_no_choice_long() -> None:
    stepped = Plain(safe_timeout_s=0.0, settle_s=0.0)

    def beat() -> None:
        for i in range(40):
            stepped.beat(f"d{i}", free=10**12 if i else 10**9, used=0 if i else 10**12)

    beat()
    stepped.settle()
    stepped.namenode.inode.insert((0, "f", 1, False, 1, 1.0))
    stepped.namenode.fchunk.insert(*((1, chunk, chunk, 9) for chunk in range(1, 50)))
    stepped.namenode.hb_chunk.insert(*(("d0", chunk, 9, "ok") for chunk in range(1, 50)))
    stepped.namenode.reached.insert((50,))
    stepped.settle()
    stepped.ask("balance", "/", 0.1)
    weighed = []
    for _ in range(3):
        beat()
        weighed.append(len(stepped.tick(3.1).inserted.get("better", ())))
    assert max(weighed) == 49 * FEW
    assert len({one.node for one in stepped.namenode.inflight}) > FEW
