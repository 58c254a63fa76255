"""The CPU time of a replicated write, in three replicas and their clients, compared with the previous release.

Each write has another value of 100 bytes. The two sides of a ratio take turns, and each figure is the median ratio of these rounds.
"""

from __future__ import annotations

import os
import statistics
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

from benchmarks.baseline import PREVIOUS_VERSION, earlier_sources
from benchmarks.figures import Figure
from benchmarks.measure import ROOT, Unavailable, command

_WORKER = Path(__file__).with_name("write_cost_worker.py")


def _median_ratio(sides: list[tuple[Path, str]], writes: int, rounds: int) -> float:
    """Return the cost of a write on the first side, divided by that on the second. A side is a directory with sources, and a load."""
    with ExitStack() as stack:
        workers = []
        for sources, load in sides:
            environment = {**os.environ, "PYTHONPATH": str(sources)}
            words = [sys.executable, "-P", str(_WORKER), load]
            worker = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment, cwd=sources)
            workers.append(stack.enter_context(worker))
        ratios = [_cpu_s(workers[0], writes) / _cpu_s(workers[1], writes) for _ in range(1 + rounds)]
    return statistics.median(ratios[1:])  # The first round only warms up.


def _cpu_s(worker: subprocess.Popen[str], writes: int) -> float:
    assert worker.stdout is not None
    print(writes, file=worker.stdin, flush=True)
    return float(worker.stdout.readline())


def figures(small: bool = False) -> list[Figure]:
    if sys.platform != "linux":
        raise Unavailable("This benchmark reads the CPU time of servers from /proc, so it needs Linux.")
    release = f"÷ {PREVIOUS_VERSION}"
    with earlier_sources() as earlier:

        def releases(load: str) -> list[tuple[Path, str]]:
            return [(ROOT, load), (earlier, load)]

        cases = [
            (f"a put of 128 writers that share a client {release}", releases("shared client"), 6_400, 0.6),
            (f"a put of 128 writers with a client each {release}", releases("separate clients"), 1_280, 1.1),
            (f"a put of a lone writer {release}", releases("one writer"), 200, 1.1),
            (f"a write of 128 writers to a replicated class {release}", releases("channels"), 3_840, 1.1),
            ("a call of 128 writers to an operation ÷ a put", [(ROOT, "operation"), (ROOT, "shared client")], 3_840, None),
        ]
        return [
            Figure(what, _median_ratio(sides, 256 if small else writes, 1 if small else 5), "×", limit=limit)
            for what, sides, writes, limit in cases[: 1 if small else None]
        ]


if __name__ == "__main__":
    command(__doc__, figures)
