"""A plugin of pytest that makes `.ci/run` shorter than `.ci/full`, by the limits in `gate.txt`.

Each line of that file has a number and the name of a test, or of one case of a test:

    0 tests/fs/test_scan.py::test_a_large_disk
    3 tests/groups/test_calls.py::test_random_calls[replicated]

With 0, the gate leaves the test out. Otherwise the test is a campaign, and the gate tries only its regressions and so many other seeds.
A test that the file doesn't name runs in the gate, so adding or renaming a test never hides it. `tests/planted` chooses the limits.
"""

from __future__ import annotations

from pathlib import Path

import attrs
import pytest

from tests.campaigns.plugin import SEEDS
from tests.passed_tests import leave_out

LIMITS = Path(__file__).with_name("gate.txt")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--gate", metavar="FILE", type=Path, help="leave out or shorten the tests that this file names, as `.ci/run` does")


def read_limits(path: Path) -> dict[str, int]:
    """Return the number of seeds for each test or case that a file names."""
    lines = [line.split(maxsplit=1) for line in path.read_text(encoding="utf-8").splitlines() if not line.startswith("#")]
    return {test: int(seeds) for seeds, test in lines}


def function_of(test: str) -> str:
    """Return the name of a test without its case."""
    return test.partition("[")[0]


def limit_of(test: str, limits: dict[str, int]) -> int | None:
    """Return how many seeds the gate tries of a test, or None if it runs the test unchanged."""
    return limits.get(test, limits.get(function_of(test)))


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if (path := config.getoption("--gate")) is None:
        return
    limits = read_limits(path)
    leave_out(config, items, {item.nodeid for item in items if limit_of(item.nodeid, limits) == 0})
    for item in items:
        limit = limit_of(item.nodeid, limits)
        seeds = item.stash.get(SEEDS, None)
        if limit is not None and seeds is not None and limit < seeds.size:
            # What a test asserts only for its fixed seeds, such as that some run had a crash, may not hold for a part of them.
            item.stash[SEEDS] = attrs.evolve(seeds, size=limit, are_fixed=False)
