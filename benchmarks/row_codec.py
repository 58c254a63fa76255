"""The CPU time to encode and decode rows, beside commit 91beeea6, which checked nothing before it wrote an instance of a class.

Both versions run this file as a script, and take turns. Each figure is the median of the ratios of those turns.
The earlier version returns another value for a subclass, so that case has no goal.
"""

import enum
import os
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import date
from pathlib import Path

import attrs

from benchmarks.campaign_speed import ROOT, extract_earlier_sources
from benchmarks.measure import Figure, command
from bloompy.schema import parse_schema
from bloompy.transports.row_codec import RowCodec

EARLIER_COMMIT = "91beeea6"
ROWS_IN_A_TURN = 10_000


class Role(enum.Enum):
    LEADER = "leader"


@dataclass(frozen=True)
class Entry:
    key: str
    value: int


@attrs.frozen
class Batch:
    role: Role
    day: date
    entries: tuple[Entry, ...]


@dataclass(frozen=True)
class Interval:
    start: int
    end: int

    def __post_init__(self) -> None:
        if self.end < self.start:
            raise ValueError("an interval cannot end before its start")


@dataclass(frozen=True)
class Command:
    key: str


@dataclass(frozen=True)
class Put(Command):
    value: int


CASES = {
    "plain, typed": ("no: int -> key: str, value: float", (1, "x", 0.5), 1.0),
    "plain, untyped": ("@to, no -> value", ("a:1", 1, ("x", 2)), 1.0),
    "a data class in a table": ("no: int -> entry: Entry", (1, Entry("x", 1)), 1.3),
    "a data class in a channel": ("@to, no -> entry: Entry", ("a:1", 1, Entry("x", 1)), 1.3),
    "nested classes": ("no: int -> batch: Batch", (1, Batch(Role.LEADER, date(2020, 1, 1), (Entry("x", 1),) * 3)), 1.3),
    "an enum": ("no: int -> role: Role", (1, Role.LEADER), 1.3),
    "a class with __post_init__": ("no: int -> interval: Interval", (1, Interval(1, 2)), 1.3),
    "a class that has subclasses": ("no: int -> command: Command", (1, Command("x")), 1.3),
    "a subclass, tagged": ("no: int -> command: Command", (1, Put("x", 1)), None),
}
"""The schema, the row and the goal of each case."""


def serve_turns() -> None:
    """For each line of input with a case and the rows in a call, print the CPU seconds of one turn."""
    codecs = {name: RowCodec("t", parse_schema(text, lambda text: eval(text, globals()))) for name, (text, _, _) in CASES.items()}
    for line in sys.stdin:
        count, name = line.rstrip().split(" ", 1)
        codec = codecs[name]
        rows = [CASES[name][1]] * int(count)
        start_s = time.process_time()
        for _ in range(ROWS_IN_A_TURN // len(rows)):
            codec.decode(codec.encode(rows), sys.exit)
        print(time.process_time() - start_s, flush=True)


def start_version(sources: Path) -> subprocess.Popen[str]:
    code = f"import runpy; runpy.run_path({__file__!r}, run_name='turns')"
    environment = {**os.environ, "PYTHONPATH": str(sources)}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    return subprocess.Popen([sys.executable, "-c", code], cwd=sources, env=environment, text=True, **pipes)


def turn_s(process: subprocess.Popen[str], name: str, count: int) -> float:
    print(count, name, file=process.stdin, flush=True)
    return float(process.stdout.readline())


def figures(small: bool = False) -> list[Figure]:
    measured = []
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        extract_earlier_sources(Path(directory), EARLIER_COMMIT)
        today, earlier = (stack.enter_context(start_version(sources)) for sources in (ROOT, Path(directory)))
        for name, (_, _, goal) in CASES.items():
            for count in (1, 100):
                ratios = [turn_s(today, name, count) / turn_s(earlier, name, count) for _ in range(1 if small else 21)]
                measured.append(Figure(f"{name}, {count} in a call", statistics.median(ratios), f"times {EARLIER_COMMIT}", goal))
    return measured


if __name__ == "__main__":
    command(__doc__, figures)
elif __name__ == "turns":
    serve_turns()
