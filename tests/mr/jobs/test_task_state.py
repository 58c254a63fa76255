"""A job is refused exactly if several of its tasks would count or collect in one variable."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy_mr.errors import JobError
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobs.job import job_of

SCRIPT = """
import collections, functools
cached = functools.cache(lambda line: len(line))
TOTAL, SEEN, NUMBERS, CACHE, WORDS = 0, set(), iter(range(99)), dict(), ["a"]
def counted():
    global TOTAL
    TOTAL += 1
class Counting:
    everything = []
    def __init__(self):
        self.lines, self.seen, self.counts, self.numbers = 0, set(), collections.Counter(), iter(range(99))
        self.groups, self.cache, self.model, self.limit = collections.defaultdict(list), dict(), None, 3
    def helper(self): self.lines += 1
    def map(self, key, line):
        {in_map}
        yield key, line
    def reduce(self, key, line):
        {in_reduce}
        yield key, line
"""
KEPT = {
    "counted()": "TOTAL", "SEEN.add(line)": "SEEN", "next(NUMBERS)": "NUMBERS", "self.lines += 1": "self.lines", "self.helper()": "self.lines",
    "self.lines = self.lines + 1": "self.lines", "self.seen.add(line)": "self.seen", "self.counts[line] += 1": "self.counts",
    "next(self.numbers)": "self.numbers", "self.groups[key].append(line)": "self.groups", "Counting.everything.append(line)": "Counting.everything",
    "CACHE[line] = CACHE.get(line, 0) + 1": "CACHE", "self.cache[line] = self.limit": "self.cache",
}  # fmt: skip
HARMLESS = ["CACHE.get(line)", "cached(line)", "self.model = self.model or len(WORDS)", "seen = set(); seen.add(self.limit)"]


def submit(in_map: str = "pass", in_reduce: str = "pass", maps: int = 1, **changes: Any) -> jobfile.JobFile:
    names: dict[str, Any] = {"__name__": "__main__"}
    exec(SCRIPT.format(in_map=in_map, in_reduce=in_reduce), names)
    return jobfile.make(job_of(names["Counting"], **changes), (Split("in", 0, 1),) * maps, "out", b"")


@pytest.mark.slow
@pytest.mark.parametrize(("statement", "name"), KEPT.items())
def test_state_is_refused_if_tasks_would_share_it(statement: str, name: str) -> None:
    for shared in ({"in_map": statement, "maps": 2}, {"in_reduce": statement, "reduces": 2}, {"in_map": statement, "in_reduce": f"print({name})"}):
        with pytest.raises(JobError, match=f"keeps state in {name},"):
            submit(**shared)
    assert submit(statement, reduces=2)
    assert submit(in_reduce=statement, maps=2)
    assert submit(statement, maps=2, begin_map=lambda: None)


@pytest.mark.parametrize("statement", HARMLESS)
def test_cached_functions_and_local_variables_are_accepted(statement: str) -> None:
    assert submit(statement, statement, maps=2, reduces=2)
