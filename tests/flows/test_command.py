"""Flows from a shell: where rows come from and go to, and what is said to who errs."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from bloompy_mr.commands import mr
from tests.flows import examples

FLOWS = """
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path

from bloompy import interface, param, rule
from bloompy_mr import Flow, files

class Times(Flow, records=True):
    visits = files("visits/*.csv", "user, url, time: int")
    least = param(0)
    unit = param(1)
    times = interface.output("time: int, n: int -> user")

    @rule
    def late(self):
        self.times <= ((v.time // self.unit, n, v.user) for v in self.visits for n in range(5) if v.time >= self.least and v.url != "/b")

class Sales(Flow, records=True):
    sales = files("sales.csv", "day: date, at: datetime, price: Decimal")
    out = interface.output("day: date, at: datetime, price: Decimal")

    @rule
    def all(self):
        self.out <= ((one.day, one.at, one.price) for one in self.sales)

class Slow(Flow, records=True):
    visits = files("visits/*.csv", "user, url, time: int")
    users = interface.output("user")

    @rule
    def all(self):
        self.users <= ((meanwhile(v.user),) for v in self.visits)

def meanwhile(user):
    Path("users.txt").write_text("theirs")
    return user
"""


@pytest.fixture(autouse=True)
def _files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    examples.write(tmp_path)
    (tmp_path / "late.py").write_text(FLOWS)
    monkeypatch.chdir(tmp_path)


def invoke(*arguments: str, status: int = 0) -> Any:
    result = CliRunner().invoke(mr, ["flow", *arguments])
    assert result.exit_code == status, result.output
    return result


@pytest.mark.slow
def test_outputs_go_to_files_or_are_printed(tmp_path: Path):
    printed = invoke("late.py:Times", "visits=visits/a.csv", "least=1000", "--quiet").output
    assert printed.splitlines()[:3] == ["times: 10 rows", "  time   n  user", "  7200   0  cid"]
    assert len(printed.splitlines()) == 12
    assert "  … 20 more rows; to get all, write them to a file: times=times.csv" in invoke("late.py:Times").output
    written = invoke("tests.flows.tasks:TopUrls", "top=top.csv").output
    assert written.startswith("TopUrls: no job needed, ")
    assert written.endswith("; top in top.csv\n")
    assert (tmp_path / "top.csv").read_text().splitlines()[0] == "country,urls"
    invoke("tests.flows.tasks:PageRank", "rank=rank.jsonl", "--ticks", "3")
    assert len((tmp_path / "rank.jsonl").read_text().splitlines()) == 3


def test_values_are_printed_as_files_have_them(tmp_path: Path):
    (tmp_path / "sales.csv").write_text("day,at,price\n2026-04-03,2026-04-03T12:30:00,9.50\n")
    assert invoke("late.py:Sales", "--quiet").output.splitlines()[2].split() == ["2026-04-03", "2026-04-03", "12:30:00", "9.50"]


def test_a_file_that_another_run_writes_meanwhile_stays(tmp_path: Path):
    assert "another run has written users.txt meanwhile" in invoke("late.py:Slow", "users=users.txt", status=1).output
    assert (tmp_path / "users.txt").read_text() == "theirs"


def test_for_programs_and_before_a_run():
    found = json.loads(invoke("tests.flows.tasks:DailyUsers", "--json", "--quiet").output)
    assert found["outputs"] == {"daily": [{"day": 0, "users": 3}, {"day": 1, "users": 2}]}
    assert [one["by_job"] for one in found["steps"]] == [False]
    explained = invoke("tests.flows.tasks:DailyUsers", "--explain", "--small-mb", "0", "--quiet").output
    assert explained.startswith("DailyUsers: needs ")  # jobs, if pyarrow is not installed
    assert "   visits   2 files, 176 B, 2 maps\n" in explained


@pytest.mark.parametrize("small", ["16", "0"])
def test_an_error_of_a_rule_shows_its_line_and_row(small: str):
    output = invoke("late.py:Times", "unit=0", "--small-mb", small, "--quiet", status=1).output
    assert "late.py\", line 17, in rule Times.late" in output
    assert "v = Row(user='ann', url='/a', time=100, file='visits/a.csv', at=14)" in output
    assert "/bloompy/" not in output
    assert "/bloompy_mr/" not in output


@pytest.mark.slow
@pytest.mark.parametrize(("arguments", "message"), [
    (("late.py:Time",), "did you mean Times?"),
    (("late.py:Times", "vists=a.csv"), "Times has no 'vists'; did you mean visits?\nhint: it has data set visits; params least, unit; output times"),
    (("late.py:Times", "visits/a.csv"), "'visits/a.csv' is not of the form NAME=VALUE\nhint: put quotes around a glob"),
    (("late.py:Times", "visits=a", "visits=b"), "visits is given twice"),
    (("late.py:Times", "least=much"), "Times(least='much') does not match the type of the default, 0\nhint: pass a number"),
    (("late.py:Times", "visits=none/*.csv"), "no file at 'none/*.csv'\nhint: "),
    (("late.py:Times", "visits=users.csv"), "users.csv has no column 'user': its header, line 1, is 'name', 'country'\nhint: "),
    (("late.py:Times", "times=users.csv"), "users.csv exists already, and bloompy does not replace it\nhint: "),
    (("bloompy_mr:JobTracker",), "bloompy_mr:JobTracker is not a Flow\nhint: "),
], ids=lambda one: one[-1] if isinstance(one, tuple) else "")  # fmt: skip
def test_mistakes_are_told_with_a_remedy(arguments: tuple[str, ...], message: str):
    output = invoke(*arguments, status=1).output
    assert message in output
    assert len(output.splitlines()) <= 2


def test_a_data_set_given_as_an_option():
    output = invoke("late.py:Times", "--visits", "a.csv", status=2).output
    assert "No such option '--visits'. For a file or a param, write visits=VALUE." in output
