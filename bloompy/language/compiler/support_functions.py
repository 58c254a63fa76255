"""The functions that rules call at run time for some forms of ordinary Python. The package `desugaring` generates these calls.

Do not rename one, because the checksums of stored replicas contain these names. `written_forms` hides most of them from readers.
"""

from __future__ import annotations

from collections.abc import ItemsView, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import islice
from operator import itemgetter
from typing import Any, NoReturn

from bloompy.base.stable_repr import stable_repr
from bloompy.errors import KeyConflict, RowError, UsageError
from bloompy.language.compiler.state_snapshots import with_state as with_state
from bloompy.language.compiler.value_guards.calls import with_sorted_sets
from bloompy.language.compiler.value_guards.sorted_sets import printable, sorted_if_set
from bloompy.schema import Row
from bloompy.values.deterministic_sorting import sorted_if_possible
from bloompy.values.stable_order import in_stable_order

_KEY = itemgetter(0)


def keyed(key: Any, item: Any) -> tuple[Any, Any]:
    """Pair an item with its key, for the other functions here. A plain tuple would get the compiler's errors about rows in it."""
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


def items_of(pairs: frozenset[tuple[Any, Any]]) -> list[Any]:
    """Return the items as a list, in the order of their keys. All keys differ."""
    # A rule computes a local such as `xs = [r.x for r in self.c]` again at each use. Each gets its own list, but all share one sort.
    return list(_cached_items(id(pairs), pairs)) if pairs else []


@lru_cache(maxsize=8)
def _cached_items(identity: int, pairs: frozenset[tuple[Any, Any]]) -> tuple[Any, ...]:
    """Sort the items. As in `dict_of`, the identity tells equal sets apart."""
    items = dict(pairs)
    return tuple(map(items.__getitem__, sorted_if_possible(items)))


def numbered(values: Iterable[Any]) -> Iterable[tuple[int, Any]]:
    """Do what `enumerate` does, but with an order for sets that does not depend on the hash seed."""
    return enumerate(sorted_if_set(values))


def ranked(pairs: list[tuple[Any, Any]]) -> list[tuple[Any, Any]]:
    """Sort pairs (key, item), so that the items decide a tie. Python needs no order of the items, so they may have none."""
    return sorted_if_possible(pairs)


def tie_winner(best_key: Any, tied_items: frozenset[Any]) -> Any:
    """Return the least of the items with the best key. That key is an argument only so that the binding is dropped if there is none."""
    return sorted_if_possible(tied_items)[0]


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
        hint = "rows have no order, so choose the value of each key with min(…) or max(…)"
        raise KeyConflict("dict", conflicting[:2], ["in its comprehension"] * 2, hint=hint)
    return {key: values[key] for key in sorted_if_possible(values)}


def rows_in(value: Any, width: int, has_plain_column: bool) -> Iterable[tuple[Any, ...]]:
    """Return the rows in a Python value that is the right side of a statement: one tuple, or several.

    `has_plain_column` says that the type of some column allows no tuple. Then a pair of pairs cannot be a single row.
    """
    if isinstance(value, list | set | Iterator | ItemsView) or (isinstance(value, frozenset) and width > 1):
        return [row_in(item, width) for item in (in_stable_order(value) if isinstance(value, set | frozenset) else value)]
    if width > 1 and isinstance(value, tuple) and all(isinstance(item, tuple) and len(item) == width for item in value):
        if len(value) == width and not has_plain_column:
            raise RowError(f"{value!r:.200} could be one row or several", hint="return a list of rows")
        return value
    return [row_in(value, width)]


def row_in(value: Any, width: int) -> tuple[Any, ...]:
    """Return a value as a row with so many columns. Raise RowError if it is none."""
    if isinstance(value, tuple) and len(value) == width:
        return value
    if width == 1:
        return (value,)
    raise RowError(f"{value!r:.200} is not a row with {width} columns", hint=f"give a tuple of {width} values")


def key_in(value: Any, key_names: tuple[str, ...]) -> Any:
    """Return the key that a row stands for, as "A row as a key" in docs/meaning.md defines it. Any other value is the key itself."""
    if not isinstance(value, Row):
        return value
    key = tuple(value) if len(value) == len(key_names) else tuple(getattr(value, name) for name in key_names)
    return key[0] if len(key) == 1 else key


def after(container: Any, method: str, /, *arguments: Any, **options: Any) -> Any:
    """Return a copy of a list, set or dict, after calling one of its methods. The set of a query is frozen, and its copy is not."""
    copy = set(container) if isinstance(container, frozenset) else container.copy()
    with_sorted_sets(getattr(copy, method))(*arguments, **options)
    return copy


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


def is_sequence(value: Any, length: int, has_star: bool = False) -> bool:
    """Return whether a sequence pattern with this many items can match the value. A `*rest` does not count as an item."""
    if not isinstance(value, Sequence) or isinstance(value, str | bytes | bytearray):
        return False
    return len(value) >= length if has_star else len(value) == length


def hashable(value: Any) -> Any:
    """Return a value for the row that reports a failed `assert`. A list or dict becomes its text."""
    try:
        hash(value)
    except TypeError:
        return stable_repr(printable(value))
    return value


def evaluated(value: object) -> bool:
    """Return True. An operation uses this as a condition, so that it evaluates a value even if it never uses it."""
    return True


def overlap(first: Iterable[Any], second: Iterable[Any]) -> bool:
    """Return whether two lists have a key in common."""
    return not set(first).isdisjoint(second)


def repeats(lists: Iterable[Iterable[Any]]) -> bool:
    """Return whether a key occurs twice in some lists."""
    keys = [key for keys in lists for key in keys]
    return len(set(keys)) < len(keys)


def forbidden(is_true: bool, problem: str, hint: str) -> bool:
    """Return False, or raise UsageError. Unlike a violated invariant, that error rolls the tick back even in a simulation."""
    if is_true:
        raise UsageError(problem, hint=hint)
    return False


def raised(error: BaseException | type[BaseException]) -> NoReturn:
    """Do what `raise error` does, in an expression."""
    raise error
