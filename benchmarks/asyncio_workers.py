"""Runs a second of a campaign with two workers in asyncio, beside the same workers as clients of `sim.spawn`.

The clients also run with the sources of an earlier commit, in which they did not use asyncio.
Times are CPU seconds, the best of five turns.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from benchmarks.campaign_speed import ROOT, extract_earlier_sources, has_earlier_commit
from benchmarks.measure import Figure, WrongResult, command

EARLIER_COMMIT = "681e0285"
GOAL = 0.7
_LEAST_LEASES = 3
"""A run of ten seconds has about five leases. Fewer than this on average would mean that the workers are stuck."""


def runs_a_second(sources: Path, form: str, runs: int) -> float:
    """Run one campaign in a process that imports bloompy from `sources`."""
    arguments = [sys.executable, "-P", str(Path(__file__).with_name("lease_workers.py")), form, str(runs)]
    environment = {**os.environ, "PYTHONPATH": str(sources)}
    cpu_s, leases = subprocess.run(arguments, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout.split()
    if int(leases) < _LEAST_LEASES * runs:
        raise WrongResult(f"the workers as {form} have held only {leases} leases in {runs} runs")
    return runs / float(cpu_s)


def figures(small: bool = False) -> list[Figure]:
    runs, turns = (50, 1) if small else (500, 5)
    with tempfile.TemporaryDirectory() as directory:
        contestants = {"asyncio": (ROOT, "asyncio"), "clients": (ROOT, "clients")}
        if not small and has_earlier_commit(EARLIER_COMMIT):
            extract_earlier_sources(Path(directory), EARLIER_COMMIT)
            contestants["clients of the baseline"] = Path(directory), "clients"
        rounds = [{name: runs_a_second(*contestant, runs) for name, contestant in contestants.items()} for _ in range(turns)]
    rates = {name: max(measured[name] for measured in rounds) for name in contestants}
    ratios = {name: rates["asyncio"] / rate for name, rate in rates.items() if name != "asyncio"}
    return [
        *(Figure(name, rate, "runs/s") for name, rate in rates.items()),
        *(Figure(f"asyncio ÷ {name}", ratio, "times", GOAL, rate=True) for name, ratio in ratios.items()),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
