"""A plugin of pytest that runs only one share of the tests, for `.ci/run --share K/N`.

The share of a test depends only on its name and on `times.txt`. So all environments agree on it, although they collect different tests.
"""

from __future__ import annotations

import os
from functools import cache
from zlib import crc32

import pytest

from tests.passed_tests import leave_out
from tests.scheduling import saved_times_s, unit_of

SHARE = "SHARE_OF_TESTS"
"""`.ci/run` checks K/N, and puts it into this variable. It is not an option, because CI must not change the README's command."""


def share_of(test: str, count: int) -> int:
    """Return the share of a test, from 1 to `count`. The tests of a unit stay together."""
    unit = unit_of(test)
    return _shares_of_long_units(count).get(unit, crc32(unit.encode()) % count + 1)


@cache
def _shares_of_long_units(count: int) -> dict[str, int]:
    """Give each long unit to the share with the least work so far. The longest come first."""
    work_s = dict.fromkeys(range(1, count + 1), 0)
    shares = {}
    for unit, time_s in saved_times_s().items():
        shares[unit] = min(work_s, key=work_s.__getitem__)
        work_s[shares[unit]] += time_s
    return shares


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out the tests of the other shares."""
    # Some tests start a pytest of their own, which must not inherit the variable.
    share, count = map(int, os.environ.pop(SHARE, "1/1").split("/"))
    if count > 1:
        leave_out(config, items, {item.nodeid for item in items if share_of(item.nodeid, count) != share})
