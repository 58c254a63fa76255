"""Compares the CPU time of `tpch`, `everyday` and `flows` with that of the previous release: `python -m benchmarks.flows_since_release`.

The data are a tenth of the size in those benchmarks. Each query counts with the best of two runs.
"""

from __future__ import annotations

import os
import statistics
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from unittest import mock

from benchmarks import everyday, flows, tpch
from benchmarks.baseline import earlier_sources
from benchmarks.measure import ROOT
from benchmarks.tasks import inputs
from benchmarks.tasks.in_duckdb import QUERIES

type Query = Callable[[], float]
"""Runs a query in a new process, and returns its CPU seconds."""


def write_queries(directory: Path) -> dict[str, list[Query]]:
    """Write the data into a directory, and return the queries of each benchmark."""
    tables = {file_format: tpch.write_files(directory, file_format, 0.1) for file_format in ("parquet", "tbl")}
    orders = everyday.write_files(directory, everyday.ORDERS // 10)
    inputs.write(directory, 8)
    inputs.write_requests(directory, 32)

    def tpch_s(number: int, file_format: str) -> float:
        return tpch.cost_of("rules", number, tables[file_format], file_format).cpu_s

    def everyday_s(name: str) -> float:
        with tempfile.TemporaryDirectory() as answers:
            return everyday.cost_of("rules", name, orders, Path(answers, "rules.parquet"), None)

    def task_s(task: str) -> float:
        return flows.used("rules", task, directory)[0]

    return {
        "tpch": [partial(tpch_s, number, file_format) for file_format in tables for number in tpch.NUMBERS],
        "everyday": [partial(everyday_s, name) for name in everyday.QUERIES],
        "flows": [partial(task_s, task) for task in (*QUERIES, "count and sum by key", "distinct keys")],
    }


def ratio(query: Query, earlier: Path) -> float:
    """Return the time of a query divided by its time with the earlier sources. The two sides take turns."""
    times_s: dict[Path, list[float]] = {ROOT: [], earlier: []}
    for sources in (ROOT, earlier, earlier, ROOT):
        with mock.patch.object(flows, "ROOT", sources):
            times_s[sources].append(query())
    return min(times_s[ROOT]) / min(times_s[earlier])


if __name__ == "__main__":
    # Otherwise, the earlier sources would be compiled in every run, while ours may have their bytecode already.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    with earlier_sources() as release, tempfile.TemporaryDirectory() as data:
        for benchmark, queries in write_queries(Path(data)).items():
            print(f"{benchmark}: {statistics.geometric_mean(ratio(query, release) for query in queries):.2f}", flush=True)
