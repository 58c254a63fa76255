"""A multiset that holds the values of one group, so that the group's aggregates can be updated incrementally.

A group starts as a plain list, and stays a list while it is small: scanning a few dozen values is faster than any data structure.
When a larger group changes, the evaluator turns its list into an `AggregateBag`. Adding or removing a value then takes O(log n).
Common aggregates, such as `min` and `sum`, have *shortcuts* (see `_SHORTCUTS`), which also take O(log n).

The shortcuts need scalars of one type, or tuples of such scalars. The bag keeps any other values in `SortableValues`, which still finds a
minimum or maximum quickly. For the remaining cases, it passes all values to the functions of `bloompy.agg`, which define the result.
"""

from __future__ import annotations

import math
from bisect import bisect_left, insort
from collections.abc import Callable, Iterator, Mapping
from fractions import Fraction
from itertools import chain, repeat
from typing import Any

from sortedcontainers import SortedList  # type: ignore[import-untyped]  # it has no annotations

from bloompy.engine.rows.sortable_values import SortableValues
from bloompy.engine.rows.stale_views import StaleViews
from bloompy.values.aggregates import AGGREGATES
from bloompy.values.deterministic_sorting import is_negative_zero

SMALL = 32
"""A group with at most this many values stays a plain list."""
_LONG = 1000
"""For more than this many values, a `SortedList` is faster than a plain sorted list."""
_SCALARS = frozenset({int, str, bytes, bool, float, type(None)})
_MIXED = object()
"""The value of `_shape` once a bag has switched from counts to `SortableValues`, for example because its values have different types."""

type Sorted = list[Any] | SortedList


class AggregateBag:
    """A multiset of values that computes built-in aggregates without reading all values.

    The *shape* of a value is its type, or for a tuple the types of its items. The bag normally stores a count for each distinct value.
    This requires all values to have the same shape, and to be scalars or tuples of scalars. As soon as a value does not fit, the bag
    switches to `SortableValues`.

    Args:
        values: the initial values.
    """

    __slots__ = ("_counts", "_length", "_orders", "_shape", "_sum", "_values")

    def __init__(self, values: list[Any]) -> None:
        self._length = 0
        self._shape: Any = None
        self._counts: dict[Any, int] = {}  # how often each distinct value occurs
        self._values: SortableValues | None = None  # all values once the bag has stopped counting them; None until then
        self._orders: dict[bool, Sorted] = {}  # the cached results of `ordered`, by `paired`; updated on each change
        self._sum: int | Fraction | None = None  # the cached result of `total`; updated on each change
        for value in values:
            self.add(value)

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[Any]:
        if self._values is not None:
            return iter(self._values)
        return chain.from_iterable(repeat(value, count) for value, count in self._counts.items())

    def add(self, value: Any) -> None:
        """Add one value. This never raises: values that cannot be compared raise an error only when they are aggregated."""
        # A scalar of the bag's type always fits, unless it is a float. Only other values need the checks.
        if type(value) is not self._shape or self._shape is float:
            if self._values is None and not self._fits(value):
                # Stop counting, and keep each value from now on.
                self._values = SortableValues([*self, value])
                self._counts = {}
                self._orders = {}
                self._sum = None
                self._shape = _MIXED
                self._length += 1
                return
            if self._values is not None:
                self._values.add(value)
                self._length += 1
                return
        counts = self._counts
        count = counts.get(value)
        if count is None:
            counts[value] = 1
            for paired, order in self._orders.items():
                self._orders[paired] = _insert_sorted(order, _sort_key(value, paired))
        else:
            counts[value] = count + 1
        if self._sum is not None:
            self._sum += _exact(value)
        self._length += 1

    def remove(self, value: Any) -> None:
        """Remove one occurrence of a value. Raise StaleViews if the bag does not have it."""
        self._length -= 1
        if self._values is not None:
            self._values.remove(value)
            return
        try:
            count = self._counts[value]
        except KeyError:
            raise StaleViews("a group lacks a value that its rule has lost") from None
        if self._sum is not None:
            self._sum -= _exact(value)
        if count > 1:
            self._counts[value] = count - 1
            return
        del self._counts[value]
        for paired, order in self._orders.items():
            sort_key = _sort_key(value, paired)
            if isinstance(order, list):
                del order[bisect_left(order, sort_key)]
            else:
                order.remove(sort_key)

    def aggregate(self, name: str) -> Any:
        """Return the value of a built-in aggregate. The result is the same as that of `AGGREGATES[name](list(self))`."""
        if name == "count":
            return self._length
        if self._values is not None:
            return self._values.aggregate(name)
        if name in _SHORTCUTS:
            result = _SHORTCUTS[name](self)
            if result is not None:
                return result
        return AGGREGATES[name](list(self))

    # -- methods for the shortcuts, which are only used while the bag counts its values

    def distinct(self) -> int:
        """Return the number of distinct values."""
        return len(self._counts)

    def has_truth(self, truth: bool) -> bool:
        """Return whether any value counts as `truth` in a condition."""
        if isinstance(self._shape, tuple):  # All values are tuples of this length.
            return bool(self._counts) and bool(self._shape) is truth
        # A scalar type has only one false value, which calling the type returns.
        has_false = bool(self._counts) and self._shape() in self._counts
        return len(self._counts) > has_false if truth else has_false

    def total(self) -> int | Fraction | None:
        """Return the exact sum of the values, or None if any value is not a finite number. The sum of floats is a `Fraction`."""
        if self._shape not in (int, bool, float):
            return None
        if self._sum is None:
            if self._shape is float and not all(map(math.isfinite, self._counts)):
                return None
            self._sum = sum(_exact(value) * count for value, count in self._counts.items())
        return self._sum

    @property
    def rounds(self) -> bool:
        """Whether the values are floats, so that their exact sum must be rounded to a float."""
        return self._shape is float

    def ordered(self, paired: bool = False) -> Sorted | None:
        """Return the distinct values in ascending order, or None if they cannot be sorted.

        With `paired`, the values must be pairs `(what, by)`, as for `argmin`. Each pair in the result is then swapped to `(by, what)`.
        """
        order = self._orders.get(paired)
        if order is None:
            shapes = self._shape if isinstance(self._shape, tuple) else (self._shape,)
            if type(None) in shapes or (paired and len(shapes) != 2):
                return None
            order = self._orders[paired] = _sorted([_sort_key(value, paired) for value in self._counts])
        return order

    def _fits(self, value: Any) -> bool:
        """Return whether the bag can count this value together with its other values. An empty bag takes on the shape of the value."""
        shape = tuple(map(type, value)) if type(value) is tuple else type(value)
        if self._length == 0:
            self._shape = shape
            self._orders = {}
            self._sum = None
            parts = shape if isinstance(shape, tuple) else (shape,)
            if not _SCALARS.issuperset(parts):
                return False
        if shape != self._shape:
            return False
        if shape is float:
            # An exact sum cannot include infinity.
            return _is_countable(value) and (self._sum is None or math.isfinite(value))
        has_floats = isinstance(shape, tuple) and float in shape
        return not has_floats or all(map(_is_countable, value))


