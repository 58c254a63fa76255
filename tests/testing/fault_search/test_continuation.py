"""A campaign that its time limit has stopped goes on with the next seeds when it runs again."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from bloompy.errors import UsageError
from bloompy.sim import Faults
from bloompy.testing.fault_search import campaign as campaign_module
from bloompy.testing.fault_search.campaign import campaign

ROOT = Path(__file__).parents[3]
LONG_TEST = """
from bloompy.sim import Faults
from bloompy.testing import random_faults

@random_faults(runs=10**9, time_limit_s=0, faults=Faults())
def test_long(sim):
    sim.run(for_s=1)
"""


def idle(sim):
    sim.run(for_s=0.1)


@pytest.fixture
def search(monkeypatch, tmp_path):
    """Return a function that runs a campaign for 60 runs, until its time limit. The campaign's clock counts its runs."""
    finished = []

    class Clock:
        @staticmethod
        def monotonic():
            return len(finished)

    monkeypatch.setattr(campaign_module, "time", Clock)

    def run(test=idle, **settings):
        settings = {"faults": Faults(), "archive_path": tmp_path / "archive", "processes": 1, "shrink_runs": 0} | settings
        return campaign(test, runs=10**9, time_limit_s=58, on_run=finished.append, **settings)

    return run


@pytest.mark.slow
def test_campaigns_that_continue_each_other_try_each_seed_once_until_one_fails(search):
    seeds = []

    def test(sim):
        seeds.append(sim.seed)
        idle(sim)
        assert sim.seed != 150

    first = search(test)
    assert (first.runs, first.failure, first.remarks) == (60, None, ())
    assert "continued from 60 earlier runs" in str(search(test))
    # Each campaign begins with the run without faults.
    assert seeds == [*range(60), 0, *range(61, 120)]
    # A failure is not forgotten: the next campaign makes the same runs.
    for _ in range(2):
        assert search(test).failure.before.plan.seed == 150


@pytest.mark.slow
def test_a_changed_test_begins_anew(search):
    search()
    assert search(faults=Faults(drop=0.1)).remarks == ("began anew, because the test, its faults or bloompy have changed",)


@pytest.mark.slow
@pytest.mark.parametrize(
    "damage",
    [lambda content: b"", lambda content: content[:-3], lambda content: content[:40] + b"\xff" + content[41:]],
    ids=["empty", "cut off", "a wrong byte"],
)
def test_a_damaged_file_is_replaced(search, tmp_path, damage):
    path = tmp_path / "archive"
    search()
    path.write_bytes(damage(path.read_bytes()))
    [remark] = search().remarks
    assert remark.startswith("began anew, because")
    assert search().remarks == ("continued from 60 earlier runs",)


@pytest.mark.parametrize("path", [3, b"archive", "", ROOT], ids=["a number", "bytes", "empty", "a folder"])
def test_a_path_that_names_no_file_is_refused_before_the_first_run(search, path):
    with pytest.raises(UsageError, match="does not name a file"):
        search(lambda sim: pytest.fail("a run has begun"), archive_path=path)


@pytest.mark.slow
def test_a_file_with_something_else_stays_as_it_is(search, tmp_path):
    (tmp_path / "archive").write_text("notes")
    assert search().remarks[-1].endswith("(it holds something else; delete it, or name another file)")
    assert (tmp_path / "archive").read_text() == "notes"


@pytest.mark.slow
def test_a_file_that_cannot_be_written_does_not_fail_the_test(search, tmp_path):
    (tmp_path / "file").touch()
    result = search(archive_path=tmp_path / "file" / "archive")
    assert result.failure is None
    assert result.remarks[-1].startswith("the next search cannot continue this one, because")


@pytest.mark.slow
def test_pytest_keeps_the_archive_in_its_cache(tmp_path):
    def output_with(*options):
        command = [sys.executable, "-m", "pytest", *options]
        return subprocess.run(command, cwd=tmp_path, env=os.environ | {"PYTHONPATH": str(ROOT)}, capture_output=True, text=True, check=True).stdout

    (tmp_path / "test_long.py").write_text(LONG_TEST)
    outputs = [output_with(), output_with(), output_with("--cache-clear"), output_with("-p", "no:cacheprovider")]
    assert ["continued from 1 earlier run" in output for output in outputs] == [False, True, False, False]
