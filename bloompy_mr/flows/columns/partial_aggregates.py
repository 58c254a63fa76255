"""The reductions from which columnar aggregates are built. `bloompy.values.partial_aggregates` does the same for rows.

A reduction shrinks the values of each group without changing their aggregate. For example, it replaces them with their sum or their
minimum. Its input and its output are both a `PartialAggregate`. So the results for several tables can be concatenated and reduced again.

Every reduction takes the values and `size`, the number of groups. It raises `RowFallback` if Python might get a different result.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np
import pyarrow as pa
from attrs import frozen

from bloompy_mr.flows.columns import decimals, epochs, exact_sums
from bloompy_mr.flows.columns.array_conversion import (
    Array,
    NumpyArray,
    RowFallback,
    as_numpy,
    concatenated,
    dictionary_encoded,
    from_numpy,
    is_dictionary,
)
from bloompy_mr.flows.columns.key_numbering import compact_codes, has_nan_or_negative_zero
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


def concatenate(partials: Sequence[PartialAggregate]) -> PartialAggregate:
    """Concatenate the values of several partial aggregates, which must number their groups in the same way."""
    columns = zip(*[partial.columns for partial in partials], strict=True)
    return PartialAggregate(np.concatenate([partial.groups for partial in partials]), tuple(concatenated(column) for column in columns))


Reduction = Callable[[PartialAggregate, int], PartialAggregate]
"""A function that reduces the values of each group. Its second argument is the number of groups."""


def reduce_sum(partial: PartialAggregate, size: int) -> PartialAggregate:
    """Reduce each group to its sum. A sum of floats is kept in several exact parts, so that nothing is rounded yet."""
    (column,) = partial.columns
    values = as_numpy(column)
    if column.type != pa.float64():
        totals = sum_of_integers(partial.groups, values, size)
        sums = decimals.from_unscaled(totals, column.type) if pa.types.is_decimal(column.type) else from_numpy(totals)
        return PartialAggregate(np.arange(size), (sums,))
    max_group_size = int(np.bincount(partial.groups).max(initial=0))
    part_sums = [np.bincount(partial.groups, part, size) for part in exact_sums.split_into_parts(values, max_group_size)]
    # The result holds the first part of every group, then the second part of every group, and so on.
    return PartialAggregate(np.tile(np.arange(size), len(part_sums)), (from_numpy(np.concatenate(part_sums, dtype=np.float64)),))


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
    keys, to_values = sort_keys(partial.columns[0])
    return PartialAggregate(np.arange(size), (to_values(_extreme_by_group(partial.groups, keys, size, better)),))


def reduce_argmin(partial: PartialAggregate, size: int) -> PartialAggregate:
    """Reduce each group of pairs `(value, by)` to the pair with the smallest `by`."""
    return _reduce_arg_extreme(partial, size, np.minimum)


def reduce_argmax(partial: PartialAggregate, size: int) -> PartialAggregate:
    """Reduce each group of pairs `(value, by)` to the pair with the largest `by`."""
    return _reduce_arg_extreme(partial, size, np.maximum)


def _reduce_arg_extreme(partial: PartialAggregate, size: int, better: np.ufunc) -> PartialAggregate:
    """Reduce each group of pairs `(value, by)` to the pair with the extreme `by`. Among ties, the smallest value wins.

    `by` is the last column. The value takes the other columns: one, or several if it is a tuple.
    `better` is `np.minimum` or `np.maximum`.
    """
    *value_columns, by_column = partial.columns
    candidates = np.arange(len(partial.groups))
    winners = list[Array]()
    # Narrow the candidates down one column at a time: first compare `by`, and then each column of the value.
    criteria = [(by_column, better), *((column, np.minimum) for column in value_columns)]
    for column, choose in criteria:
        keys, to_values = sort_keys(column)
        groups = partial.groups[candidates]
        keys = keys[candidates]
        best = _extreme_by_group(groups, keys, size, choose)
        candidates = candidates[keys == best[groups]]
        winners.append(to_values(best))
    best_by, *best_values = winners
    return PartialAggregate(np.arange(size), (*best_values, best_by))


def sort_keys(column: Array) -> tuple[NumpyArray, Callable[[NumpyArray], Array]]:
    """Return numbers that sort like the values of a column, and a function that converts such numbers back to values.

    Raises:
        RowFallback: the column contains None or NaN, which have no order.
    """
    if column.type in (pa.int64(), pa.float64(), pa.uint64()):
        numbers = as_numpy(column)
        if numbers.dtype == np.float64 and np.isnan(numbers).any():
            raise RowFallback("NaN has no order")
        return numbers, from_numpy
    if column.type.id in epochs.NUMPY_DTYPES:
        return as_numpy(column), lambda keys: from_numpy(keys).view(column.type)
    if pa.types.is_decimal(column.type):
        return as_numpy(column), lambda keys: decimals.from_unscaled(keys, column.type)
    # For strings and all other values, the key is the rank of the value among the distinct values.
    column = dictionary_encoded(column)
    if column.dictionary.null_count:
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


def keep_all(partial: PartialAggregate, _: int) -> PartialAggregate:
    """Keep all values, for `collect`.

    Raises `RowFallback` for None, NaN or -0.0, because the values are sorted later, and these have no clear place in the order.
    """
    for column in partial.columns:
        null_count = column.dictionary.null_count if is_dictionary(column) else column.null_count
        if null_count:
            raise RowFallback("None has no order")
        if column.type == pa.float64() and has_nan_or_negative_zero(as_numpy(column)):
            raise RowFallback("NaN has no order, and -0.0 equals 0.0")
    return partial


def reduce_distinct(partial: PartialAggregate, size: int) -> PartialAggregate:
    """Reduce each group to its distinct values."""
    column = dictionary_encoded(partial.columns[0])
    if column.type.value_type == pa.float64():
        raise RowFallback("equal floats may be different values")
    count = len(column.dictionary)
    if size * count >= 2**62:
        raise RowFallback("too many values")
    # Encode each pair of a group and a value as one number, keep the distinct numbers, and decode them again.
    pairs, _ = compact_codes(partial.groups.astype(np.int64) * count + as_numpy(column.indices), size * count)
    groups = pairs // max(count, 1)
    values = pa.DictionaryArray.from_arrays(from_numpy(pairs % max(count, 1)), column.dictionary)
    return PartialAggregate(groups, (values,))
