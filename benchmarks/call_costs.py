"""What the care for calls and links costs on a healthy network: the CPU time of requests, of commits, and of idle replicas.

The peer is commit 91beeea6, which has neither flow control nor a watch of its links. Both run at once, and get their load in turns.
A set of processes can be some percent faster than an equal one. So each figure is the median of several sets.
"""

from __future__ import annotations

import shutil
import statistics
import tempfile
from functools import partial
from pathlib import Path

from benchmarks.campaign_speed import extract_earlier_sources
from benchmarks.deploys import ROOT
from benchmarks.measure import Figure, command, finished
from benchmarks.servers import cpu

EARLIER_COMMIT = "91beeea6"
GOAL = 1.03
TRIALS = {
    "request": ("a request with its client", 300),
    "commit": ("a commit of the store with its client", 50),
    "group_call": ("a call to a group with its client", 50),
    "idle": ("idle replicas", 50),
}
"""For each trial of `benchmarks.server_trials`, what it measures, and how many requests a round has."""


def median_cpu(earlier: Path, trial: str, sets: int, rounds: int) -> list[Figure]:
    """Compare the CPU time of a trial, each time with new processes."""
    what, requests = TRIALS[trial]
    ratios = [figure for _ in range(sets) for figure in cpu(earlier, trial, what, GOAL, rounds, requests)]
    return [Figure(ratios[0].what, statistics.median(figure.value for figure in ratios), "times", GOAL)]


def figures(small: bool = False) -> list[Figure]:
    with tempfile.TemporaryDirectory() as directory:
        earlier = Path(directory)
        extract_earlier_sources(earlier, EARLIER_COMMIT)
        shutil.copy(ROOT / "benchmarks/server_trials.py", earlier / "benchmarks")
        sets, rounds = (1, 1) if small else (5, 15)
        return finished({trial: partial(median_cpu, earlier, trial, sets, rounds) for trial in TRIALS})


if __name__ == "__main__":
    command(__doc__, figures)
