"""Aggregates for the heads of rules, such as `agg.min(p.cost)`. They do not work outside rules.

The head of a rule describes the row that the rule derives. Each aggregate works on a group: the rows for which the other columns of the
head are equal.
"""

from bloompy.values.aggregate_stubs import (
    aggregate,
    all,
    any,
    approx_distinct,
    approx_percentile,
    argmax,
    argmin,
    avg,
    choose,
    collect,
    collect_set,
    count,
    count_distinct,
    max,
    min,
    percentile,
    rank,
    sample,
    sum,
    top,
)

__all__ = [
    "aggregate",
    "all",
    "any",
    "approx_distinct",
    "approx_percentile",
    "argmax",
    "argmin",
    "avg",
    "choose",
    "collect",
    "collect_set",
    "count",
    "count_distinct",
    "max",
    "min",
    "percentile",
    "rank",
    "sample",
    "sum",
    "top",
]
