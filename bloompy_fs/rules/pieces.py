"""Splits the NameNode's long work into small pieces, so that it does not hold up the requests of clients."""

from collections.abc import Iterable

PIECE = 200
"""The maximum number of names, leases or sessions that one tick of background work handles."""
WALK_PIECE = 500
"""A walk descends into at most this many directories in one tick."""


def clearing_size() -> int:
    """Return how many removed files a tick deletes. Each changes many views, so it costs as much as five items of other work."""
    return min(PIECE, 40)


def portions[Item](sizes: Iterable[tuple[Item, int]], limit: int) -> tuple[tuple[Item, int], ...]:
    """Return the first (item, size) pairs until their sizes add up to `limit`. The last size is cut to fit, and none is less than 1."""
    taken = []
    for item, size in sizes:
        if limit <= 0:
            break
        portion = min(max(size, 1), limit)
        taken.append((item, portion))
        limit -= portion
    return tuple(taken)
