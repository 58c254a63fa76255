"""The reductions from which columnar aggregates are built. `bloompy.values.partial_aggregates` does the same for rows.

A reduction shrinks the values of each group without changing their aggregate. For example, it replaces them with their sum or their
minimum. Its input and its output are both a `PartialAggregate`. So the results for several tables can be concatenated and reduced again.

Every reduction takes the values and `size`, the number of groups. It raises `RowFallback` if Python might get a different result.
"""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import pyarrow as pa
from attrs import frozen

from bloompy_mr.flows.columns.aggregates import exact_sums
from bloompy_mr.flows.columns.arrays import decimals, epochs, mixed_decimals
from bloompy_mr.flows.columns.arrays.array_conversion import (
    MAX_EXACT_INTEGER,
    Array,
    NumpyArray,
    RowFallback,
    as_numpy,
    dictionary_encoded,
    from_numpy,
    from_pieces,
)
from bloompy_mr.flows.columns.arrays.key_numbering import distinct_rows, require_plain_floats
from bloompy_mr.flows.columns.arrays.mixed_arrays import is_mixed, variants_of
from bloompy_mr.flows.columns.arrays.row_order import SortNumbers, compacted, has_none, rows_at
from bloompy_mr.flows.formats import arrow_compute as pc


@frozen
class PartialAggregate:
    """Values that belong to numbered groups, before or after a reduction.

    Attributes:
        groups: the group number of each value.
        columns: the values, with one column for each argument of the aggregate. A tuple has one column for each of its elements.
    """

    groups: NumpyArray
    columns: tuple[Array, ...]

    def at(self, rows: NumpyArray) -> PartialAggregate:
        """Return the values at these positions."""
        return PartialAggregate(self.groups[rows], tuple(rows_at(column, rows) for column in self.columns))

    def starts(self, size: int) -> NumpyArray:
        """Return where each of the `size` groups begins, once the values are sorted by group."""
        counts = np.bincount(self.groups, minlength=size)
        return np.cumsum(counts) - counts


_KNOCKOUT_ROUNDS = 12

type Reduction = Callable[[PartialAggregate, int], PartialAggregate]
"""A function that reduces the values of each group. Its second argument is the number of groups."""


def reduce_sum(partial: PartialAggregate, size: int) -> PartialAggregate:
    """Reduce each group to its sum. A sum of floats is kept in several exact parts, so that nothing is rounded yet."""
    (column,) = partial.columns
    if is_mixed(column):
        if {variant.type for variant in column.type} == {pa.int64(), pa.float64()}:
            return _sums_of_integers_and_floats(partial.groups, column, size)
        sums = mixed_decimals.sums(partial.groups, column, size, lambda integers: sum_of_integers(partial.groups, integers, size))
        return PartialAggregate(np.arange(size), (sums,))
    values = as_numpy(column)
    if column.type != pa.float64():
        totals = sum_of_integers(partial.groups, values, size)
        sums = decimals.from_unscaled(totals, column.type) if pa.types.is_decimal(column.type) else from_numpy(totals)
        return PartialAggregate(np.arange(size), (sums.view(column.type) if pa.types.is_duration(column.type) else sums,))
    max_group_size = int(np.bincount(partial.groups).max(initial=0))
    part_sums = [np.bincount(partial.groups, part, size) for part in exact_sums.split_into_parts(values, max_group_size)]
    # The result holds the first part of every group, then the second part of every group, and so on.
    return PartialAggregate(np.tile(np.arange(size), len(part_sums)), (from_numpy(np.concatenate(part_sums, dtype=np.float64)),))


def _sums_of_integers_and_floats(groups: NumpyArray, column: Array, size: int) -> PartialAggregate:
    """Add up values such as `x or 0`. A group without floats has its integer sum as its first part, and integer zeros as the others."""
    floats = np.empty(len(column))
    has_floats = np.zeros(size, bool)
    integer_sums = np.zeros(size, np.int64)
    for rows, variant in variants_of(column):
        floats[rows] = as_numpy(variant)
        if variant.type == pa.float64():
            has_floats[groups[rows]] = True
        elif np.abs(floats[rows]).max() < MAX_EXACT_INTEGER:
            integer_sums = sum_of_integers(groups[rows], as_numpy(variant), size)
        else:
            raise RowFallback("an integer that no float is equal to")
    sums = reduce_sum(PartialAggregate(groups, (from_numpy(floats),)), size)
    integers = from_numpy(np.pad(integer_sums, (0, len(sums.groups) - size)))
    is_float = has_floats[sums.groups]
    pieces = [(np.flatnonzero(is_float), sums.columns[0]), (np.flatnonzero(~is_float), integers)]
    return PartialAggregate(sums.groups, (from_pieces((rows, rows_at(parts, rows)) for rows, parts in pieces if len(rows)),))


def sum_of_integers(groups: NumpyArray, values: NumpyArray, size: int) -> NumpyArray:
    """Return the sum of the integers in each of the `size` groups. Raises `RowFallback` if a sum might need more than 64 bits."""
    if not len(values):
        return np.zeros(size, np.int64)
    largest = max(abs(int(values.min())), abs(int(values.max())))
    if largest * len(values) >= 2**63 and np.bincount(groups, np.abs(values.astype(np.float64))).max() >= 0.99 * 2**63:
        raise RowFallback("a sum beyond 64 bits, perhaps")
    sums = np.zeros(size, np.int64)
    np.add.at(sums, groups, values.astype(np.int64, copy=False))
    return sums


