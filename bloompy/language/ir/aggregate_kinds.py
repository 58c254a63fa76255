"""Groups the built-in aggregates by the properties that analyses and optimisers rely on.

An aggregate that is missing from a group only loses an optimisation or a hint, whereas one that doesn't belong there can cause a wrong
result.
"""

# -- aggregates that select among their inputs

CHOOSING = frozenset({"min", "max", "choose", "argmin", "argmax"})
"""These return the first argument of one binding, and have no parameter such as `q` or `n`."""

PICKING = CHOOSING | {"percentile"}
"""These return the first argument of one binding, so the result keeps that value's type and anything else that we know about it."""

CHOOSING_ONE_OR_MORE = CHOOSING | {"top", "sample"}
"""These keep some bindings instead of summarizing the group. `top` and `sample` return a tuple, so they aren't `PICKING`."""

EXPLAINED_BY_ONE_BINDING = PICKING | {"any"}
"""One binding alone gives the same result as the whole group, so `why` shows only that one. `any` returns a bool, so it isn't `PICKING`."""

# -- aggregates that ignore duplicates

IDEMPOTENT = CHOOSING | {"any", "all", "count_distinct", "collect_set"}
"""The result doesn't depend on how often a value occurs, so the planner may drop a loop that only repeats bindings."""

OF_SETS = IDEMPOTENT | {"approx_distinct", "rank"}
"""We don't warn if equal rows merge before these. The last two are harmless to users, but the planner doesn't rewrite their rules."""
