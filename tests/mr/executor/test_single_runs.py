"""While nothing fails, no JobTracker starts a call for a second time, unless its executor has asked for that."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from bloompy_mr import LocalCluster
from bloompy_mr.boom import BoomJobTracker
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobs.job_signing import runs_once, sign
from bloompy_mr.rules.late import LatePolicy
from tests.mr.rules.story_runner import SECRET, Stage

KEPT_SETTINGS = Path(__file__).parents[2] / "compat" / "job_settings" / "speculate-0.8.0.json"


class SmallLate(LatePolicy, BoomJobTracker):
    pass


def submit_calls(stage: Stage, calls: int, speculate: bool) -> None:
    asked: dict[str, Any] = {"speculate": True} if speculate else {}
    settings = jobfile.JobSettings(tuple(Split("", number, 0) for number in range(calls)), "", 0, session="s", **asked)
    encoded = jobfile._signed(b"", settings, SECRET).settings
    stage.jt.submit.insert(("jt", "c", stage.next(), "calls", "me", 0, calls, 0, ((),) * calls, b"", encoded, sign(SECRET, b"", encoded)))
    stage.settle(100)


@pytest.mark.slow
@pytest.mark.parametrize("speculate", [False, True])
@pytest.mark.parametrize("speculation", ["late", "late-published", "native", "small"])
def test_a_slow_call_gets_a_second_attempt_only_on_request(speculation: str, speculate: bool) -> None:
    stage = Stage("made", speculation="none" if speculation == "small" else speculation, expiry_s=10_000.0)
    if speculation == "small":
        stage.jt = SmallLate(me="jt", secret=SECRET, expiry_s=10_000.0)
    stage.do("beat t1 t2 t3 t4 t5")
    submit_calls(stage, 8, speculate)
    for attempt in list(stage.jt.attempt):
        stage.do(f"{attempt.tracker} {0.1 if attempt.taskid == 0 else 0.9} {attempt.taskid}")
    stage.do("later 100")
    for tracker in "t1", "t2", "t3", "t4", "t5":
        stage.do(f"beat {tracker}")
    assert len(stage.jt.attempt) == 8 + speculate


@pytest.mark.slow
@pytest.mark.parametrize("speculate", [False, True])
def test_a_call_that_may_have_started_moves_only_on_request(speculate: bool) -> None:
    stage = Stage("fcfs", ahead_s=2.0)
    stage.do("beat t1")
    submit_calls(stage, 20, speculate)
    while len(stage.jt.live) <= 2:  # Short calls make the JobTracker send some ahead.
        stage.do("finish 0.01")
    for attempt in sorted(stage.jt.live)[2:]:
        stage.do(f"t1 waiting {attempt.taskid}")
    stage.do("later 5 & beat t1 t2")
    assert any(ended.state == "KILLED" for ended in stage.jt.ended) == speculate


@pytest.mark.parametrize("speculate", [False, True])
def test_an_executor_signs_its_choice(cluster: LocalCluster, speculate: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    sent = []
    submit_file = cluster.client.submit_file
    monkeypatch.setattr(cluster.client, "submit_file", lambda name, file, *more: sent.append(file) or submit_file(name, file, *more))
    with cluster.client.executor(**({"speculate": True} if speculate else {})) as executor:
        executor.submit(int).result()
    assert {runs_once(file.settings) for file in sent} == {not speculate}


def test_kept_settings_allow_speculation() -> None:
    assert not runs_once(KEPT_SETTINGS.read_bytes())
    assert jobfile.settings_of(KEPT_SETTINGS.read_bytes()).speculate is True
