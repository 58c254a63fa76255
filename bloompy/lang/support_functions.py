"""The functions that rules call at run time for some forms of ordinary Python. The package `desugaring` generates these calls."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache
from itertools import islice
from operator import itemgetter
from typing import Any, NoReturn

from bloompy.errors import KeyConflict, UnorderableValues
from bloompy.values.deterministic_sorting import in_order
from bloompy.values.stable_order import in_stable_order

_KEY = itemgetter(0)


def keyed(key: Any, item: Any) -> tuple[Any, Any]:
    """Pair an item with its key, for the other functions here. A plain tuple would get the compiler's warnings about rows in it."""
    return key, item


def min_by(pairs: Iterable[tuple[Any, Any]], **default: Any) -> Any:
    """Return the first item with the least key. Over a query, the compiler replaces this call by `agg.argmin`."""
    return (min(pairs, key=_KEY, default=(None, default["default"])) if default else min(pairs, key=_KEY))[1]


def max_by(pairs: Iterable[tuple[Any, Any]], **default: Any) -> Any:
    """Return the first item with the greatest key. Over a query, the compiler replaces this call by `agg.argmax`."""
    return (max(pairs, key=_KEY, default=(None, default["default"])) if default else max(pairs, key=_KEY))[1]


def sorted_by(pairs: Iterable[tuple[Any, Any]], reverse: bool = False) -> list[Any]:
    """Return the items in the order of their keys. Items with equal keys keep their order."""
    return [item for _, item in sorted(pairs, key=_KEY, reverse=reverse)]


def dict_of(pairs: frozenset[tuple[Any, Any]]) -> dict[Any, Any]:
    """Return a dict in the order of its keys. Nobody may change it, because all bindings of a rule share it.

    Raises:
        KeyConflict: a key has two values. Python would keep the last one, but rows have no order.
    """
    # Equal sets can differ, as {1} and {1.0} do. So the cache also compares the identity, which is unique while it holds the set.
    return _cached_dict(id(pairs), pairs)


@lru_cache(maxsize=16)
def _cached_dict(identity: int, pairs: frozenset[tuple[Any, Any]]) -> dict[Any, Any]:
    values = dict(pairs)
    if len(values) < len(pairs):
        key = in_stable_order({key for key, value in pairs if values[key] != value})[0]
        conflicting = in_stable_order([pair for pair in pairs if pair[0] == key])
        raise KeyConflict("a dict", conflicting[:2], ["its comprehension"] * 2)
    try:
        keys = in_order(values)
    except UnorderableValues:
        keys = in_stable_order(values)
    return {key: values[key] for key in keys}


def unpacked(value: Iterable[Any], count: int, star: int | None = None) -> tuple[Any, ...]:
    """Return the values that an assignment gives to `count` targets. The target at the index `star` takes the rest as a list."""
    if star is None:
        items = tuple(islice(value, count + 1))
        if len(items) > count:
            raise ValueError(f"too many values to unpack (expected {count})")
        if len(items) < count:
            raise ValueError(f"not enough values to unpack (expected {count}, got {len(items)})")
        return items
    items = tuple(value)
    end = len(items) - (count - star - 1)
    if end < star:
        raise ValueError(f"not enough values to unpack (expected at least {count - 1}, got {len(items)})")
    return *items[:star], [*items[star:end]], *items[end:]


def is_sequence(value: Any, length: int) -> bool:
    """Return whether a sequence pattern with this many items can match the value."""
    return isinstance(value, Sequence) and not isinstance(value, str | bytes | bytearray) and len(value) == length


def raised(error: BaseException | type[BaseException]) -> NoReturn:
    """Do what `raise error` does, in an expression."""
    raise error
