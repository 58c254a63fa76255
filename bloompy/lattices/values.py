"""The lattice values that Python has no type for: `LEAST` and `GREATEST`, the immutable `Map`, and the immutable `Bag`.

Below, "Monotone, to lmax" means that a method's result is an lmax value, which grows when the map or bag grows.
A morphism is a monotone function with f(merge(a, b)) == merge(f(a), f(b)).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, ClassVar

from bloompy.lattices.base import Lattice
from bloompy.values.stable_order import in_stable_order


class _End(float):
    """The type of `LEAST` and `GREATEST`: an infinite float that can be compared with values of any type.

    Arithmetic leaves the value infinite, except that a factor of 0 gives 0.0.
    """

    __slots__ = ()

    def __lt__(self, other: Any) -> bool:
        return self is LEAST and not self == other

    def __le__(self, other: Any) -> bool:
        return self is LEAST or bool(self == other)

    def __gt__(self, other: Any) -> bool:
        return self is GREATEST and not self == other

    def __ge__(self, other: Any) -> bool:
        return self is GREATEST or bool(self == other)

    def __neg__(self) -> float:
        return GREATEST if self is LEAST else LEAST

    def __add__(self, other: Any) -> float:
        return self

    __radd__ = __sub__ = __add__

    def __rsub__(self, other: Any) -> float:
        return -self

    def __mul__(self, other: Any) -> float:
        if other > 0:
            return self
        return -self if other < 0 else 0.0

    __rmul__ = __truediv__ = __floordiv__ = __mul__

    def __reduce__(self) -> str:
        # If `__reduce__` returns a string, pickle stores a reference to the global of that name. So both values stay singletons after
        # unpickling, and the `is` tests above still work.
        return "LEAST" if self is LEAST else "GREATEST"


LEAST = _End("-inf")
"""Minus infinity, the bottom of lmax. You can compare it with values of any type."""
GREATEST = _End("inf")
"""Infinity, the bottom of lmin. You can compare it with values of any type."""


class Map(Mapping[Any, Any]):
    """The value of an lmap: an immutable mapping from keys to lattice values.

    Args:
        items: a mapping, or pairs of key and value.
        of: the lattice of the values. If it is None, each value merges by its type (see `lmap`).
    """

    __slots__ = ("_hash", "_items", "of")
    by_type: ClassVar[type[Lattice]]
    """The default lattice of the values. The module `kinds` sets it."""
    unchecked: ClassVar[type[Lattice]]
    """The lattice that marks a received map, whose values are not checked yet. The module `kinds` sets it."""
    _items: dict[Any, Any]
    of: type[Lattice]

    def __init__(self, items: Mapping[Any, Any] | Iterable[tuple[Any, Any]] = (), of: type[Lattice] | None = None) -> None:
        of = of or Map.by_type
        _set_attribute(self, "_items", {key: of.lift(value) for key, value in dict(items).items()})
        _set_attribute(self, "of", of)
        _set_attribute(self, "_hash", None)

    @classmethod
    def made(cls, items: dict[Any, Any], of: type[Lattice]) -> Map:
        """Make a map from a dictionary without copying it or checking its values. Do not change the dictionary later."""
        instance = object.__new__(cls)
        _set_attribute(instance, "_items", items)
        _set_attribute(instance, "of", of)
        _set_attribute(instance, "_hash", None)
        return instance

    @classmethod
    def received(cls, items: Iterable[tuple[Any, Any]]) -> Map:
        """Make a map from a message. Its values are checked later, when the map is inserted into a column."""
        return cls.made(dict(items), cls.unchecked)

    def __getitem__(self, key: Any) -> Any:
        return self._items[key]

    def __contains__(self, key: object) -> bool:
        return key in self._items

    def __iter__(self) -> Iterator[Any]:
        return iter(in_stable_order(self._items))

    def __len__(self) -> int:
        return len(self._items)

    def at(self, key: Any) -> Any:
        """Return the value of a key, or the bottom of the values' lattice if the key is missing. A morphism."""
        return self._items.get(key, self.of.bottom)

    def key_set(self) -> frozenset[Any]:
        """Return the set of keys. A morphism to lset."""
        return frozenset(self._items)

    def size(self) -> int:
        """Return the number of keys. Monotone, to lmax."""
        return len(self._items)

    def _unordered_items(self) -> dict[Any, Any]:
        """Return the items for an encoder, which must not change them. Sorting them is slow."""
        return self._items

    def __eq__(self, other: object) -> bool:
        if isinstance(other, Map):
            return self._items == other._items
        return self._items == other if isinstance(other, dict) else NotImplemented

    def __hash__(self) -> int:
        if self._hash is None:
            _set_attribute(self, "_hash", hash(frozenset(self._items.items())))
        return self._hash or 0

    def __setattr__(self, name: str, value: Any) -> None:
        raise AttributeError("a Map cannot be changed; merge it with another")

    def __repr__(self) -> str:
        return f"Map({{{', '.join(f'{key!r}: {self._items[key]!r}' for key in self)}}})"

    def __reduce__(self) -> tuple[Any, ...]:
        return Map, (self._items, self.of)

    _hash: int | None


