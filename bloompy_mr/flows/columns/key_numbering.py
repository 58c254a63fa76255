"""Finds the distinct keys in one or more columns, and numbers them from 0. This is the first step of grouping rows."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from bloompy_mr.flows.columns.array_conversion import Array, NumpyArray, as_numpy, dictionary_decoded, dictionary_encoded, from_numpy
from bloompy_mr.flows.formats import arrow_compute as pc


def encode_keys(columns: Sequence[Array], count: int) -> tuple[tuple[Array, ...], NumpyArray, int]:
    """Return the distinct keys as columns, the number of each row's key, and how many distinct keys there are.

    Args:
        columns: the key columns, dictionary-encoded. Without any column, all rows have the same key.
        count: the number of rows.
    """
    if not columns:
        return (), np.zeros(count, np.int64), min(count, 1)
    # Combine the dictionary indices of each row into one code, as if they were the digits of a number.
    codes = as_numpy(columns[0].indices)
    limit = len(columns[0].dictionary)
    for column in columns[1:]:
        if limit * len(column.dictionary) >= 2**62:
            distinct_codes, codes = compact_codes(codes, limit)
            limit = len(distinct_codes)
        codes = codes.astype(np.int64) * len(column.dictionary) + as_numpy(column.indices)
        limit *= len(column.dictionary)
    distinct_codes, codes = compact_codes(codes, limit)
    if len(columns) == 1:
        return (pc.take(columns[0].dictionary, from_numpy(distinct_codes)),), codes, len(distinct_codes)
    examples = np.empty(len(distinct_codes), np.int64)  # one row for each key
    examples[codes] = np.arange(count)
    return tuple(dictionary_decoded(pc.take(column, from_numpy(examples))) for column in columns), codes, len(examples)


def has_nan_or_negative_zero(floats: NumpyArray) -> bool:
    """Return whether the floats include NaN or -0.0. For these two values, comparing bits gives a different answer than Python's `==`."""
    return bool((np.isnan(floats) | (floats == 0) & np.signbit(floats)).any())


_MAX_SLOTS_PER_CODE = 4
"""`compact_codes` normally uses an array with a slot for each possible code.

If the array would need more than this many slots per row, the function uses a hash table instead.
"""


def compact_codes(codes: NumpyArray, limit: int) -> tuple[NumpyArray, NumpyArray]:
    """Return the distinct codes, and the position of each element of `codes` among them. All codes must be less than `limit`."""
    if limit > _MAX_SLOTS_PER_CODE * len(codes) + 1000:
        # The codes are sparse, so use pyarrow's hash table.
        encoded = dictionary_encoded(from_numpy(codes.astype(np.int64)))
        return as_numpy(encoded.dictionary), as_numpy(encoded.indices)
    is_used = np.zeros(limit, bool)
    is_used[codes] = True
    distinct_codes = np.flatnonzero(is_used)
    if len(distinct_codes) == limit:  # Every possible code occurs, so each code is its own position.
        return distinct_codes, codes
    return distinct_codes, (np.cumsum(is_used) - 1)[codes]
