"""Sets of the states of a search, as a byte for each state. Both plain Python and numpy handle these quickly."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import compress, count

type Flags = bytes
"""A set of states. The byte at the index of a state is 1 if the state is in the set, and otherwise 0."""


def flagged(states: Flags) -> Iterator[int]:
    """Return the indexes of the states in a set, in ascending order."""
    return compress(count(), states)


def both(first: Flags, second: Flags) -> Flags:
    """Return the intersection of two sets."""
    return (int.from_bytes(first) & int.from_bytes(second)).to_bytes(len(first))


def either(first: Flags, second: Flags) -> Flags:
    """Return the union of two sets."""
    return (int.from_bytes(first) | int.from_bytes(second)).to_bytes(len(first))


def without(first: Flags, second: Flags) -> Flags:
    """Return the states of the first set that are not in the second."""
    return (int.from_bytes(first) & ~int.from_bytes(second)).to_bytes(len(first))
