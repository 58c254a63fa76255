"""The CPU time of a write that a view and an invariant read, beside that in the previous release."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

from benchmarks.baseline import PREVIOUS_VERSION, earlier_sources
from benchmarks.figures import Figure
from benchmarks.measure import ROOT, command

LIMIT = 1.15


def times_s(sources: Path, small: bool) -> dict[str, float]:
    """Measure the writes with the packages in the directory `sources`."""
    rounds_and_rows = ["1", "200"] if small else ["30", "50000"]
    # With -P, Python does not put the script's folder on the path. That folder has modules with names such as `requests`.
    arguments = [sys.executable, "-P", str(Path(__file__).with_name("indexed_writes.py")), *rounds_and_rows]
    return json.loads(subprocess.check_output(arguments, cwd=sources, env={**os.environ, "PYTHONPATH": str(sources)}))


def figures(small: bool = False) -> list[Figure]:
    with earlier_sources() as sources:
        # The releases take turns, because the speed of a shared machine drifts.
        turns = [(times_s(sources, small), times_s(ROOT, small)) for _ in range(1 if small else 3)]
    ratios = {what: min(now[what] for _, now in turns) / min(earlier[what] for earlier, _ in turns) for what in turns[0][0]}
    return [Figure(what, ratio, f"times {PREVIOUS_VERSION}", LIMIT) for what, ratio in ratios.items()]


if __name__ == "__main__":
    command(__doc__, figures)
