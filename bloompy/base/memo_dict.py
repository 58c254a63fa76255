"""A dictionary that computes its missing values. A hit costs only a lookup, without the call that `functools.cache` needs."""

from __future__ import annotations

from collections.abc import Callable, Hashable


class Memo[K: Hashable, V](dict[K, V]):
    """A dictionary that computes a missing value with a function. It empties itself when it has `max_size` values."""

    def __init__(self, compute: Callable[[K], V], max_size: float = float("inf")) -> None:
        self._compute = compute
        self._max_size = max_size

    def __missing__(self, key: K) -> V:
        if len(self) >= self._max_size:
            self.clear()
        value = self[key] = self._compute(key)
        return value
