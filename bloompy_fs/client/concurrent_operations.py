"""Run many client operations concurrently, with at most `AT_ONCE` in flight.

This is faster than running them one by one. A NameNode answers all requests that arrive together in a single batch, and each DataNode
serves many connections.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable
from itertools import islice
from typing import Any

from bloompy_fs.errors import FsTimeout

type OnError = Callable[[OSError], object]
"""A callback that receives the error of a failed item. The work on the other items continues."""

AT_ONCE = 16


async def for_each[T](work: Callable[[T], Coroutine[Any, Any, object]], items: Iterable[T], on_error: OnError | None = None) -> None:
    """Run `work` for each item, concurrently and in any order.

    Without `on_error`, the first error cancels the other work and is raised. An FsTimeout is raised even with `on_error`.
    It means that the NameNode does not respond, so all other items would fail too.
    """
    remaining = iter(items)

    async def worker() -> None:
        """Process items until none are left. All workers share one iterator, so each item is taken exactly once."""
        for item in remaining:
            try:
                await work(item)
            except OSError as error:
                if on_error is None or isinstance(error, FsTimeout):
                    raise
                on_error(error)

    tasks = [asyncio.create_task(worker()) for _ in range(AT_ONCE)]
    try:
        await asyncio.gather(*tasks)
    finally:
        await _cancel_and_wait(tasks)


async def in_order[T, R](work: Callable[[T], Coroutine[Any, Any, R]], items: Iterable[T]) -> AsyncGenerator[R]:
    """Yield the result of `work` for each item, in the order of the items. Work on later items starts ahead of time."""
    remaining = iter(items)
    in_flight = deque[asyncio.Task[R]]()
    try:
        while True:
            in_flight += [asyncio.create_task(work(item)) for item in islice(remaining, AT_ONCE - len(in_flight))]
            if not in_flight:
                return
            yield await in_flight[0]
            in_flight.popleft()
    finally:
        await _cancel_and_wait(in_flight)


async def _cancel_and_wait(tasks: Iterable[asyncio.Task[Any]]) -> None:
    """Cancel the tasks, and wait until they have cleaned up."""
    for task in tasks:
        # A second cancellation would interrupt the task's cleanup.
        if not task.cancelling():
            task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
