"""`ColumnPlan`, a compiled rule: a list of joins and filters, and the expressions and aggregates of the rule's head."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from attrs import frozen

from bloompy_mr.flows.columns.aggregates.supported_aggregates import AggregateFunction
from bloompy_mr.flows.columns.batches.tables import ColumnBindings, ColumnTable
from bloompy_mr.flows.columns.expressions.column_expression import ColumnExpression
from bloompy_mr.flows.columns.joins.join_steps import MAX_PAIRS, Join, Step, apply_steps
from bloompy_mr.flows.formats.reader import Ranges

DRIVER = "0"
"""The name under which the table of the large input is bound."""
type Place = tuple[str, int]
"""A column of a rule: the name under which its table is bound, and its position in that table."""


class LargeJoin(NamedTuple):
    """A step that joins a large collection. The rule's matches so far must be partitioned before it (see `partitioned_joins`).

    Attributes:
        step: the step.
        position: its position among the steps of the plan.
        collection: the name of the large collection.
        partner_used: the types of those columns of the collection that the rule reads, by position.
        carried: the columns that are bound before the step, and read after it.
        partial: the names of those of their tables in which a result row may have no match.
    """

    step: Join
    position: int
    collection: str
    partner_used: Mapping[int, Any]
    carried: tuple[Place, ...]
    partial: tuple[str, ...]


@frozen
class ColumnPlan:
    """A compiled rule.

    Pass a table of the input to `matches`, which applies the joins and filters. Then evaluate `groups` and `aggregates` on the results.

    Attributes:
        used: the types of the input columns that the rule reads, by position.
        groups: the expressions by which the rule groups. These are all columns of the head that contain no aggregate.
        aggregates: the function and the arguments of each distinct aggregate in the head.
        large_joins: the joins with large collections, in order. `matches` stops before the first one.
        in_python: the source text of each expression that Python computes for lack of a kernel.
    """

    used: Mapping[int, Any]
    groups: tuple[ColumnExpression, ...]
    aggregates: tuple[tuple[AggregateFunction, tuple[ColumnExpression, ...]], ...]
    large_joins: tuple[LargeJoin, ...]
    _steps: tuple[Step, ...]
    _filters: tuple[ColumnExpression, ...] = ()
    in_python: tuple[str, ...] = ()
    _head_planner: Callable[[Mapping[int, Any]], ColumnPlan] | None = None

    def head_plan(self, kinds: Mapping[int, Any]) -> ColumnPlan:
        """Compile the whole head for a table with the values of `groups` and `aggregates`, of these types. May raise `NotColumnar`."""
        assert self._head_planner is not None
        return self._head_planner(kinds)

    def may_match(self, ranges: Ranges) -> bool:
        """Return whether a row of the input can pass the filters if its values are in these ranges."""
        by_place = {(DRIVER, position): extremes for position, extremes in ranges.items()}
        return all(condition.may_hold(by_place) for condition in self._filters)

    def matches(self, table: ColumnTable) -> Iterator[ColumnBindings]:
        """Apply the joins and filters to a table of the input. Yield the remaining rows in batches, none of which is empty."""
        return apply_steps(self._steps, ColumnBindings(DRIVER, table), MAX_PAIRS)

    def matches_after(self, join: LargeJoin, joined: ColumnBindings) -> Iterator[ColumnBindings]:
        """Do as `matches` does, but begin with the result of a large join."""
        return apply_steps(self._steps[join.position + 1 :], joined, MAX_PAIRS)

    def bound(self, table: ColumnTable) -> ColumnBindings | None:
        """Return the rows of `matches` as a single batch, or None if there are none."""
        return next(apply_steps(self._steps, ColumnBindings(DRIVER, table), None), None)
