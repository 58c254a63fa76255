"""Samples a relation, to estimate how many rows a lookup by some columns will find. The planner uses this to order joins."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from math import isqrt
from operator import itemgetter
from random import Random

from bloompy.engine.rows.tick_types import PlainRow

MIN_SAMPLE_ROWS = 256
MAX_SAMPLE_ROWS = 1_024
"""Between `MIN_SAMPLE_ROWS` and `MAX_SAMPLE_ROWS`, a sample grows with the square root of the relation's size.

The estimate counts pairs of equal values in the sample, so a larger relation needs a larger sample to find such pairs.
"""


def positions(size: int) -> Sequence[int]:
    """Return the positions of the rows to sample from a relation of this size, in ascending order.

    The positions are random, but the same in every process. Evenly spaced positions would miss runs of equal values.
    If values alternate, evenly spaced positions could also hit the same value every time.
    """
    sample_size = min(MAX_SAMPLE_ROWS, max(MIN_SAMPLE_ROWS, 2 * isqrt(size)))
    if size <= sample_size:
        return range(size)
    return sorted(Random(size).sample(range(size), sample_size))


def picked(rows: Iterable[PlainRow], at: Iterable[int]) -> Iterator[PlainRow]:
    """Yield the rows at the positions `at`, which must be in ascending order."""
    remaining = iter(rows)
    consumed = 0
    for position in at:
        yield from islice(remaining, position - consumed, position - consumed + 1)
        consumed = position + 1


def rows_per_value(sample: Sequence[PlainRow], columns: tuple[int, ...], size: int) -> float:
    """Estimate how many rows have the same values in `columns` as a typical row, including that row itself.

    The relation has `size` rows. The fraction of equal pairs in the sample estimates the chance that two rows agree.
    """
    equal_pairs = sum(count * (count - 1) for count in Counter(map(itemgetter(*columns), sample)).values())
    all_pairs = max(1, len(sample) * (len(sample) - 1))
    return 1 + (size - 1) * equal_pairs / all_pairs
