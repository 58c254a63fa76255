"""Makes `asyncio.as_completed` start its coroutines in the order in which it got them, in a simulation.

asyncio puts them into a set first. A coroutine's hash is its address in memory, so their order would differ between a run and its replay.
The event loop sees only that random order, and cannot repair it. So we give the module `asyncio.tasks` a `set` of its own, which
differs from the built-in one only for such coroutines in a simulated loop. This also reaches code that has imported `as_completed` by name.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable
from typing import Any

from bloompy.sim.coroutines.unsimulated_io import LoopWithoutIO


def keep_order_of_coroutines() -> None:
    """Install the replacement. A further call changes nothing."""
    vars(asyncio.tasks).setdefault("set", _set_or_ordered_keys)


def _set_or_ordered_keys(items: Iterable[Any] = (), /) -> Collection[Any]:
    if not isinstance(asyncio._get_running_loop(), LoopWithoutIO):
        return set(items)
    ordered = dict.fromkeys(items)
    return set(ordered) if all(map(asyncio.isfuture, ordered)) else ordered.keys()
