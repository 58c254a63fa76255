"""Finds a range in sorted items that are split into blocks."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from typing import Any

type Side = Callable[[Any], int]
"""Describes a range. It returns -1 for an item before the range, 0 for an item within it, and 1 for an item after it."""


def slices_within(
    separators: Sequence[Any], block_count: int, block_at: Callable[[int], Sequence[Any]], side: Side, descending: bool
) -> Iterator[tuple[int, slice]]:
    """Return the numbers of the blocks that a range touches, each with the slice that lies in the range.

    All calls of `side` happen at once, so the iterator raises none of its errors.

    Args:
        separators: `separators[i]` lies between the blocks `i` and `i + 1`. It may equal an item of either.
        block_count: the number of blocks, at least 1.
        block_at: returns the items of a block.
        side: the range.
        descending: whether to begin with the last block.
    """
    first = bisect_left(separators, 0, 0, block_count - 1, key=side)
    last = bisect_right(separators, 0, first, block_count - 1, key=side)
    start = bisect_left(block_at(first), 0, key=side)
    stop = bisect_right(block_at(last), 0, key=side)
    numbers = range(last, first - 1, -1) if descending else range(first, last + 1)
    return ((number, slice(start if number == first else 0, stop if number == last else None)) for number in numbers)
