"""Makes anyio cancel the tasks of a group in the order in which they were started, in a simulation.

A cancel scope keeps its inner scopes in a set. Their hashes are addresses in memory, so a replay would have another order.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, MutableSet
from functools import cache
from importlib import import_module
from typing import Any

from bloompy.sim.coroutines.function_wrapping import wrap_method
from bloompy.sim.coroutines.unsimulated_io import LoopWithoutIO


@cache
def keep_order_of_cancel_scopes() -> None:
    """Wrap the constructor of anyio's cancel scopes. A further call changes nothing."""
    try:
        scope_class = import_module("anyio._backends._asyncio").CancelScope
    except ImportError, AttributeError:
        return
    wrap_method(scope_class, "__init__", _create_scope)


def _create_scope(initialize: Callable[..., None], scope: Any, /, *arguments: Any, **options: Any) -> None:
    initialize(scope, *arguments, **options)
    if isinstance(asyncio._get_running_loop(), LoopWithoutIO) and isinstance(getattr(scope, "_child_scopes", None), set):
        scope._child_scopes = _OrderedSet()


class _OrderedSet(MutableSet[Any]):
    """A set that keeps the order in which its items were added."""

    def __init__(self) -> None:
        self._items: dict[Any, None] = {}

    def __contains__(self, item: object) -> bool:
        return item in self._items

    def __iter__(self) -> Iterator[Any]:
        return iter(self._items)

    def __len__(self) -> int:
        return len(self._items)

    def add(self, item: Any) -> None:
        self._items[item] = None

    def discard(self, item: Any) -> None:
        self._items.pop(item, None)
