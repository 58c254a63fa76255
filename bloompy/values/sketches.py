"""The sketches behind `approx_distinct` (a HyperLogLog) and `approx_percentile` (a histogram with logarithmic bins).

Both sketches are exact while there are few values. A sketch depends only on the values, and not on how they were split or merged.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import accumulate
from typing import Any

from bloompy.errors import UnorderableValues
from bloompy.values.hashing import digest

# --- counting distinct values -----------------------------------------------------------------------------------

# The first bits of a 64-bit hash choose a HyperLogLog register, and the remaining bits give the hash's rank.
_INDEX_BITS = 12
REST_BITS = 64 - _INDEX_BITS
REGISTERS = 1 << _INDEX_BITS
_HASH_BYTES = 8


def seen(values: Iterable[object]) -> bytes:
    """Return a sketch of the distinct values.

    For a small number of values, the sketch is their concatenated hashes, and is shorter than `REGISTERS` bytes.
    Otherwise it is a HyperLogLog with one byte for each register. So the length tells the two forms apart.
    """
    return _distinct_sketch(set(map(_digest, frozenset(values))), [])


_digest = lru_cache(1 << 18)(digest)
"""`digest` with a cache, since most values occur in many groups. Caching by equality is safe, because equal values have equal digests."""


def seen_together(states: Iterable[bytes]) -> bytes:
    """Merge several results of `seen` into one sketch of all their values."""
    hashes: set[bytes] = set()
    registers = []
    for state in states:
        if len(state) == REGISTERS:
            registers.append(state)
        else:
            hashes.update(state[i : i + _HASH_BYTES] for i in range(0, len(state), _HASH_BYTES))
    return _distinct_sketch(hashes, registers)


def _distinct_sketch(hashes: set[bytes], registers: list[bytes]) -> bytes:
    """Return one sketch for these hashes and HyperLogLogs.

    If there are only a few hashes and no HyperLogLog, the sketch just lists the hashes.
    """
    if not registers and len(hashes) * _HASH_BYTES < REGISTERS:
        return b"".join(sorted(hashes))
    # HyperLogLogs merge by taking the maximum of each register. If there are none to merge, `bytearray(REGISTERS)` gives empty registers.
    merged = bytearray(map(max, zip(*registers, strict=True)) if registers else REGISTERS)
    for register, rank in map(_register_and_rank, hashes):
        if rank > merged[register]:
            merged[register] = rank
    return bytes(merged)


@lru_cache(1 << 18)
def _register_and_rank(hashed: bytes) -> tuple[int, int]:
    """Return the register and the rank of a hash.

    The first bits of the hash choose the register. The rank is the position of the first 1 in the remaining bits, counting from 1.
    """
    register, rest = divmod(int.from_bytes(hashed, "big"), 1 << REST_BITS)
    return register, REST_BITS + 1 - rest.bit_length()


def estimate(state: bytes) -> int:
    """Return the estimated number of distinct values in a sketch that `seen` made.

    Each register holds the greatest rank of its hashes. We use the improved estimator of Ertl (2017), which needs no correction tables.
    We omit the estimator's term for hashes whose rank bits are all 0. Only about one in 2**52 values has such a hash.
    """
    if len(state) < REGISTERS:
        return len(state) // _HASH_BYTES
    return estimate_from_ranks(Counter(state))


def estimate_from_ranks(ranks: Mapping[int, int]) -> int:
    """Do as `estimate` does for a HyperLogLog, given how many of its registers hold each rank."""
    empty_share = ranks.get(0, 0) / REGISTERS
    harmonic = sum(math.ldexp(ranks[rank], -rank) for rank in sorted(ranks) if rank) + REGISTERS * _empty_register_term(empty_share)
    return round(REGISTERS**2 / (2 * math.log(2) * harmonic))


def _empty_register_term(share: float) -> float:
    """Return the estimator's term for empty registers: x + x**2 + 2 * x**4 + 4 * x**8 + …, where x is their share of all registers."""
    total = share
    power = share * share
    weight = 1
    while total + weight * power > total:
        total += weight * power
        power = power * power
        weight = weight * 2
    return total


# --- estimating percentiles -------------------------------------------------------------------------------------

type Counts = Mapping[float, int]
"""A histogram.

While there are few distinct numbers, its keys are these numbers, as floats. With more distinct numbers, its keys are bin numbers, as ints.
"""

