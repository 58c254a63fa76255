"""Simulated groups whose replicas borrow their evaluators from the pool that all tests share."""

from __future__ import annotations

from typing import Any

from bloompy import Bloom
from bloompy_paxos import ReplicatedKeyValueStore, SimulatedGroup
from tests.pooled_simulations import simulation


def pooled_group(store: type[Bloom] = ReplicatedKeyValueStore, **options: Any) -> SimulatedGroup:
    """Return a group that runs with the default seed of `SimulatedGroup`."""
    return SimulatedGroup(store, sim=simulation(seed=3), **options)
