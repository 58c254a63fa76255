"""The CPU time of a large file, and of a word count, in all processes, beside that in the previous release. It needs Linux.

Both clusters run at once, and take turns at going first.
Their start and their first round do not count, so both have their bytecode. Each figure is the median of all pairs of rounds.
"""

from __future__ import annotations

import os
import shutil
import statistics
import subprocess
import sys
from pathlib import Path

from benchmarks.baseline import PREVIOUS_VERSION, earlier_sources
from benchmarks.figures import Figure
from benchmarks.measure import ROOT, WrongResult, command

LIMIT = 1.15
"""Single pairs of rounds differ by a tenth."""
TRIALS = {
    "large_file": ("writing and reading {} MB with three replicas", 64),
    "word_count": ("a word count of {} MB", 8),
}
"""For each trial of `benchmarks.data_path_trials`, what it measures, and the megabytes of a round."""


def start_trial(sources: Path, trial: str, megabytes: int) -> subprocess.Popen[str]:
    """Start a trial whose processes all import bloompy from `sources`."""
    environment = os.environ | {"PYTHONPATH": str(sources)}
    arguments = [sys.executable, "-m", "benchmarks.data_path_trials", trial, str(megabytes)]
    return subprocess.Popen(arguments, cwd=sources, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def cpu_of_round(process: subprocess.Popen[str]) -> float:
    """Let a trial do its work once, and return the CPU seconds."""
    assert process.stdout is not None
    print(file=process.stdin, flush=True)
    if not (line := process.stdout.readline()):
        raise WrongResult(f"{process.args} has failed")
    return float(line)


def cpu_ratios(earlier: Path, trial: str, megabytes: int, pairs: int) -> list[float]:
    """Start both clusters, and return today's CPU time divided by the earlier one, for each pair of rounds."""
    ratios = []
    with start_trial(ROOT, trial, megabytes) as ours, start_trial(earlier, trial, megabytes) as theirs:
        order = [ours, theirs]
        for _ in range(1 + pairs):
            seconds = {process: cpu_of_round(process) for process in order}
            ratios.append(seconds[ours] / seconds[theirs])
            order.reverse()
    return ratios[1:]


def figures(small: bool = False) -> list[Figure]:
    starts, pairs = (1, 1) if small else (2, 6)  # One set of processes can be some percent faster than an equal one.
    measured = []
    with earlier_sources() as earlier:
        shutil.copy(ROOT / "benchmarks/data_path_trials.py", earlier / "benchmarks")
        for trial, (text, full_size) in TRIALS.items():
            megabytes = full_size // 8 if small else full_size
            ratios = [ratio for _ in range(starts) for ratio in cpu_ratios(earlier, trial, megabytes, pairs)]
            what = f"CPU for {text.format(megabytes)}"
            measured.append(Figure(what, statistics.median(ratios), f"times {PREVIOUS_VERSION}", LIMIT))
            measured.append(Figure(f"{what}, standard deviation of {len(ratios)} pairs", statistics.pstdev(ratios), "times"))
    return measured


if __name__ == "__main__":
    command(__doc__, figures)
