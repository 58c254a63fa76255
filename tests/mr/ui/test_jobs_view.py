"""What the page shows of jobs, from the rows of a JobTracker in simulation."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import msgspec
import pytest

from bloompy.inspection.ui.page import page
from bloompy.program import machine_of
from bloompy.sim import Simulation
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs.jobfile import JobSettings
from bloompy_mr.jobtracker import FcfsJobTracker, JobTracker
from bloompy_mr.simulation import SimulatedCluster, SimulatedJob, Simulator, simulate
from bloompy_mr.ui import jobs_view as seen
from bloompy_mr.ui.jobs_view import jobs
from tests.inspection.ui.browser import browser, expect
from tests.mr.rules.timed_jobs import TimedWordCount, run_job


@pytest.fixture(scope="module")
def finished() -> Iterator[Simulation]:
    """A simulation in which a job ran with one tracker six times slower than the others."""
    with closing(Simulation(trace=False)) as sim:
        run_job(sim, (1, 1, 6, 1), TimedWordCount(maps=8, reduces=4, map_s=30, reduce_s=40))
        yield sim


@pytest.fixture
def read(finished: Simulation) -> Callable[[str], Any]:
    """Reads the collections of its JobTracker."""
    return machine_of(finished["jobtracker"].program).evaluator.read


@pytest.mark.slow
def test_a_slow_tracker_is_seen_with_what_overtook_it(finished: Simulation, read: Callable[[str], Any]) -> None:
    slow = finished["tasktracker3"].address
    answer = jobs(read, {})
    json.dumps(answer, allow_nan=False)
    assert (answer["job"]["status"], answer["job"]["done"], answer["total"]) == ("SUCCEEDED", 12, 1)
    attempts = {(one["task"], one["n"]): one for one in answer["attempts"]}
    assert len(attempts) == answer["of"]
    assert {one["kind"] for one in attempts.values()} == {"map", "reduce"}
    second = [one for one in attempts.values() if one["second"]]
    assert second
    assert len(answer["rules"]) == 2
    for one in second:
        n, done, left_s = one["slow"]
        first = attempts[one["task"], n]
        assert first["tracker"] == slow != one["tracker"]
        assert first["start"] < one["start"]
        if one["kind"] == "map":  # these go on evenly
            so_far_s = one["start"] - first["start"]
            assert so_far_s + left_s == pytest.approx(180, rel=0.05)
            assert done == pytest.approx(so_far_s / 180, abs=0.05)
    assert [(tracker, round(times)) for tracker, times in answer["slower"]] == [(slow, 6)]


@pytest.mark.slow
@pytest.mark.parametrize(("maps", "reduces", "slowdown"), [(10, 0, 4), (9, 10, 4), (25, 5, 8)])
def test_the_estimate_without_speculation_is_near_the_run_without_it(maps: int, reduces: int, slowdown: float) -> None:
    work = [SimulatedJob(maps=maps, map_s=20, reduces=reduces, reduce_s=15)]
    cluster = SimulatedCluster(trackers=6, slow=1, slowdown=slowdown, heartbeat_s=1.0, tick_s=1.0)
    simulator = Simulator(JobTracker, work, cluster)
    (aided,), (unaided,) = simulator.run(), simulate(FcfsJobTracker, work, cluster)
    answer = jobs(machine_of(simulator.jobtracker).evaluator.read, {})
    assert unaided.took_s > 1.3 * aided.took_s
    assert answer["unaided"]["end"] - answer["job"]["start"] == pytest.approx(unaided.took_s, rel=0.1)


@pytest.mark.slow
@pytest.mark.parametrize(("slowdown", "expected"), [(1, None), (1e12, {"end": None})])
def test_there_is_no_estimate_without_speculation_or_without_progress(slowdown: float, expected: Any) -> None:
    cluster = SimulatedCluster(trackers=2, slow=1, slowdown=slowdown, spread=1.0)
    simulator = Simulator(JobTracker, [SimulatedJob(maps=4, map_s=5)], cluster)
    simulator.run()
    assert jobs(machine_of(simulator.jobtracker).evaluator.read, {})["unaided"] == expected


@pytest.mark.slow
def test_steps_of_a_flow_and_early_answers_are_seen() -> None:
    with closing(Simulation(trace=False)) as sim:
        work = TimedWordCount(maps=12, reduces=2, map_s=9, reduce_s=12)
        run_job(sim, (1, 1), work, heartbeat_s=2.0, early=(4, 8), run="/run", fills=("hits", "top"))
        answer = jobs(machine_of(sim["jobtracker"].program).evaluator.read, {})
    json.dumps(answer, allow_nan=False)
    ((step),) = answer["steps"]
    assert (step["id"], step["fills"], step["status"]) == (1, ("hits", "top"), "SUCCEEDED")
    for one in answer["attempts"]:
        assert [maps for maps, _ in one["early"]] == ([] if one["kind"] == "map" else [4, 8])
        assert all(one["start"] < at < one["end"] for _, at in one["early"])


def test_of_too_many_attempts_second_ones_are_told_with_their_first(read: Callable[[str], Any], monkeypatch: pytest.MonkeyPatch) -> None:
    twice = {one["task"] for one in jobs(read, {})["attempts"] if one["second"]}
    monkeypatch.setattr(seen, "BARS", 2 * len(twice))
    monkeypatch.setattr(seen, "LOOKED_AT", 3)
    assert {(one["task"], one["n"]) for one in jobs(read, {})["attempts"]} == {(task, n) for task in twice for n in (0, 1)}


@pytest.mark.parametrize(("paths", "path"), [
    (["/a/notes", "/a/notes"], "/a/notes"), (["/a/log1", "/a/log2"], "/a/"), (["fs://n:1/ab/x", "fs://n:1/ac/x"], "fs://n:1/"),
    (["fs://n:1/a", "fs://n:2/a"], ""), (["fs://n:1/a", "/a"], ""), (["", ""], None),
])  # fmt: skip
def test_the_input_of_a_job_is_named_by_what_its_files_have_in_common(
    read: Callable[[str], Any], paths: list[str], path: str | None
) -> None:
    settings = msgspec.json.encode(JobSettings((Split(paths[0], 0, 5, more=(Split(paths[1], 5, 7),)),), "/out", 1))
    answer = jobs(lambda name: {1: (1, b"", settings, b"")} if name == "job_code" else read(name), {})
    assert answer["input"] == (None if path is None else {"path": path, "files": len(set(paths)), "bytes": 12})


HEADLINES: list[tuple[dict[str, Any], str]] = [
    ({"end": 4.26}, " took 4.3 s"),
    ({"end": 7_199.0}, " took 2 h 0 min"),
    ({"end": 125.0, "status": "FAILED"}, " failed after 2 min 5 s"),
    ({"end": 30.0, "status": "KILLED"}, " was killed after 30 s"),
    ({"end": None, "status": "RUNNING", "done": 5}, ": 5 of 12 tasks done after 61 s"),
]


TRACEBACK = 'Traceback (most recent call last):\n  File "job.py", line 1, in map\n    parse(line)\n'
CAUSES = {
    f"task 0 failed 4 times; one error was:\n{TRACEBACK}ValueError: bad\nsecond line\nrecord: 'x'": "ValueError: bad",
    f"{TRACEBACK}KeyError: 1\n\nDuring handling of the above exception, another exception occurred:\n\n{TRACEBACK}OSError: 2": "OSError: 2",
    f"{TRACEBACK}KeyError: 1\n\nThe above exception was the direct cause of the following exception:\n\nOSError: 3": "OSError: 3",
    '  + Exception Group Traceback (most recent call last):\n  |   File "job.py"\n  | ExceptionGroup: both\n  +-+--- 1': "ExceptionGroup: both",
    f"task 0 failed 1 time; one error was:\nthe worker crashed\n{TRACEBACK}it printed:\nhello": "the worker crashed",
}


def test_long_errors_keep_their_end_and_say_what_they_omit(read: Callable[[str], Any], monkeypatch: pytest.MonkeyPatch) -> None:
    error = f"{TRACEBACK * 20}ValueError: bad"
    key, row = next((key, row) for key, row in read("ended").items() if row[3] == "KILLED")
    ended = {key: (*row[:5], error)}

    def shown_error() -> str:
        (shown,) = (one["error"] for one in jobs(lambda name: ended if name == "ended" else read(name), {})["attempts"] if one["error"])
        return str(shown)

    monkeypatch.setattr(seen, "saved_s", lambda *arguments: None)  # It needs the other rows of `ended`.
    assert shown_error() == error
    monkeypatch.setattr(seen, "ERROR_CHARACTERS", 100)
    assert re.fullmatch(r"Traceback.*characters omitted.*ValueError: bad", shown_error(), re.DOTALL)


def test_the_page_shows_them_in_a_browser(finished: Simulation, read: Callable[[str], Any], tmp_path: Path) -> None:
    answer = jobs(read, {})
    answer["job"]["name"], answer["input"] = "<b>a job", {"path": "fs://nn:1/logs/", "files": 2, "bytes": 3 << 20}
    answer["steps"] = [
        {**answer["job"], "fills": ["<b>hits"]},
        {**answer["job"], "id": 2, "status": "RUNNING", "end": None, "fills": ["top"]},
    ]
    reduce = next(one for one in answer["attempts"] if one["kind"] == "reduce")
    reduce["early"] = [(4, reduce["start"] + 1), (6, reduce["start"] + 2)]
    second = [one for one in answer["attempts"] if one["second"]]
    about = {"title": "t", "state": "saved", "live": False, "views": {"jobs": True}}
    saved = tmp_path / "page.html"
    servers = {finished[f"tasktracker{number}"].address: {"name": f"t{number}"} for number in (1, 2, 3)}
    nameless_host = finished["tasktracker4"].address.partition(":")[0]
    saved.write_text(page({"about": about, "jobs/now": [{"node": "jt", "answer": answer, "servers": servers}]}))
    with browser() as shown:
        for change, headline in HEADLINES:
            other = {**answer, "job": {**answer["job"], "start": 0.0, **change}, "time": 61.0}
            shown.set_content(page({"about": about, "jobs/now": [{"node": "jt", "answer": other}]}))
            expect(shown.locator("h1")).to_have_text(f"<b>a job on logs/{headline}job 1")
            shown.goto("about:blank")
        for error, cause in CAUSES.items():  # The JobTracker has forgotten the attempts of this job.
            other = {**answer, "job": {**answer["job"], "status": "FAILED", "error": error}, "attempts": []}
            shown.set_content(page({"about": about, "jobs/now": [{"node": "jt", "answer": other}]}))
            expect(shown.locator(".said p strong")).to_have_text(cause)
            expect(shown.locator(".panel pre")).to_have_text(error)
            shown.goto("about:blank")
        shown.goto(saved.as_uri())
        expect(shown.locator(".said p")).to_contain_text(
            "8 maps and 4 reduces on 4 TaskTrackers. Input: 3 MB in 2 files below fs://nn:1/logs/."
        )
        expect(shown.locator(".said p")).to_contain_text(re.compile(r"t3 takes 6(\.\d)? times as long as the others\."))
        expect(shown.locator(".said p")).to_contain_text(re.compile(r"it would have taken about \d+\smin\s\d+\ss \(an estimate\)\. t3"))
        expect(shown.locator("svg .bar.again[data-key]")).to_have_count(len(second))
        expect(shown.locator("svg .bar.beaten[data-key]")).to_have_count(len(second))
        # A TaskTracker has its name from the view Nodes, or else the part of its address that tells it from the others.
        expect(shown.locator(".head")).to_have_text(["t1", "t2", "t3", nameless_host.rpartition(".")[2]])
        expect(shown.locator(".jump")).to_have_count(len(second))
        expect(shown.locator(".steps button")).to_have_text([re.compile(r"^1 <b>hits\d+ "), re.compile(r"^2 top\d+ %$")])
        expect(shown.locator("svg .answer title")).to_have_text([re.compile(rf"^from {maps} of 8 maps at \d") for maps in (4, 6)])
        first = second[0]
        shown.locator(f"[data-key='bar:1.{first['task']}.1']").focus()
        shown.keyboard.press("Enter")
        expect(shown.locator(".who h2")).to_have_text(f"map {first['number']}")
        expect(shown.locator(".panel p")).to_contain_text(f"{100 * first['slow'][1]:.0f} % done")
        expect(shown.locator(".panel .rule")).to_have_count(2)
        # before it was begun there is no second attempt
        shown.keyboard.press("Home")
        expect(shown.locator("h1")).to_contain_text("logs/: 0 of 12 tasks done after 0 s")
        expect(shown.locator(".jump")).to_have_count(0)
