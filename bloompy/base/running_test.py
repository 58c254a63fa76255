"""Tells a simulation which test has created it, so that the pytest plugin can make its final checks when that test has passed.

pytest loads this module at every start, so it knows nothing about simulations.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any


class RunningTest:
    """One test, from the setup of its fixtures to its end.

    Attributes:
        audits: the `VacuityAudit` of each simulation that has something left to check, as an ordered set.
        has_ended: whether it is too late to add an audit.
    """

    def __init__(self) -> None:
        self.audits: dict[Any, None] = {}
        self.has_ended = False

    def end(self) -> list[Any]:
        """Return the audits, and forget them."""
        self.has_ended = True
        audits, self.audits = self.audits, {}
        return list(audits)


_TESTS: list[RunningTest | None] = []
"""The argument of each `running` that is open, the innermost last."""


def running_test() -> RunningTest | None:
    """Return the test to which a new simulation belongs, or None outside a test. Any thread may call this."""
    return next(reversed(_TESTS), None)


@contextmanager
def running(test: RunningTest | None) -> Iterator[None]:
    """Let the simulations that a block creates belong to a test. With None, they belong to no test."""
    _TESTS.append(test)
    try:
        yield
    finally:
        _TESTS.pop()
        if test is not None:
            test.end()
