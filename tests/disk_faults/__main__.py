"""Runs the sweep, and prints each run that breaks the contract. It needs Linux and a C compiler.

    python -m tests.disk_faults --most 0                    each workload on a sound disk, which checks the syncs
    python -m tests.disk_faults --most 8                    eight calls for each workload and fault
    python -m tests.disk_faults node job --faults eio,full  all distinct calls of two workloads
    python -m tests.disk_faults node --faults eio --at 17   one run, with its output
    python -m tests.disk_faults node --calls                the calls that --at can name

Threads make the numbers of the calls drift a little between runs, so a failure may need a neighbouring number to repeat.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.disk_faults.injection import FAULTS, build_injector

_ROOT_VARIABLE = "DISK_SWEEP_ROOT"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.disk_faults", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("workloads", nargs="*", help="names from workloads.py (default: all)")
    parser.add_argument("--faults", type=lambda text: text.split(","), default=list(FAULTS), help=f"some of {','.join(FAULTS)}")
    parser.add_argument("--most", type=int, default=sys.maxsize, help="the number of runs for each workload and fault")
    parser.add_argument("--seed", type=int, default=0, help="chooses the calls for --most")
    parser.add_argument("--seeds", type=int, nargs="+", help="instead of all the above: one run for each seed, which chooses everything")
    parser.add_argument("--at", type=int, help="fail only the call with this number, and show the output")
    parser.add_argument("--calls", action="store_true", help="list the calls on a sound disk")
    return parser.parse_args()


def main() -> int:
    options = parse_arguments()
    if _ROOT_VARIABLE in os.environ:
        from tests.disk_faults.sweep import sweep

        return sweep(options, Path(os.environ[_ROOT_VARIABLE]))
    # Only a new process can load the injector.
    with tempfile.TemporaryDirectory(prefix="faults-") as directory:
        root = Path(directory).resolve()
        variables = {_ROOT_VARIABLE: str(root), "LD_PRELOAD": str(build_injector(root)), "PYTHONPATH": str(Path(__file__).parents[2])}
        return subprocess.run([sys.executable, "-m", "tests.disk_faults", *sys.argv[1:]], env=os.environ | variables).returncode


sys.exit(main())
