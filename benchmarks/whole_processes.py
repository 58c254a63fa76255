"""What users wait for: whole processes with their own programs, beside the previous release.

The limit is on the ratio of function calls, which does not depend on the machine's load.
A commit that raises it must say why. Calls do not show the work inside C, so the ratio of CPU times is printed too,
with the shares of the garbage collector and of the interpreter's exit.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import NamedTuple
from uuid import uuid4

from benchmarks.baseline import PREVIOUS_VERSION, earlier_sources
from benchmarks.figures import Figure
from benchmarks.measure import ROOT, WrongResult, command
from benchmarks.tagged_files import TAGS_PY, TEST_TAGS_PY
from bloompy.base.our_packages import OUR_PACKAGES

LIMIT = 1.03

_SCRIPTS = ["count_calls.py", "explore_records.py", "retried_calls.py", "time_collector.py", "user_campaigns.py", "user_raft.py"]
_TINY_PROGRAM = "from retried_calls import Bank\n\nBank().tick()\n"
_SMALL_PROTOCOLS = ["transactions.commit_forgotten", "primary_backup.kip101", "membership.stale_gossip", "key_value_stores.shard_move"]
_TAGS_TEST = "pytest -q -p bloompy.testing.entry -p bloompy_fs.testing.entry --bloompy-runs=5 --bloompy-processes=1 test_tags.py"
_EDITED_CONDITION = "for r in self.to_tag if r in self.allowed"


class Work(NamedTuple):
    """One process. `words` follow `python -m`, and `has_caches` says whether it finds the compiled rules of an earlier process."""

    name: str
    words: str
    has_caches: bool = True


class Cost(NamedTuple):
    """What a process costs. `cpu_s` includes the other two times, and `exit_s` is what follows the last exit handler."""

    calls: int
    cpu_s: float
    collector_s: float
    exit_s: float


WORKS = [
    Work("a tiny program", "tiny"),
    Work("a small model", "explore_records 4"),
    Work("a Raft with a log", "user_campaigns 60 tests.bugs.consensus.snapshot_anchor"),
    Work("a Raft with a row for each entry", "user_campaigns 60 user_raft"),
    Work("a protocol with retries", "user_campaigns 200 retried_calls"),
    Work("small protocols", "user_campaigns 30 " + " ".join(f"tests.bugs.{name}" for name in _SMALL_PROTOCOLS)),
    Work("the test of Tags after an edit", _TAGS_TEST),
    Work("the test of Tags for the first time", _TAGS_TEST, has_caches=False),
]


def set_up(folder: Path, sources: Path) -> Path:
    """Fill a folder with the packages of `sources`, and with today's programs, so that both releases run the same ones."""
    for package in OUR_PACKAGES:
        shutil.copytree(sources / package, folder / package, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copytree(ROOT / "tests" / "bugs", folder / "tests" / "bugs")
    (folder / "tests" / "__init__.py").touch()
    for script in _SCRIPTS:
        shutil.copy(ROOT / "benchmarks" / script, folder)
    (folder / "tiny.py").write_text(_TINY_PROGRAM, encoding="utf-8")
    (folder / "test_tags.py").write_text(TEST_TAGS_PY, encoding="utf-8")
    return folder


def run(work: Work, folder: Path, *wrapper: str) -> tuple[str, float]:
    """Edit the rule of `Tags`, and run the process. Return its output and its CPU seconds."""
    before, after = TAGS_PY.split(_EDITED_CONDITION)
    (folder / "tags.py").write_text(f"{before}{_EDITED_CONDITION} and r.word != '{uuid4()}'{after}", encoding="utf-8")
    if not work.has_caches:
        for path in list(folder.glob("**/__pycache__/**/*")):
            if path.is_file() and path.suffix != ".pyc":
                path.unlink()
    # As for a user who has only installed bloompy and pytest, the caches are on, and no other plugin loads.
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "PYTEST", "BLOOMPY"))}
    environment |= {"PYTHONHASHSEED": "0", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "BLOOMPY_CACHE_DIR": "off"}
    arguments = [sys.executable, "-m", *wrapper, *work.words.split()]
    with subprocess.Popen(arguments, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode != 0:
        raise WrongResult(f"{work.name} fails with the sources of {folder.name}:\n{output[-2000:]}")
    return output, usage.ru_utime + usage.ru_stime


def cost_of(work: Work, folder: Path) -> Cost:
    """Measure the work. Its calls and its times come from two processes, because counting takes time."""
    if work.has_caches:
        run(work, folder)
    output, cpu_s = run(work, folder, "time_collector")
    collector_s, until_exit_s = map(float, output.split()[-2:])
    output, _ = run(work, folder, "count_calls")
    return Cost(int(output.split()[-1]), cpu_s, collector_s, cpu_s - until_exit_s)


def figures(small: bool = False) -> list[Figure]:
    results = []
    # The speed of a shared machine changes from second to second, so both releases run at the same time.
    with earlier_sources() as release, tempfile.TemporaryDirectory() as parent, ThreadPoolExecutor() as threads:
        folders = [set_up(Path(parent, "today"), ROOT), set_up(Path(parent, "previous"), release)]
        for work in WORKS[:1] if small else WORKS:
            cost, earlier = threads.map(partial(cost_of, work), folders)
            results += [
                Figure(f"{work.name}, {cost.calls:,} calls", cost.calls / earlier.calls, f"times those of {PREVIOUS_VERSION}", LIMIT),
                Figure(f"{work.name}, {cost.cpu_s:.1f} s of CPU", cost.cpu_s / earlier.cpu_s, f"times that of {PREVIOUS_VERSION}"),
                Figure(f"{work.name}, garbage collector", 100 * cost.collector_s / cost.cpu_s, "% of the CPU"),
                Figure(f"{work.name}, exit", 100 * cost.exit_s / cost.cpu_s, "% of the CPU"),
            ]
    return results


if __name__ == "__main__":
    command(__doc__, figures)