def _is_countable(value: Any) -> bool:
    """Return whether a scalar can be counted in a dictionary. NaN cannot, since it equals nothing. -0.0 cannot, since it equals 0.0."""
    return bool(value == value) and (value != 0 or type(value) is not float or not is_negative_zero(value))


def _sort_key(value: Any, paired: bool) -> Any:
    """Return the form in which `AggregateBag.ordered` stores a value: swapped if `paired`, else unchanged."""
    return (value[1], value[0]) if paired else value


def _exact(value: Any) -> int | Fraction:
    """Convert a number to a type whose sums have no rounding errors, so that the order of additions does not matter."""
    return Fraction(value) if type(value) is float else int(value)


def _sorted(values: list[Any]) -> Sorted:
    """Sort a list in place and return it. Return a `SortedList` instead if the list is long."""
    values.sort()
    return values if len(values) <= _LONG else SortedList(values)


def _insert_sorted(order: Sorted, sort_key: Any) -> Sorted:
    """Insert an item into a sorted container, and return the container. A list that becomes too long is replaced by a `SortedList`."""
    if not isinstance(order, list):
        order.add(sort_key)
        return order
    insort(order, sort_key)
    return order if len(order) <= _LONG else SortedList(order)


# --- shortcuts: each returns the value of an aggregate, or None if it does not work for the bag's values ---------


def _least(bag: AggregateBag) -> Any:
    order = bag.ordered()
    return None if order is None else order[0]


def _greatest(bag: AggregateBag) -> Any:
    order = bag.ordered()
    return None if order is None else order[-1]


def _sum(bag: AggregateBag) -> Any:
    total = bag.total()
    return float(total) if total is not None and bag.rounds else total


def _mean(bag: AggregateBag) -> Any:
    total = _sum(bag)
    return None if total is None else total / len(bag)


def _argmin(bag: AggregateBag) -> Any:
    """Return the `what` of the pair `(what, by)` with the least `by`. Among ties, return the least `what`."""
    order = bag.ordered(paired=True)
    return None if order is None else order[0][1]


def _argmax(bag: AggregateBag) -> Any:
    """Return the `what` of the pair `(what, by)` with the greatest `by`. Among ties, return the least `what`."""
    order = bag.ordered(paired=True)
    if order is None:
        return None
    # The items are `(by, what)`. The tuple `(by,)` sorts just before all items with that `by`.
    greatest = (order[-1][0],)
    position = bisect_left(order, greatest) if isinstance(order, list) else order.bisect_left(greatest)
    return order[position][1]


_SHORTCUTS: Mapping[str, Callable[[AggregateBag], Any]] = {
    "min": _least,
    "choose": _least,
    "max": _greatest,
    "sum": _sum,
    "avg": _mean,
    "count_distinct": AggregateBag.distinct,
    "any": lambda bag: bag.has_truth(True),
    "all": lambda bag: not bag.has_truth(False),
    "argmin": _argmin,
    "argmax": _argmax,
}
