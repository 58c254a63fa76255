"""The built-in lattices: `lmax`, `lmin`, `lbool`, `lset`, `lpset`, `lbag` and `lmap`.

Each class overrides `lift`, which checks and converts an inserted value, and `merge` (see `Lattice`). Its other static methods are
monotone functions that rules may call. A table at the end of this module declares how their results grow.
"Monotone, to lmax" means that the result is an lmax value, which grows when the arguments grow. A morphism is a monotone function with
f(merge(a, b)) == merge(f(a), f(b)). "A morphism to lbool" is a morphism whose result is an lbool value.
"""

from __future__ import annotations

import copyreg
import math
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from functools import cache
from operator import eq, getitem
from typing import Any, ClassVar, cast

from bloompy.base.durability_types import Durability, Was
from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError, UnorderableValues
from bloompy.lattices.base import Lattice, LatticeType, is_lattice
from bloompy.lattices.monotone_functions import Growth
from bloompy.lattices.values import GREATEST, LEAST, Bag, Map
from bloompy.values.type_aliases import spelled_out


class lmax(Lattice):
    """A lattice that keeps the largest value merged into it so far.

        class Auction(Bloom):
            bid = interface.input("amount: int")
            highest = lattice.lmax()

            @rule
            def track(self):
                self.highest <= (b.amount for b in self.bid)

    It starts at negative infinity, and accepts numbers or any other totally ordered values.
    """

    bottom = LEAST
    order = 1
    numbers = True

    @classmethod
    def lift(cls, value: Any) -> Any:
        return LEAST if type(value) is float and value == LEAST else _orderable(value)

    @staticmethod
    def merge(a: Any, b: Any) -> Any:
        return b if _less(a, b) else a


class lmin(Lattice):
    """A lattice that keeps the least value, starting at infinity. The values are numbers, or other values that can be ordered."""

    bottom = GREATEST
    order = -1
    numbers = True

    @classmethod
    def lift(cls, value: Any) -> Any:
        return GREATEST if type(value) is float and value == GREATEST else _orderable(value)

    @staticmethod
    def merge(a: Any, b: Any) -> Any:
        return b if _less(b, a) else a


_ORDERED = frozenset({int, str, bytes, bool})
"""The types whose values are totally ordered, and so need no further check."""


def _orderable(value: Any) -> Any:
    """Return the value unchanged if `lmax` and `lmin` can order and hash it. Otherwise raise TypeError."""
    if type(value) in _ORDERED:
        return value
    if isinstance(value, set | frozenset | Mapping | Bag):
        raise TypeError(f"a {type(value).__name__} has no total order; use lset, lmap or lbag")
    try:
        equals_itself = value == value
        is_less_than_itself = value < value
        hash(value)
    except (TypeError, ArithmeticError) as error:
        raise TypeError(f"it has no order: {error}") from None
    if not equals_itself or is_less_than_itself:
        raise TypeError("it does not equal itself, so it cannot be ordered")
    return value


def _less(a: Any, b: Any) -> bool:
    """Return `a < b`. Raise UnorderableValues if the values cannot be compared, or if they differ but neither is less."""
    try:
        if a < b:
            return True
        if type(a) is type(b) and type(a) in _ORDERED or b < a or a == b:
            return False
    except TypeError as error:
        raise UnorderableValues(f"cannot order {a!r} and {b!r}: {error}", hint="give values of one type that can be ordered") from None
    raise UnorderableValues(f"cannot order {a!r} and {b!r}: neither is less", hint="give values of one type that can be ordered")


class lbool(Lattice):
    """A boolean that begins as False. Once it is True, it stays True."""

    bottom = False
    order = 1
    truth = True

    @classmethod
    def lift(cls, value: Any) -> Any:
        if type(value) is not bool:
            raise TypeError("write bool(…) or a comparison")
        return value

    @staticmethod
    def merge(a: Any, b: Any) -> Any:
        return a or b

    @staticmethod
    def when_true(value: bool, row: Any) -> frozenset[Any]:
        """Return a set with only `row` if the value is True, or else an empty set.

        Use it with `for` in a query. This function is a morphism to lset.
        """
        return frozenset((row,)) if value else frozenset()


