"""Dotted version vectors as a lattice: the concurrent versions of one key in a `VersionedStore`.

A write is identified by a *dot*: the node that accepted the write, and the number that this node gave it. The *context* of a write is a
vector clock of the versions that the writer had read. The write replaces exactly the versions that its context covers.

A plain vector clock for each version would not be enough. If one node accepted two writes with the same context, the second would get a
greater clock, and would wrongly replace the first.

From "Dotted Version Vectors: Efficient Causality Tracking for Distributed Key-Value Stores" (Preguiça, Baquero, Almeida, Fonte, Gonçalves;
2010/2012).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

from bloompy.lattices import Lattice, Map
from bloompy.std.clocks import merged

type Version = tuple[str, int, Any]
"""One write, as (node, number, value). The node and the number are its dot."""

type Versions = tuple[tuple[tuple[str, int], ...], frozenset[Version]]
"""The state of a key, as (replaced, live).

`replaced` is a vector clock, as sorted (node, number) pairs, that covers all replaced versions. `live` holds the other versions.
"""


class lversions(Lattice):
    """The lattice of a key's `Versions`. A merge keeps the versions that neither side has replaced.

    The lattice relies on an invariant. If a state has a version, live or replaced, it also has all earlier versions that the same node
    accepted. To keep this true, nodes always send the whole state of a key.
    """

    bottom: ClassVar[Versions] = ((), frozenset())

    @classmethod
    def lift(cls, value: Any) -> Any:
        """Return `value` unchanged if it has the shape of `Versions`, and raise `TypeError` otherwise."""
        if not (type(value) is tuple and len(value) == 2 and type(value[0]) is tuple and type(value[1]) is frozenset):
            raise TypeError("write written(…): a pair of the clock's sorted pairs and a frozenset of versions")
        return value

    @staticmethod
    def merge(a: Any, b: Any) -> Any:
        """Merge two states. If `b` adds nothing, return the object `a` itself."""
        if a == b:
            return a
        replaced_in_a, live_in_a = a
        replaced_in_b, live_in_b = b
        replaced = merged(dict(replaced_in_a), dict(replaced_in_b))
        # A version is (node, number, value). It stays live if its number is above the clock's entry for its node.
        live = frozenset(version for version in live_in_a | live_in_b if version[1] > replaced.get(version[0], 0))
        replaced_pairs = tuple(replaced.items())
        if replaced_pairs == replaced_in_a and live == live_in_a:
            return a
        return replaced_pairs, live


def written(node: str, number: int, value: Any, context: Mapping[str, int]) -> Versions:
    """Return the state to merge into a key for one write. It holds the new version, and marks the versions in `context` as replaced.

    Args:
        node, number: the dot of the write. The number must be greater than all numbers that the node has used for this key.
        context: the vector clock from the writer's last read. It is empty if the writer has read nothing.
    """
    # Merging with the empty clock turns any mapping into a `Map`, whose items are sorted.
    return tuple(merged(context, {}).items()), frozenset(((node, number, value),))


def values_of(versions: Versions) -> tuple[Any, ...]:
    """Return the values of the live versions, in the order of their dots."""
    _, live = versions
    return tuple(value for _, _, value in sorted(live, key=lambda version: version[:2]))


def context_of(versions: Versions) -> Map:
    """Return the vector clock that covers all live and replaced versions. A reader passes it as the context of its next write."""
    replaced, live = versions
    clock: Mapping[str, int] = dict(replaced)
    for node, number, _ in live:
        clock = merged(clock, {node: number})
    return merged(clock, {})


def greatest(versions: Versions, node: str) -> int:
    """Return the greatest number that `node` has given to any of the live and replaced versions, or 0 if there is none."""
    number: int = context_of(versions).get(node, 0)
    return number


def has(versions: Versions, node: str, number: int) -> bool:
    """Return whether the state includes the write with the dot (node, number), either live or replaced."""
    return greatest(versions, node) >= number
