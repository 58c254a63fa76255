"""A run warns of inputs and functions that would give an unintended result, and is silent about their harmless relatives."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.flows.harness import imported
from tests.flows.inprocess import InProcess

PROGRAM = """
from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

SEEN, CACHE = set(), dict()

def is_new(item):
    return item not in SEEN and not SEEN.add(item)

def cached(item):
    return CACHE.setdefault(item, item.upper())

class Query(Flow, records=True):
    sales = files("sales.csv", {declaration})
    out = interface.output("-> value")

    @rule
    def fill(self):
        self.out <= (agg.max(s.price) for s in self.sales if {condition})
"""
TYPED = '"item, price: int"'


@pytest.mark.slow
@pytest.mark.parametrize(("declaration", "condition", "records", "warning"), [
    (TYPED, "s.item", "a,9 b,10 Total,19", "sales.csv ends with a line of totals ('Total')"),
    pytest.param(TYPED, "s.item", "a,1 " * 3000 + "Sum:,3000", "line of totals", id="long"),
    (TYPED, "s.item", "Shell,9 BP,10 Total,12", ""),
    (TYPED, "s.item", "a,9 b,10 c,19", ""),
    (TYPED, "s.item", "", ""),
    (TYPED, "s.item != 'Total'", "a,9 b,10 Total,19", ""),
    ('"item: int, price: int", bad=0.5', "s.item", "1,9 2,10 Total,19", ""),
    ('"item, price"', "s.item", "a,9 b,10", "agg.max orders the numbers in sales.price as texts"),
    ('"item, price"', "s.item", "a,2023 b,2024", ""),
    ('"item, price"', "s.item", "a,9 b,10 c,x", ""),
    ('"item, price: str"', "s.item", "a,9 b,10", ""),
    (TYPED, "is_new(s.item)", "a,1 " * 20, "keeps state in SEEN"),
    (TYPED, "cached(s.item)", "a,1 " * 20, ""),
])
def test_a_run_warns_once_and_only_with_reason(declaration, condition, records, warning, tmp_path, monkeypatch, caplog) -> None:
    monkeypatch.chdir(tmp_path)
    Path("sales.csv").write_text("\n".join(["item,price", *records.split(), ""]))
    Path("query.py").write_text(PROGRAM.format(declaration=declaration, condition=condition))
    monkeypatch.setattr("bloompy_mr.flows.job_runner.FlowJobRunner._connected", lambda *_: InProcess(tmp_path / "tasks"))
    as_job = {"small": 0, "split_bytes": 30} if "(" in condition else {}
    imported(tmp_path / "query.py").Query().run(**as_job)
    assert [warning in message for message in caplog.messages] == [True] * bool(warning)


@pytest.mark.parametrize(("method", "path", "columns"), [
    ("tick", "sales/a.csv", "item, price"),
    ("tick", "sales/year=2024/a.csv", "year: int, item, price"),
    ("run", "sales/year=2024/a.csv", "year: int, item, price"),
])
@pytest.mark.parametrize(("records", "warning"), [("a,2 b,3 Total,5", "line of totals"), ("a,9 b,10", "as texts"), ("a,2 b,3 c,5", "")])
def test_ticks_and_partition_folders_get_the_same_warnings(method, path, columns, records, warning, tmp_path, monkeypatch, caplog) -> None:
    monkeypatch.chdir(tmp_path)
    Path(path).parent.mkdir(parents=True)
    Path(path).write_text("\n".join(["item,price", *records.split(), ""]))
    Path("query.py").write_text(PROGRAM.format(declaration=repr(columns), condition="s.item"))
    getattr(imported(tmp_path / "query.py").Query(sales="sales"), method)()
    assert [warning in message for message in caplog.messages] == [True] * bool(warning)
