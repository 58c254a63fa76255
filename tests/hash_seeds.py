"""Runs code in a new Python with a chosen seed for its hashes. Tests use it to show that a result does not depend on that seed."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from tests.garbage_collection import THRESHOLD_IN_A_TEST

ROOT = Path(__file__).parents[1]
_SPARE_THE_COLLECTOR = f"import atexit, gc; gc.set_threshold({THRESHOLD_IN_A_TEST}); atexit.register(gc.freeze)\n"
"""Most objects of such a process stay until its end. Scanning them, also at the exit, would take a third of its time."""


def printed_with_hash_seed(hash_seed: int, code: str, *arguments: str) -> str:
    """Run `python -c CODE ARGUMENT…` in the project's folder, and return what it prints."""
    command = [sys.executable, "-c", _SPARE_THE_COLLECTOR + code, *arguments]
    environment = os.environ | {"PYTHONHASHSEED": str(hash_seed), "PYTHONPATH": str(ROOT)}
    return subprocess.check_output(command, cwd=ROOT, env=environment, text=True)