class lset(Lattice):
    """A lattice that holds a grow-only set, and merges values by taking their union.

        class Ballot(Bloom):
            vote = interface.input("voter: str")
            voters = lattice.lset()

            @rule
            def tally(self):
                self.voters <= (v.voter for v in self.vote)

    Its value is a frozenset. If you merge in a value that isn't a set, it is added as a single element.
    """

    bottom = frozenset[Any]()
    order = 1
    elements = True
    truth = True

    @classmethod
    def lift(cls, value: Any) -> Any:
        lifted = frozenset(value) if isinstance(value, set | frozenset) else frozenset((value,))
        if not all(map(eq, lifted, lifted, strict=True)):
            raise TypeError("NaN equals nothing, so nobody could find it in a set")
        return lifted

    @staticmethod
    def merge(a: Any, b: Any) -> Any:
        return a if b <= a else a | b

    @classmethod
    def merge_all(cls, values: Iterable[Any]) -> Any:
        first, *others = values
        merged = first.union(*others)
        return first if len(merged) == len(first) else merged

    @classmethod
    def new_of(cls, value: Any, old: Any) -> Any:
        return value - old

    @staticmethod
    def size(value: frozenset[Any]) -> int:
        """Return the number of elements, like `len(value)`. Monotone, to lmax."""
        return len(value)

    @staticmethod
    def contains(value: frozenset[Any], element: Any) -> bool:
        """Return whether the set has an element, like `element in value`. A morphism to lbool."""
        return element in value

    @staticmethod
    def intersect(value: frozenset[Any], other: frozenset[Any]) -> frozenset[Any]:
        """Return the elements that both sets have, like `value & other`. A morphism."""
        return value & other

    @staticmethod
    def product(value: frozenset[Any], other: frozenset[Any]) -> frozenset[tuple[Any, Any]]:
        """Return all pairs with one element of each set. A morphism."""
        return frozenset([(a, b) for a in value for b in other])


class lpset(lset):
    """An lset of numbers that are 0 or greater, so that their sum grows with the set."""

    @classmethod
    def lift(cls, value: Any) -> Any:
        lifted = frozenset(value) if isinstance(value, set | frozenset) else frozenset((value,))
        for element in lifted:
            if isinstance(element, bool) or not isinstance(element, int | float) or not element >= 0:
                raise TypeError(f"{element!r} is not a number of at least 0")
        return lifted

    @staticmethod
    def sum(value: frozenset[Any]) -> Any:
        """Return the sum of the elements. Floats are added exactly, and only the result is rounded. Monotone, to lmax."""
        return math.fsum(value) if any(isinstance(element, float) for element in value) else sum(value)


class lbag(Lattice):
    """A `Bag`. When two bags merge, the greater count of each element wins."""

    bottom = Bag()
    elements = True
    truth = True

    @classmethod
    def lift(cls, value: Any) -> Any:
        """Convert a value to a `Bag`. A `Counter` keeps its counts, and any other value becomes a single element."""
        if isinstance(value, Bag):
            lifted = value
        elif isinstance(value, Counter):
            lifted = Bag(value)
        else:
            lifted = Bag((value,))
        if not all(map(eq, lifted._counts, lifted._counts, strict=True)):
            raise TypeError("NaN equals nothing, so nobody could find it in a bag")
        return lifted

    @staticmethod
    def merge(a: Any, b: Any) -> Any:
        return lbag.merge_all((a, b))

    @classmethod
    def merge_all(cls, values: Iterable[Any]) -> Any:
        """Merge one or more bags. Each element gets its greatest count."""
        first, *others = values
        # The counts are copied only at the first change, so a merge that adds nothing returns `first` itself.
        counts: dict[Any, int] | None = None
        for other in others:
            if other._counts.items() <= first._counts.items():  # as in `lmap.merge_all`
                continue
            for element, count in other._counts.items():
                if count > (first._counts if counts is None else counts).get(element, 0):
                    counts = dict(first._counts) if counts is None else counts
                    counts[element] = count
        return first if counts is None else Bag.made(counts)

    @staticmethod
    def multiplicity(value: Bag, element: Any) -> int:
        """Return how many times an element occurs in the bag, like `value.multiplicity(element)`. A morphism to lmax."""
        return value.multiplicity(element)

    @staticmethod
    def contains(value: Bag, element: Any) -> bool:
        """Return whether the bag has an element, like `element in value`. A morphism to lbool."""
        return element in value

    @staticmethod
    def intersect(value: Bag, other: Bag) -> Bag:
        """Return the elements that both bags have, each with the lesser count, like `value & other`. A morphism."""
        return value & other

    @staticmethod
    def size(value: Bag) -> int:
        """Return the number of elements, with duplicates, like `len(value)`. Monotone, to lmax."""
        return len(value)


