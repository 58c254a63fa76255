"""The CPU time to define our own classes without the disk cache, and to run their ticks, beside commit 91beeea6, which had no blocks.

Both versions run `timed_classes.py` with their own rules, and take turns. Each figure is the median of the ratios of those turns.
A process can define the classes only once, and can be some percent faster than an equal one. So there are several pairs of processes.
"""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from benchmarks.campaign_speed import ROOT, extract_earlier_sources
from benchmarks.measure import Figure, WrongResult, command

EARLIER_COMMIT = "91beeea6"
TICKS = {
    "namenode": "ticks of a NameNode",
    "leader": "ticks of a MultiPaxos leader",
    "jobtracker": "ticks of a JobTracker, with its simulated cluster",
}
"""The trials of `timed_classes.py` that run ticks, and what each measures."""


def start_version(sources: Path, bytecode: Path) -> subprocess.Popen[str]:
    """Start a process that imports bloompy from `sources`, and keeps Python's bytecode in the directory `bytecode`."""
    # With -P, Python does not put the script's folder on the path. That folder has modules with names such as `requests`.
    arguments = [sys.executable, "-P", str(Path(__file__).with_name("timed_classes.py"))]
    environment = {**os.environ, "PYTHONPATH": str(sources), "PYTHONPYCACHEPREFIX": str(bytecode), "PYTHONDONTWRITEBYTECODE": ""}
    return subprocess.Popen(arguments, cwd=sources, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def result_of(process: subprocess.Popen[str], trial: str) -> float:
    """Let a process run one trial, and return the number that it prints."""
    print(trial, file=process.stdin, flush=True)
    if not (line := process.stdout.readline()):
        raise WrongResult(f"the process ended in the trial {trial!r}; its error is above")
    return float(line)


def ratios_of_a_pair(earlier_sources: Path, trials: list[str]) -> Iterator[tuple[str, float]]:
    """Start both versions, and yield each trial with today's result divided by the earlier one."""
    bytecode = earlier_sources / "bytecode"
    with start_version(ROOT, bytecode) as today, start_version(earlier_sources, bytecode) as earlier:
        for trial in trials:
            yield trial, result_of(today, trial) / result_of(earlier, trial)


def figures(small: bool = False) -> list[Figure]:
    pairs, turns = (1, 1) if small else (7, 3)
    ratios = defaultdict(list)
    with tempfile.TemporaryDirectory() as directory:
        earlier = Path(directory)
        extract_earlier_sources(earlier, EARLIER_COMMIT)
        if not small:
            list(ratios_of_a_pair(earlier, ["define"]))  # This pair writes the bytecode.
        for _ in range(pairs):
            for trial, ratio in ratios_of_a_pair(earlier, ["define", "rules", *list(TICKS) * turns]):
                ratios[trial].append(ratio)
    median = {trial: statistics.median(values) for trial, values in ratios.items()}
    unit = f"times {EARLIER_COMMIT}"
    return [
        Figure("defining our classes without the cache", median["define"], unit, 1.05),
        Figure("the number of their rules", median["rules"], unit),
        *(Figure(what, median[trial], unit, 1) for trial, what in TICKS.items()),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
