"""What a JobTracker does for a task must not grow with the number of its trackers. The tests count bytecodes, and ask no clock."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from benchmarks.counting import Count
from bloompy.engine.incremental.evaluator import WARM
from bloompy_mr.rules.idle import may_ask
from tests.mr.rules.story_runner import Stage, called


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


@pytest.mark.slow
@pytest.mark.parametrize(("located", "work"), [(False, fill), (False, replace_tasks), (True, replace_tasks), (False, retry)])
def test_three_times_as_many_trackers_cost_no_more(located: bool, work: Callable[[Stage], None]) -> None:
    few = min(cost(192, located, work) for _ in range(2))  # the first run also writes functions
    assert cost(576, located, work) <= 1.05 * few


def test_all_heartbeats_of_a_small_cluster_ask_for_slow_tasks_and_few_of_a_large_one() -> None:
    def asking(trackers: int) -> list[str]:
        return [f"t{i}" for seq in range(0, 30, 3) for i in range(trackers) if may_ask(f"t{i}", seq, trackers)]

    assert len(asking(316)) == 3160
    assert 150 < len(set(asking(4000))) <= len(asking(4000)) < 350


def test_late_searches_only_for_heartbeats_that_may_ask() -> None:
    stage, names = Stage("default"), [f"t{i}" for i in range(600)]
    stage.beat(*names)
    stage.settle()
    stage.beat(*names)
    stage.tick()
    assert 100 < len(stage.jt.asks(kind="map")) < 200
