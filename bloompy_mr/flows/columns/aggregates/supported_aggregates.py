"""Says how each aggregate is computed by columns. For example, `avg` needs the reductions "count" and "sum".

If no reduction suits an aggregate or the types of its arguments, the columns only bring each group's values together, and Python
computes that one aggregate from them.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from decimal import Decimal
from functools import partial

import numpy as np

from bloompy.values.partial_aggregates import MergeableAggregate, partial_of
from bloompy_mr.flows.columns.aggregates import partial_aggregates, top_and_sample
from bloompy_mr.flows.columns.aggregates.partial_aggregates import Reduction
from bloompy_mr.flows.columns.arrays.array_conversion import ARROW_TYPES
from bloompy_mr.flows.columns.expressions.column_expression import ColumnExpression
from bloompy_mr.flows.columns.operators.decimal_operators import is_context_exact
from bloompy_mr.flows.columns.operators.decimal_quotients import LIMBS

type AggregateFunction = str | MergeableAggregate
"""The name of an aggregate that reductions compute, or an aggregate that Python computes."""

SUM_OF_BRANCHES = "sum of branches"
"""This stands for `agg.sum(x if c else y)`, if `x` and `y` may differ in their types or decimal places. Its arguments are `c`, `x` and `y`.

The sum of a group is a Decimal only if one of its values is. So each branch gets a count and a sum of its own.
"""

SUMMED_QUOTIENTS = ("sum of quotients", "avg of quotients")
"""These stand for `agg.sum(x / y)` and `agg.avg(x / y)` with decimals. They keep a count, the most places, and a sum for each limb."""
EXTREME_QUOTIENTS = ("min of quotients", "max of quotients")
"""Likewise for `agg.min` and `agg.max`. Their columns are the nearest float, and the fields of `Quotients`."""

_REDUCTIONS: dict[str, Reduction] = {
    "count": partial_aggregates.reduce_sum,  # `group_by.grouped` counts the rows, so this only adds up counts.
    "sum": partial_aggregates.reduce_sum,
    "min": partial_aggregates.reduce_min,
    "max": partial_aggregates.reduce_max,
    "least": partial(partial_aggregates.keep_contenders, np.minimum),
    "greatest": partial(partial_aggregates.keep_contenders, np.maximum),
    "different": partial_aggregates.reduce_distinct,
    "all": partial_aggregates.keep_all,
    "for Python": lambda values, _: values,
}
REDUCTIONS_BY_AGGREGATE: dict[str, tuple[str, ...]] = {
    "count": ("count",),
    "sum": ("sum",),
    "avg": ("count", "sum"),
    SUM_OF_BRANCHES: ("count", "sum") * 2,
    **dict.fromkeys(SUMMED_QUOTIENTS, ("count", "max", *["sum"] * LIMBS)),
    "min of quotients": ("least",),
    "max of quotients": ("greatest",),
    **dict.fromkeys(("min", "choose", "all"), ("min",)),
    **dict.fromkeys(("max", "any"), ("max",)),
    **dict.fromkeys(("count_distinct", "collect_set", "approx_distinct"), ("different",)),
    **dict.fromkeys(("collect", "percentile", "approx_percentile"), ("all",)),
    **dict.fromkeys(("top", "sample", "argmin", "argmax"), ("leading",)),
}


def reductions_for(function: AggregateFunction) -> tuple[str, ...]:
    """Return the names of the reductions for an aggregate of a plan."""
    return REDUCTIONS_BY_AGGREGATE[function] if isinstance(function, str) else ("for Python",)


def reduction(name: str, function: AggregateFunction, arguments: Sequence[ColumnExpression]) -> Reduction:
    """Return the function that implements one of the reductions of an aggregate."""
    if name != "leading":
        return _REDUCTIONS[name]
    n = arguments[2].known[0] if function in ("top", "sample") else 1
    return partial(top_and_sample.reduce_top_n, n=n, value_width=len(elements_of(arguments[:1])), least_wins=function == "argmin")


def mergeable(function: AggregateFunction) -> MergeableAggregate:
    """Return Python's form of an aggregate of a plan."""
    return partial_of(function.partition(" of ")[0]) if isinstance(function, str) else function


def elements_of(arguments: Sequence[ColumnExpression]) -> list[ColumnExpression]:
    """Return an expression for each column that these arguments take. A tuple takes one for each of its elements."""
    return [element for argument in arguments for element in argument.parts or (argument,)]


def has_array(value: ColumnExpression) -> bool:
    """Return whether an expression gives an array that reductions can take."""
    return value.kind in ARROW_TYPES or (value.kind is timedelta and not value.known)


def is_supported(function: str, arguments: Sequence[ColumnExpression]) -> bool:
    """Return whether reductions can compute the built-in aggregate named `function` for these arguments."""
    kinds = [argument.kind for argument in arguments]
    if function in ("sum", "avg", SUM_OF_BRANCHES) and Decimal in kinds and not is_context_exact():
        return False  # Python would round the sum.
    if function == SUM_OF_BRANCHES:
        return {int, float}.issuperset(kinds[1:]) or {int, Decimal}.issuperset(kinds[1:])
    if function not in REDUCTIONS_BY_AGGREGATE or not all(map(has_array, elements_of(arguments))):
        return False
    match function:
        case "sum" | "avg":
            return kinds[0] in (int, float, bool, Decimal, timedelta)
        case "any" | "all":
            return kinds[0] is bool
        case "min" | "max" | "choose":
            return kinds[0] is not tuple
        case "top" | "sample":
            return kinds[2] is int and any(n >= 1 for n in arguments[2].known)
        case "percentile" | "approx_percentile":
            is_valid = kinds[1] in (int, float) and any(0 <= q <= 100 for q in arguments[1].known)
            return is_valid and (function == "percentile" or kinds[0] in (int, float))
    return True
