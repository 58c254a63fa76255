"""The 22 queries of TPC-H as rules over files, beside DuckDB on the same files. This is no audited run, and not comparable with one.

`tpchgen-cli` writes the data, which need 1.5 GB in the temporary directory. Each contestant runs each query once, in a Python of its own,
with two threads. Times are CPU seconds of all its processes, without importing the libraries. The answers must agree.
"""

from __future__ import annotations

import json
import math
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks import flows
from benchmarks.figures import Comparison
from benchmarks.measure import WrongResult, command, require_packages

NUMBERS = range(1, 23)


class Cost(NamedTuple):
    """What one contestant has needed for one query, and its rows."""

    cpu_s: float
    memory_bytes: int
    rows: list[list[Any]]


def write_files(directory: Path, file_format: str, scale: float) -> Path:
    """Write the tables into a new directory inside this one, and return it."""
    target = directory / f"{file_format}-{scale}"
    program = [Path(sys.executable).with_name("tpchgen-cli"), file_format, "--scale-factor", scale, "--output-dir", target]
    subprocess.run([*map(str, program)], check=True, capture_output=True)
    return target


def cost_of(contestant: str, number: int, directory: Path, file_format: str) -> Cost:
    """Run one query in a new process."""
    before_s = sum(os.times()[2:4])
    program = [sys.executable, "-m", "benchmarks.tpch_queries", contestant, str(number)]
    printed = subprocess.check_output(program, cwd=directory, env=flows.environment() | {"TPCH_FORMAT": file_format})
    imports_s, memory_bytes, rows = json.loads(printed)
    return Cost(max(sum(os.times()[2:4]) - before_s - imports_s, 0.01), memory_bytes, rows)


def compare_times(topic: str, number: int, ours: Cost, theirs: Cost) -> Comparison:
    """Compare the CPU times for a query. Raise WrongResult if the rows differ by more than the rounding of floats."""
    pairs = (pair for rows in zip(ours.rows, theirs.rows, strict=True) for pair in zip(*rows, strict=True))
    if len(ours.rows) != len(theirs.rows) or not all(a == b or (type(a) is float and math.isclose(a, b, rel_tol=1e-10)) for a, b in pairs):
        raise WrongResult(f"the contestants give different rows for query {number}")
    return Comparison(topic, f"query {number}", "DuckDB", "s of CPU", [ours.cpu_s], [theirs.cpu_s], is_brief=True)


def compare_query(number: int, parquet_files: Path, text_files: Path) -> list[Comparison]:
    """Run one query in all its forms."""
    ours, on_cluster, theirs = (cost_of(contestant, number, parquet_files, "parquet") for contestant in ("rules", "cluster", "duckdb"))
    ours_from_text, theirs_from_text = (cost_of(contestant, number, text_files, "tbl") for contestant in ("rules", "duckdb"))
    megabytes = [ours.memory_bytes / 1e6], [theirs.memory_bytes / 1e6]
    return [
        compare_times("TPC-H on Parquet", number, ours, theirs),
        compare_times("TPC-H on text files", number, ours_from_text, theirs_from_text),
        compare_times("TPC-H on Parquet, with a local cluster", number, on_cluster, theirs),
        Comparison("memory for TPC-H on Parquet", f"query {number}", "DuckDB", "MB", *megabytes, is_brief=True),
    ]


def figures(small: bool = False) -> list[Comparison]:
    require_packages("duckdb", "pyarrow")
    scale, numbers = (0.02, [3]) if small else (1, NUMBERS)
    with tempfile.TemporaryDirectory() as name:
        parquet_files = write_files(Path(name), "parquet", scale)
        text_files = write_files(Path(name), "tbl", scale)
        if not small:
            cost_of("cluster", 6, parquet_files, "parquet")  # This compiles what the runs import.
            cost_of("rules", 3, parquet_files, "parquet")
        return [comparison for number in numbers for comparison in compare_query(number, parquet_files, text_files)]


if __name__ == "__main__":
    command(__doc__, figures)
