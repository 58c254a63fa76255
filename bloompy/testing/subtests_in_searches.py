"""Refuses subtests inside a search.

A subtest catches its own failure and reports it straight to the test runner. The search then takes the run for one that has passed, so
it neither stops nor shrinks the run, and nobody gets a replay token.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from bloompy.errors import DoubtfulTest
from bloompy.sim.vacuity.evidence import is_gathering
from bloompy.testing.fault_search.running import IS_DECORATOR_RUNNING


def raise_if_in_search() -> None:
    """Raise DoubtfulTest if the subtest that is running or has just ended is inside a search."""
    if IS_DECORATOR_RUNNING.get() or is_gathering():
        message = "a subtest hides its failure from the search, so a failing run gets no report and no replay token"
        raise DoubtfulTest(message, hint="assert without the subtest, or put the whole search inside it")


@contextmanager
def refusing_subtests(arguments: Sequence[Any]) -> Iterator[None]:
    """If the `self` among a test's arguments is a `unittest.TestCase`, make its `subTest` raise inside the block, under any runner."""
    cases = sys.modules.get("unittest.case")
    if cases is None or not arguments or not isinstance(case := arguments[0], cases.TestCase) or "subTest" in vars(case):
        yield
        return
    subtest = case.subTest

    def checked_subtest(*message: Any, **parameters: Any) -> Any:
        raise_if_in_search()
        return subtest(*message, **parameters)

    case.subTest = checked_subtest
    try:
        yield
    finally:
        del case.subTest
