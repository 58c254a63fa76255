"""Groups the rows of a rule by key, like SQL's `GROUP BY`, and keeps the keys and partial aggregates in arrays.

`grouped` aggregates the rows of one table, and `merged` combines the groups of several tables.
Each aggregate is computed from one or two *reductions*, which shrink the values of each group. For example, `avg` needs a count and a sum.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from functools import cache

import numpy as np
import pyarrow as pa
from attrs import frozen

from bloompy_mr.flows.columns import top_and_sample
from bloompy_mr.flows.columns.array_conversion import Array, NumpyArray, RowFallback, as_numpy, concatenated, dictionary_encoded, from_numpy
from bloompy_mr.flows.columns.decimal_operators import NegativeZero
from bloompy_mr.flows.columns.expressions import ColumnExpression, condition_mask
from bloompy_mr.flows.columns.key_numbering import encode_keys, has_nan_or_negative_zero
from bloompy_mr.flows.columns.partial_aggregates import PartialAggregate, concatenate, reduce_sum, sum_of_integers
from bloompy_mr.flows.columns.rule_plans import ColumnPlan
from bloompy_mr.flows.columns.supported_aggregates import REDUCTIONS, SUM_OF_BRANCHES, reductions_for
from bloompy_mr.flows.columns.tables import ColumnBindings
from bloompy_mr.flows.formats import arrow_compute as pc


@frozen
class GroupArrays:
    """The groups of some rows, numbered from 0.

    Attributes:
        keys: the key columns. Each has one value for each group.
        size: the number of groups.
        parts: the result of each reduction, in the order of `reductions_of`.
    """

    keys: tuple[Array, ...]
    size: int
    parts: tuple[PartialAggregate, ...]

    @property
    def size_bytes(self) -> int:
        """The memory that the keys and the partial aggregates take."""
        value_columns = (column for part in self.parts for column in part.columns)
        return sum(column.nbytes for column in (*self.keys, *value_columns))


def reductions_of(plan: ColumnPlan) -> list[str]:
    """Return the names of the reductions that a rule needs."""
    return [name for function, _ in plan.aggregates for name in reductions_for(function)]


def grouped(plan: ColumnPlan, bindings: ColumnBindings) -> GroupArrays:
    """Group the rows that match a rule (its `bindings`), and aggregate each group.

    Raises `RowFallback` if Python must process these rows.
    """
    keys, group_of_row, size = encode_keys([expression.codes(bindings) for expression in plan.groups], bindings.count)
    if any(column.type == pa.float64() and has_nan_or_negative_zero(as_numpy(pc.drop_null(column))) for column in keys):
        raise RowFallback("NaN cannot be a key, and -0.0 is the same as 0.0")
    group_of_row = group_of_row.astype(np.int64, copy=False)  # numpy would convert it for each aggregate.
    counts = cache(lambda: _counts(group_of_row, size))
    parts = list[PartialAggregate]()
    for function, arguments in plan.aggregates:
        if function == SUM_OF_BRANCHES:
            mask = condition_mask(arguments[0], bindings)
            for branch, rows in zip(arguments[1:], (np.flatnonzero(mask), np.flatnonzero(~mask)), strict=True):
                parts += [_counts(group_of_row[rows], size), _sums(branch, bindings.only(rows), group_of_row[rows], size)]
            continue
        for name in reductions_for(function):
            if name == "count":
                parts.append(counts())
            elif name == "sum":
                parts.append(_sums(arguments[0], bindings, group_of_row, size))
            elif name == "leading":  # This is the reduction of `top` and `sample`.
                parts.append(REDUCTIONS[name](top_and_sample.candidates(function, group_of_row, arguments, bindings), size))
            else:
                # An argument that is a tuple contributes one column for each of its elements.
                expressions = [element for argument in arguments for element in argument.parts or (argument,)]
                columns = tuple(value.codes(bindings) if value.kind is str else value.array(bindings) for value in expressions)
                parts.append(REDUCTIONS[name](PartialAggregate(group_of_row, columns), size))
    return GroupArrays(keys, size, tuple(parts))


def _counts(group_of_row: NumpyArray, size: int) -> PartialAggregate:
    return PartialAggregate(np.arange(size), (from_numpy(np.bincount(group_of_row, minlength=size)),))


def _sums(value: ColumnExpression, bindings: ColumnBindings, group_of_row: NumpyArray, size: int) -> PartialAggregate:
    try:
        if value.as_unscaled:
            unscaled = value.as_unscaled(bindings)
            totals = unscaled._replace(integers=sum_of_integers(group_of_row, unscaled.integers, size))
            return PartialAggregate(np.arange(size), (totals.array(),))
        return reduce_sum(PartialAggregate(group_of_row, (value.array(bindings),)), size)
    except NegativeZero:
        # A refund times a discount of 0 is -0. That sign shows only in a sum of nothing but zeros.
        lenient = copy(bindings)
        lenient.ignores_sign_of_zero = True
        values = value.array(lenient)
        if not np.bincount(group_of_row, as_numpy(values) != 0, size)[group_of_row].all():
            raise
        return reduce_sum(PartialAggregate(group_of_row, (values,)), size)


def merged(plan: ColumnPlan, batches: Sequence[GroupArrays], *, in_order: bool = False) -> GroupArrays:
    """Merge several batches of groups, so that each key occurs once. Raises `RowFallback` if a number becomes too large, for example.

    Args:
        in_order: sort the groups by key, so that the code that reads the rows need not sort them.
            This has an effect only if there are several batches, and the key has one column.
    """
    if len(batches) == 1:
        return batches[0]
    columns = [dictionary_encoded(concatenated(pieces)) for pieces in zip(*[batch.keys for batch in batches], strict=True)]
    keys, codes, size = encode_keys(columns, sum(batch.size for batch in batches))
    if in_order and len(keys) == 1:
        keys, codes = _sort_groups(keys[0], codes)
    # Each batch gets an array that maps its own group numbers to those of the merged groups.
    renumberings = np.split(codes, np.cumsum([batch.size for batch in batches])[:-1])
    parts = list[PartialAggregate]()
    for i, name in enumerate(reductions_of(plan)):
        renumbered = [
            PartialAggregate(new_numbers[batch.parts[i].groups], batch.parts[i].columns)
            for batch, new_numbers in zip(batches, renumberings, strict=True)
        ]
        parts.append(REDUCTIONS[name](concatenate(renumbered), size))
    return GroupArrays(keys, size, tuple(parts))


def _sort_groups(keys: Array, codes: NumpyArray) -> tuple[tuple[Array], NumpyArray]:
    """Sort a key column, and renumber the groups to match.

    Return the sorted column as a 1-tuple, and `codes` translated to the new group numbers.
    """
    order = pc.sort_indices(keys)
    new_numbers = np.empty(len(keys), np.int64)
    new_numbers[as_numpy(order)] = np.arange(len(keys))
    return (pc.take(keys, order),), new_numbers[codes]
