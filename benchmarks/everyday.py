"""Ten everyday queries of an analyst as untuned rules over Parquet files, beside DuckDB on the same files.

The data are 4 million orders of a food delivery service, and four smaller tables. Each contestant runs each query once, in a Python of its
own, with two threads. It writes its answer to a Parquet file, and the answers must agree. Times are CPU seconds of all its processes,
without importing the libraries. To run a single query on data that you keep, call `run_query`.
"""

from __future__ import annotations

import math
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks import flows
from benchmarks.everyday_queries import SQL, TABLES, connect
from benchmarks.figures import Comparison
from benchmarks.measure import WrongResult, command, require_packages

QUERIES = list(SQL)
ORDERS = 4_000_000
FEW_ORDERS = 3_000


class Result(NamedTuple):
    """The CPU seconds of both contestants for one query, and the number of rows in their answer."""

    rules_s: float
    duckdb_s: float
    rows: int


def write_files(directory: Path, orders: int) -> Path:
    """Write the tables into a directory inside this one, and return it. Keep the tables that are already there."""
    target = directory / f"orders-{orders}"
    target.mkdir(parents=True, exist_ok=True)
    if missing := [table for table in TABLES if not (target / f"{table}.parquet").exists()]:
        with connect() as connection:
            connection.execute(f"create macro order_count() as {orders}")
            connection.execute((Path(__file__).with_name("everyday_queries") / "data.sql").read_text(encoding="utf-8"))
            for table in missing:
                unfinished = target / f"{table}.unfinished"
                connection.view(table).write_parquet(str(unfinished))
                unfinished.rename(target / f"{table}.parquet")
    return target


def cost_of(contestant: str, name: str, data: Path, answer: Path, limit_s: float | None) -> float:
    """Run one query in a new process, and return its CPU seconds. A timeout or an interrupt also ends its workers."""
    before_s = sum(os.times()[2:4])
    program = [sys.executable, "-m", "benchmarks.everyday_queries", contestant, name, str(answer)]
    with subprocess.Popen(program, cwd=data, env=flows.environment(), stdout=subprocess.PIPE, start_new_session=True) as process:
        try:
            imports_s, _ = process.communicate(timeout=limit_s)
        finally:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
    if process.returncode:
        raise WrongResult(f"{contestant} failed at {name}")
    return max(sum(os.times()[2:4]) - before_s - float(imports_s), 0.01)


def read_rows(answer: Path) -> list[tuple[Any, ...]]:
    """Return the sorted rows of a Parquet file."""
    with connect() as connection:
        return connection.execute("from read_parquet(?) order by all", [str(answer)]).fetchall()


def check(name: str, ours: list[tuple[Any, ...]], theirs: list[tuple[Any, ...]]) -> None:
    """Raise WrongResult if the rows differ by more than the rounding of floats. Decimals must be equal."""
    if len(ours) != len(theirs):
        raise WrongResult(f"{name}: the rules give {len(ours):,} rows, but DuckDB gives {len(theirs):,}")
    for our, their in zip(ours, theirs, strict=True):
        if not all(a == b or (type(a) is type(b) is float and math.isclose(a, b)) for a, b in zip(our, their, strict=True)):
            raise WrongResult(f"{name}: the rules give {our}, but DuckDB gives {their}")


def run_query(name: str, directory: str | Path, orders: int = ORDERS, limit_s: float | None = None) -> Result:
    """Run one of `QUERIES` with both contestants. The first call writes the data into the directory, and later calls reuse them.

    Raises:
        subprocess.TimeoutExpired: a contestant took more than `limit_s` seconds of elapsed time.
        WrongResult: a contestant failed, or the answers differ.
    """
    if name not in QUERIES:
        raise ValueError(f"there is no query {name!r}; there are {', '.join(QUERIES)}")
    data = write_files(Path(directory), orders)
    with tempfile.TemporaryDirectory() as answers:
        ours, theirs = Path(answers, "rules.parquet"), Path(answers, "duckdb.parquet")
        rules_s = cost_of("rules", name, data, ours, limit_s)
        duckdb_s = cost_of("duckdb", name, data, theirs, limit_s)
        rows = read_rows(ours)
        check(name, rows, read_rows(theirs))
    return Result(rules_s, duckdb_s, len(rows))


def figures(small: bool = False) -> list[Comparison]:
    require_packages("duckdb", "pyarrow")
    names, orders = (QUERIES[:1], FEW_ORDERS) if small else (QUERIES, ORDERS)
    with tempfile.TemporaryDirectory() as directory:
        if not small:
            run_query("active_customers", directory)  # This compiles what the runs import.
        results = {name.replace("_", " "): run_query(name, directory, orders) for name in names}
    return [
        Comparison("everyday queries, after tuning", name, "DuckDB", "s of CPU", [result.rules_s], [result.duckdb_s])
        for name, result in results.items()
    ]


if __name__ == "__main__":
    command(__doc__, figures)
