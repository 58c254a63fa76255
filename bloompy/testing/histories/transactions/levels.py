"""Defines each isolation level by the anomalies that it forbids (Adya 1999; Kingsbury and Alvaro 2020).

The docstring of `isolated` explains the anomalies. The cycles among them are defined in `cycles.py`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from attrs import frozen

from bloompy.testing.histories.transactions.dependency_graph import PROCESS, REALTIME, RW, WR, WW

_READ_UNCOMMITTED = {"G0", "phantom", "internal", "future read", "duplicate elements", "incompatible order", "dirty update"}
_READ_COMMITTED = _READ_UNCOMMITTED | {"G1a", "G1b", "G1c"}
_SNAPSHOT = _READ_COMMITTED | {"non-repeatable read", "lost update", "cyclic versions", "G-single", "G-nonadjacent"}
_SERIALIZABLE = _SNAPSHOT | {"G2-item"}


def _with_orders(anomalies: set[str], *orders: str) -> frozenset[str]:
    """Return the anomalies, plus their variants with each of `orders` as a suffix, such as "G1c-realtime"."""
    return frozenset(anomalies | {f"{name}-{order}" for name in anomalies if name.startswith("G") for order in orders})


LEVELS: Final[Mapping[str, frozenset[str]]] = {
    "read uncommitted": frozenset(_READ_UNCOMMITTED),
    "read committed": frozenset(_READ_COMMITTED),
    "snapshot isolation": frozenset(_SNAPSHOT),
    "strong session snapshot isolation": _with_orders(_SNAPSHOT, PROCESS),
    "strong snapshot isolation": _with_orders(_SNAPSHOT, PROCESS, REALTIME),
    "serializable": frozenset(_SERIALIZABLE),
    "strong session serializable": _with_orders(_SERIALIZABLE, PROCESS),
    "strict serializable": _with_orders(_SERIALIZABLE, PROCESS, REALTIME),
}
"""The isolation levels, from the weakest to the strongest, with the anomalies that each one forbids."""


@frozen
class Level:
    """What follows for the checker from the anomalies that a level forbids."""

    forbidden: frozenset[str]

    @property
    def has_dirty_reads(self) -> bool:
        """Whether a transaction may read a write that is never committed."""
        return "G1a" not in self.forbidden

    @property
    def needs_search(self) -> bool:
        """Whether it matters how the writes are ordered where no read shows it.

        Below snapshot isolation it doesn't: rw edges are allowed, and any topological order of the other edges adds no cycle.
        """
        return "cyclic versions" in self.forbidden

    @property
    def has_snapshots(self) -> bool:
        """Whether a transaction may read at an earlier point than it commits."""
        return "G2-item" not in self.forbidden

    @property
    def dependencies(self) -> frozenset[str]:
        """The kinds of edges that an execution must respect, for a level that needs a search."""
        return frozenset({WW, WR, RW} | {order for order in (PROCESS, REALTIME) if f"G0-{order}" in self.forbidden})