def reduce_min(partial: PartialAggregate, size: int) -> PartialAggregate:
    """Reduce each group to its smallest value."""
    return _reduce_extreme(partial, size, np.minimum)


def reduce_max(partial: PartialAggregate, size: int) -> PartialAggregate:
    """Reduce each group to its largest value."""
    return _reduce_extreme(partial, size, np.maximum)


def _reduce_extreme(partial: PartialAggregate, size: int, better: np.ufunc) -> PartialAggregate:
    """Reduce each group to its minimum or maximum. `better` is `np.minimum` or `np.maximum`."""
    if is_mixed(partial.columns[0]):
        return PartialAggregate(np.arange(size), (mixed_decimals.extremes(partial.groups, partial.columns[0], size, better),))
    if partial.columns[0].type == pa.string():
        partial = _without_beaten_texts(partial, size, pc.less if better is np.minimum else pc.greater)
        if len(partial.groups) == size:
            return partial
    keys, to_values = _sort_keys(partial.columns[0])
    return PartialAggregate(np.arange(size), (to_values(_extreme_by_group(partial.groups, keys, size, better)),))


def _without_beaten_texts(partial: PartialAggregate, size: int, beats: pc.Function) -> PartialAggregate:
    """Return a good text of each group, in the order of the groups, followed by those that may be better. That saves sorting the others.

    Each round chooses one text of each group, and keeps only those that beat it, which are usually about half.
    """
    (texts,) = partial.columns
    if texts.null_count:
        raise RowFallback("None has no order")
    best = np.empty(size, np.int64)
    rows = np.arange(len(texts))
    for _ in range(_KNOCKOUT_ROUNDS):
        groups = partial.groups[rows]
        best[groups] = rows
        is_better = as_numpy(beats(rows_at(texts, rows), rows_at(texts, best[groups]))).view(bool)
        rows = rows[is_better][::-1]  # The next round chooses from the other end, in case the texts are sorted.
    return partial.at(np.append(best, rows))


def _sort_keys(column: Array) -> tuple[NumpyArray, Callable[[NumpyArray], Array]]:
    """Return numbers that sort like the values of a column, and a function that converts such numbers back to values.

    Raises:
        RowFallback: the column contains None or NaN, which have no order.
    """
    if column.type in (pa.int64(), pa.float64(), pa.uint64()):
        numbers = as_numpy(column)
        if numbers.dtype == np.float64 and np.isnan(numbers).any():
            raise RowFallback("NaN has no order")
        return numbers, from_numpy
    if column.type.id in epochs.NUMPY_DTYPES or pa.types.is_duration(column.type):
        return as_numpy(column), lambda keys: from_numpy(keys).view(column.type)
    if pa.types.is_decimal(column.type):
        return as_numpy(column), lambda keys: decimals.from_unscaled(keys, column.type)
    # For strings and all other values, the key is the rank of the value among the distinct values.
    column = dictionary_encoded(compacted(column))
    if has_none(column):
        raise RowFallback("None has no order")
    order = as_numpy(pc.sort_indices(column.dictionary)).astype(np.int64)
    ranks = np.empty(len(order), np.int64)
    ranks[order] = np.arange(len(order))
    return ranks[as_numpy(column.indices)], lambda keys: pc.take(column.dictionary, from_numpy(order[keys]))


def _extreme_by_group(groups: NumpyArray, numbers: NumpyArray, size: int, better: np.ufunc) -> NumpyArray:
    """Return the minimum or maximum of the numbers in each of the `size` groups. `better` is `np.minimum` or `np.maximum`."""
    extremes = np.zeros(size, numbers.dtype)
    extremes[groups] = numbers  # Start each group with an arbitrary one of its own numbers.
    better.at(extremes, groups, numbers)
    # 0.0 equals -0.0, so numpy may return either. If the extreme is zero and the group contains -0.0, return -0.0, as row-by-row evaluation
    # does.
    if numbers.dtype == np.float64 and len(negative_zero_groups := groups[(numbers == 0) & np.signbit(numbers)]):
        affected = np.flatnonzero(np.bincount(negative_zero_groups, minlength=size))
        extremes[affected[extremes[affected] == 0]] = -0.0
    return extremes


def keep_contenders(better: np.ufunc, partial: PartialAggregate, size: int) -> PartialAggregate:
    """Reduce each group to the distinct values whose first column has its minimum or maximum. Python later chooses among them."""
    numbers = as_numpy(partial.columns[0])
    extremes = _extreme_by_group(partial.groups, numbers, size, better)
    return reduce_distinct(partial.at(np.flatnonzero(numbers == extremes[partial.groups])), size)


def keep_all(partial: PartialAggregate, _: int) -> PartialAggregate:
    """Keep all values, for `collect` and the percentiles.

    Raises `RowFallback` for None, NaN or -0.0, because the values are sorted later, and these have no clear place in the order.
    """
    if any(map(has_none, partial.columns)):
        raise RowFallback("None has no order")
    require_plain_floats(partial.columns)
    return PartialAggregate(partial.groups, tuple(map(compacted, partial.columns)))


def reduce_distinct(partial: PartialAggregate, size: int) -> PartialAggregate:
    """Reduce each group to its distinct values."""
    require_plain_floats(partial.columns)
    return partial.at(distinct_rows([SortNumbers.of_codes(partial.groups, size), *partial.columns], len(partial.groups)))
