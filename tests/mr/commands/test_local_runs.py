"""`mr run` begins a small job without a cluster. Its user must see the same as with one."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from tests.mr.common import lines_of, until

pytestmark = pytest.mark.slow

JOBS = """
import ctypes, logging, os, time
from pathlib import Path
from bloompy_mr import count

HERE = Path(__file__).parent

def is_first_run(name):
    with open(HERE / "runs", "a") as runs:
        print(name, file=runs)
    return (HERE / "runs").read_text().split().count(name) == 1

class Healthy:
    reduces = 2
    unlucky = ""

    def step(self, name):
        count(name)
        print(name, "runs", end="")
        logging.info("logged")
        if is_first_run(name) and name == self.unlucky:
            self.fail()

    def fail(self):
        raise OSError("bad luck")

    def map(self, offset, line):
        self.step("map-" + line)
        yield line, 1

    def reduce(self, word, ones):
        self.step("reduce-" + word)
        yield word, sum(ones)

class FlakyReduce(Healthy):
    unlucky = "reduce-c"

class FlakyWithoutReduces(Healthy):
    reduces = 0
    reduce = None
    unlucky = "map-c"

class Hanging(Healthy):
    unlucky = "map-b"

    def fail(self):
        time.sleep(1000)

class Crashing(Healthy):
    def step(self, name):
        if name == "map-b":
            is_first_run(name)
            ctypes.string_at(0)

class Meeting(Healthy):
    def step(self, name):
        is_first_run(name)
        while len((HERE / "runs").read_text().split()) < 3:
            time.sleep(0.01)
"""

FLOW = """
from bloompy import interface, rule
from bloompy_mr import Flow, files

class Copy(Flow, records=True):
    words = files("in.csv", "word: str")
    copied = interface.output("word")

    @rule
    def copying(self):
        self.copied <= (w.word for w in self.words)
"""

MAIN = """
import atexit, sys
from bloompy.commands.commands import main
atexit.register(lambda: print("cluster:", "bloompy_mr.rules" in sys.modules, file=sys.stderr))
if sys.argv.pop(1) == "large":
    import bloompy_mr.local_runs.client
    bloompy_mr.local_runs.client.SMALL_BYTES = 0
main()
"""


def run(folder: Path, job: str, size: str, *options: str) -> tuple[dict, bool]:
    """Return all that a user can see of a job with three maps, and whether it had a cluster."""
    (folder / "in").mkdir(parents=True)
    (folder / "jobs.py").write_text(JOBS)
    for word in "abc":
        (folder / "in" / word).write_text(f"{word}\n")
    arguments = ["mr", "run", f"jobs.py:{job}", "--input", "in", "--output", "out", "--split-mb", "0.000002", "--json", *options]
    done = subprocess.run([sys.executable, "-c", MAIN, size, *arguments], cwd=folder, capture_output=True, text=True, timeout=100, check=False)
    *messages, last_line = done.stderr.replace(str(folder), "").splitlines()
    status = json.loads(done.stdout.replace(str(folder), "") or "{}")
    if done.returncode == 0:
        assert 0 < status.pop("finish_s") - status.pop("submit_s") < 100
    seen = {
        "status": status,
        "messages": [re.sub(r" on .* <==", "", line) for line in messages if not re.match(r"map \d+/3 ", line)],
        "output": sorted(lines_of(folder / "out")) if done.returncode == 0 else None,
        "runs": sorted((folder / "runs").read_text().split()),
        "files": sorted(path.name for path in folder.iterdir() if path.name != "__pycache__"),
    }
    return seen, last_line == "cluster: True"


@pytest.mark.parametrize(("job", "attempts"), [
    ("Healthy", {"SUCCEEDED": 5}),
    ("FlakyReduce", {"SUCCEEDED": 5, "FAILED": 1}),
    ("FlakyWithoutReduces", {"SUCCEEDED": 3, "FAILED": 1}),
    ("Crashing", None),
])  # fmt: skip
def test_a_small_job_looks_the_same_as_on_a_cluster(tmp_path: Path, job: str, attempts: dict | None) -> None:
    small, small_had_cluster = run(tmp_path / "small", job, "small", "--workers", "1")
    large, large_had_cluster = run(tmp_path / "large", job, "large", "--workers", "1")
    assert small == large
    assert small["status"].get("attempts") == attempts
    assert (small_had_cluster, large_had_cluster) == (job != "Healthy", True)


def test_a_small_job_retries_a_task_that_times_out(tmp_path: Path) -> None:
    seen, _ = run(tmp_path, "Hanging", "small", "--task-timeout-s", "1")
    assert seen["output"] == ["a\t1", "b\t1", "c\t1"]
    assert seen["runs"].count("map-b") >= 2


def test_a_terminated_small_job_leaves_nothing(tmp_path: Path) -> None:
    (tmp_path / "jobs.py").write_text(JOBS)
    (tmp_path / "in").write_text("b\n")
    (tmp_path / "temp").mkdir()
    command = [sys.executable, "-m", "bloompy", "mr", "run", "jobs.py:Hanging", "--input", "in", "--output", "temp/out"]
    with subprocess.Popen(command, cwd=tmp_path, env=os.environ | {"TMPDIR": str(tmp_path / "temp")}) as process:
        until((tmp_path / "runs").exists)
        children = psutil.Process(process.pid).children(recursive=True)
        process.terminate()
    assert (process.returncode, len(children)) == (143, 2)
    assert not any(child.is_running() for child in children)
    assert not list((tmp_path / "temp").iterdir())


def test_a_small_flow_imports_no_cluster(tmp_path: Path) -> None:
    (tmp_path / "flow.py").write_text(FLOW)
    (tmp_path / "in.csv").write_text("word\nrose\n")
    command = [sys.executable, "-c", MAIN, "small", "mr", "flow", "flow.py:Copy", "--quiet"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.stderr, "rose" in done.stdout) == ("cluster: False\n", True)


def test_the_tasks_of_a_small_job_run_at_once(tmp_path: Path) -> None:
    seen, had_cluster = run(tmp_path, "Meeting", "small", "--workers", "3")
    assert (seen["status"]["attempts"], had_cluster) == ({"SUCCEEDED": 5}, False)
