"""Caches the results of functions that depend on nothing but a query.

A Bloom subclass shares the query objects of its base classes. Without a cache, each subclass would analyse them again.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from weakref import ref

from bloompy.language.ir.nodes import Program, Select


def cached_per_query[Tree: (Select, Program), Result](function: Callable[[Tree], Result]) -> Callable[[Tree], Result]:
    """Cache a function by the identity of its query, or of its program. A result must not refer to that object, or neither is freed."""
    cache: dict[int, tuple[ref[Tree], Result]] = {}

    @wraps(function)
    def cached(query: Tree) -> Result:
        entry = cache.get(query_id := id(query))
        if entry is None:
            # The weak reference removes the entry when the query is freed, before another object can get the same id.
            entry = cache[query_id] = ref(query, lambda _: cache.pop(query_id, None)), function(query)
        return entry[1]

    return cached
