"""A run pays only for what it uses. These tests count modules and parsed footers instead of seconds."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from bloompy_mr.flows.columns.memory_reuse import memory_reused
from bloompy_mr.flows.formats import parquet_footers
from tests.flows.harness import rows

pa = pytest.importorskip("pyarrow")
pq = pytest.importorskip("pyarrow.parquet")

PROGRAM = """
import sys
from datetime import date
from decimal import Decimal

from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

class Totals(Flow, records=True):
    sales = files(f"sales.{sys.argv[1]}", "item: int, day: date, price: Decimal")
    items = files(f"items.{sys.argv[1]}", "item: int -> brand: str")
    totals = interface.output("brand: str, day: date -> total: Decimal, mean: float")

    @rule
    def add(self):
        self.totals <= ((self.items[s.item].brand.title(), s.day, agg.sum(s.price), agg.avg(s.item)) for s in self.sales if s.item < 9)

Totals(totals=f"totals.{sys.argv[1]}").run(small=int(sys.argv[2]))
print(*sys.modules)
"""
LIBRARIES = {"pandas", "pyarrow.compute", "pyarrow.acero", "pyarrow.dataset", "asyncio", "multiprocessing"}
CLUSTER = {"bloompy.runtime.node", "bloompy_fs", "bloompy_mr.client", "bloompy_mr.cluster", "bloompy_mr.flows.job_runner"}


@pytest.mark.parametrize(
    ("file_format", "small", "needless"),
    [
        ("csv", 1 << 20, {"pyarrow", "numpy"}),
        ("csv", 1, {"pyarrow.parquet"}),
        ("parquet", 1, {"pyarrow.csv", "bloompy_mr.flows.columns.files.csv_parser", "bloompy.engine.incremental.evaluator"}),
    ],
    ids=["small files", "CSV by columns", "Parquet by columns"],
)
def test_a_run_loads_no_module_that_it_does_not_need(file_format, small, needless, tmp_path):
    from pyarrow.csv import ConvertOptions, read_csv

    (tmp_path / "sales.csv").write_text("item,day,price\n" + "1,2024-03-01,2.50\n2,2024-03-02,0.25\n" * 9)
    (tmp_path / "items.csv").write_text("item,brand\n1,acme\n2,best\n")
    for name in ("sales", "items"):
        table = read_csv(tmp_path / f"{name}.csv", convert_options=ConvertOptions(column_types={"price": pa.decimal128(9, 2)}))
        pq.write_table(table, tmp_path / f"{name}.parquet")
    (tmp_path / "totals.py").write_text(PROGRAM)
    environment = os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])}
    loaded = subprocess.check_output([sys.executable, "totals.py", file_format, str(small)], cwd=tmp_path, env=environment, text=True)
    assert set(loaded.split()) & (LIBRARIES | CLUSTER | needless) == set()
    assert [row[0] for row in rows(tmp_path / f"totals.{file_format}", "brand: str")] == ["Acme", "Best"]


def test_a_footer_is_parsed_once_for_all_splits_and_again_after_a_change(tmp_path):
    path = tmp_path / "numbers.parquet"
    parquet_footers._parsed.cache_clear()
    for version, numbers in enumerate([[1, 2, 3], [4, 5, 6, 7]], 1):
        pq.write_table(pa.table({"n": numbers}), path, row_group_size=1)
        assert [row[0] for row in rows(path, "n: int", split_bytes=1)] == numbers
        assert parquet_footers._parsed.cache_info().misses == version


@pytest.mark.skipif("CS_GNU_LIBC_VERSION" not in os.confstr_names, reason="only glibc's allocator is shared")
def test_pyarrow_gets_its_allocator_back_after_overlapping_runs(monkeypatch):
    monkeypatch.delenv("ARROW_DEFAULT_MEMORY_POOL", raising=False)
    before = pa.default_memory_pool().backend_name
    first, second = memory_reused(), memory_reused()
    first.__enter__()
    second.__enter__()
    during = pa.default_memory_pool().backend_name
    first.__exit__(None, None, None)
    second.__exit__(None, None, None)
    assert (during, pa.default_memory_pool().backend_name) == ("system", before)
