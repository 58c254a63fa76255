"""What tests of jobs have in common: a text, patience, what an output directory holds, and a TaskTracker in a process of its own."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

SECRET = b"secret of the tests"
TEXT = "a rose is a rose\nis a rose\n\nüber alles 12 12\n" * 200
PATIENT = {"expiry_s": 120.0, "speculative_lag_s": 120.0}
"""With these params, a stall of the machine makes a JobTracker neither lose a TaskTracker nor run a task twice."""
MR = [sys.executable, "-c", "from bloompy_mr.commands import mr; mr()"]


def until(condition: Callable[[], Any], timeout_s: float = 180.0) -> Any:
    """What a function returns once that is true."""
    deadline = time.monotonic() + timeout_s
    while not (found := condition()):
        assert time.monotonic() < deadline, "it did not happen in time"
        time.sleep(0.05)
    return found


def lines_of(output: Path) -> list[str]:
    return [line for part in sorted(output.glob("part-*")) for line in part.read_text().splitlines()]


def counts_of(output: Path) -> dict[str, int]:
    return {word: int(number) for word, number in (line.split("\t") for line in lines_of(output))}


@contextmanager
def tasktracker(jobtracker: str, **options: Any) -> Iterator[subprocess.Popen[str]]:
    """As its command starts it."""
    command = [*MR, "tasktracker", "--jobtracker", jobtracker, "--map-slots", "1", "--reduce-slots", "1"]
    with subprocess.Popen(command, env={**os.environ, "BLOOMPY_SECRET": SECRET.decode()}, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()
