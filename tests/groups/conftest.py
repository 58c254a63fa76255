"""Closes the simulations of each test, so that the next test can use their compiled rules."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.pooled_simulations import close_simulations


@pytest.fixture(autouse=True)
def closing_simulations() -> Iterator[None]:
    yield
    close_simulations()
