"""Simulations that share their evaluators. Building those of a replica's log takes half the time of a short test of a group."""

from __future__ import annotations

from typing import Any

from bloompy.sim import EvaluatorPool, Simulation

_POOL = EvaluatorPool()
_OPEN: list[Simulation] = []


def simulation(seed: int = 0, **options: Any) -> Simulation:
    """Return a simulation whose nodes borrow their evaluators from the common pool."""
    sim = Simulation(seed, pool=_POOL, **options)
    _OPEN.append(sim)
    return sim


def close_simulations() -> None:
    """Give the evaluators of all simulations so far back to the pool. A fixture does so after each test."""
    while _OPEN:
        _OPEN.pop().close()
