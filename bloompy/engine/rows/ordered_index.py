"""An index that keeps the rows of a relation sorted, so that a rule can read them in order from any place.

It sorts only *plain* values, for which Python's `<` is a total order or raises TypeError. If a row has another value, or one that cannot
be compared with those of its group, the index stops ordering that group until the row is deleted. The rule then sorts the group itself.
"""

from __future__ import annotations

import sys
from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from itertools import islice
from operator import itemgetter, lt
from types import NoneType
from typing import Any, NamedTuple

from bloompy.engine.rows.sorted_ranges import Side, slices_within
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.schema import Key

BLOCK = 512
"""The maximum number of sort values in one list. An insert moves up to this many pointers."""
FEW = 16
"""Up to this many rows are not worth sorting ahead."""

LEFT_OUT = object()
"""The sort value of a row that no page can contain."""
_UNSORTABLE = object()

_PLAIN_TYPES = frozenset({str, bytes, int, bool, NoneType, date, timedelta})


class Ordering(NamedTuple):
    """Says how an index arranges rows.

    Attributes:
        group_columns: the positions of the columns whose values form a group.
        sort_value: returns the value that orders a row within its group, or `LEFT_OUT`. It may raise.
        width: the number of parts of a sort value. A single part is not in a tuple.
        follows_key: whether the group's columns, and then the parts of the sort value, are the first columns of the key.
    """

    group_columns: tuple[int, ...]
    sort_value: Callable[[PlainRow], Any]
    width: int
    follows_key: bool


def is_plain(value: Any) -> bool:
    """Return whether a value has a total order with all plain values that it can be compared with. NaN and sets have none."""
    kind = type(value)
    if kind is tuple:
        return _PLAIN_TYPES.issuperset(map(type, value)) or all(map(is_plain, value))
    if kind is datetime:  # Times in a zone with daylight saving have no transitive order.
        return type(value.tzinfo) in (NoneType, timezone)
    if kind in _PLAIN_TYPES or (kind is float and value == value) or (kind is Decimal and not value.is_nan()):
        return True
    # Importing `uuid` would slow the start of every program, and no value can be a UUID until somebody has imported it.
    return kind is getattr(sys.modules.get("uuid"), "UUID", None)


class OrderedIndex:
    """The keys of a relation's rows, in groups, and within each group by their sort values.

    Args:
        ordering: says how to arrange the rows.
        key: returns the key of a row.
        rows: the initial rows.

    Attributes:
        is_stale: whether a deleted row was not in its place, because a function of the user has changed. Such an index must be replaced.
    """

    def __init__(self, ordering: Ordering, key: Callable[[PlainRow], Key], rows: Iterable[PlainRow]) -> None:
        self._sort_value = ordering.sort_value
        self._group_of = itemgetter(*ordering.group_columns or [slice(0)])
        self._key = key
        self.is_stale = False
        # A small group is a dict of sort values by key, which takes less memory.
        self._groups: dict[Any, dict[Key, Any] | _SortedGroup] = {}
        self.extend(rows)

    def extend(self, rows: Iterable[PlainRow]) -> None:
        """Add rows that were inserted into the relation."""
        groups = self._groups
        grown = []
        for row in rows:
            value = self._value_of(row)
            if value is LEFT_OUT:
                continue
            name = self._group_of(row)
            group = groups.get(name)
            if group is None:
                group = groups[name] = {}
            if isinstance(group, _SortedGroup):
                group.add(value, self._key(row))
                continue
            group[self._key(row)] = value
            if len(group) == FEW + 1:
                grown.append((name, group))
        for name, values_by_key in grown:
            groups[name] = _SortedGroup(values_by_key)

    def take_out(self, rows: Iterable[PlainRow]) -> None:
        """Remove rows that were deleted from the relation."""
        for row in rows:
            value = self._value_of(row)
            if value is LEFT_OUT:
                continue
            name = self._group_of(row)
            try:
                group = self._groups[name]
                if isinstance(group, _SortedGroup):
                    group.remove(value, self._key(row))
                else:
                    del group[self._key(row)]
                if not group:
                    del self._groups[name]
            except LookupError, TypeError:
                self.is_stale = True

    def ties(self, group_values: PlainRow, side: Side, descending: bool) -> Iterable[Iterable[Key]]:
        """Return the keys of a group within a range, in order. Keys come together if the index does not know which of them is first.

        Raises:
            TypeError: the limits of the range cannot be compared with the sort values.
        """
        group = self._groups.get(group_values[0] if len(group_values) == 1 else group_values, ())
        return group.ties(side, descending) if isinstance(group, _SortedGroup) else [group]

    def _value_of(self, row: PlainRow) -> Any:
        try:
            value = self._sort_value(row)
        except Exception:  # The rule then reads this row for each page of its group, and raises the error itself.
            return _UNSORTABLE
        return value if value is LEFT_OUT or is_plain(value) else _UNSORTABLE


