"""The values of a large group that `AggregateBag` can't count, such as rows or dates. Its minimum and maximum take O(log n).

Nothing is known about these values, so we try to sort them, and check that each is equal to its neighbour or less. Since `<` is transitive,
such a chain proves a total order, and the result of an aggregate is at one of its ends. Without a chain, the values are a plain list.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from operator import itemgetter
from typing import Any

from sortedcontainers import SortedKeyList  # type: ignore[import-untyped]  # it has no annotations

from bloompy.engine.rows.value_removal import position_of, take_out
from bloompy.language.ir.aggregate_kinds import CHOOSING
from bloompy.values.aggregates import AGGREGATES

_SCANS_BETWEEN_SORTS = 32
"""After a failed sort, we scan the values this often before we try again, so that hopeless sorts take a small share of the time."""

_BY_THEN_ITEM = itemgetter(1, 0)
"""The sort key of a pair `(item, by)` of `argmin` or `argmax`."""


def _itself(value: Any) -> Any:
    return value


class SortableValues:
    """A multiset of any values, which is sorted from the first time that an aggregate chooses one of them.

    Comparisons run the user's code, and may raise anything. We then stop sorting, and leave the error to the aggregate's definition.

    Args:
        values: the initial values. The list must not be used afterwards.
    """

    __slots__ = ("_scans_until_sort", "_values")

    def __init__(self, values: list[Any]) -> None:
        self._values: list[Any] | SortedKeyList = values
        self._scans_until_sort = 0

    def __len__(self) -> int:
        return len(self._values)

    def __iter__(self) -> Iterator[Any]:
        return iter(self._values)

    def add(self, value: Any) -> None:
        """Add one value. This never raises."""
        values = self._values
        if isinstance(values, list):
            values.append(value)
        elif _fits_into(values, value):
            values.add(value)
        else:
            # The next aggregate tries to sort again, because the tick may yet remove the neighbour that is in the way.
            self._values = [*values, value]

    def remove(self, value: Any) -> None:
        """Remove one occurrence of a value. Raise StaleViews if there is none."""
        if not isinstance(self._values, list):
            position = _sorted_position(self._values, value)
            if position is not None:
                del self._values[position]
                return
            self._values = list(self._values)  # A search can't find a recomputed NaN.
        take_out(self._values, value)

    def aggregate(self, name: str) -> Any:
        """Return the value of a built-in aggregate. The result or error is the same as that of `AGGREGATES[name](list(self))`."""
        order = self._sorted_for(name) if name in CHOOSING else None
        if order is None:
            return AGGREGATES[name](list(self._values))
        if name == "argmax":
            # The least item wins a tie. The key `(by,)` sorts just before all keys `(by, item)`.
            _, greatest_by = order[-1]
            best = order[order.bisect_key_left((greatest_by,))]
        else:
            best = order[-1 if name == "max" else 0]
        # The definition chooses among equal values such as 1 and 1.0, and rejects NaN.
        return AGGREGATES[name](list(order.irange(best, best)))

    def _sorted_for(self, name: str) -> SortedKeyList | None:
        """Return the values in the order that an aggregate needs, or None if they aren't known to have one."""
        key = _BY_THEN_ITEM if name in ("argmin", "argmax") else _itself
        if not isinstance(self._values, list) and self._values.key is key:
            return self._values
        if self._scans_until_sort:
            self._scans_until_sort -= 1
            return None
        try:
            order = SortedKeyList(self._values, key)
            # A search also compares a value with itself, which a lone value without an order wouldn't show otherwise.
            is_chain = all(_are_in_order(low, high) for low, high in pairwise(map(key, [order[0], *order])))
        except Exception:  # The user's comparisons may raise anything.
            is_chain = False
        if not is_chain:
            self._scans_until_sort = _SCANS_BETWEEN_SORTS
            return None
        self._values = order
        return order


def _are_in_order(low: Any, high: Any) -> bool:
    """Return whether two neighbours are known to be in order. A sort doesn't notice values such as sets, of which neither may be less."""
    return bool(low < high or low == high)


def _fits_into(order: SortedKeyList, value: Any) -> bool:
    """Return whether the values would still form a chain with one more."""
    try:
        key = order.key(value)
        position = order.bisect_key_right(key)
        previous = order.key(order[position - 1]) if position else key
        following = order.key(order[position]) if position < len(order) else key
        return _are_in_order(previous, key) and _are_in_order(key, following)
    except Exception:  # The user's comparisons may raise anything.
        return False


def _sorted_position(order: SortedKeyList, value: Any) -> int | None:
    """Return the position of the best match for a value, or None if a binary search finds none."""
    try:
        start = order.bisect_left(value)
        offset = position_of(list(order.irange(value, value)), value)
    except Exception:  # The user's comparisons may raise anything.
        return None
    return None if offset < 0 else start + offset
