"""The collections of `ExtensibleJobTracker` keep their meaning for bars that count attempts, and for jobs of several pieces."""

from __future__ import annotations

from contextlib import closing

import pytest

from bloompy import agg, invariant, param, row, rule, scratch, table
from bloompy.sim import Simulation
from bloompy_mr import ExtensibleJobTracker
from bloompy_mr.policies import jobtracker_class
from bloompy_mr.rules import jobs, queues
from bloompy_mr.rules.messages import Messages
from bloompy_mr.simulation import SimulatedCluster, SimulatedJob, Simulator
from bloompy_mr.supervision.user_statements import bars_count_launches
from bloompy_paxos import replicated
from docs.examples import pipelines
from tests.mr.common import SECRET
from tests.mr.rules.bare_trackers import add_trackers, submitted

pytestmark = pytest.mark.slow
ONE_SLOT = SimulatedCluster(trackers=1, map_slots=1, spread=1)


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in jobs, queues:
        monkeypatch.setattr(module, "TASKS_PER_PIECE", 3)


class Limits(ExtensibleJobTracker):
    per = param("job")
    most = param(2)
    # The running attempts of a job, a tracker, or both.
    counted = scratch("of_job, at -> attempts")
    # Each count that has ever occurred.
    seen_count = table("attempts")

    @rule
    def limit(self):
        self.counted <= ((a.jobid if self.per != "tracker" else 0, a.tracker if self.per != "job" else "", agg.count())
                         for a in self.attempt if a not in self.ended)  # fmt: skip
        self.seen_count <= (c.attempts for c in self.counted)
        for c in self.counted:
            if c.attempts >= self.most:
                if self.per == "job":
                    self.postponed <= (c.of_job,)
                elif self.per == "tracker":
                    self.barred <= (c.at,)
                else:
                    self.barred_for <= (c.of_job, c.at)
        self.second_attempt <= (row(a, tracker=i.tracker) for i in self.idle for a in self.live(kind=i.kind))

    @invariant
    def limit_holds(self):
        (c for c in self.counted if c.attempts > self.most)


@pytest.mark.parametrize(("per", "at_once"), [("job", 4), ("tracker", 6), ("both", 12)])
@pytest.mark.parametrize("scheduling", [("fcfs", 0, "late"), ("fair", 1, "native"), ("capacity", 0, "none")])
def test_a_bar_that_counts_attempts_holds_and_wastes_no_slot(scheduling: tuple[str, int, str], per: str, at_once: int) -> None:
    work = [SimulatedJob(maps=14, map_s=map_s, reduces=4, reduce_s=1, user=user) for user, map_s in [("ann", 2), ("bob", 0.05)]]
    cluster = SimulatedCluster(trackers=3, map_slots=4, spread=1, slow=1, slowdown=4)
    simulator = Simulator(jobtracker_class(*scheduling, program=Limits), work, cluster, per=per)
    results = simulator.run(until_s=200)
    assert [result.status for result in results] == ["SUCCEEDED"] * 2
    assert max(simulator.jobtracker.seen_count) == (2,)
    assert sum(attempt.start_s == 0 for result in results for attempt in result.attempts) == at_once


def test_the_bar_holds_while_a_standby_takes_over() -> None:
    with closing(Simulation(trace=False)) as sim:
        group = sim.add(replicated(Limits), "jt", secret=SECRET)
        add_trackers(sim)
        submitted(sim, sim.add(Messages, "client"), 0)
        sim.run_until(lambda: len(group.attempt) >= 4)
        group.leader.crash()
        sim.run_until(lambda: group.over)
        assert [job.status for job in group.over] == ["SUCCEEDED"]
        assert not group.statement_skip


class Steered(ExtensibleJobTracker, values={"then": str}):
    """Once a job has finished four maps, its value `then` says what happens to it."""

    # A row of `attempt_end`, with its tick.
    seen_end = table("jobid, taskid, n, step")
    # A row of `job_end`, with its tick.
    seen_job_end = table("jobid, step -> status")
    # A row of `retired`.
    seen_retired = table("jobid")

    @rule
    def steer(self):
        for v in self.job_value(name="then"):
            if self.finished[v.jobid, "map"].tasks >= 4:
                if v.value == "yield":
                    self.priority_of <= (v.jobid, 5)
                if v.value == "pause" and self.finished[2, "map"].tasks < 2:
                    self.postponed <= row(v)
                if v.value == "bar" and self.finished[2, "map"].tasks < 2:
                    self.barred_for <= (v.jobid, "t0")
                if v.value == "kill":
                    self.job_to_kill <= (v.jobid, "enough")

    @rule
    def watch(self):
        self.seen_end <+ (row(e, step=self.step) for e in self.attempt_end(kind="map"))
        self.seen_job_end <+ (row(e, step=self.step) for e in self.job_end)
        self.seen_retired <+ self.retired


@pytest.mark.parametrize(
    ("then", "order"),
    [("yield", "1111222211111111"), ("pause", "1111221111111122"), ("bar", "1111221111111122"), ("kill", "111112222")],
)
def test_a_job_of_several_pieces_is_steered_and_watched_as_a_whole(then: str, order: str) -> None:
    work = [SimulatedJob(maps=12, map_s=2, values={"then": then}), SimulatedJob(maps=4, map_s=2)]
    # The last job keeps the simulation going until the others are retired.
    simulator = Simulator(Steered, [*work, SimulatedJob(maps=1, map_s=90, priority=9)], ONE_SLOT, ahead_s=0.0, retire_s=1.0)
    results = simulator.run()
    starts = sorted((attempt.start_s, result.jobid) for result in results[:2] for attempt in result.attempts if attempt.kind == "map")
    assert "".join(str(jobid) for _, jobid in starts) == order
    tracker = simulator.jobtracker
    assert sorted(end[:3] for end in tracker.seen_end) == sorted((r.jobid, a.task, a.n) for r in results for a in r.attempts)
    assert sorted((end.jobid, end.status) for end in tracker.seen_job_end) == [(result.jobid, result.status) for result in results]
    assert sorted(tracker.seen_retired) == [(1,), (2,)]
    assert {kept.jobid for kept in (*tracker.attempt, *tracker.ended, *tracker.progress, *tracker.finished, *tracker.job_value)} == {3}
    assert len(tracker.job) == len(tracker.over) == 3


def test_only_classes_whose_bars_count_attempts_launch_one_by_one() -> None:
    classes = ExtensibleJobTracker, pipelines.Pipelines, Steered, Limits
    assert [cls for cls in classes if bars_count_launches(cls.program_ir)] == [Limits]
