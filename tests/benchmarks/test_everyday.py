"""The everyday queries give the same answers as rules and as SQL."""

from __future__ import annotations

import subprocess
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from benchmarks import everyday
from benchmarks.everyday_queries.__main__ import in_duckdb, in_rules
from benchmarks.measure import WrongResult

pytest.importorskip("duckdb")
pytest.importorskip("pyarrow")


@pytest.fixture(scope="module")
def data(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return everyday.write_files(tmp_path_factory.mktemp("everyday"), everyday.FEW_ORDERS)


@pytest.mark.slow
@pytest.mark.parametrize("name", everyday.QUERIES)
def test_the_answers_agree(name: str, data: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(data)
    ours, theirs = tmp_path / "rules.parquet", tmp_path / "duckdb.parquet"
    in_rules(name, str(ours))
    in_duckdb(name, str(theirs))
    rows = everyday.read_rows(ours)
    assert rows
    everyday.check(name, rows, everyday.read_rows(theirs))


@pytest.mark.parametrize("rows", [[], [(None,)], [(Decimal("1000000000.01"),)]])
def test_another_answer_is_rejected(rows: list[tuple[Any, ...]]) -> None:
    with pytest.raises(WrongResult, match="revenue: the rules give"):
        everyday.check("revenue", rows, [(Decimal("1000000000.00"),)])


def test_a_query_stops_at_its_time_limit(data: Path) -> None:
    with pytest.raises(subprocess.TimeoutExpired):
        everyday.run_query("retention", data.parent, everyday.FEW_ORDERS, limit_s=0.001)
