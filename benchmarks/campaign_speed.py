"""The runs of a campaign for each second of CPU time, with today's code and with that of commit 91beeea6.

Both versions run the same campaigns with the same seeds, in processes that take turns. The earlier version comes from git.
The simulator was tuned on six small protocols, which are repairs from `tests/bugs`, and on MultiPaxos. The versioned store shows what
other protocols gain. The runs of two-phase commit have only about 30 ticks, so they show the cost of setting up a run.
"""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from benchmarks.baseline import EARLIER_COMMIT, earlier_sources
from benchmarks.figures import Figure
from benchmarks.measure import ROOT, WrongResult, command

SMALL_PROTOCOLS = [
    "transactions.commit_forgotten",
    "consensus.forgotten_vote",
    "consensus.snapshot_anchor",
    "primary_backup.kip101",
    "membership.stale_gossip",
    "key_value_stores.shard_move",
]
SMALL_PROTOCOLS_LIMIT = 1.3
LIMITS = {"MultiPaxos": 1.0}

RUNS = {**dict.fromkeys(SMALL_PROTOCOLS, 100), "MultiPaxos": 60, "versioned store": 40, "two-phase commit": 100}
"""The number of runs in the campaign of each protocol. Each campaign takes a few seconds."""

_TURNS = 30
"""Each campaign is cut into about this many turns."""

_MOST_DIFFERENCE = 0.25
"""The ticks of the two versions may differ by this share. A later version may choose other faults for a seed, or change a protocol."""


class Measurement(NamedTuple):
    """The work of one campaign, and the CPU time that it took."""

    ticks: int
    cpu_s: float


def start_campaign(sources: Path, protocol: str, runs: int) -> subprocess.Popen[str]:
    """Start a process for one campaign. It imports bloompy and the protocol's test from `sources`."""
    script = Path(__file__).with_name("timed_campaign.py")
    # With -P, Python does not put the script's folder on the path. That folder has modules with names such as `requests`.
    arguments = [sys.executable, "-P", str(script), protocol, str(runs), str(max(runs // _TURNS, 1))]
    environment = {**os.environ, "PYTHONPATH": str(sources)}
    return subprocess.Popen(arguments, cwd=sources, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def take_turn(process: subprocess.Popen[str]) -> str:
    """Let a waiting process make its next few runs. Return its result if the campaign has ended, and otherwise the empty string."""
    assert process.stdin is not None
    print(file=process.stdin, flush=True)
    return read_line(process)


def read_line(process: subprocess.Popen[str]) -> str:
    """Wait for the next line of a process, and return it without its end. Raise WrongResult if the process has ended instead."""
    assert process.stdout is not None
    line: str = process.stdout.readline()
    if not line:
        raise WrongResult(f"a campaign ended with the exit status {process.wait()}, and without a result")
    return line.strip()


def measure(versions: Sequence[Path], protocol: str, runs: int) -> list[Measurement]:
    """Run the same campaign with the sources of each version, and return one measurement for each.

    The speed of a shared machine changes from second to second. So the processes take short turns, and all see the same changes.
    """
    with ExitStack() as stack:
        processes = [stack.enter_context(start_campaign(sources, protocol, runs)) for sources in versions]
        lines = [read_line(process) for process in processes]
        while not all(lines):
            lines = [line or take_turn(process) for line, process in zip(lines, processes, strict=True)]
    measurements = []
    for sources, line in zip(versions, lines, strict=True):
        result = json.loads(line)
        if not Path(result["package"]).resolve().is_relative_to(sources.resolve()):
            raise WrongResult(f"the campaign imported {result['package']}, not the bloompy in {sources}")
        measurements.append(Measurement(result["ticks"], result["cpu_s"]))
    return measurements


def compare_versions(protocol: str, runs: int, baseline: Path) -> tuple[Figure, Figure]:
    """Return today's runs for each second of CPU time, and their ratio to those of the earlier version."""
    today, earlier = measure([ROOT, baseline], protocol, runs)
    if abs(today.ticks - earlier.ticks) > _MOST_DIFFERENCE * earlier.ticks:
        raise WrongResult(f"{protocol} made {today.ticks:,} ticks today, but {earlier.ticks:,} at {EARLIER_COMMIT}")
    gain = earlier.cpu_s / today.cpu_s
    return (
        Figure(f"{protocol}: {runs} runs, {today.ticks:,} ticks", runs / today.cpu_s, "runs/s"),
        Figure(f"{protocol}: today ÷ the baseline, which makes {earlier.ticks:,} ticks", gain, "times", LIMITS.get(protocol), rate=True),
    )


def figures(small: bool = False) -> list[Figure]:
    runs_by_protocol = {SMALL_PROTOCOLS[0]: 10} if small else RUNS
    with earlier_sources() as baseline:
        pairs = {protocol: compare_versions(protocol, runs, baseline) for protocol, runs in runs_by_protocol.items()}
    mean_gain = statistics.geometric_mean(gain.value for protocol, (_, gain) in pairs.items() if protocol in SMALL_PROTOCOLS)
    mean = Figure("small protocols, geometric mean: today ÷ the baseline", mean_gain, "times", SMALL_PROTOCOLS_LIMIT, rate=True)
    return [mean, *(figure for pair in pairs.values() for figure in pair)]


if __name__ == "__main__":
    command(__doc__, figures)
