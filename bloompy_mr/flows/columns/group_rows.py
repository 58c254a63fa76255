"""Converts the merged groups of a rule from arrays to Python values. This happens once, after all input has been read.

`rows_of` returns finished rows. `states_of` returns the partial states of the aggregates, which the ordinary row-by-row engine can merge or
turn into final values. Each aggregate is built from one or two *reductions* (see `group_by`). For example, `avg` needs a count and a sum.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy as np
import pyarrow as pa

from bloompy.base.gc_pause import gc_paused
from bloompy.values.partial_aggregates import partial_of
from bloompy_mr.flows.columns import exact_sums, top_and_sample
from bloompy_mr.flows.columns.array_conversion import MAX_EXACT_INTEGER, Array, NumpyArray, as_numpy, from_numpy, to_python
from bloompy_mr.flows.columns.group_by import GroupArrays
from bloompy_mr.flows.columns.partial_aggregates import PartialAggregate, sort_keys
from bloompy_mr.flows.columns.rule_plans import ColumnPlan
from bloompy_mr.flows.columns.supported_aggregates import SUM_OF_BRANCHES, reductions_for
from bloompy_mr.flows.formats import arrow_compute as pc


def rows_of(plan: ColumnPlan, groups: GroupArrays) -> list[tuple[Any, ...]]:
    """Return one row for each group: its key columns, followed by the final value of each aggregate."""
    columns = list(map(to_python, groups.keys))
    for function, first_argument, parts in _aggregates_with_parts(plan, groups):
        if reductions_for(function) == ("leading",):
            columns.append(top_and_sample.values(parts[0], groups.size, first_argument))
        elif function in _FINISHERS:
            columns.append(_FINISHERS[function](*parts, groups.size))
        # No shortcut exists for this aggregate, so build its states, and let the row-by-row engine turn them into final values.
        else:
            states = _states(function, first_argument, parts, groups.size)
            columns.append(list(map(partial_of("sum" if function == SUM_OF_BRANCHES else function).finish, states)))
    return _zip_rows(columns, groups.size)


def columns_of(plan: ColumnPlan, groups: GroupArrays) -> list[Array] | None:
    """Return the result of `rows_of` as columns, or None if an aggregate has values that no array can hold."""
    columns = list(groups.keys)
    for function, _, parts in _aggregates_with_parts(plan, groups):
        is_decimal = pa.types.is_decimal(parts[-1].columns[0].type)
        if function in ("count", "min", "max") or (function == "sum" and is_decimal):
            columns.append(parts[0].columns[0])
        elif function == "sum":
            columns.append(from_numpy(_totals(parts[0], groups.size)))
        elif function == "count_distinct" or (function == "avg" and not is_decimal):
            columns.append(from_numpy(np.array(_FINISHERS[function](*parts, groups.size))))
        else:
            return None
    return columns


def states_of(plan: ColumnPlan, groups: GroupArrays) -> tuple[list[Any], list[Any]]:
    """Return the key of each group and the state of each group, in the form that `bloompy.engine.split_evaluation` uses.

    A key is a tuple, unless it has exactly one column. Likewise, a state is a tuple, unless the rule has exactly one aggregate.
    """
    key_columns = list(map(to_python, groups.keys))
    state_columns = [
        _states(function, first_argument, parts, groups.size) for function, first_argument, parts in _aggregates_with_parts(plan, groups)
    ]
    keys = key_columns[0] if len(key_columns) == 1 else _zip_rows(key_columns, groups.size)
    states = state_columns[0] if len(state_columns) == 1 else _zip_rows(state_columns, groups.size)
    return keys, states


def _zip_rows(columns: Sequence[list[Any]], size: int) -> list[Any]:
    """Turn columns into `size` rows. The garbage collector is paused, because it would scan the new tuples again and again."""
    with gc_paused(size):
        return list(zip(*columns, strict=True)) if columns else [()] * size


def _aggregates_with_parts(plan: ColumnPlan, groups: GroupArrays) -> Iterator[tuple[str, Any, list[PartialAggregate]]]:
    """Yield three things for each aggregate of a rule: its name, its first argument (or None), and the results of its reductions."""
    parts = iter(groups.parts)
    for function, arguments in plan.aggregates:
        yield function, arguments[0] if arguments else None, [next(parts) for _ in reductions_for(function)]


def _states(function: str, first_argument: Any, parts: list[PartialAggregate], size: int) -> list[Any]:
    """Return the state of one aggregate for each of the `size` groups, in the form that `bloompy.values.partial_aggregates` uses."""
    if reductions_for(function) == ("leading",):
        return top_and_sample.states(parts[0], size, first_argument)
    if reductions_for(function) in (("different",), ("all",)):
        return list(map(partial_of(function).begin, _values_by_group(parts[0], size)))
    if function == SUM_OF_BRANCHES:
        # For each branch and group, this is the state of a mean: the count, followed by numbers that add up to the sum.
        branches = zip(_states("avg", None, parts[:2], size), _states("avg", None, parts[2:], size), strict=True)
        return [partial_of("sum").begin([addend for count, *addends in both if count for addend in addends]) for both in branches]
    if function in ("argmin", "argmax"):
        return list(zip(_selected_values(parts[0], size), to_python(parts[0].columns[-1]), strict=True))
    # The other aggregates have one value for each group, except that a sum of floats has several exact parts.
    # Its column holds the first part of all `size` groups, then the second part, and so on.
    columns = list[list[Any]]()
    for part in parts:
        for column in part.columns:
            values = to_python(column)
            columns += [values[i : i + size] for i in range(0, len(values), size)]
    return columns[0] if len(columns) == 1 else list(zip(*columns, strict=True))


def _values_by_group(partial: PartialAggregate, size: int, *, in_order: bool = False) -> Iterator[list[Any]]:
    """Yield a list with the values of each group, sorted if `in_order`. A value is a tuple if `partial` has several columns."""
    value_keys = [sort_keys(column)[0] for column in reversed(partial.columns)] if in_order else []
    # `lexsort` treats its last key as the most significant, so this sorts by group first.
    order = from_numpy(np.lexsort([*value_keys, partial.groups]))
    begin = 0
    columns = [to_python(pc.take(column, order)) for column in partial.columns]
    values = columns[0] if len(columns) == 1 else _zip_rows(columns, len(order))
    for end in np.cumsum(np.bincount(partial.groups, minlength=size)).tolist():
        yield values[begin:end]
        begin = end


def _totals(partial: PartialAggregate, size: int) -> NumpyArray:
    """Return the sum of each of the `size` groups. A sum of floats is stored in several exact parts, which are added here."""
    sums = as_numpy(partial.columns[0])
    return exact_sums.totals(list(sums.reshape(-1, size))) if sums.dtype == np.float64 and size else sums


def _means(counts: PartialAggregate, sums: PartialAggregate, size: int) -> list[float]:
    """Return the mean of each group, given the count and the sum of each group."""
    group_sizes = as_numpy(counts.columns[0])
    if pa.types.is_decimal(sums.columns[0].type):
        return [total / count for total, count in zip(_first_column(sums, size), group_sizes.tolist(), strict=True)]
    totals = _totals(sums, size)
    # Divide very large integer sums in Python, which rounds only the quotient. numpy would first round each sum to a float.
    if totals.dtype != np.float64 and len(totals) and np.abs(totals).max() > MAX_EXACT_INTEGER:
        return [total / count for total, count in zip(totals.tolist(), group_sizes.tolist(), strict=True)]
    return (totals / group_sizes).tolist()  # type: ignore[no-any-return]


def _first_column(partial: PartialAggregate, size: int) -> list[Any]:
    """Return the values of a reduction that keeps exactly one value for each group."""
    return to_python(partial.columns[0])


def _selected_values(partial: PartialAggregate, _: int) -> list[Any]:
    """Return the value that `argmin` or `argmax` selected in each group. It is a tuple if it has several columns."""
    *selected, _by = map(to_python, partial.columns)
    return selected[0] if len(selected) == 1 else list(zip(*selected, strict=True))


def _sums(partial: PartialAggregate, size: int) -> list[Any]:
    """Return the sum of each group as a Python number."""
    return _first_column(partial, size) if pa.types.is_decimal(partial.columns[0].type) else _totals(partial, size).tolist()


_FINISHERS: dict[str, Callable[..., list[Any]]] = {
    "count": _first_column,
    "sum": _sums,
    "avg": _means,
    "min": _first_column,
    "max": _first_column,
    "argmin": _selected_values,
    "argmax": _selected_values,
    "collect": lambda partial, size: list(map(tuple, _values_by_group(partial, size, in_order=True))),
    "collect_set": lambda partial, size: list(map(frozenset, _values_by_group(partial, size))),
    "count_distinct": lambda partial, size: np.bincount(partial.groups, minlength=size).tolist(),
}
"""Functions that compute the final values of an aggregate directly, which is faster than building its states first.

Each function takes the results of the aggregate's reductions, followed by the number of groups.
"""
