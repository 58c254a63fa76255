"""What all benchmarks share: contestants that take turns, checks of their results, and the command line."""

from __future__ import annotations

import argparse
import gc
import os
import resource
import sys
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import msgspec

from benchmarks.figures import Comparison, Figure

ROOT = Path(__file__).resolve().parents[1]


type Contestant = Callable[[], tuple[float, int | Collection[Any]]]
"""Does its work once; returns the seconds that count and its result rows, or the number of them."""


class WrongResult(Exception):
    """A contestant did other work than it should: its time means nothing."""


class PeerFailure(WrongResult):
    """A peer has failed during one round, for example because it lost its leader."""


class Unavailable(Exception):
    """This machine lacks a contestant. The message says how to get it."""


def require_packages(*names: str) -> None:
    """Raise Unavailable unless these packages are installed."""
    if missing := [name for name in names if not find_spec(name)]:
        raise Unavailable(f"This benchmark needs {' and '.join(missing)}. Run `pip install -e '.[bench]'`.")


def timed_result[T](work: Callable[..., T], *arguments: Any) -> tuple[float, T]:
    """Call a function, and return the CPU seconds of this process and the result."""
    began_s = time.process_time()
    result = work(*arguments)
    return time.process_time() - began_s, result


def children_cpu_s() -> float:
    """Return the CPU seconds of all child processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def peak_memory_bytes(pid: int | None = None) -> int:
    """Return the most memory of this process, or on Linux of another. There `getrusage` would also count the parent's before `exec`."""
    if sys.platform == "darwin" and pid is None:
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    [line] = [line for line in Path(f"/proc/{pid or 'self'}/status").read_text().splitlines() if line.startswith("VmHWM")]
    return int(line.split()[1]) * 1024


def in_turns(contestants: Sequence[Callable[[], Mapping[str, float]]], rounds: int, warm_up: int = 0) -> list[dict[str, list[float]]]:
    """Call each contestant once in each round, so that all see the same changes of the machine's speed.

    A contestant returns a value for each kind of work. The result has, for each contestant and kind, the values of all rounds.
    Before these, `warm_up` rounds run that do not count.
    """
    counted = [[contestant() for contestant in contestants] for _ in range(warm_up + rounds)][warm_up:]
    return [{work: [turn[work] for turn in turns] for work in turns[0]} for turns in zip(*counted, strict=True)]


def with_retries[T](peer_round: Callable[[], T], attempts: int = 3) -> T:
    """Run one round of a peer, and repeat it if the peer fails. Only peers get a second chance, so this never flatters bloompy."""
    for _ in range(attempts - 1):
        try:
            return peer_round()
        except PeerFailure as failure:
            print(f"Repeating a round, because {failure}.", file=sys.stderr)
    return peer_round()


def compare(contestants: Mapping[str, Contestant], rounds: int, expected: int) -> dict[str, list[float]]:
    """Return the seconds of each contestant in each round. They take turns, and each must give the expected number of rows.

    Where contestants return their rows, these must also be equal.

    Raises:
        WrongResult: naming the contestant.
    """
    seconds: dict[str, list[float]] = {name: [] for name in contestants}
    digests: dict[int, str] = {}
    for _ in range(rounds):
        for name, contestant in contestants.items():
            gc.collect()  # what one leaves behind is not for the next to clean up
            took, rows = contestant()
            count = rows if isinstance(rows, int) else len(rows)
            if count != expected:
                raise WrongResult(f"{name} gave {count:,} rows, not {expected:,}")
            if not isinstance(rows, int):
                digests.setdefault(digest(rows), name)
                if len(digests) > 1:
                    raise WrongResult(f"{' and '.join(digests.values())} gave different rows")
            del rows
            seconds[name].append(took)
    return seconds


def digest(rows: Iterable[Any]) -> int:
    """A number that is the same for the same rows in any order."""
    return sum(map(hash, rows))


def add_small(parser: argparse.ArgumentParser) -> None:
    """The option that all commands have."""
    parser.add_argument("--small", action="store_true", help="small inputs, one round: only to see that it works")


def command(about: str | None, figures: Callable[[bool], Sequence[Comparison | Figure]]) -> None:
    """Run one benchmark from the command line. It fails if a peer is missing, or if a figure of the full size is past its limit."""
    run_figures(figures, command_parser(about).parse_args())


def command_parser(about: str | None) -> argparse.ArgumentParser:
    """Return a parser with the options of every benchmark, for one that adds its own."""
    parser = argparse.ArgumentParser(description=about, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_small(parser)
    parser.add_argument("--json", metavar="FILE", help="also write the figures there, for a program to read")
    return parser


def run_figures(figures: Callable[[bool], Sequence[Comparison | Figure]], options: argparse.Namespace) -> None:
    """Measure and print the figures, with the options from `command_parser`."""
    # An installed package has its bytecode. Without it, every process that a benchmark starts would compile all its modules.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    try:
        measured = figures(options.small)
    except Unavailable as reason:
        sys.exit(str(reason))
    print(*measured, sep="\n", flush=True)
    if options.json:
        Path(options.json).write_bytes(msgspec.json.encode(measured))
    if not options.small and any(isinstance(figure, Figure) and figure.is_past_limit for figure in measured):
        sys.exit("A figure is past its limit.")
