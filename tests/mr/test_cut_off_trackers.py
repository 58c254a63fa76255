"""Whole jobs on TaskTrackers that reach the JobTracker, but not each other. The stories of the rules are in `rules/stories/cut_off.txt`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager

import pytest

from bloompy.sim import Simulation
from bloompy_mr import LocalCluster
from tests.mr.common import counts_of
from tests.mr.rules.timed_jobs import TimedWordCount, finish_job, start_cluster, submit

pytestmark = pytest.mark.slow


@contextmanager
def job_with_cut_off(trackers: int, reduces: int, cut_off: list[int], for_s: float | None) -> Iterator[tuple[Simulation, LocalCluster]]:
    """Run a word count to its end while some TaskTrackers reach no other, and check its result."""
    with closing(Simulation(trace=False)) as sim:
        cluster = start_cluster(sim, [1] * trackers, map_slots=1, reduce_slots=1, heartbeat_s=1.0)
        for name in (f"tasktracker{number}" for number in cut_off):
            sim.partition(name, [other for other in cluster.tasktrackers if other != name], for_s=for_s)
        maps = 4 * trackers
        submit(cluster, TimedWordCount(maps, reduces, map_s=2, reduce_s=2))
        finish_job(sim)
        assert counts_of(cluster.directory / "output") == {"a": 2 * maps, "is": maps, "rose": 2 * maps}
        yield sim, cluster


@pytest.mark.parametrize(("trackers", "reduces", "cut_off"), [(4, 4, [1]), (4, 1, [1]), (4, 1, [4]), (2, 2, [1]), (5, 3, [1, 2])])
def test_a_job_works_around_cut_off_trackers_after_a_few_timeouts(trackers: int, reduces: int, cut_off: list[int]) -> None:
    with job_with_cut_off(trackers, reduces, cut_off, for_s=None) as (sim, _):
        assert sim.now < 120


def test_a_job_finishes_after_all_trackers_were_cut_off() -> None:
    with job_with_cut_off(3, 3, [1, 2, 3], for_s=120) as (sim, _):
        assert sim.now < 200


def test_a_healed_tracker_gets_maps_and_reduces_again() -> None:
    with job_with_cut_off(3, 3, [1], for_s=100) as (sim, cluster):
        jobtracker = sim["jobtracker"]
        (avoided,) = (row.tracker for row in jobtracker.program._cut_off_tracker)
        sim.run(for_s=300)
        jobid = submit(cluster, TimedWordCount(6, 3, map_s=2, reduce_s=2), output="second")
        sim.run_until(lambda: jobid in jobtracker.over, limit_s=30)
        assert {done.kind for done in jobtracker.done if (done.jobid, done.tracker) == (jobid, avoided)} >= {"map", "reduce"}
