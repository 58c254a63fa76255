"""Lists the aggregates that can be evaluated by columns.

For each aggregate, it lists the accepted types and the reductions that compute it. For example, `avg` needs the reductions "count" and
"sum".
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, datetime
from decimal import Decimal

from bloompy_mr.flows.columns import partial_aggregates, top_and_sample
from bloompy_mr.flows.columns.decimal_operators import is_context_exact
from bloompy_mr.flows.columns.expressions import ColumnExpression
from bloompy_mr.flows.columns.partial_aggregates import Reduction

REDUCTIONS: dict[str, Reduction] = {
    "count": partial_aggregates.reduce_sum,  # `group_by.grouped` counts the rows, so this only adds up counts.
    "sum": partial_aggregates.reduce_sum,
    "min": partial_aggregates.reduce_min,
    "max": partial_aggregates.reduce_max,
    "argmin": partial_aggregates.reduce_argmin,
    "argmax": partial_aggregates.reduce_argmax,
    "different": partial_aggregates.reduce_distinct,
    "all": partial_aggregates.keep_all,
    "leading": top_and_sample.reduce_top_n,
}
"""The function that implements each reduction, by the name of the reduction."""
REDUCTIONS_BY_AGGREGATE: dict[str, tuple[str, ...]] = {
    "count": ("count",),
    "sum": ("sum",),
    "avg": ("count", "sum"),
    "min": ("min",),
    "max": ("max",),
    "argmin": ("argmin",),
    "argmax": ("argmax",),
    "count_distinct": ("different",),
    "collect": ("all",),
    "collect_set": ("different",),
    "approx_distinct": ("different",),
    "top": ("leading",),
    "sample": ("leading",),
}
"""For each supported aggregate, the names of the reductions that make up its state."""

SUM_OF_BRANCHES = "sum of branches"
"""This stands for `agg.sum(x if c else y)`, if `x` and `y` may differ in their types or decimal places. Its arguments are `c`, `x` and `y`.

The sum of a group is a Decimal only if one of its values is. So each branch gets a count and a sum of its own.
"""


def reductions_for(function: str) -> tuple[str, ...]:
    """Return the names of the reductions for an aggregate of a plan."""
    return ("count", "sum") * 2 if function == SUM_OF_BRANCHES else REDUCTIONS_BY_AGGREGATE[function]


_NUMBER_TYPES = {int, float, bool, Decimal}
_EXACT_TYPES = {int, str, bool, date, datetime, Decimal}
"""The types for which two equal values in one array are interchangeable. Floats are excluded, because 0.0 equals -0.0."""
_ORDERED_TYPES = _EXACT_TYPES | {float}
_TYPES_BY_REDUCTION: dict[str, set[type]] = {"sum": _NUMBER_TYPES, "different": _EXACT_TYPES}
"""The types that a reduction accepts. A reduction that is not listed accepts all `_ORDERED_TYPES`."""


def is_supported(function: str, arguments: Sequence[ColumnExpression]) -> bool:
    """Return whether the aggregate named `function` can be evaluated by columns for arguments of these types."""
    adds_decimals = function in ("sum", "avg", SUM_OF_BRANCHES) and any(argument.kind is Decimal for argument in arguments)
    if adds_decimals and not is_context_exact():
        return False  # Python would round the sum.
    if function == SUM_OF_BRANCHES:
        kinds = [argument.kind for argument in arguments[1:]]
        return {int, float}.issuperset(kinds) or {int, Decimal}.issuperset(kinds)
    if REDUCTIONS_BY_AGGREGATE.get(function) == ("leading",):  # This is `top` or `sample`.
        _value, by, n = arguments
        kinds = [element.kind for argument in arguments for element in argument.parts or (argument,)]
        # `sample` only hashes `by`, so its `by` may be a tuple.
        return n.kind is int and _ORDERED_TYPES.issuperset(kinds) and (by.kind is not tuple or function == "sample")
    if function == "collect":
        return _ORDERED_TYPES.issuperset(element.kind for element in arguments[0].parts or arguments)
    if function in ("argmin", "argmax") and len(elements := arguments[0].parts) > 1:
        # The value is a tuple, and must have no floats. When Python compares tuples, -0.0 and 0.0 tie, and the next element decides.
        # The columnar reduction would instead always return -0.0.
        return _EXACT_TYPES.issuperset(element.kind for element in elements) and arguments[1].kind in _ORDERED_TYPES
    if function not in REDUCTIONS_BY_AGGREGATE:
        return False
    # Only the last reduction reads the arguments: `avg` is a count followed by a sum.
    accepted_types = _TYPES_BY_REDUCTION.get(REDUCTIONS_BY_AGGREGATE[function][-1], _ORDERED_TYPES)
    return accepted_types.issuperset(argument.kind for argument in arguments)
