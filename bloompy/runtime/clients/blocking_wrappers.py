"""Builds the methods of a blocking client from those of an asynchronous client, with the same arguments, types and docstrings.

Example:
    class Client(BlockingClient[AsyncClient]):
        get = blocking_method(AsyncClient.get)
        walk = blocking_iterator(AsyncClient.walk, at_once=1_000)
"""

from __future__ import annotations

import asyncio
import weakref
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterator
from contextlib import suppress
from functools import partial, wraps
from typing import Any, Concatenate

from bloompy.errors import ClientClosed

_open_generators: set[AsyncGenerator[Any]] = set()
"""Keeps the generators of unfinished iterators from the garbage collector; see `keep_from_collector` for the reason."""


def keep_from_collector(generator: AsyncGenerator[Any], reader: object) -> Callable[[], object]:
    """Keep a generator that runs in a client's event loop reachable until `reader` is gone. Return a function that lets go of it earlier.

    A generator often reads from an inner one, and the garbage collector would finalize both. The first finalizer makes the event loop
    close the inner generator. The second closes it in the collector's thread, perhaps at the same time. With this function, only the
    outer generator loses its last reference, and so only the event loop closes the two.
    """
    return weakref.finalize(reader, lambda kept: None, generator)


def blocking_method[**P, T](operation: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], T]:
    """Return a method for a `BlockingClient` that calls the asynchronous method `operation`, and waits for its result."""

    @wraps(operation)
    def call(self: Any, /, *args: P.args, **options: P.kwargs) -> T:
        result: T = self._run(partial(getattr(self._client, operation.__name__), *args, **options))
        return result

    return call


def blocking_iterator[**P, T](
    operation: Callable[Concatenate[Any, P], AsyncGenerator[T]], at_once: int = 1
) -> Callable[Concatenate[Any, P], Iterator[T]]:
    """Return a method for a `BlockingClient` that iterates over the asynchronous generator method `operation`.

    Args:
        operation: the method of the asynchronous client.
        at_once: how many items the background thread hands over at a time. Each handover takes about as long as a small request.
    """

    @wraps(operation)
    def call(self: Any, /, *args: P.args, **options: P.kwargs) -> Iterator[T]:
        generator = getattr(self._client, operation.__name__)(*args, **options)
        in_use = asyncio.Lock()
        _open_generators.add(generator)
        try:
            while items := self._run(_next_items, generator, in_use, at_once):
                yield from items
        finally:
            _open_generators.discard(generator)
            with suppress(ClientClosed):  # The end of the client's event loop has closed the generator.
                self._run(_close, generator, in_use)

    return call


async def _next_items[T](generator: AsyncGenerator[T], in_use: asyncio.Lock, count: int) -> list[T]:
    """Return the next `count` items of a generator, or fewer if it ends."""
    items: list[T] = []
    async with in_use:
        async for item in generator:
            items.append(item)
            if len(items) == count:
                break
    return items


async def _close(generator: AsyncGenerator[Any], in_use: asyncio.Lock) -> None:
    """Close a generator as soon as it does not run. After Ctrl-C, the cancelled `_next_items` may still be cleaning up inside it."""
    async with in_use:
        await generator.aclose()
