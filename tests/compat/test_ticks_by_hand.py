"""A test that ticks one of our servers by hand can let time pass with one jump of the clock."""

from __future__ import annotations

import pytest

from bloompy import Bloom, module, table
from bloompy_fs import DataNode, NameNode
from bloompy_mr import JobTracker
from tests.fs.rules.ticks import Stepped
from tests.mr.rules.story_runner import Stage

pytestmark = pytest.mark.slow

GAPS = pytest.mark.parametrize("last_gap", [0.0, 0.8], ids=["regular heartbeats", "a gap that would count as a stall"])
JUMPS = pytest.mark.parametrize(("silence", "is_lost"), [(0.8, False), (1.2, True), (100, True)])
"""The gap and the silence are multiples of the timeout."""


@GAPS
@JUMPS
def test_a_namenode_loses_a_datanode_after_the_usual_time(last_gap, silence, is_lost):
    stepped = Stepped(datanodes=1, retention_s=10.0)
    stepped.beat("d0")
    stepped.tick(10 * last_gap)
    stepped.tick(10 * silence)
    stepped.tick()
    assert ("d0" not in stepped.namenode.datanode) == is_lost


@GAPS
@JUMPS
def test_a_jobtracker_loses_a_tracker_after_the_usual_time(last_gap, silence, is_lost):
    stage = Stage(expiry_s=10.0)
    for now in (0.0, 10 * last_gap):
        stage.beat("t1")
        stage.jt.tick(now)
    for _ in range(2):
        stage.jt.tick(now + 10 * silence)
    assert ("t1" not in stage.jt.tracker) == is_lost


@pytest.mark.parametrize("batch", ["all", "message"])
@pytest.mark.parametrize("server", [NameNode, DataNode, JobTracker])
def test_a_server_that_is_an_inner_module_sees_no_stall_either(server, batch):
    outer = type("Outer", (Bloom,), {"inner": module(server), "__batch__": batch})()
    if server is JobTracker:  # It notices its own stalls only while it knows a tracker.
        outer.inner.last_seen.insert(("t1", 1999.0))
    for now in (0.0, 1000.0, 2000.0):
        for _ in range(20):  # With one input in each tick, every timer needs a tick of its own.
            outer.tick(now)
    assert outer.inner._ticked_by_hand
    assert not (outer.inner._own_stall if server is JobTracker else outer.inner._own_stalls)


def test_a_users_table_with_a_similar_name_stays_empty():
    program = type("Own", (Bloom,), {"was_ticked_by_hand": table("method: str")})()
    program.tick()
    assert not program.was_ticked_by_hand
