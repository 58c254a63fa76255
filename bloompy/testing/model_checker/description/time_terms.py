"""Symbolic values, which say how the value of an expression follows from the clock and from stored rows.

`self.now - r.since - 3` is a `Sum` with the weight 1 for `CLOCK`, -1 for the `Place` of `since`, and -3 for `ONE`.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import NamedTuple

from attrs import frozen

CLOCK = "clock"
ONE = "one"
OTHER = "other"
"""Stands for a value about which we know nothing, such as a random number."""
PACKED = "packed"
"""Marks a value that has been inside a container or an object, at a position that we do not know."""

_MAX_TERMS = 24


class Place(NamedTuple):
    """A position in the rows of a collection. `path` has the column, and then the positions inside nested tuples."""

    collection: str
    path: tuple[int, ...]


type Symbol = Place | str


@frozen(cache_hash=True)
class Sum:
    """A weighted sum of symbols, plus an unknown function of the symbols in `blurred`."""

    weights: frozenset[tuple[Symbol, float]] = frozenset()
    blurred: frozenset[Symbol] = frozenset()

    @cached_property
    def symbols(self) -> frozenset[Symbol]:
        """All symbols on which the value depends. They include those whose weights have cancelled out."""
        return self.blurred.union(symbol for symbol, _ in self.weights)

    @cached_property
    def places(self) -> list[Place]:
        """The places among the symbols, sorted."""
        return sorted(symbol for symbol in self.symbols if isinstance(symbol, Place))

    @property
    def number(self) -> float | None:
        """The value if it is a constant, and otherwise None."""
        return self.weight(ONE) if not self.blurred and self.symbols <= {ONE} else None

    @property
    def source(self) -> Place | None:
        """The place whose value this is, perhaps plus a constant. It is None for any other sum."""
        return next((place for place in self.places if not self.blurred and self.weight(place) == 1 and self.symbols <= {place, ONE}), None)

    def weight(self, symbol: Symbol) -> float:
        """Return the weight of a symbol, or 0."""
        return dict(self.weights).get(symbol, 0)

    def plus(self, other: Sum, factor: float = 1) -> Sum:
        """Return `self + factor * other`."""
        weights = dict(self.weights)
        for symbol, weight in other.weights:
            weights[symbol] = weights.get(symbol, 0) + factor * weight
        return Sum(frozenset(weights.items()), self.blurred | other.blurred)

    def renamed(self, old: Symbol, new: Symbol) -> Sum:
        """Return the sum with one symbol replaced by another, which it must not have yet."""
        weights = frozenset((new if symbol == old else symbol, weight) for symbol, weight in self.weights)
        return Sum(weights, frozenset(new if symbol == old else symbol for symbol in self.blurred))


@frozen(cache_hash=True)
class Items:
    """A tuple, or a row with the `names` of its columns."""

    items: tuple[Value, ...]
    names: tuple[str, ...] = ()


type Value = frozenset[Sum | Items]
"""The terms that an expression may have as its value."""

UNKNOWN: Value = frozenset({Sum(blurred=frozenset({OTHER}))})


def exactly(symbol: Symbol, weight: float = 1) -> Value:
    """Return the value that is a multiple of one symbol."""
    return frozenset({Sum(frozenset({(symbol, weight)}))})


def constant(value: object) -> Value:
    """Return the symbolic value of a Python value."""
    if (isinstance(value, float) and not math.isnan(value)) or (isinstance(value, int) and value.bit_length() < 64):
        return exactly(ONE, value)
    return UNKNOWN


def tuple_of(items: Iterable[Value], names: Iterable[str] = ()) -> Value:
    """Return the value of a tuple or a row."""
    return frozenset({Items(tuple(items), tuple(names))})


def sums(value: Value) -> Iterator[Sum]:
    """Yield each term as a sum. The positions in a tuple get lost."""
    for term in value:
        yield from [term] if isinstance(term, Sum) else sums(blend(term.items, PACKED))


def leaves(value: Value) -> Iterator[Sum]:
    """Yield the sums in a value, including those inside its tuples."""
    for term in value:
        yield from [term] if isinstance(term, Sum) else (leaf for item in term.items for leaf in leaves(item))


def blend(values: Iterable[Value], mark: str = OTHER) -> Value:
    """Return the result of an unknown function of some values."""
    return frozenset({Sum(blurred=frozenset[Symbol]({mark}).union(*(term.symbols for value in values for term in sums(value))))})


def one_of(values: Iterable[Value]) -> Value:
    """Return the value that may be any of these. Too many terms become one blend, so that their number cannot explode."""
    terms = frozenset[Sum | Items]().union(*values)
    return terms if len(terms) <= _MAX_TERMS else blend([terms])


def item_of(value: Value, position: int | str | None) -> Value:
    """Return the item with an index or a name. With None, return any item."""
    return one_of(_item_of_term(term, position) for term in value)


def _item_of_term(term: Sum | Items, position: int | str | None) -> Value:
    if isinstance(term, Sum):
        if isinstance(position, int) and (place := term.source) is not None:
            return exactly(Place(place.collection, (*place.path, position)))
    elif position is None:
        return one_of(term.items) or UNKNOWN
    elif isinstance(position, int):
        return term.items[position] if -len(term.items) <= position < len(term.items) else UNKNOWN
    elif position in term.names:
        return term.items[term.names.index(position)]
    return blend([frozenset({term})], PACKED) if frozenset({term}) != UNKNOWN else UNKNOWN
