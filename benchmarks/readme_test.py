"""How fast pytest runs the README's test of `Tags` after an edit of its rule, beside release 0.3.0.

For the test as it is, the CPU time of the whole command counts. For 100 runs, the elapsed time on two cores counts, so keep them idle.
"""

from __future__ import annotations

import os
import re
import resource
import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path
from statistics import median

from benchmarks.baseline import earlier_sources
from benchmarks.figures import Figure
from benchmarks.measure import ROOT, WrongResult, command, in_turns

RELEASE = "50eee616"
_CONDITION = "for r in self.to_tag if r in self.allowed"


def readme_sample(name: str) -> str:
    """Return the README's sample that begins with this file name."""
    [text] = re.findall(rf"^# {re.escape(name)}\n(.*?)^```", (ROOT / "README.md").read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)
    return str(text)


def children_cpu_s() -> float:
    """Return the CPU seconds of all child processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def edit_and_test(sources: Path, folder: Path, runs: int) -> dict[str, float]:
    """Give the rule a new condition, and run the test with the packages in `sources`. Return the CPU seconds and the elapsed ones."""
    before, after = readme_sample("tags.py").split(_CONDITION)
    folder.mkdir(exist_ok=True)
    (folder / "tags.py").write_text(f"{before}{_CONDITION} and r.word != '{time.time_ns()}'{after}", encoding="utf-8")
    (folder / "test_tags.py").write_text(readme_sample("test_tags.py"), encoding="utf-8")
    # As for a user who has only installed bloompy and pytest, the caches are on, and no other plugin loads.
    environment = os.environ | {"PYTHONPATH": str(sources), "PYTHONDONTWRITEBYTECODE": "", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    plugins = ["-p", "bloompy.testing.entry", "-p", "bloompy_fs.testing.entry"]
    arguments = [sys.executable, "-m", "pytest", "-q", *plugins, f"--bloompy-runs={runs}", "--bloompy-processes=2", "test_tags.py"]
    began_cpu_s = children_cpu_s()
    began_s = time.monotonic()
    done = subprocess.run(arguments, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise WrongResult(f"the README's test fails with the sources in {sources}:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return {"CPU": children_cpu_s() - began_cpu_s, "elapsed": time.monotonic() - began_s}


def _compared(what: str, times: list[dict[str, list[float]]], clock: str, limit: float) -> list[Figure]:
    now_s, earlier_s = (median(seconds[clock]) for seconds in times)
    return [Figure(what, now_s, f"s ({clock})"), Figure(what, earlier_s / now_s, f"times as fast as {RELEASE}", limit, rate=True)]


def figures(small: bool = False) -> list[Figure]:
    many = 3 if small else 100
    with earlier_sources(RELEASE) as sources, tempfile.TemporaryDirectory() as folder:
        places = [(ROOT, Path(folder, "now")), (sources, Path(folder, "earlier"))]
        # The first round fills the caches of both releases.
        short = in_turns([partial(edit_and_test, *place, 5) for place in places], rounds=1 if small else 5, warm_up=0 if small else 1)
        long = in_turns([partial(edit_and_test, *place, many) for place in places], rounds=1)
    return [
        *_compared("the README's test after an edit", short, "CPU", limit=1.3),
        *_compared(f"{many} of its runs on two cores", long, "elapsed", limit=1.5),
    ]


if __name__ == "__main__":
    command(__doc__, figures)
