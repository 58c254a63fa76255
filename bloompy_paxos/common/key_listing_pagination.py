"""Lists keys page by page: selects keys by prefix, sorts keys of mixed types, and limits the size of each reply."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from typing import Any, NamedTuple

from bloompy.runtime.transports.value_codec import encoded

PAGE_KEYS = 2_000
"""The maximum number of keys on one page."""
PAGE_BYTES = 100_000
"""The maximum size of a page. A single key and value that exceed this size get a page of their own."""

_AFTER_ALL_RANKS = (7,)


class PageRequest(NamedTuple):
    """The read command that asks for one page of a listing.

    Attributes:
        operation: always "list".
        name: identifies the listing. It is the same for all pages.
        prefix: only keys that begin with this prefix are listed (see `ranks_with`).
        after: a tuple with the last key of the previous page, or () for the first page.
        limit: the maximum number of keys that the client wants.
        with_values: whether the client wants the values, too.
    """

    operation: str
    name: str
    prefix: str | bytes | tuple[Any, ...]
    after: tuple[Any, ...]
    limit: int
    with_values: bool


def is_listing(command: Any) -> bool:
    """Return whether a client's command is a well-formed `PageRequest`."""
    if not isinstance(command, tuple) or len(command) != len(PageRequest._fields):
        return False
    request = PageRequest(*command)
    return (
        request.operation == "list"
        and isinstance(request.name, str)
        and isinstance(request.prefix, str | bytes | tuple)
        and isinstance(request.after, tuple)
        and len(request.after) <= 1
        and isinstance(request.limit, int)
        and 0 < request.limit <= PAGE_KEYS
        and isinstance(request.with_values, bool)
    )


def rank_of(key: Any) -> tuple[int, Any]:
    """Return a sort key that orders keys of mixed types: strings, bytes, numbers, None, tuples, sets, and then lattices."""
    if isinstance(key, str):
        return 0, key
    if isinstance(key, bytes):
        return 1, key
    if isinstance(key, int | float):
        return 2, key
    if key is None:
        return 3, 0
    if isinstance(key, tuple):
        return 4, tuple(map(rank_of, key))
    if isinstance(key, frozenset):
        return 5, tuple(sorted(map(rank_of, key)))
    return 6, encoded(key)


def ranks_with(prefix: str | bytes | tuple[Any, ...]) -> tuple[tuple[Any, ...], tuple[Any, ...]]:
    """Return (first, end): a key has the prefix if `first <= rank_of(key) < end`.

    Such a key has the same type as the prefix and begins with it. The prefix "" matches keys of all types.
    """
    first = kind, value = rank_of(prefix)
    if prefix == "":
        return first, _AFTER_ALL_RANKS
    if isinstance(prefix, tuple):
        return first, (kind, (*value, _AFTER_ALL_RANKS))
    # The range ends where the last character is the next one. The greatest character has no next, so the one before it counts.
    if isinstance(prefix, str) and (text := prefix.rstrip(chr(sys.maxunicode))):
        return first, (kind, text[:-1] + chr(ord(text[-1]) + 1))
    if isinstance(prefix, bytes) and (data := prefix.rstrip(b"\xff")):
        return first, (kind, data[:-1] + bytes([data[-1] + 1]))
    return first, (kind + 1,)


def page_of(items: Iterable[tuple[Any, Any]], limit: int) -> tuple[tuple[Any, ...], ...]:
    """Return the reply to a `PageRequest`: (keys, values, `after` for the next page). On the last page, `after` is ().

    Args:
        items: the next keys with their values. If all of them fit, this is the last page.
        limit: the maximum number of keys. The page ends earlier if it would exceed `PAGE_BYTES`.
    """
    keys: list[Any] = []
    values: list[Any] = []
    size_bytes = 0
    for key, value in items:
        size_bytes += len(encoded(key)) + len(encoded(value))
        if keys and (size_bytes > PAGE_BYTES or len(keys) == limit):
            return tuple(keys), tuple(values), (keys[-1],)
        keys.append(key)
        values.append(value)
    return tuple(keys), tuple(values), ()
