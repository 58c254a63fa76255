"""Path vectors, which keep a row of a recursive view from depending on itself through other nodes. Generated rules call this module.

If a view depends on itself through other nodes, a node cannot simply withdraw a row that it no longer derives.
Two nodes would keep deriving a stale row from each other's copies, and count to infinity. So each row carries a path vector, which the code
calls its *way*. The way lists the rows of the same recursion from which the row was derived. A derivation is dropped if its way already
contains the new row.

Dropping the derivation loses no result: the row has been derived already, with a value that is at least as good.

The path vectors of BGP work in the same manner (Griffin and Wilfong, "An Analysis of BGP Convergence Properties", SIGCOMM 1999).
"""

from __future__ import annotations

from typing import Any

from bloompy.values.hashing import stable_hash

type Way = tuple[int, ...]
"""The hashes of the rows on a way. Unlike the rows' keys, hashes always take nine bytes in a message, and can always be sorted."""


def extended(collection: str, key: Any, *ways: Way) -> tuple[Way, ...]:
    """Return the way of a newly derived row: the row's own hash, followed by the ways of the rows that it is derived from.

    Args:
        collection, key: the collection and the key of the new row.
        ways: the ways of the rows that the new row is derived from. Only rows of the same recursion count.

    Returns:
        A tuple that contains just the new way, or an empty tuple if the row would depend on itself.
        A rule iterates over the result, and so drops such a derivation.
    """
    row_hash = stable_hash((collection, key))
    if any(row_hash in way for way in ways):
        return ()
    if len(ways) == 1:
        return ((row_hash, *ways[0]),)
    return ((row_hash, *dict.fromkeys(ancestor for way in ways for ancestor in way)),)


def times(count: int) -> range:
    """Return a range of `count` items.

    A sender may derive a row several times, but sends it once, with a count. The receiving rule iterates over this range, so that an
    aggregate sees the row `count` times.
    """
    return range(count)
