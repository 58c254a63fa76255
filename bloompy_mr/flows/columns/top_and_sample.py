"""Implements `agg.top` and `agg.sample` by columns. Both keep the `n` values with the highest scores in each group.

For `top`, the score is the aggregate's second argument. For `sample`, it is a hash of that argument.

The `PartialAggregate`s of this module have these columns: `n`, the score, and the value. If the value is a tuple, it has one column for
each element.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Any

import numpy as np
import pyarrow as pa

from bloompy.values.hashing import digests, digests_of
from bloompy_mr.flows.columns.array_conversion import (
    Array,
    NumpyArray,
    RowFallback,
    as_numpy,
    dictionary_decoded,
    dictionary_encoded,
    from_numpy,
    to_python,
)
from bloompy_mr.flows.columns.expressions import ColumnExpression
from bloompy_mr.flows.columns.key_numbering import has_nan_or_negative_zero
from bloompy_mr.flows.columns.partial_aggregates import PartialAggregate, sort_keys
from bloompy_mr.flows.columns.tables import ColumnBindings
from bloompy_mr.flows.formats import arrow_compute as pc


def candidates(function: str, groups: NumpyArray, arguments: tuple[ColumnExpression, ...], bindings: ColumnBindings) -> PartialAggregate:
    """Return every row of `bindings` as a candidate for its group, ready for `reduce_top_n`.

    Args:
        function: "top" or "sample".
        groups: the group number of each row.
        arguments: the aggregate's three arguments: the value to keep, what to rank it by, and `n`.
    """
    value, by, n = arguments
    scores = _sampling_scores(by, bindings) if function == "sample" else by.array(bindings)
    return PartialAggregate(groups, (n.array(bindings), scores, *[element.codes(bindings) for element in value.parts or (value,)]))


def _sampling_scores(by: ColumnExpression, bindings: ColumnBindings) -> Array:
    """Return the score of each row for `agg.sample`. It is the number that `bloompy.values.hashing.lot` computes from `by`."""
    columns = [to_python(element.codes(bindings) if element.kind is str else element.array(bindings)) for element in by.parts or (by,)]
    hashes = digests_of(columns) if by.parts else digests(columns[0])
    # The bits are inverted, so that the smallest hash has the highest score.
    return from_numpy(~np.frombuffer(b"".join(hashes), ">u8").astype(np.uint64))


def reduce_top_n(partial: PartialAggregate, size: int) -> PartialAggregate:
    """Reduce each of the `size` groups to its `n` best candidates.

    The result is sorted by group, then by descending score, and then by ascending value.
    """
    n_column, score_column, *_ = partial.columns
    n_of_row = as_numpy(n_column)
    scores, _ = sort_keys(score_column)
    if not len(n_of_row):
        return partial
    n = int(n_of_row[0])
    if n < 1 or (n_of_row != n).any():
        raise RowFallback("no number of values")
    # First drop all candidates below the n-th best score of their group. Then only a few candidates need to be sorted by value.
    finalists = np.flatnonzero(scores >= _thresholds(scores, partial.groups, size, n)[partial.groups])
    groups = partial.groups[finalists]
    columns = [dictionary_decoded(pc.take(column, from_numpy(finalists))) for column in partial.columns]
    value_columns = columns[2:]
    if any(column.type == pa.float64() and has_nan_or_negative_zero(as_numpy(column)) for column in value_columns):
        raise RowFallback("NaN has no order, and -0.0 equals 0.0")
    # `lexsort` treats its last key as the most significant.
    value_keys = [sort_keys(dictionary_encoded(column))[0] for column in reversed(value_columns)]
    order = np.lexsort([*value_keys, _descending(scores[finalists]), groups])
    order = order[_ranks_in_group(groups[order], size) < n]
    return PartialAggregate(groups[order], tuple(pc.take(column, from_numpy(order)) for column in columns))


def _thresholds(scores: NumpyArray, groups: NumpyArray, size: int, n: int) -> NumpyArray:
    """Return the n-th highest score of each of the `size` groups. For a group with fewer candidates, return its lowest score."""
    if size == 1:  # A single group needs no full sort.
        position = max(len(scores) - n, 0)
        return np.partition(scores, position)[[position]]
    order = np.lexsort([_descending(scores), groups])
    counts = np.bincount(groups, minlength=size)
    group_starts = np.cumsum(counts) - counts
    return scores[order][group_starts + np.minimum(counts, n) - 1]


def _descending(scores: NumpyArray) -> NumpyArray:
    """Return keys that sort in the opposite order. Integers are inverted bitwise, because negating them could overflow."""
    return -scores if scores.dtype == np.float64 else ~scores


def _ranks_in_group(groups: NumpyArray, size: int) -> NumpyArray:
    """Return the position of each element within its group, from 0. `groups` holds the group numbers, and must be sorted."""
    counts = np.bincount(groups, minlength=size)
    return np.arange(len(groups)) - (np.cumsum(counts) - counts)[groups]


def values(partial: PartialAggregate, size: int, value_argument: ColumnExpression) -> list[Any]:
    """Return the final result of each group: a tuple of its best values. `value_argument` is the aggregate's first argument."""
    return [tuple(value for value, _ in pairs) for _, pairs in _by_group(partial, size, value_argument)]


def states(partial: PartialAggregate, size: int, value_argument: ColumnExpression) -> list[Any]:
    """Return the state of each group in the form of `bloompy.values.partial_aggregates`: `(n, value, score, value, score, …)`."""
    return [(n, *chain.from_iterable(pairs)) for n, pairs in _by_group(partial, size, value_argument)]


def _by_group(partial: PartialAggregate, size: int, value_argument: ColumnExpression) -> Iterator[tuple[int, list[tuple[Any, Any]]]]:
    """Yield `n` and the pairs `(value, score)` of each group. `partial` must be a result of `reduce_top_n`, so that it is sorted."""
    n, scores, *columns = map(to_python, partial.columns)
    kept_values = list(zip(*columns, strict=True)) if value_argument.parts else columns[0]
    pairs = list(zip(kept_values, scores, strict=True))
    begin = 0
    for end in np.cumsum(np.bincount(partial.groups, minlength=size)).tolist():
        yield n[begin], pairs[begin:end]
        begin = end
