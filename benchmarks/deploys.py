"""What the clients of a replicated program notice of a deploy, a failover and a very large request, and what a put costs.

Each trial has three processes on this disk (`benchmarks.group_trials`). The peer is commit b20e3aaa, whose log has the input of the ticks
instead of their effects, with its own client. For the CPU time, both groups run at once, and get their load in turns. That needs Linux.
"""

from __future__ import annotations

import json
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from benchmarks.campaign_speed import extract_earlier_sources
from benchmarks.measure import Figure, command, finished

EARLIER_COMMIT = "b20e3aaa"
ROOT = Path(__file__).parents[1]


def start_trial(sources: Path, trial: str, size: int) -> subprocess.Popen[str]:
    """Start a trial in a process that imports bloompy from `sources`."""
    arguments = [sys.executable, "-m", "benchmarks.group_trials", trial, str(size)]
    return subprocess.Popen(arguments, cwd=sources, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def result_of(sources: Path, trial: str, size: int) -> Any:
    """Run a trial, and return its result."""
    output, _ = start_trial(sources, trial, size).communicate()
    return json.loads(output)


def put_cpu(earlier: Path, rounds: int, puts: int) -> list[Figure]:
    """Compare the CPU time of a put over all rounds, so that the checkpoints count too. The first round only warms up."""

    def cost_s(process: subprocess.Popen[str], writers: int) -> Any:
        assert process.stdout is not None
        print(writers, file=process.stdin, flush=True)
        return json.loads(process.stdout.readline())

    figures = []
    with start_trial(ROOT, "cpu", puts) as ours, start_trial(earlier, "cpu", puts) as theirs:
        for writers, goal in ((1, 1.0), (128, 0.85)):
            costs_s = [[*cost_s(ours, writers), *cost_s(theirs, writers)] for _ in range(rounds + 1)]
            members_s, client_s, earlier_members_s, earlier_client_s = map(statistics.mean, zip(*costs_s[1:], strict=True))
            what = f"CPU for a put, {writers} writing"
            with_client = (members_s + client_s) / (earlier_members_s + earlier_client_s)
            figures += [
                Figure(f"{what}: the three members", members_s * 1e6, "µs"),
                Figure(f"{what}: the three members / the baseline", members_s / earlier_members_s, "times", goal),
                Figure(f"{what}: with the client / the baseline", with_client, "times"),
            ]
        for process in (ours, theirs):
            process.communicate()
    return figures


def failovers(kills: int, many_rows: int) -> list[Figure]:
    """Measure the pause that a client sees, each time in a new group."""
    figures = []
    for rows, goal_s in ((0, 0.1), (many_rows, 0.3)):
        times_s = [result_of(ROOT, "failover", rows) for _ in range(kills)]
        what = f"leader killed to the next answer, {f'{rows:,} rows and two views' if rows else 'few rows'}"
        figures += [Figure(f"{what}, median", statistics.median(times_s), "s", goal_s), Figure(f"{what}, worst", max(times_s), "s")]
    return figures


def large_request(earlier: Path, rows: int) -> list[Figure]:
    """Compare how long one large request holds up the next one."""
    ours, theirs = (result_of(sources, "large", rows) for sources in (ROOT, earlier))
    what = f"one request that writes {rows:,} rows"
    return [
        Figure(f"{what}: changes of leader", ours["elections"], "elections", 0),
        Figure(f"{what}: time to the next answer", ours["seconds"], "s"),
        Figure(f"{what}: time to the next answer / the baseline", ours["seconds"] / theirs["seconds"], "times", 1.0),
    ]


def rolling_deploys(repeats: int) -> list[Figure]:
    """Deploy other rules and then other tables beside four writers. Then kill all members, and read everything that was acknowledged."""
    trials = [result_of(ROOT, "deploy", 4) for _ in range(repeats)]
    return [
        Figure("longest pause in a rolling deploy of other rules", max(trial["WithOtherRules"] for trial in trials), "s", 0.3),
        Figure("the same with another column and a migration", max(trial["WithOtherTables"] for trial in trials), "s", 0.3),
        Figure("rows acknowledged during these deploys", sum(trial["acknowledged"] for trial in trials), "rows"),
        Figure("of these, changed after kill -9 of all members", sum(trial["changed"] for trial in trials), "rows", 0),
    ]


def figures(small: bool = False) -> list[Figure]:
    with tempfile.TemporaryDirectory() as directory:
        earlier = Path(directory)
        extract_earlier_sources(earlier, EARLIER_COMMIT)
        for name in ("group_trials.py", "bulk_store.py"):
            shutil.copy(ROOT / "benchmarks" / name, earlier / "benchmarks")
        parts: dict[str, Callable[[], list[Figure]]] = {
            "CPU": lambda: put_cpu(earlier, 1 if small else 40, 100),
            "failovers": lambda: failovers(1 if small else 7, 2_000 if small else 200_000),
            "a large request": lambda: large_request(earlier, 10_000 if small else 1_000_000),
            "deploys": lambda: rolling_deploys(1 if small else 5),
        }
        return finished(parts)


if __name__ == "__main__":
    command(__doc__, figures)