class ByType(Lattice):
    """The default lattice for the values of an `lmap`. A value merges as an lbool, lset, lmap, lbag or lmax, depending on its type."""

    bottom = LEAST
    order = 1

    @classmethod
    def lift(cls, value: Any) -> Any:
        return value if value is LEAST else _by_type(value).lift(value)

    @staticmethod
    def merge(a: Any, b: Any) -> Any:
        if a is LEAST or b is LEAST:
            return b if a is LEAST else a
        lattice_of_a = _by_type(a)
        lattice_of_b = _by_type(b)
        if lattice_of_a is not lattice_of_b:
            raise UnorderableValues(f"cannot merge {a!r} and {b!r}", hint="give values of one type, or name their lattice: lmap(lmax)")
        return lattice_of_a.merge(a, b)


class _Unchecked(ByType):
    """Marks a `Map` from a message, whose values have not been checked yet.

    `lmap.lift` rebuilds a map whose value lattice differs from the expected one, and rebuilding checks the values.
    No `lmap` expects `_Unchecked`, so a marked map is always checked.
    """


def _by_type(value: Any) -> type[Lattice]:
    """Return the lattice that `ByType` uses for this value."""
    for value_type, lattice in ((bool, lbool), (frozenset, lset), (set, lset), (Map, lmap), (dict, lmap), (Bag, lbag)):
        if isinstance(value, value_type):
            return lattice
    return lmax


# The module `values` cannot import these classes, because this module imports `values`.
Map.by_type = ByType
Map.unchecked = _Unchecked


class lmap(Lattice):
    """A lattice that holds a grow-only map, and merges the values that have the same key.

        class VectorClock(Bloom):
            event = interface.input("node: str, count: int")
            latest = lattice.lmap(lattice.lmax)

            @rule
            def advance(self):
                self.latest <= ({e.node: e.count} for e in self.event)

    Its value is a `Map`, but you can also merge in a plain dict. Keys are never removed.

    Args:
        of: the lattice that is used to merge the values. In the type of a column, put it in brackets, as in `lmap[lmin]`. By default, it
            depends on the type of each value: `lbool` for booleans, `lset` for sets, `lmap` for maps, `lbag` for bags, and `lmax` for
            everything else.
        durable: whether the value survives a crash of the node.
        was: the collection's previous name, if you have renamed it.
    """

    bottom = Map.made({}, ByType)
    elements = True
    truth = True
    of: ClassVar[type[Lattice]] = ByType

    def __init__(self, of: type[Lattice] | None = None, *, durable: Durability = False, was: Was = ()) -> None:
        of = spelled_out(of)
        if of is not None and not is_lattice(of):
            raise DeclarationError(f"lmap({of!r})", Span.of_caller(), hint="give the lattice of the values: lmap(lattice.lmin)")
        self.lattice = _map_of(of) if of is not None else type(self)
        self.durable: Durability = durable
        self.was: Was = was
        self.span = Span.of_caller()

    def __class_getitem__(cls, of: Any) -> type[Lattice]:
        of = spelled_out(of)
        if not is_lattice(of):
            raise TypeError(f"lmap needs a lattice, as in lmap[lmin], not {of!r}")
        return _map_of(of)

    @classmethod
    def lift(cls, value: Any) -> Any:
        if not isinstance(value, Mapping):
            raise TypeError("give a Map or a dict")
        return value if isinstance(value, Map) and value.of is cls.of else Map(value, cls.of)

    @classmethod
    def merge(cls, a: Any, b: Any) -> Any:
        return cls.merge_all((a, b))

    @classmethod
    def merge_all(cls, values: Iterable[Any]) -> Any:
        """Merge one or more maps. The result has all their keys, and values with the same key are merged."""
        first, *others = values
        # The items are copied only at the first change, so a merge that adds nothing returns `first` itself.
        items: dict[Any, Any] | None = None
        for other in others:
            # The engine merges the old version of a map into the new one, to see whether it has grown. They share nearly all items.
            if other._items.items() <= first._items.items():
                continue
            for key, value in other._items.items():
                current = (first._items if items is None else items).get(key, _NOTHING)
                if current is value:
                    continue
                merged = value if current is _NOTHING else cls.of.merge(current, value)
                if merged is not current and merged != current:
                    items = dict(first._items) if items is None else items
                    items[key] = merged
        return first if items is None else Map.made(items, cls.of)

    @staticmethod
    def at(value: Map, key: Any) -> Any:
        """Return the value of a key, like `value.at(key)`. A missing key gives the bottom of the values' lattice. A morphism."""
        return value.at(key)

    @staticmethod
    def key_set(value: Map) -> frozenset[Any]:
        """Return the set of keys, like `value.key_set()`. A morphism to lset."""
        return value.key_set()

    @staticmethod
    def size(value: Map) -> int:
        """Return the number of keys, like `len(value)`. Monotone, to lmax."""
        return len(value)


