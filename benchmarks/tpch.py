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
from statistics import geometric_mean
from typing import Any, NamedTuple

from benchmarks import flows
from benchmarks.measure import Figure, WrongResult, command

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


def ratio(number: int, ours: Cost, theirs: Cost) -> float:
    """Return the ratio of two times. Raise WrongResult if the rows differ by more than the rounding of floats."""
    pairs = (pair for rows in zip(ours.rows, theirs.rows, strict=True) for pair in zip(*rows, strict=True))
    if len(ours.rows) != len(theirs.rows) or not all(a == b or (type(a) is float and math.isclose(a, b, rel_tol=1e-10)) for a, b in pairs):
        raise WrongResult(f"the contestants give different rows for query {number}")
    return ours.cpu_s / theirs.cpu_s


def summary(what: str, ratios: dict[int, float], mean_goal: float | None, worst_goal: float | None) -> list[Figure]:
    print(f"{what}:", ", ".join(f"Q{number} {value:.1f}" for number, value in ratios.items()), flush=True)
    return [
        Figure(f"{what}, geometric mean", geometric_mean(ratios.values()), "", mean_goal),
        Figure(f"{what}, worst query", max(ratios.values()), "", worst_goal),
    ]


def figures(small: bool = False) -> list[Figure]:
    scale = 0.02 if small else 1
    parquet, text, growth, cluster = (dict[int, float]() for _ in range(4))
    memory_bytes = 0
    with tempfile.TemporaryDirectory() as name:
        parquet_files = write_files(Path(name), "parquet", scale)
        tenth = write_files(Path(name), "parquet", scale / 10)
        text_files = write_files(Path(name), "tbl", scale)
        cost_of("rules", 3, tenth, "parquet")  # This compiles what the runs import.
        for number in [3] if small else NUMBERS:
            ours = cost_of("rules", number, parquet_files, "parquet")
            parquet[number] = ratio(number, ours, cost_of("duckdb", number, parquet_files, "parquet"))
            growth[number] = ours.cpu_s / cost_of("rules", number, tenth, "parquet").cpu_s
            cluster[number] = ratio(number, cost_of("cluster", number, parquet_files, "parquet"), ours)
            from_text = cost_of("rules", number, text_files, "tbl")
            text[number] = ratio(number, from_text, cost_of("duckdb", number, text_files, "tbl"))
            memory_bytes = max(memory_bytes, ours.memory_bytes, from_text.memory_bytes)
    return [
        *summary(f"scale {scale}, Parquet with Decimal ÷ DuckDB", parquet, 2.5, 10),
        *summary(f"scale {scale}, text files with float ÷ DuckDB", text, 2, 6),
        *summary(f"Parquet, scale {scale} ÷ scale {scale / 10}", growth, None, 12),
        *summary("Parquet, a local cluster with its start ÷ one process", cluster, 3, None),
        Figure("memory of one process, worst query", memory_bytes / 1e9, "GB", 2),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
