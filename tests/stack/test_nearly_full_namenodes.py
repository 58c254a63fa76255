"""Replicated NameNodes let a member with room lead. They reject writes only if none has room."""

from __future__ import annotations

from contextlib import closing

import pytest

from bloompy.sim import Simulation
from bloompy_fs import LocalCluster

pytestmark = pytest.mark.slow
LITTLE_BYTES = 30_000_000


def keep_writing(sim, fs, name):
    for number in range(12):
        fs.mkdir(f"/{name}{number}")
        sim.run(for_s=0.25)


@pytest.mark.parametrize("partitions", [1, 2])
def test_writes_fail_only_while_no_member_has_room(partitions):
    with (
        closing(Simulation(trace=False)) as sim,
        LocalCluster(1, namenodes=3, partitions=partitions, sim=sim) as cluster,
        cluster.client() as fs,
    ):
        fs.mkdir("/old")
        filled = []

        def fill_the_leader():
            filled.append(sim[cluster.leader(partitions - 1)])
            filled[-1].disk.free_bytes = LITTLE_BYTES

        for name in "ab":
            fill_the_leader()
            keep_writing(sim, fs, name)
            assert sim[cluster.leader(partitions - 1)] not in filled

        fill_the_leader()
        ballot = list(filled[-1].log.leading)
        sim.run(for_s=3)
        with pytest.raises(OSError, match="nearly full"):
            keep_writing(sim, fs, "c")
        fs.rm("/old", recursive=True)
        assert list(filled[-1].log.leading) == ballot

        filled[0].disk.free_bytes = None
        sim.run_until(lambda: not len(filled[0].full))
        keep_writing(sim, fs, "d")


def test_no_write_fails_if_the_member_without_room_is_elected_again():
    with closing(Simulation(trace=False)) as sim, LocalCluster(1, namenodes=3, sim=sim) as cluster, cluster.client() as fs:
        fs.mkdir("/old")
        low = sim[cluster.leader()]
        lagging, failing = (sim[member.node] for member in low.log.member if sim[member.node] is not low)
        lagging.crash()
        keep_writing(sim, fs, "a")
        low.disk.free_bytes = LITTLE_BYTES
        sim.run_until(lambda: len(low.log.resigned) > 0)
        failing.crash()
        lagging.restart()
        keep_writing(sim, fs, "b")
        assert sim[cluster.leader()] is lagging
