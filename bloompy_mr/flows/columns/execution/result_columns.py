"""Turns the groups of a collection's rules into the contents of that collection: columns if there are many, and otherwise rows."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal
from itertools import chain
from typing import Any

from bloompy.engine.split_evaluation import PartitionedRule
from bloompy.schema import PlainRow, Schema
from bloompy_mr.flows.columns.arrays.array_conversion import (
    Array,
    NumpyArray,
    RowFallback,
    concatenated,
    from_python,
    holding,
    is_dictionary,
    python_type_of,
    uniform,
)
from bloompy_mr.flows.columns.arrays.key_numbering import distinct_rows, require_plain_floats
from bloompy_mr.flows.columns.arrays.mixed_arrays import DECIMAL_TEXTS, as_column, is_mixed, is_opaque, variants_of
from bloompy_mr.flows.columns.arrays.python_values import PythonValues, may_fit_arrays, picked
from bloompy_mr.flows.columns.arrays.row_order import rows_at
from bloompy_mr.flows.columns.batches.tables import ColumnTable
from bloompy_mr.flows.columns.execution.group_by import GroupArrays
from bloompy_mr.flows.columns.execution.group_rows import Values, finished_columns, zip_rows
from bloompy_mr.flows.columns.expressions.column_expression import NotColumnar
from bloompy_mr.flows.columns.plans.rule_plans import ColumnPlan
from bloompy_mr.flows.formats import arrow_compute as pc

_TRIED_VALUES = 100


class RuleResult:
    """The finished groups of one rule, which can become rows or columns. `piece` is the same rule, compiled for rows.

    Attributes:
        size: the number of groups.
    """

    def __init__(self, plan: ColumnPlan, piece: PartitionedRule, groups: GroupArrays) -> None:
        self.size = groups.size
        self._plan = plan
        self._piece = piece
        self._values = finished_columns(plan, groups)
        self._is_final = piece.plain or not piece.aggregates

    def rows(self) -> list[PlainRow]:
        """Return the rows of the rule. Raises `RowFallback` if an expression around an aggregate fails."""
        rows = zip_rows(self._values, self.size)
        try:
            return rows if self._is_final else list(chain.from_iterable(map(self._piece.around_aggregates, rows)))
        except Exception as error:  # The way by rows raises it again, as the failure of a job.
            raise RowFallback(f"an expression has raised {type(error).__name__}") from None

    def columns(self) -> list[Array]:
        """Return the rows of the rule as columns, which may be mixed. Raises `RowFallback` if they must be rows."""
        if not self._is_final:
            self._compute_head()
        return list(map(_as_stored, self._values))

    def _compute_head(self) -> None:
        """Replace the values of the groups by those of the rule's head."""
        table = _GroupTable(self._values, self.size)
        try:
            head = self._plan.head_plan(table.kinds)
        except NotColumnar as error:
            raise RowFallback(str(error)) from None
        if head.large_joins or (bindings := head.bound(table)) is None:
            raise RowFallback("a lookup beside an aggregate")
        results = [expression.exact(bindings) for expression in head.groups]
        self._values = [values.of_rows() if isinstance(values, PythonValues) else values for values in results]
        self.size = bindings.count
        self._is_final = True


class _GroupTable(ColumnTable):
    """The keys and the finished aggregates of some groups. A column that fits no array stays a list.

    Attributes:
        kinds: the type of each column, by position.
    """

    def __init__(self, columns: Sequence[Values], count: int) -> None:
        arrays = {}
        for position, values in enumerate(columns):
            with suppress(RowFallback):
                arrays[position] = _as_array(values)
        super().__init__(arrays, count)
        self._lists = {position: values for position, values in enumerate(columns) if position not in arrays}
        self.kinds = dict.fromkeys(self._lists, object) | {position: expected_kind(array) or object for position, array in arrays.items()}

    def column(self, index: int, as_codes: bool = False) -> Array:
        if index in self._lists:
            raise RowFallback("values of other types")
        return super().column(index, as_codes)

    def values(self, index: int, row_numbers: NumpyArray | None) -> list[Any]:
        if index not in self._lists:
            return super().values(index, row_numbers)
        return self._lists[index] if row_numbers is None else picked(self._lists[index], row_numbers)


def expected_kind(column: Array) -> Any:
    """Return the Python type of most values that kernels can read in a column, or None if there are none."""
    if is_mixed(column):
        variants = [variant for _, variant in variants_of(column) if not is_opaque(variant.type)]
        return python_type_of(max(variants, key=len).type) if variants else None
    return python_type_of(column.type.value_type if is_dictionary(column) else column.type)


def _as_array(values: Values) -> Array:
    if not isinstance(values, list):
        return values
    kinds = set(map(type, values))
    if kinds in ({int, float}, {int, Decimal}):  # A sum such as `agg.sum(price or 1)` is an integer in the groups without a price.
        return holding(values, *kinds - {int})
    from_python(values[:_TRIED_VALUES])  # Means of decimals fit no array, and the first ones show that.
    return from_python(values)


def _as_stored(values: Values) -> Array:
    """Do as `_as_array` does, but also accept any decimals, such as means."""
    try:
        return _as_array(values)
    except RowFallback:
        if set(map(type, values)) != {Decimal}:
            raise
    if may_fit_arrays(values):
        return holding(values, Decimal)
    return as_column(pc.cast(from_python(list(map(str, values))), DECIMAL_TEXTS))


def united(results: Sequence[RuleResult], rows: Sequence[PlainRow]) -> list[Array]:
    """Return the results of some rules, and some further rows, as one set of columns. Raises `RowFallback` if they must be rows."""
    pieces = [result.columns() for result in results]
    kinds = list(map(expected_kind, pieces[0]))
    if rows:
        pieces.append([holding(values, kind) for values, kind in zip(zip(*rows, strict=True), kinds, strict=True)])
    return [concatenated(column, may_mix=True) for column in zip(*pieces, strict=True)]


def with_each_key_once(columns: list[Array], schema: Schema, *, in_order: bool) -> list[Array]:
    """Remove equal rows, and sort the others by key if `in_order`.

    Raises:
        RowFallback: two different rows have one key, or only Python can tell.
    """
    count = len(columns[0])
    kept = distinct_rows(checked_keys(columns, schema), count, in_order=in_order)
    if len(kept) < count and not schema.all_key:
        require_plain_floats(columns)
        if any(map(is_mixed, columns)) or len(distinct_rows(columns, count)) > len(kept):
            raise RowFallback("two different rows have the same key")
    is_unchanged = len(kept) == count and (not in_order or (kept[1:] > kept[:-1]).all())
    return columns if is_unchanged else [rows_at(column, kept) for column in columns]


def checked_keys(columns: Sequence[Array], schema: Schema) -> list[Array]:
    """Return the key columns. Raises `RowFallback` if only Python can compare them, or may have to reject a NaN."""
    keys = [uniform(columns[i]) for i in schema.key_indexes]
    require_plain_floats(keys)
    return keys
