"""What `explain()` says before a run is what the run does, and after it what was done."""

from __future__ import annotations

import logging
import os
from pathlib import Path
from typing import Any

import pytest

from bloompy import agg, interface, rule, scratch
from bloompy_mr import Flow, files
from tests.flows import examples
from tests.flows.inprocess import InProcess
from tests.flows.tasks import PageRank, TopUrls


@pytest.fixture(autouse=True)
def _files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    examples.write(tmp_path)
    monkeypatch.chdir(tmp_path)


def test_before_a_run_it_tells_the_first_job_and_what_the_rest_depends_on(tmp_path: Path):
    pytest.importorskip("pyarrow")
    explanation = TopUrls().explain(small=100, on=InProcess(tmp_path / "jobs"))
    assert str(explanation) == """\
TopUrls: needs jobs
1 job    visits   2 files, 176 B, 2 maps   in memory: users, 53 B
         hits     count by country, url    by columns; combined in maps, up to ~292 B shuffled to 2 reduces; 54% of it to number 0
2 here   top      top by country           if hits has at most 100 B, otherwise a job"""
    assert ">count by country, url</td>" in explanation._repr_html_()
    assert TopUrls().explain().summary == "TopUrls: needs no job"


def test_it_tells_what_goes_by_columns_and_what_stands_against_it(monkeypatch: pytest.MonkeyPatch):
    pytest.importorskip("pyarrow")
    flow: Any = TopUrls()
    assert str(flow.explain(small=100)) == """\
TopUrls: needs no job
1 here   visits   2 files, 176 B, 2 maps   in memory: users, 53 B
         hits     count by country, url    by columns
2 here   top      top by country           if hits has at most 100 B, otherwise a job"""
    flow.run(small=100)
    assert " by columns, 5 rows" in str(flow.explain())
    assert "Python computes len(parts(v.url))" in str(Deep().explain(small=100))
    monkeypatch.setattr("bloompy_mr.flows.work.find_spec", lambda _: None)
    assert "by rows: pyarrow is not installed (pip install 'bloompy[parquet]')" in str(TopUrls().explain(small=100))


class Deep(Flow):
    visits = files("visits/*.csv", "user, url, time: int")
    depths = interface.output("depth: int -> n: int")

    @rule
    def count(self):
        self.depths <= ((len(parts(v.url)), agg.count()) for v in self.visits)


def parts(url: str) -> list[str]:
    return url.split("/")


class Lengths(Flow):
    texts = files("texts/*.txt", format="lines")
    lengths = interface.output("length: int -> n: int")

    @rule
    def count(self):
        self.lengths <= ((len(one.text), agg.count()) for one in self.texts)


@pytest.mark.slow
@pytest.mark.parametrize(("count", "maps"), [(1, 4), (3, 6), (40, 4)])
def test_all_cores_have_work_whether_files_are_large_or_many(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, count: int, maps: int
):
    monkeypatch.setattr(os, "cpu_count", lambda: 2)
    (tmp_path / "texts").mkdir()
    for number in range(count):
        (tmp_path / "texts" / f"{number}.txt").write_text("a rose is a rose\n" * (500_000 // count))
    (tmp_path / "texts" / ".hidden").touch()
    caplog.set_level(logging.INFO, "bloompy_mr.input")
    assert f"{maps} maps" in str(Lengths(texts=f"{tmp_path}/texts").explain(small=0))
    assert len(caplog.messages) == 1  # what is left out is said once


@pytest.mark.slow
def test_after_a_run_it_tells_what_was_done(tmp_path: Path):
    flow: Any = PageRank()
    run = flow.run(small=0, ticks=4, on=InProcess(tmp_path / "jobs"))
    explanation = flow.explain()
    assert sum(one.times for one in explanation.steps) == len(run.steps)
    assert max(one.times for one in explanation.steps) == 3  # what votes does so in each tick but the last
    assert sum(one.seconds for one in explanation.steps) == pytest.approx(sum(one.seconds for one in run.steps))


def test_a_notebook_shows_what_a_run_has_left():
    flow: Any = TopUrls()
    flow.run()
    assert "Korea, South" in flow._repr_html_()
    assert "visits" not in flow._repr_html_()
    assert "keeps only outputs" in repr(flow.visits)
    assert "keeps only outputs" in flow.visits._repr_html_()


class Needy(Flow):
    visits = files("visits/*.csv", "user, url, time: int")
    order = interface.output("url, place: int ->")
    near = scratch("a, b")
    far = scratch("a, b")
    pairs = interface.output("a, b")

    @rule
    def places(self):
        self.order <= ((v.url, agg.rank(v.time)) for v in self.visits)

    @rule
    def reached(self):
        self.near <= ((v.user, w.url) for v in self.visits for w in self.visits if v.time < w.time)
        self.far <= self.near
        self.far <= ((p.a, q.b) for p in self.far for q in self.near if p.b == q.a)
        self.pairs <= self.far
        self.pairs <= ("a row", "of no input")


def test_it_names_the_rules_that_need_small_inputs():
    first, second = Needy().explain().remarks  # The rule with agg.rank is not among them.
    assert first.endswith(", so its inputs must stay small")
    assert "Needy.reached at " in first
    assert "joins its inputs without an equality" in first
    assert "depends on its own result" in second