class Bag:
    """The value of an lbag: an immutable multiset.

    Args:
        elements: the elements, or a mapping from each element to its count. Each count must be at least 1.
    """

    __slots__ = ("_counts", "_hash")
    _counts: dict[Any, int]
    _hash: int | None

    def __init__(self, elements: Iterable[Any] | Mapping[Any, int] = ()) -> None:
        counts = dict(elements) if isinstance(elements, Mapping) else dict(Counter(elements))
        for element, count in counts.items():
            if type(count) is not int or count < 1:
                raise ValueError(f"{element!r} cannot be in a Bag {count!r} times")
        _set_attribute(self, "_counts", counts)
        _set_attribute(self, "_hash", None)

    @classmethod
    def made(cls, counts: dict[Any, int]) -> Bag:
        """Make a bag from a dictionary of counts without copying or checking it. Do not change the dictionary later."""
        instance = object.__new__(cls)
        _set_attribute(instance, "_counts", counts)
        _set_attribute(instance, "_hash", None)
        return instance

    def multiplicity(self, element: Any) -> int:
        """Return how many times an element occurs in the bag. A morphism to lmax."""
        return self._counts.get(element, 0)

    def contains(self, element: Any) -> bool:
        """Return whether the bag has an element. A morphism to lbool."""
        return element in self._counts

    __contains__ = contains

    def size(self) -> int:
        """Return the number of elements, with duplicates. Monotone, to lmax."""
        return sum(self._counts.values())

    __len__ = size

    def __iter__(self) -> Iterator[Any]:
        """Iterate over the distinct elements, in an order that is the same in every process."""
        return iter(in_stable_order(self._counts))

    def counts(self) -> dict[Any, int]:
        """Return a new dictionary that maps each element to its count. Equal bags give the same order."""
        return {element: self._counts[element] for element in self}

    def _unordered_counts(self) -> dict[Any, int]:
        """Return the counts for an encoder, which must not change them. Sorting is slow, and fails for an int too long to print."""
        return self._counts

    def __add__(self, other: Bag) -> Bag:
        """Return a bag in which the counts of both bags are added. Monotone."""
        return Bag.made(dict(Counter(self._counts) + Counter(other._counts))) if isinstance(other, Bag) else NotImplemented

    def __and__(self, other: Bag) -> Bag:
        """Return the elements that both bags have, each with the lesser count. A morphism."""
        return Bag.made(dict(Counter(self._counts) & Counter(other._counts))) if isinstance(other, Bag) else NotImplemented

    def __eq__(self, other: object) -> bool:
        return self._counts == other._counts if isinstance(other, Bag) else NotImplemented

    def __hash__(self) -> int:
        if self._hash is None:
            _set_attribute(self, "_hash", hash(frozenset(self._counts.items())))
        return self._hash or 0

    def __setattr__(self, name: str, value: Any) -> None:
        raise AttributeError("a Bag cannot be changed; merge it with another")

    def __repr__(self) -> str:
        return f"Bag({{{', '.join(f'{element!r}: {self._counts[element]!r}' for element in self)}}})"

    def __reduce__(self) -> tuple[Any, ...]:
        return Bag, (self._counts,)


_set_attribute = object.__setattr__
"""Sets an attribute of a `Map` or `Bag`, whose own `__setattr__` always raises."""
