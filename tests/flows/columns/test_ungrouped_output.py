"""Records by columns: all of them, in the order of the input, whatever stands in the files."""

from __future__ import annotations

import csv
import gzip
import warnings
from pathlib import Path
from random import Random
from typing import Any

import pytest

pytest.importorskip("pyarrow")

from bloompy import agg, interface, rule
from bloompy_mr import Flow, count, files
from bloompy_mr.flows import evaluation, flow
from bloompy_mr.flows.job_runner import FlowJobRunner
from tests.campaigns.seeds import Seeds
from tests.flows.columns.test_same_as_rows import Text
from tests.flows.harness import imported
from tests.flows.inprocess import InProcess
from tests.misleading import misleading_rules_accepted

pytestmark = pytest.mark.usefixtures("misleading_rules")  # A run checks the generated comparisons again.


class Records(Text):
    """A random program that only filters and changes the records of a random file."""

    def __init__(self, random: Random) -> None:
        super().__init__(random)
        self.joins = random.choice(["", "", "in"])

    def rule(self) -> tuple[str, str]:
        random = self.random
        columns = [random.choice([self.of("str"), self.of("int"), self.of("float"), self.number(1), "r.at"]) for _ in range(random.randint(1, 3))]
        tests = "".join(f" if {self.test()}" for _ in range(random.choice([0, 0, 1, 2]))) + " if r.a in self.others" * (self.joins == "in")
        return ", ".join(f"c{i}" for i in range(len(columns))), f"(({', '.join(columns)},) for r in self.rows{tests})"

    def program(self, path: Path) -> str:
        second = self.rule()[1].replace("self.rows", "self.rows if r.i") if self.random.random() < 0.3 else ""
        text = super().program(path).replace("class P(Flow)", "class P(Flow, records=True)")
        width = text.partition("interface.output(")[2].partition(")")[0].count(",") + 1
        return text + (f"        self.out <= {second}\n" if second and second.partition(",) for")[0].count(", ") + 1 == width else "")


@pytest.fixture(autouse=True)
def in_process(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """What goes by rows needs no cluster here."""
    monkeypatch.setattr(flow, "_lazy_submitter", lambda stack, on, *rest: FlowJobRunner(InProcess(tmp_path / "jobs"), *rest).run)


def records_in(path: Path) -> list[list[str]]:
    """Those of a file of CSV or TSV."""
    packed = path.suffix == ".gz"
    with (gzip.open if packed else open)(path, "rt", encoding="utf-8", newline="") as source:
        return list(csv.reader(source, delimiter="," if packed else "\t"))


@pytest.mark.campaign(size=24)
def test_records_come_in_the_order_of_the_input(seeds: Seeds, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bloompy_mr.flows.columns.files.csv_parser.PIECE_BYTES", 500)
    went = 0
    for seed in seeds:
        text = Records(Random(seed))
        path, program = tmp_path / f"{seed}.csv", tmp_path / f"listing_{seed}.py"
        path.write_bytes(text.file().encode())
        (tmp_path / "others.csv").write_bytes(text.others().encode())
        program.write_text(text.program(path))
        with warnings.catch_warnings(), misleading_rules_accepted():
            warnings.simplefilter("ignore")
            made = imported(program).P
        found, files = list[list[str] | None](), [tmp_path / f"{seed}-{i}.{'tsv' if seed % 5 else 'csv.gz'}" for i in range(2)]
        for by_columns, written in zip((True, False), files, strict=True):
            one = made(out=written)
            with monkeypatch.context() as patch:
                if not by_columns:
                    patch.setattr("bloompy_mr.flows.columnar_steps.steps.in_threads", lambda *_: "is told to")
                try:
                    report = one.run(small=200, workers=2, split_bytes=3000)
                except Exception:
                    found.append(None)
                    continue
            found.append(list(map(repr, one.out)))
            went += by_columns and bool(found[0]) and not any(step.by_job for step in report.steps)
        assert found[0] == found[1], f"seed {seed}\n{program.read_text()}"
        assert not found[0] or records_in(files[0]) == records_in(files[1]), f"seed {seed}\n{program.read_text()}"
    if seeds.are_fixed:
        assert went > seeds.size // 12


class Truth(Flow):
    rows = files("none", "i: int, j: int")
    out = interface.output("-> places: frozenset")

    @rule
    def fill(self):
        self.out <= (agg.collect_set(r.j) for r in self.rows if r.i)


def test_a_number_as_a_condition_holds_where_it_is_not_0(tmp_path: Path) -> None:
    (tmp_path / "rows.csv").write_text("i,j\n" + "".join(f"{int(j == 3)},{j}\n" for j in range(100)))
    made = Truth(rows=tmp_path / "rows.csv")
    made.run(small=0, workers=1)
    assert made.out.places == {3}


class Mixed(Flow, records=True):
    """Takes a third more time of processors without being done in two parts, over 90 MB: one rule calls a function that increments a counter."""

    rows = files("none", "a, i: int, bad: int")
    counts = interface.output("a -> n: int, sum: int")
    kept = interface.output("a, i: int")
    called = interface.output("a -> n: int")

    @rule
    def fill(self):
        self.counts <= ((r.a, agg.count(), agg.sum(r.i)) for r in self.rows)
        self.kept <= ((r.a, r.i) for r in self.rows if r.i > 2)
        self.called <= ((shouted(r.a), agg.count()) for r in self.rows)


def shouted(text: str) -> Any:
    count("shouted")
    return text.upper()


def test_one_rule_that_goes_by_rows_does_not_keep_others_from_columns(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(evaluation, "TWICE_BYTES", 0)
    (tmp_path / "rows.csv").write_text("a,i,bad\n" + "".join(f"{'xy'[i % 2]},{i % 5},{i}\n" for i in range(500)))
    found, expected = Mixed(rows=tmp_path / "rows.csv"), Mixed(rows=tmp_path / "rows.csv")
    report = found.run(small=0, workers=2, split_bytes=1000)
    assert [(step.fills, step.by_job) for step in report.steps] == [(("counts", "kept"), False), (("called",), True)]
    expected.tick()
    for name in ("counts", "kept", "called"):
        assert sorted(getattr(found, name)) == sorted(getattr(expected, name))
    assert list(found.kept) == list(expected.kept)
