"""The CPU time of the test of `Tags` on `BoomNameNode`, beside the same test on the full `NameNode`.

The test runs as a script in a new process, with warm caches. So imports count, but pytest's own start does not.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from functools import partial
from pathlib import Path
from statistics import median

from benchmarks.figures import Figure
from benchmarks.measure import ROOT, WrongResult, children_cpu_s, command, in_turns
from benchmarks.tagged_files import TAGS_PY, TEST_TAGS_PY

BASES = {"BoomNameNode": "bloompy_fs.boom", "NameNode": "bloompy_fs"}
"""The base classes of `Tags`, each with its module."""


def run_test(base: str, folder: Path) -> dict[str, float]:
    """Run the test with this base class, and return its CPU seconds."""
    tags = re.sub(r"from \S+ import \w*NameNode", f"from {BASES[base]} import {base}", TAGS_PY)
    folder.mkdir(exist_ok=True)
    (folder / "tags.py").write_text(re.sub(r"class Tags\(\w+\)", f"class Tags({base})", tags), encoding="utf-8")
    (folder / "test_tags.py").write_text(TEST_TAGS_PY + "\ntest_tags_follow_a_file()\n", encoding="utf-8")
    environment = os.environ | {"PYTHONPATH": str(ROOT)}
    began_s = children_cpu_s()
    done = subprocess.run([sys.executable, "test_tags.py"], cwd=folder, env=environment, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise WrongResult(f"the test of Tags fails on {base}:\n{done.stderr[-2000:]}")
    return {"CPU": children_cpu_s() - began_s}


def figures(small: bool = False) -> list[Figure]:
    with tempfile.TemporaryDirectory() as folder:
        tests = [partial(run_test, base, Path(folder, base)) for base in BASES]
        times = in_turns(tests, rounds=1 if small else 3, warm_up=0 if small else 1)
    small_s, full_s = (median(seconds["CPU"]) for seconds in times)
    return [
        Figure("the test of Tags on BoomNameNode", small_s, "s (CPU)"),
        Figure("the test of Tags on NameNode", full_s, "s (CPU)"),
        Figure("the test of Tags on BoomNameNode", small_s / full_s, "of the CPU on NameNode", 0.6),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
