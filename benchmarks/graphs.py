"""Five queries over graphs in memory, beside DuckDB on one thread and beside plain Python. All must return the same rows."""

from __future__ import annotations

import subprocess
import sys

from benchmarks import inputs
from benchmarks.figures import Comparison
from benchmarks.graph_queries import cheapest_paths, closure, points_to, same_generation, triangles
from benchmarks.measure import ROOT, WrongResult, command, compare, require_packages

QUERIES = [
    ("transitive closure", closure, inputs.DIGRAPH_PATHS),
    ("same generation", same_generation, inputs.SAME_GENERATION),
    ("cheapest paths", cheapest_paths, inputs.CHEAPEST),
    ("triangles", triangles, inputs.TRIANGLES),
    ("points-to analysis", points_to, inputs.POINTS_TO),
]
"""Each query has a title, a module, and the number of its rows at a small and at the full size."""


def peak_megabytes(query: str, contestant: str, size: int, expected: int) -> float:
    """Run a contestant in a new process, and return its peak memory. Raise WrongResult unless it gives the expected number of rows."""
    printed = subprocess.check_output([sys.executable, "-m", "benchmarks.graph_queries", query, contestant, str(size)], cwd=ROOT)
    rows, peak_bytes = map(int, printed.split())
    if rows != expected:
        raise WrongResult(f"{contestant} gave {rows:,} rows, not {expected:,}")
    return peak_bytes / 1e6


def figures(small: bool = False) -> list[Comparison]:
    require_packages("duckdb", "numpy")
    choose = min if small else max
    comparisons = []
    for title, module, rows_by_size in QUERIES:
        size, rows = choose(rows_by_size.items())
        work = f"{title}, {size:,} nodes"
        seconds = compare(module.contestants(size), 1 if small else 3, rows)
        ours = seconds.pop("bloompy")
        comparisons += [Comparison("graph queries", work, peer, "s of CPU", ours, theirs) for peer, theirs in seconds.items()]
    size, rows = choose(inputs.POINTS_TO.items())
    ours, theirs = ([peak_megabytes("points_to", contestant, size, rows)] for contestant in ("bloompy", "plain Python"))
    return [*comparisons, Comparison("memory of a graph query", f"points-to analysis, {size:,} nodes", "plain Python", "MB", ours, theirs)]


if __name__ == "__main__":
    command(__doc__, figures)
