"""Warns of subtests inside a search.

A subtest catches its own failure and reports it straight to the test runner. The search then takes the run for one that has passed, so
it neither stops nor shrinks the run, and nobody gets a replay token.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from bloompy.errors import DoubtfulTest
from bloompy.sim.vacuity.evidence import is_gathering
from bloompy.sim.vacuity.weak_tests import is_decorator_running

_RUNNER_PACKAGES = frozenset({"bloompy", "_pytest", "contextlib", "pluggy", "unittest"})


def warn_if_in_search() -> None:
    """Warn if the subtest that is running or has just ended is inside a search.

    Every subtest warns, and not only the first, because the warning also makes a campaign repeat the run of a worker process. What a
    subtest reports there never reaches the test runner.
    """
    if not (is_decorator_running() or is_gathering()):
        return
    # The warning must point at the `with` of the subtest, and not at the hook of the test runner that has called us.
    frame = sys._getframe()
    level = 1
    while frame.f_back is not None and str(frame.f_globals.get("__name__")).partition(".")[0] in _RUNNER_PACKAGES:
        frame = frame.f_back
        level += 1
    message = "a subtest hides its failure from the search, so a failing run gets no report and no replay token"
    warnings.warn(f"{message}; assert without the subtest, or put the whole search inside it", DoubtfulTest, stacklevel=level)


@contextmanager
def watching_subtests(arguments: Sequence[Any]) -> Iterator[None]:
    """If the `self` among a test's arguments is a `unittest.TestCase`, make its `subTest` warn inside the block, under any runner."""
    cases = sys.modules.get("unittest.case")
    if cases is None or not arguments or not isinstance(case := arguments[0], cases.TestCase) or "subTest" in vars(case):
        yield
        return
    subtest = case.subTest

    def warning_subtest(*message: Any, **parameters: Any) -> Any:
        warn_if_in_search()
        return subtest(*message, **parameters)

    case.subTest = warning_subtest
    try:
        yield
    finally:
        del case.subTest
