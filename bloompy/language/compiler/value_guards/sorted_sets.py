"""Gives a rule the members of a set sorted. Python's own order depends on the hash seed, and on how the set was built."""

from __future__ import annotations

from collections import deque
from collections.abc import ItemsView, Iterable, Iterator, KeysView, Mapping, ValuesView
from functools import lru_cache
from typing import Any

from bloompy.lattices.values import Bag
from bloompy.values.deterministic_sorting import sorted_if_possible
from bloompy.values.records import record_class

type Pattern = str | tuple[Pattern, ...]
"""The target of a `for`: a name, or a tuple of targets. A starred name is "*"."""

SCALAR_TYPES = frozenset({type(None), bool, int, float, str, bytes})
"""The common types whose values can neither be nor hold a set."""

_SETS = (set, frozenset)
_MIN_CACHED_MEMBERS = 32


def is_unordered(value: Any) -> bool:
    """Return whether a value is a set. A subclass that has an order of its own does not count."""
    return isinstance(value, _SETS) and type(value).__iter__ in (frozenset.__iter__, set.__iter__)


def has_only_scalars(value: Any) -> bool:
    """Return whether a value is a tuple or list of scalars. This quick test spares most values the search for sets."""
    return isinstance(value, (tuple, list)) and SCALAR_TYPES.issuperset(map(type, value))


def sorted_if_set(value: Any) -> Any:
    """Return the members of a set as a sorted tuple. Return any other value unchanged."""
    if not is_unordered(value):
        return value
    if type(value) is frozenset and len(value) >= _MIN_CACHED_MEMBERS:
        return _cached_members(id(value), value)
    return tuple(sorted_if_possible(value))


@lru_cache(maxsize=8)
def _cached_members(identity: int, members: frozenset[Any]) -> tuple[Any, ...]:
    """Sort a set once for all bindings of a rule. The identity tells {1} from the equal {1.0}."""
    return tuple(sorted_if_possible(members))


def unpackable(value: Any, pattern: Pattern) -> Any:
    """Sort the sets in a value that a pattern takes apart. If the value does not fit, Python raises its error when it unpacks."""
    if isinstance(pattern, str):
        return value
    value = sorted_if_set(value)
    if is_flat(pattern) or not isinstance(value, Iterable):
        return value
    items = tuple(value)
    if "*" in pattern:
        star = pattern.index("*")
        pattern = pattern[:star] + ("*",) * (len(items) - len(pattern) + 1) + pattern[star + 1 :]
    return tuple(map(unpackable, items, pattern, strict=True)) if len(items) == len(pattern) else items


def unpackable_items(items: Iterable[Any], pattern: Pattern) -> Iterator[Any]:
    """Return `unpackable` of each item of a loop."""
    ready_type = tuple if is_flat(pattern) else None
    return (item if type(item) is ready_type else unpackable(item, pattern) for item in items)


def is_flat(pattern: Pattern) -> bool:
    """Return whether a pattern has no other pattern inside."""
    return tuple not in map(type, pattern)


def values_within(value: Any) -> Iterator[Any]:
    """Yield a value, and all but the scalars in its sequences, mappings and records, at any depth. Sets are not opened."""
    waiting = [value]
    seen = set[int]()  # A list can hold itself. `waiting` keeps the values alive, so their ids stay unique.
    for part in waiting:
        if type(part) in SCALAR_TYPES or id(part) in seen:
            continue
        seen.add(id(part))
        yield part
        if isinstance(part, (tuple, list, deque, KeysView, ValuesView, ItemsView, Bag)):
            waiting.extend(part)
        elif isinstance(part, Mapping):
            waiting.extend(part.items())
        elif (record := record_class(type(part))) is not None:
            waiting.extend(getattr(part, field.name, None) for field in record.fields)


def printable(value: Any) -> Any:
    """Return a stand-in that prints like the value, but with its sets sorted. Return a value without sets unchanged."""
    if type(value) in SCALAR_TYPES or has_only_scalars(value):
        return value
    sets = [part for part in values_within(value) if is_unordered(part)]
    return _WithSortedSets(value, sets) if sets else value


def remainder(left: Any, right: Any) -> Any:
    """Return `left % right`. If that formats a text, the sets in it are sorted."""
    if not isinstance(left, (str, bytes)):
        return left % right
    return left % (tuple(map(printable, right)) if isinstance(right, tuple) else printable(right))


class _WithSortedSets:
    """Lets a value print itself, and then replaces the text of each of its sets. So a user's own `__repr__` still applies.

    `stable_repr` would also sort a frozendict, which has an order of its own. And it cannot tell a `set` from a dict.
    """

    def __init__(self, value: Any, sets: list[Any]) -> None:
        self.__value = value
        self.__sets = sets

    def __repr__(self) -> str:
        return self.__sorted(repr(self.__value))

    def __str__(self) -> str:
        return self.__sorted(str(self.__value))

    def __format__(self, format_spec: str) -> str:
        return self.__sorted(format(self.__value, format_spec))

    # A format such as "{0.members}" or "%(members)s" reads a part of the value.
    def __getattr__(self, name: str) -> Any:
        return printable(getattr(self.__value, name))

    def __getitem__(self, key: Any) -> Any:
        return printable(self.__value[key])

    def __sorted(self, text: str) -> str:
        replacements = {_in_braces(members): _in_braces(map(printable, sorted_if_set(members))) for members in self.__sets}
        # The text of one set can be a part of another's, which we would no longer find after replacing that part.
        for unsorted in sorted(replacements, key=len, reverse=True):
            text = text.replace(unsorted, replacements[unsorted])
        return text


def _in_braces(members: Iterable[Any]) -> str:
    return "{" + ", ".join(map(repr, members)) + "}"
