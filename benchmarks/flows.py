"""Rules over files beside dask and DuckDB: CPU seconds of all processes, each contestant in a Python of its own."""

from __future__ import annotations

import math
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from benchmarks.figures import Comparison
from benchmarks.measure import ROOT, WrongResult, command, require_packages
from benchmarks.tasks.common import load_rows

FORMS = {"rules": "in_rules", "dask": "in_dask", "DuckDB": "in_duckdb"}
MEGABYTES = 32
"""The size of each kind of input of the ten tasks."""


def used(form: str, task: str, directory: Path) -> tuple[float, list[Any]]:
    """CPU seconds of a form of a task with all processes that it started, and its rows.

    Raises:
        WrongResult: it failed.
    """
    output = directory / "rows"
    program = [sys.executable, "-m", f"benchmarks.tasks.{FORMS[form]}", task, str(output)]
    with subprocess.Popen(program, cwd=directory, env=environment(), stderr=subprocess.PIPE) as process:
        assert process.stderr is not None
        said = process.stderr.read().decode()
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise WrongResult(f"{form} failed at {task}:\n{said[-3000:]}")
    found = load_rows(output)
    output.unlink()
    return usage.ru_utime + usage.ru_stime, found


def environment() -> dict[str, str]:
    """Return the environment of a script that imports the benchmarks from another directory."""
    return os.environ | {"PYTHONPATH": str(ROOT)}


def check(task: str, form: str, found: list[Any], expected: list[Any]) -> None:
    """Raise WrongResult unless the rows are those expected, but for what may differ: a sample, an estimate, one of several last pages."""
    if task == "four reports, one scan":
        *found, sample = [found[0], found[1], [(row[0], row[-1]) for row in found[2]], found[3]]
        *expected, _ = [expected[0], expected[1], [(row[0], row[-1]) for row in expected[2]], expected[3]]
        if len(sample[0][0]) != 5:
            raise WrongResult(f"{form} took {len(sample[0][0])} rows for a sample of 5")
    near = 0.1 if task == "distinct users a day" else 1e-9
    for some, others in zip(found, expected, strict=True):
        here, there = _by_key(task, some), _by_key(task, others)
        if here.keys() != there.keys() or not all(_alike(here[key], there[key], near) for key in here):
            wrong = [(key, here.get(key), there.get(key)) for key in here.keys() | there.keys() if here.get(key) != there.get(key)]
            raise WrongResult(f"{form} gave other rows for {task}: {len(here):,}, not {len(there):,}, such as {wrong[:3]}")


def _by_key(task: str, rows: Iterable[Any]) -> Mapping[Any, Any]:
    if task == "sessions ending in the best page":
        return {(user, session[0][0], session[-1][0], len(session)): 0 for user, session in rows}
    if task == "inverted index":
        return {word: sorted(Path(file).name for file in files) for word, files in rows}
    return {(*row[:-1],) if len(row) < 3 or task != "count, total, squares" else (): row[-1] for row in map(tuple, rows)}


def _alike(one: Any, other: Any, near: float) -> bool:
    if isinstance(one, float | int):
        return math.isclose(one, other, rel_tol=near, abs_tol=1e-9)
    return list(one) == list(other)


def compare_task(task: str, directory: Path, peers: Iterable[str] = ("DuckDB", "dask")) -> list[Comparison]:
    """Run a task as rules and with each peer. All must give the rows that DuckDB gives."""
    seconds = {}
    rows = {}
    for form in ("rules", *peers):
        seconds[form], rows[form] = used(form, task, directory)
    for form in rows.keys() - {"DuckDB"}:
        check(task, form, rows[form], rows["DuckDB"])
    ours = [seconds.pop("rules")]
    return [Comparison("scripts over text files", task, peer, "s of CPU", ours, [cpu_s], is_brief=True) for peer, cpu_s in seconds.items()]


def figures(small: bool = False) -> list[Comparison]:
    require_packages("duckdb", "dask", "pandas", "pyarrow")
    from benchmarks.tasks import inputs
    from benchmarks.tasks.in_duckdb import QUERIES

    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        inputs.write(directory, 8 if small else MEGABYTES)
        inputs.write_requests(directory, 8 if small else 226)
        if not small:
            compare_task("count, total, squares", directory)  # This compiles what the runs import.
        comparisons = [comparison for task in (*QUERIES, "count and sum by key") for comparison in compare_task(task, directory)]
        return comparisons + compare_task("distinct keys", directory, ["DuckDB"])


if __name__ == "__main__":
    command(__doc__, figures)
