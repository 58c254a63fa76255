"""Small jobs on this machine, each in a Python of its own, beside dask.bag: how soon a tiny one is done, and what word counts cost."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from collections import Counter
from functools import partial
from pathlib import Path

from benchmarks.figures import Comparison
from benchmarks.inputs import text
from benchmarks.measure import WrongResult, command, in_turns, require_packages

WORDS = """
import sys
from bloompy_mr import Job, LocalCluster

def words(offset, line):
    for word in line.split():
        yield word, 1

def add(word, counts):
    yield word, sum(counts)

if __name__ == "__main__":
    with LocalCluster() as cluster:
        cluster.client.run(Job(map=words, combine=add, reduce=add), sys.argv[1], sys.argv[2])
"""


BAG = """
import os, sys
import dask.bag

if __name__ == "__main__":
    lines = dask.bag.read_text(sys.argv[1], blocksize=8 << 20 if sys.argv[3] == "large" else None,
                               files_per_partition=75 if sys.argv[3] == "many" else None)
    counts = lines.map(str.split).flatten().frequencies().compute(num_workers=len(os.sched_getaffinity(0)))
    os.mkdir(sys.argv[2])
    with open(sys.argv[2] + "/part-0", "w") as out:
        out.writelines(f"{word}\\t{count}\\n" for word, count in sorted(counts))
"""
"""With as few and as even partitions as suit it."""


class Job:
    """A word count of some files, done by several programs in turn.

    Args:
        kind: "tiny", "many" files, or a "large" one.
        directory: for its files.
        inputs: file or glob.
        expected: the counts.
    """

    def __init__(self, kind: str, directory: Path, inputs: str, expected: Counter[str]) -> None:
        self.kind, self.directory, self.inputs, self.expected = kind, directory, inputs, expected
        self._runs = 0

    def run(self, script: Path) -> dict[str, float]:
        """Return the elapsed seconds of a script, and the CPU seconds of all its processes.

        Raises:
            WrongResult: it failed, or counted other words.
        """
        self._runs += 1
        output = self.directory / f"{self.kind}-{self._runs}"
        arguments = [sys.executable, str(script), self.inputs, str(output), self.kind]
        began = time.perf_counter()
        with subprocess.Popen(arguments) as process:
            _, status, used = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
        whole = time.perf_counter() - began
        counts = Counter[str]()
        for part in output.glob("part-*"):
            for line in part.read_text().splitlines():
                word, count = line.split("\t")
                counts[word] += int(count)
        if process.returncode or counts != self.expected:
            raise WrongResult(f"{arguments[:2]} ended with {process.returncode}, and counted other words than there are")
        return {"elapsed time": whole, "CPU time": used.ru_utime + used.ru_stime}


def inputs(directory: Path, small: bool) -> list[Job]:
    """The files of all jobs."""
    tiny, large, many = directory / "tiny", directory / "large", directory / "many"
    tiny.write_text("a rose is\na rose\n")
    text(large, 1 if small else 35)
    lines = large.read_text().splitlines(keepends=True)
    many.mkdir()
    for number in range(30 if small else 300):
        (many / f"{number}.txt").write_text("".join(lines[number * 40 : number * 40 + 40]))
    found = {"tiny": str(tiny), "many": f"{many}/*.txt", "large": str(large)}
    files = {"tiny": [tiny], "many": sorted(many.iterdir()), "large": [large]}
    return [Job(kind, directory, path, _counted(files[kind])) for kind, path in found.items()]


def _counted(files: list[Path]) -> Counter[str]:
    return sum((Counter(one.read_text().split()) for one in files), Counter())


def figures(small: bool = False) -> list[Comparison]:
    require_packages("dask")
    titles = {"tiny": "two lines", "many": "many small files", "large": "one large file"}
    comparisons = []
    with tempfile.TemporaryDirectory() as name:
        scripts = {Path(name, "words.py"): WORDS, Path(name, "bag.py"): BAG}
        for script, source in scripts.items():
            script.write_text(source)
        for job in inputs(Path(name), small):
            # The first run of a script may compile what it imports.
            ours, theirs = in_turns([partial(job.run, script) for script in scripts], 1 if small else 3, warm_up=int(job.kind == "tiny"))
            for cost in ours:
                comparisons.append(Comparison("MapReduce jobs", f"{titles[job.kind]}, {cost}", "dask.bag", "s", ours[cost], theirs[cost]))
    return comparisons


if __name__ == "__main__":
    command(__doc__, figures)
