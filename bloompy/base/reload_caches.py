"""Caches for results that a reload of the user's files can change, but that no `Bloom` class can hold.

Most of them describe the class of a value, which may be built in, or belong to a library. For `Bloom` classes, see `class_cache.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Any, cast

_MAX_RESULTS = 2_000
_CLEARING_FUNCTIONS: list[Callable[[], None]] = []


def cached_until_reload[Function: Callable[..., Any]](function: Function) -> Function:
    """Cache the latest results of a module's function, until IPython's `%autoreload` changes classes and functions in place."""
    cached = lru_cache(_MAX_RESULTS)(function)
    _CLEARING_FUNCTIONS.append(cached.cache_clear)
    return cast(Function, cached)


def clear_reload_caches() -> None:
    """Forget the results of all functions with `@cached_until_reload`."""
    for clear in _CLEARING_FUNCTIONS:
        clear()