_NOTHING = object()


@cache
def _map_of(of: type[Lattice]) -> type[Lattice]:
    """Return the class `lmap[of]`. The cache makes sure that there is only one such class for each lattice."""
    namespace = {"of": of, "bottom": Map.made({}, of), "__doc__": f"A Map whose values are of {of.__qualname__}.", "__module__": __name__}
    return cast("type[Lattice]", LatticeType(f"lmap[{of.__qualname__}]", (lmap,), namespace))


def _reduce(cls: Any) -> Any:
    """Tell pickle how to store a lattice class: by its name, or as the expression `lmap[of]` for a class that `_map_of` generated."""
    return (getitem, (lmap, cls.of)) if cls.__name__.startswith("lmap[") else cls.__qualname__


copyreg.pickle(LatticeType, _reduce)

# Declare how each function's result grows, as the decorators `monotone` and `morphism` do for a user's functions.
# The arguments of `Growth` are the lattices of the parameters, the lattice of the result, and whether the function is a morphism.
for _function, _growth in {
    lbool.when_true: Growth((lbool, None), lset, True),
    lset.size: Growth((lset,), lmax),
    lset.contains: Growth((lset, None), lbool, True),
    lset.intersect: Growth((lset, lset), lset, True),
    lset.product: Growth((lset, lset), lset, True),
    lpset.sum: Growth((lpset,), lmax),
    lbag.multiplicity: Growth((lbag, None), lmax, True),
    lbag.contains: Growth((lbag, None), lbool, True),
    lbag.intersect: Growth((lbag, lbag), lbag, True),
    lbag.size: Growth((lbag,), lmax),
    lmap.at: Growth((lmap, None), None, True, "at"),
    lmap.key_set: Growth((lmap,), lset, True),
    lmap.size: Growth((lmap,), lmax),
}.items():
    _function.__bloompy_growth__ = _growth  # type: ignore[attr-defined]

METHODS: Mapping[tuple[type[Lattice] | None, str], Callable[..., Any]] = {
    (lmap, "at"): lmap.at,
    (lmap, "key_set"): lmap.key_set,
    (lmap, "size"): lmap.size,
    (lbag, "multiplicity"): lbag.multiplicity,
    (lbag, "contains"): lbag.contains,
    (lbag, "size"): lbag.size,
}
"""The methods of `Map` and `Bag` that rules can call. Maps (lattice, method name) to the equivalent static method of the lattice."""

NAMES: Mapping[str, type[Lattice]] = {lattice.__name__: lattice for lattice in (lmax, lmin, lbool, lset, lpset, lbag, lmap)}
"""The lattices whose names you can write in a schema without an import."""
