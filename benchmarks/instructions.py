"""The instructions of Python for a `stat`, a `mkdir` and a commit, beside commit 91beeea6, whose systems took no subclasses.

The counts do not depend on how busy the machine is. That of a whole commit varies by some tenths of a percent, because it uses sockets.
"""

from __future__ import annotations

import tempfile
from pathlib import Path

from benchmarks import commit_bytecodes
from benchmarks.campaign_speed import extract_earlier_sources
from benchmarks.measure import Figure, command
from benchmarks.own_classes import EARLIER_COMMIT, ratios_of_a_pair

GOAL = 1.02
COUNTED = {
    "stat": "a stat, in the rules of a NameNode",
    "mkdir": "a mkdir, in the rules of a NameNode",
    "commit at the leader": "a commit, in the rules of the leader",
}
"""The trials of `timed_classes.py` that count instructions, and what each counts."""


def figures(small: bool = False) -> list[Figure]:
    with tempfile.TemporaryDirectory() as directory:
        earlier = Path(directory)
        extract_earlier_sources(earlier, EARLIER_COMMIT)
        ratios = {COUNTED[trial]: ratio for trial, ratio in ratios_of_a_pair(earlier, list(COUNTED))}
        if not small:
            ratios["a commit, in three servers and their client"] = commit_bytecodes.measured() / commit_bytecodes.measured(earlier)
    return [Figure(what, ratio, f"times {EARLIER_COMMIT}", GOAL) for what, ratio in ratios.items()]


if __name__ == "__main__":
    command(__doc__, figures)
