"""Immutable sets that share most of their memory with the set that they were made from.

A search keeps every state of its model. With frozensets, the states after n additions would hold n² / 2 elements in all.
So only a small set is a frozenset here. A larger one is a hash trie, and a change copies only the path to one of its leaves.
The shape depends only on the elements, which means that equal sets compare equal part by part.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Set
from itertools import chain
from typing import Any

from attrs import frozen

_PARTS = 16
_LEAF_SIZE = 16
"""A set with more elements than this is split."""
_MAX_DEPTH = 8
"""No set is split at this depth, because elements with equal hashes would never separate."""


@frozen(cache_hash=True, order=False)
class _SplitSet(Set[Hashable]):
    """A large set, whose elements are spread over `parts` by their hashes. `depth` is its distance from the root of the trie."""

    size: int
    depth: int
    parts: tuple[Set[Hashable], ...]

    def __len__(self) -> int:
        return self.size

    def __iter__(self) -> Iterator[Hashable]:
        return chain.from_iterable(self.parts)

    def __contains__(self, element: object) -> bool:
        return element in self.parts[_part_of(element, self.depth)]

    @classmethod
    def _from_iterable(cls, elements: Iterable[Any]) -> frozenset[Any]:
        """Build the result of an inherited operator, such as `|`."""
        return frozenset(elements)


def toggled(elements: Set[Hashable], element: Hashable, depth: int = 0) -> Set[Hashable]:
    """Return the set with an element added if it was missing, and removed if it was present."""
    if not isinstance(elements, _SplitSet):
        return _split_if_large(frozenset(elements) ^ {element}, depth)
    i = _part_of(element, depth)
    part = toggled(elements.parts[i], element, depth + 1)
    size = elements.size - len(elements.parts[i]) + len(part)
    changed = _SplitSet(size, depth, (*elements.parts[:i], part, *elements.parts[i + 1 :]))
    return changed if size > _LEAF_SIZE else frozenset(changed)


def _split_if_large(elements: frozenset[Hashable], depth: int) -> Set[Hashable]:
    if len(elements) <= _LEAF_SIZE or depth == _MAX_DEPTH:
        return elements
    parts: list[list[Hashable]] = [[] for _ in range(_PARTS)]
    for element in elements:
        parts[_part_of(element, depth)].append(element)
    return _SplitSet(len(elements), depth, tuple(_split_if_large(frozenset(part), depth + 1) for part in parts))


def _part_of(element: object, depth: int) -> int:
    return hash((element, depth)) % 65_537 % _PARTS  # The prime makes all bits of the hash count, and not only the lowest.
