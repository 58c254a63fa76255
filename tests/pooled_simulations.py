"""Simulations that share their evaluators. Building those of a replica's log takes half the time of a short test of a group.

This module is also a plugin of pytest, which closes these simulations after each test. So a fixture of a whole file cannot use them.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import Any

import pytest

from bloompy.sim import EvaluatorPool, Simulation

POOL = EvaluatorPool()
_OPEN: list[Simulation] = []

pooled_sim_fixture = pytest.mark.bloompy(pool=POOL)
"""A marker that lets the fixture `sim` use the common pool."""


def simulation(seed: int = 0, **options: Any) -> Simulation:
    """Return a simulation whose nodes borrow their evaluators from the common pool."""
    sim = Simulation(seed, pool=POOL, **options)
    _OPEN.append(sim)
    return sim


def close_simulations() -> None:
    """Give the evaluators of all simulations so far back to the pool."""
    while _OPEN:
        _OPEN.pop().close()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item) -> Generator[None]:
    """Close the simulations of a test once its fixtures have ended, because those may still read the nodes."""
    sim = getattr(item, "funcargs", {}).get("sim")
    if isinstance(sim, Simulation) and pooled_sim_fixture.mark in item.iter_markers():
        _OPEN.append(sim)
    try:
        return (yield)
    finally:
        close_simulations()
