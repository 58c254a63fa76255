"""How a simulation compares replicas without knowing their protocol.

A replicated class has a static method `__replica_comparison__`, which returns a new `ReplicaComparison`. A simulation calls it once,
for all nodes whose classes share that method. `bloompy_paxos/comparison` has the implementation.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from bloompy.program import Bloom

DIFFERENT_REPLICAS = "different replicas"
"""The name in `Simulation(allow=…)` that turns the comparison off."""

type FindDifference = Callable[[], Exception | None]
"""Compares one node with its group, and returns an error if they differ. The node calls it before the results of its ticks leave."""


class ReplicaComparison(Protocol):
    """Compares the states of the replicas in one simulation."""

    def watch(self, address: str, program: Bloom) -> FindDifference | None:
        """Follow a node from one start on. Return None if the node is not a replica."""
