"""Compares the CPU time of small work in MapReduce with that of the previous release: `python -m benchmarks.jobs_since_release`.

Each time is that of all processes, and the median of several runs in which the releases take turns.
"""

from __future__ import annotations

import os
import resource
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from benchmarks.baseline import earlier_sources
from benchmarks.measure import ROOT

ROUNDS = 3

_EMPTY_CALLS = """
import time, psutil
from bloompy_mr import LocalCluster

def cpu_s():
    return time.process_time() + sum(sum(child.cpu_times()[:4]) for child in psutil.Process().children(recursive=True))

CALLS = 2_000
with LocalCluster(2, map_slots=1, reduce_slots=1) as cluster, cluster.client.executor() as executor:
    list(executor.map(abs, range(50)))
    before_s = cpu_s()
    assert list(executor.map(abs, range(CALLS))) == list(range(CALLS))
    print((cpu_s() - before_s) / CALLS)
"""


def run_python(sources: Path, *arguments: str) -> tuple[str, float]:
    """Run Python in a new directory that has a short text. Return its output and its CPU seconds."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "BLOOMPY"))}
    environment |= {"PYTHONPATH": str(sources), "BLOOMPY_CONFIG": os.devnull}
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "rose.txt").write_text("a rose is\na rose\n", encoding="utf-8")
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        output = subprocess.check_output([sys.executable, *arguments], cwd=directory, env=environment, text=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return output, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def tiny_job_s(sources: Path) -> float:
    return run_python(sources, "-m", "bloompy", "mr", "run", "wordcount", "--input", "rose.txt", "--output", "counts", "--quiet")[1]


def empty_call_s(sources: Path) -> float:
    return float(run_python(sources, "-c", _EMPTY_CALLS)[0])


def compare(name: str, measure: Callable[[Path], float], release: Path) -> None:
    """Print both times and their ratio. An earlier run of each release fills its caches."""
    rounds = [(measure(ROOT), measure(release)) for _ in range(1 + ROUNDS)][1:]
    now_s, earlier_s = map(statistics.median, zip(*rounds, strict=True))
    print(f"{name}: {1000 * now_s:.2f} ms, earlier {1000 * earlier_s:.2f} ms, ratio {now_s / earlier_s:.2f}", flush=True)


if __name__ == "__main__":
    with earlier_sources() as previous_release:
        compare("a tiny mr run", tiny_job_s, previous_release)
        compare("an empty call of an executor", empty_call_s, previous_release)
