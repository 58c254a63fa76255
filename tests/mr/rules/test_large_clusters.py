"""What a JobTracker does for a task must not grow with the number of its trackers. The tests count bytecodes, and ask no clock."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing

import pytest

from benchmarks.counting import Count
from benchmarks.stepped_jobtracker import SteppedJobTracker, submission
from bloompy.engine.incremental.evaluator import WARM
from bloompy.sim import Simulation
from bloompy_mr.rules.idle import may_ask, search_budget
from bloompy_mr.rules.relations import TASKS_PER_PIECE
from bloompy_mr.rules.task_bitmaps import bitmap_of
from tests.mr.rules.story_runner import Stage, called
from tests.mr.rules.timed_jobs import TimedWordCount, finish_job, start_cluster, submit

pytestmark = pytest.mark.slow


def fill(stage: Stage) -> None:
    stage.do("job 65 1")


def replace_tasks(stage: Stage) -> None:
    for attempt in sorted(stage.jt.live)[:2]:
        assert "runs" in stage.do(f"{attempt.tracker} done {called(*attempt[:3])}")


def retry(stage: Stage) -> None:
    (attempt,) = stage.jt.live
    assert "runs" in stage.do(f"{attempt.tracker} failed {called(*attempt[:3])}")


def cost(trackers: int, located: bool, work: Callable[[Stage], None]) -> int:
    stage, count = Stage("default", slow_start=1.0), Count()
    stage.slots = 1, 1
    stage.beat(*(f"t{i}" for i in range(trackers)))
    stage.job(str(2 * trackers if work is replace_tasks else 1), "1", *(["hosts=" + "/".join(f"h{i % trackers}" for i in range(2 * trackers))] if located else []))
    for _ in range(WARM):
        stage.tick()
    work(stage)  # builds the indexes that it needs
    stage.tick = count.of(stage.tick)  # type: ignore[method-assign]
    work(stage)
    return count.bytecodes


@pytest.mark.parametrize(("located", "work"), [(False, fill), (False, replace_tasks), (True, replace_tasks), (False, retry)])
def test_three_times_as_many_trackers_cost_no_more(located: bool, work: Callable[[Stage], None]) -> None:
    few = min(cost(192, located, work) for _ in range(2))  # the first run also writes functions
    assert cost(576, located, work) <= 1.05 * few


def test_all_heartbeats_of_a_small_cluster_ask_for_slow_tasks_and_few_of_a_large_one() -> None:
    def asking(trackers: int) -> list[str]:
        return [f"t{i}" for seq in range(0, 30, 3) for i in range(trackers) if may_ask(f"t{i}", seq, trackers, search_budget(trackers))]

    assert len(asking(16)) == 160
    assert 30 < len(set(asking(4000))) <= len(asking(4000)) < 90


def test_late_searches_only_for_heartbeats_that_may_ask() -> None:
    stage, names = Stage("default"), [f"t{i}" for i in range(600)]
    stage.beat(*names)
    stage.settle()
    stage.beat(*names)
    stage.tick()
    assert 3 < len(stage.jt.asks(kind="map")) < 20


@pytest.mark.parametrize(("speculation", "expected"), [("late", 20), ("late-published", 20), ("native", 24)])
def test_few_searches_serve_all_slow_tasks_that_the_cap_allows_within_a_heartbeat(speculation: str, expected: int) -> None:
    stepped = SteppedJobTracker(100, speculation=speculation)
    stepped.beat(*stepped.trackers)
    stepped.ask("submit", *submission(100, 0, "/out"))
    stepped.settle()
    for attempt in stepped.program.live:
        stepped.report([attempt], "RUNNING", attempt.taskid / 1000 if attempt.taskid < 24 else 0.9)
    stepped.settle(60)
    for tracker in stepped.trackers:
        stepped.beat(tracker)
        stepped.settle(0.01)
    assert sorted(attempt.taskid for attempt in stepped.program.live(speculative=True)) == list(range(expected))


def test_a_search_does_not_fill_the_cap_with_attempts_whose_reports_are_just_older() -> None:
    stepped = SteppedJobTracker(100, speculation="late-published")
    stepped.beat(*stepped.trackers)
    stepped.ask("submit", *submission(100, 0, "/out"))
    stepped.settle()
    for attempt in stepped.program.live:
        stepped.report([attempt], "RUNNING", 0.49 if attempt.taskid < 24 else 0.5)
    stepped.settle(60)
    for attempt in sorted(stepped.program.live)[:24]:
        stepped.beat(attempt.tracker)
        stepped.report([attempt], "RUNNING", 0.5)
        stepped.settle(0.01)
    assert not stepped.program.live(speculative=True)


def test_each_tracker_gets_each_location_once_and_then_only_those_that_it_lacks() -> None:
    stepped = SteppedJobTracker(20, speculation="none")
    stepped.run_into_tail(maps=130, reduces=20)
    assert stepped.sent["map_output"] == 20 * 129
    stepped.program.ask_missing_outputs.insert(("jt", "t1", 1, bitmap_of([0, 62, 63, 129, 500])), ("jt", "t1", 9, bitmap_of([1])))
    assert sorted(row[2] for row in stepped.tick().sent["map_output"]) == [62, 63, 129]
    stepped.program.ask_map_outputs.insert(("jt", "t1", 1))
    assert len(stepped.tick().sent["map_output"]) == 129


def test_a_real_tracker_gets_its_lost_locations_and_no_others() -> None:
    with closing(Simulation(trace=False)) as sim:
        cluster = start_cluster(sim, (1,), map_slots=1, heartbeat_s=2.0)
        tracker = sim["tasktracker1"]
        located = list[int]()
        tracker.map_output.on_insert(lambda row: located.append(row.taskid))
        submit(cluster, TimedWordCount(maps=4, reduces=1, map_s=6, reduce_s=1))
        sim.run_until(lambda: len(tracker.known_output) == 2)
        tracker.known_output.delete((min(tracker.known_output).jobid, 0))
        finish_job(sim)
        assert sorted(located) == [0, 0, 1, 2, 3]


def test_a_large_job_starts_no_task_after_its_end_and_retires_across_a_restart() -> None:
    stage = Stage(retire_s=1.0, keep_jobs=0)
    stage.do("beat t1")
    stage.do(f"job {4 * TASKS_PER_PIECE} 1")
    assert len(stage.jt.waiting) == 4 * TASKS_PER_PIECE - 2
    stage.do("job 1 1")
    assert stage.do("ask kill_job 1").endswith("t1 runs 2:0")
    stage.tick(6)
    stage.tick()
    assert 0 < len(stage.jt.task(jobid=1)) < 4 * TASKS_PER_PIECE
    stage.do("crash")
    stage.do("later 6")
    assert {row.jobid for table in (stage.jt.job, stage.jt.task, stage.jt.attempt) for row in table} == {2}