class _Tie(dict[Key, None]):
    """The keys of rows with equal sort values."""

    __slots__ = ()


class _SortedGroup:
    """The distinct sort values of one group in sorted blocks, and their keys in blocks of the same shape.

    An insert compares the new value with both of its neighbours. So any two values in the blocks can be compared.
    """

    __slots__ = ("_keys", "_lasts", "_unsorted", "_values")

    def __init__(self, values_by_key: dict[Key, Any]) -> None:
        self._values: list[list[Any]] = []
        self._keys: list[list[Any]] = []  # for each value, a key or a `_Tie`
        self._lasts: list[Any] = []  # the last value of each block
        self._unsorted: dict[Key, Any] = {}  # the sort values that do not fit into the blocks
        self._fill(values_by_key)

    def __bool__(self) -> bool:
        return bool(self._lasts or self._unsorted)

    def _fill(self, values_by_key: dict[Key, Any]) -> None:
        """Fill an empty group. If all values differ, one sort does that."""
        try:
            keys = sorted(values_by_key, key=values_by_key.__getitem__)
        except TypeError:
            keys = []
        values = list(map(values_by_key.__getitem__, keys))
        if len(values) < 2 or not all(map(lt, values, islice(values, 1, None), strict=False)):
            for key, value in values_by_key.items():
                self.add(value, key)
            return
        self._values = [values[i : i + BLOCK] for i in range(0, len(keys), BLOCK)]
        self._keys = [keys[i : i + BLOCK] for i in range(0, len(keys), BLOCK)]
        self._lasts = [block[-1] for block in self._values]

    def add(self, value: Any, key: Key) -> None:
        """Insert the key of a row."""
        lasts = self._lasts
        if value is _UNSORTABLE or value is None:
            self._unsorted[key] = value
            return
        if not lasts:
            self._values = [[value]]
            self._keys = [[key]]
            self._lasts = [value]
            return
        try:
            number = bisect_left(lasts, value, 0, len(lasts) - 1)
            values = self._values[number]
            position = bisect_left(values, value)
        except TypeError:
            self._unsorted[key] = value
            return
        keys = self._keys[number]
        if position < len(values) and values[position] == value:
            if type(keys[position]) is not _Tie:
                keys[position] = _Tie({keys[position]: None})
            keys[position][key] = None
            return
        values.insert(position, value)
        keys.insert(position, key)
        lasts[number] = values[-1]
        if len(values) > BLOCK:
            half = BLOCK // 2
            self._values[number : number + 1] = values[:half], values[half:]
            self._keys[number : number + 1] = keys[:half], keys[half:]
            lasts.insert(number, values[half - 1])

    def remove(self, value: Any, key: Key) -> None:
        """Remove the key of a row. Raise LookupError or TypeError if it was not added with this value."""
        if key in self._unsorted:
            del self._unsorted[key]
            return
        number = bisect_left(self._lasts, value)
        values = self._values[number]
        keys = self._keys[number]
        position = bisect_left(values, value)
        if type(keys[position]) is _Tie:
            del keys[position][key]
            if keys[position]:
                return
        elif keys[position] != key:
            raise KeyError(key)
        del values[position], keys[position]
        if values:
            self._lasts[number] = values[-1]
            return
        del self._values[number], self._keys[number], self._lasts[number]
        if not self._lasts:
            # The values that did not fit the removed ones may fit each other.
            unsorted, self._unsorted = self._unsorted, {}
            self._fill(unsorted)

    def ties(self, side: Side, descending: bool) -> Iterator[Iterable[Key]]:
        """Do what `OrderedIndex.ties` does, for this group."""
        if self._unsorted:
            sorted_keys = (key for block in self._keys for entry in block for key in (entry if type(entry) is _Tie else (entry,)))
            return iter([[*sorted_keys, *self._unsorted]])
        slices = slices_within(self._lasts, len(self._lasts), self._values.__getitem__, side, descending)
        step = -1 if descending else 1
        return (entry if type(entry) is _Tie else (entry,) for number, part in slices for entry in self._keys[number][part][::step])
