"""`Change`, the item that a watch of a public collection yields."""

from __future__ import annotations

from typing import NamedTuple, Protocol, Self


class Change[R](NamedTuple):
    """What one tick has changed among the watched rows. An update deletes the old row and inserts the new one.

    The first change of a watch is its snapshot, which inserts all rows.
    """

    inserted: frozenset[R]
    deleted: frozenset[R]


class Changes[R](Protocol):
    """The result of `watch`, as type checkers see it."""

    def __iter__(self) -> Self: ...
    def __next__(self) -> Change[R]: ...
    def __aiter__(self) -> Self: ...
    async def __anext__(self) -> Change[R]: ...
    def __enter__(self) -> Self: ...
    def __exit__(self, *error: object) -> None: ...
    def close(self) -> None:
        """End the watch."""