_MAX_EXACT_NUMBERS = 128
"""A histogram is exact up to this many distinct numbers."""
_BINS = 64
"""The number of bins between two consecutive powers of two.

The bins follow DDSketch (Masson, Rim, Lee 2019), but have equal width within each power of two. That avoids logarithms, whose rounding
differs from machine to machine. The number that represents a bin has a relative error of at most 1 / 127.
"""
_LEAST_EXPONENT = -1074
"""The exponent of the least positive float. We subtract it from each exponent, so that every positive float gets a positive bin number."""
_INFINITY = 1 << 20
"""The bin of infinity, which is greater than the bin of any finite number."""


def counted(values: Iterable[Any]) -> Counts:
    """Return the histogram of some numbers.

    Raises:
        OverflowError: a number is too large for a float.
        UnorderableValues: a value is NaN, or is not a real number.
    """
    counts = Counter(map(_real, values))
    return counts if len(counts) <= _MAX_EXACT_NUMBERS else _binned(counts)


def counted_together(histograms: Sequence[Counts]) -> Counts:
    """Merge several histograms into the histogram of all their values."""
    any_binned = any(map(_has_bins, histograms))
    merged: Counter[float] = Counter()
    for counts in histograms:
        merged.update(_binned(counts) if any_binned else counts)
    return merged if any_binned or len(merged) <= _MAX_EXACT_NUMBERS else _binned(merged)


def at_place(counts: Counts, place: int) -> float:
    """Return the number at index `place` of the histogram's sorted values. With bins, return the middle of that number's bin."""
    keys = sorted(counts)
    running_totals = accumulate(counts[key] for key in keys)
    key_at_place = next(key for key, total in zip(keys, running_totals, strict=True) if place < total)
    return _middle(int(key_at_place)) if _has_bins(counts) else key_at_place


def as_counted(number: float, distinct_count: int) -> float:
    """Return what `at_place` gives for the place of `number`, in a histogram of so many distinct numbers."""
    return number if distinct_count <= _MAX_EXACT_NUMBERS else _middle(_bin_of(number))


def _real(value: Any) -> float:
    """Convert a real number to a float. Raise UnorderableValues for NaN, and for a value that is not a real number."""
    try:
        # Unlike `float()`, `ldexp` rejects texts. Adding 0.0 turns -0.0 into 0.0.
        number = math.ldexp(value, 0) + 0.0
    except TypeError:
        raise UnorderableValues(f"{value!r:.200} is not a number", hint="leave out such rows, as in `if x.v is not None`") from None
    if number != number:
        raise UnorderableValues("cannot order nan: it does not equal itself", hint="leave such values out: if x.v == x.v")
    return number


def _has_bins(counts: Counts) -> bool:
    """Return whether the keys of a histogram are bin numbers instead of exact values."""
    return type(next(iter(counts))) is int


def _binned(counts: Counts) -> Counts:
    """Return the histogram with bin numbers as its keys."""
    if _has_bins(counts):
        return counts
    counts_by_bin: Counter[float] = Counter()
    for number, count in counts.items():
        counts_by_bin[_bin_of(number)] += count
    return counts_by_bin


def _bin_of(number: float) -> int:
    """Return the bin of a number. Bins are in the same order as their numbers, and negative numbers have negative bins."""
    if number == 0:
        return 0
    if math.isinf(number):
        return _INFINITY if number > 0 else -_INFINITY
    mantissa, exponent = math.frexp(abs(number))  # 0.5 <= mantissa < 1
    bin_number = (exponent - _LEAST_EXPONENT) * _BINS + int(mantissa * 2 * _BINS) - _BINS
    return bin_number if number > 0 else -bin_number


def _middle(bin_number: int) -> float:
    """Return the number that represents a bin, which is about its middle."""
    if bin_number == 0:
        return 0.0
    exponent, within = divmod(abs(bin_number), _BINS)
    # The tiniest floats are whole multiples of 2**-1074, so `ldexp` has to round them. If we added 0.5 instead of 0.49, the result could
    # round up into the next bin.
    mantissa = (_BINS + within + 0.49) / (2 * _BINS)
    magnitude = math.inf if abs(bin_number) == _INFINITY else math.ldexp(mantissa, exponent + _LEAST_EXPONENT)
    return math.copysign(magnitude, bin_number)
