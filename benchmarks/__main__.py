"""Run benchmarks one after the other, each in a process of its own. If one fails, the others still run.

Without names, this runs all comparisons of results.md, which takes about an hour on two cores. Keep the machine idle meanwhile.
"""

from __future__ import annotations

import argparse
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from benchmarks import results
from benchmarks.catalog import COMPARISONS, GUARDS
from benchmarks.figures import Comparison
from benchmarks.measure import ROOT, add_small
from benchmarks.setting import setting, with_version

_CLEAN_UP_S = 10
"""An interrupted benchmark gets this long to stop its servers and remove its files."""


def run(name: str, small: bool, limit_s: float) -> bytes | None:
    """Run one benchmark, which prints its figures. Return them as JSON, or None if it fails or takes too long."""
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "figures.json")
        command = [sys.executable, "-m", f"benchmarks.{name}", "--json", str(file), *(["--small"] if small else [])]
        with subprocess.Popen(command, cwd=ROOT, start_new_session=True) as process:
            try:
                return file.read_bytes() if process.wait(limit_s) == 0 else None
            except subprocess.TimeoutExpired:
                print(f"{name} has not ended within {limit_s:g} s. Give it more time with --limit-s.", file=sys.stderr)
                return None
            finally:
                _stop(process)


def _stop(process: subprocess.Popen[bytes]) -> None:
    """End a benchmark and its process group, so that no server of it slows down the next benchmark."""
    process.send_signal(signal.SIGINT)
    with suppress(subprocess.TimeoutExpired):
        process.wait(_CLEAN_UP_S)
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


def _parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    known = [*COMPARISONS, *GUARDS]
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"run only these: {', '.join(known)}")
    parser.add_argument("--guards", action="store_true", help="run the guards, which fail if a figure is past its limit")
    parser.add_argument("--save", action="store_true", help="update results.json and results.md after each comparison")
    parser.add_argument("--limit-s", type=float, default=1_800, help="stop a benchmark after this time (default: %(default)s)")
    add_small(parser)
    options = parser.parse_args(arguments)
    if unknown := [name for name in options.names if name not in known]:
        parser.error(f"there is no benchmark {unknown[0]!r}; there are {', '.join(known)}")
    options.names = [*options.names, *(GUARDS if options.guards else [])] or list(COMPARISONS)
    if options.save and (options.small or set(options.names) & set(GUARDS)):
        parser.error("--save takes only comparisons at their full size")
    return options


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command, and return its exit status."""
    options = _parse(arguments)
    date = f"{datetime.now(UTC):%Y-%m-%d}"
    measured_at = setting()
    print(f"bloompy at {measured_at}")
    failed = []
    for name in options.names:
        print(f"\n== {name}", flush=True)
        began_s = time.monotonic()
        figures = run(name, options.small, options.limit_s)
        if figures is None:
            failed.append(name)
        elif options.save:
            versions = [with_version(program) for program in COMPARISONS[name]]
            results.save({name: results.Measurement(date, measured_at, versions, msgspec.json.decode(figures, type=list[Comparison]))})
        print(f"{name} {'FAILED after' if figures is None else 'took'} {time.monotonic() - began_s:.0f} s", flush=True)
    if failed:
        print(f"\nThese benchmarks failed: {' '.join(failed)}. To repeat only them, give their names.", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The running benchmark must end with this process.
    sys.exit(main())
