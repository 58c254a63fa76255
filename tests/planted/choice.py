"""Chooses which tests the gate leaves out or shortens.

Tests that run the same lines still find different mistakes, so coverage alone would drop too many. The gate therefore keeps every cheap
test. It then buys expensive ones in the order of their worth per CPU second, where a line is worth more the fewer chosen tests reach it.
"""

from __future__ import annotations

import heapq
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from math import ceil

import attrs
import numpy

from tests.gate import function_of, limit_of
from tests.planted.measurement import Record
from tests.scheduling import LONG_S, unit_of

BUDGET_S = 2600
"""What the slow tests of the gate may cost, on a machine where all slow tests take about 7,500 CPU seconds."""
CHEAP_S = 0.5
"""The gate keeps a test whose cases together cost at most this much."""
WHOLE_S = 2.0
"""The cases of a test that costs more than this are chosen one by one, and a campaign that does may run with fewer seeds."""
ALWAYS = (
    # The samples of stored data, and the names that they contain.
    "tests/compat/test_kept_*",
    "tests/compat/test_input_logs.py::*",
    "tests/compat/test_parquet_outputs.py::*",
    "tests/compat/test_stopped_stores.py::*",
    "tests/compat/test_stored_names.py::*",
    "tests/compat/test_written_module_paths.py::*",
    # The previous release: its programs, each of its protocols, and one rolling upgrade.
    "tests/compat/test_earlier_docs.py::*",
    "tests/compat/test_new_names.py::*",
    "tests/compat/test_secured_connections.py::*",
    "tests/compat/test_rolling_upgrade.py::test_a_rolling_upgrade_loses_nothing",
    # The samples of the manual.
    "tests/docs/test_bugs.py::test_the_search_finds_*",
    "tests/docs/test_docstrings.py::*",
    "tests/docs/test_pages.py::*",
    "tests/inspection/notebook/test_notebooks.py::*",
    # These check something other than the lines of the source, so the measurement doesn't show their worth.
    "tests/campaigns/*",
    "tests/docs/test_site.py::*",
    "tests/layers/*",
    "tests/planted/*",
    "tests/playground/test_in_browser.py::test_a_visitor_*",
)
"""The tests that stay in the gate whatever they cost."""


@attrs.frozen
class Candidate:
    """Some tests that enter the gate together.

    Attributes:
        limit: if they are one campaign, with how many seeds it enters. None stands for all.
    """

    names: list[str]
    limit: int | None
    cpu_s: float
    lines: numpy.ndarray


def is_always_in_gate(test: str) -> bool:
    return any(fnmatchcase(test, pattern) for pattern in ALWAYS)


def choose_limits(tests: Sequence[Record], budget_s: float) -> dict[str, int]:
    """Return the limit of each test that the gate doesn't run unchanged."""
    reached = numpy.zeros(1 + max(test.lines().max(initial=0) for test in tests), numpy.int32)  # by how many chosen candidates
    limits = {}
    candidates = []
    for cases in _by_function(tests).values():
        slow = [test for test in cases if test.is_slow]
        is_kept = is_always_in_gate(cases[0].name) or sum(test.cpu_s for test in slow) <= CHEAP_S
        kept = cases if is_kept else [test for test in cases if not test.is_slow]
        reached[_lines_of(kept)] += 1
        budget_s -= sum(test.cpu_s for test in kept if test.is_slow)
        if not is_kept:
            limits |= {test.name: 0 for test in slow}
            candidates += _candidates(slow)

    def worth_per_s(candidate: Candidate) -> float:
        return float((1 / (1 + reached[candidate.lines]) ** 2).sum()) / (candidate.cpu_s + 0.01)

    # A candidate can only lose worth. So one whose updated worth is still at the top of the queue is the best.
    queue = [(-worth_per_s(candidate), number) for number, candidate in enumerate(candidates)]
    heapq.heapify(queue)
    while queue:
        _, number = heapq.heappop(queue)
        candidate = candidates[number]
        if queue and (updated := (-worth_per_s(candidate), number)) > queue[0]:
            heapq.heappush(queue, updated)
        elif candidate.cpu_s <= budget_s:
            budget_s -= candidate.cpu_s
            reached[candidate.lines] += 1
            limits |= dict.fromkeys(candidate.names, candidate.limit)
    return {name: limit for name, limit in limits.items() if limit is not None}


def _by_function(tests: Sequence[Record]) -> dict[str, list[Record]]:
    by_function = defaultdict[str, list[Record]](list)
    for test in tests:
        by_function[function_of(test.name)].append(test)
    return by_function


def _lines_of(tests: Sequence[Record]) -> numpy.ndarray:
    return numpy.unique(numpy.concatenate([numpy.empty(0, numpy.int32), *(test.lines() for test in tests)]))


def _candidates(cases: list[Record]) -> Iterator[Candidate]:
    """Yield the ways in which the cases of one test can enter the gate."""
    is_whole = sum(test.cpu_s for test in cases) <= WHOLE_S
    together = cases if is_whole else [test for test in cases if test.cpu_s <= CHEAP_S]
    if together:
        yield Candidate([test.name for test in together], None, sum(test.cpu_s for test in together), _lines_of(together))
    for test in [] if is_whole else cases:
        if test.cpu_s > CHEAP_S:
            # A third of the seeds still finds most of what a campaign finds.
            limit = ceil(test.seeds / 3) if test.seeds > 1 and test.cpu_s > WHOLE_S else None
            yield Candidate([test.name], limit, test.cpu_s * test.share_of(limit), test.lines())


def limits_text(tests: Sequence[Record], limits: dict[str, int]) -> str:
    """Return the content of `gate.txt`. A test whose cases all have the same limit takes one line."""
    lines = ["# `python -m tests.planted choose` writes this file, and gate.py explains it. To return a test to the gate, delete its line."]
    for function, cases in sorted(_by_function(tests).items()):
        if cases[0].name in limits and len({limits.get(test.name) for test in cases}) == 1:
            lines.append(f"{limits[cases[0].name]} {function}")
        else:
            lines += [f"{limits[test.name]} {test.name}" for test in cases if test.name in limits]
    return "".join(f"{line}\n" for line in lines)


def times_text(tests: Sequence[Record], limits: dict[str, int]) -> str:
    """Return the content of `times.txt`, which has the times in the gate."""
    times_s = Counter[str]()
    for test in tests:
        times_s[unit_of(test.name)] += test.cpu_s * test.share_of(limit_of(test.name, limits))
    return "".join(f"{time_s:.0f} {unit}\n" for unit, time_s in times_s.most_common() if time_s >= LONG_S)
