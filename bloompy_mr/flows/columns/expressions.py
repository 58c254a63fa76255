"""`ColumnExpression`, the compiled form of an expression, with constants and `x if c else y`."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any

import numpy as np
import pyarrow as pa
from attrs import field, frozen

from bloompy_mr.flows.columns.array_conversion import (
    ARROW_TYPES,
    Array,
    RowFallback,
    as_numpy,
    concatenated,
    dictionary_encoded,
    from_numpy,
    to_python,
    to_scalar,
)
from bloompy_mr.flows.columns.python_operators import is_array, require_no_nulls
from bloompy_mr.flows.columns.tables import ColumnBindings
from bloompy_mr.flows.formats import arrow_compute as pc

_INT64_LIMIT = 2**63
_SURROGATE = re.compile(r"[\ud800-\udfff]")


class NotColumnar(Exception):
    """A rule cannot be evaluated by columns. The message is a short reason for `explain()`, such as "calls title()"."""


@frozen
class ColumnExpression:
    """A compiled expression, which computes its value for all rows of a `ColumnBindings` at once.

    Attributes:
        kind: the Python type of the values that are not None.
        of: the function that evaluates the expression. It returns an array, or a single Python value for a constant.
        known: `(value,)` if the expression is a constant, and `()` otherwise.
        place: if the expression only reads a column, the name of its table and the position of the column.
        parts: if the expression is a tuple, its elements. Only the arguments of aggregates can be tuples.
        as_codes: a function that returns the values dictionary-encoded. It is set only if the expression computes them in that form anyway.
        as_unscaled: likewise, a function that returns decimals as `decimal_operators.Unscaled`.
        branches: for `x if c else y`, these are `c`, `x` and `y`. If `x` and `y` have different types, `kind` is `object`.
        may_hold: for a condition, a function that gets the least and greatest values of some columns, by their places. It returns False
            only if no row with such values satisfies the condition.
    """

    kind: Any
    of: Callable[[ColumnBindings], Any]
    known: tuple[Any, ...] = ()
    place: tuple[str, int] | None = None
    parts: tuple[ColumnExpression, ...] = ()
    as_codes: Callable[[ColumnBindings], Array] | None = None
    as_unscaled: Callable[[ColumnBindings], Any] | None = None
    branches: tuple[ColumnExpression, ...] = ()
    may_hold: Callable[[Mapping[tuple[str, int], tuple[Any, Any]]], bool] = field(default=lambda ranges: True)

    def array(self, bindings: ColumnBindings) -> Array:
        """Evaluate the expression to an array with one value for each row, even if the expression is a constant."""
        result = self.of(bindings)
        if not is_array(result):
            return pa.repeat(to_scalar(result), bindings.count)
        # A null that was read from a bool column is a plain None. A null in a computed bool stands for a TypeError, so it is rejected.
        return require_no_nulls(result) if self.kind is bool and not self.place else result

    def stored(self, bindings: ColumnBindings) -> Array:
        """Do as `array` does, but return a mixed array if the values need one."""
        return bindings.stored(*self.place) if self.place else self.array(bindings)

    def values(self, bindings: ColumnBindings) -> list[Any]:
        """Return the result of `stored` as a list."""
        return to_python(self.stored(bindings))

    def codes(self, bindings: ColumnBindings) -> Array:
        """Evaluate the expression to a dictionary-encoded array with one value for each row."""
        if self.as_codes:
            return self.as_codes(bindings)
        return bindings.column(*self.place, as_codes=True) if self.place else dictionary_encoded(self.array(bindings))


def constant(value: Any) -> ColumnExpression:
    """Compile a constant. Raises `NotColumnar` for an integer that needs more than 64 bits, or a text that UTF-8 cannot encode."""
    if type(value) is str and _SURROGATE.search(value):
        raise NotColumnar("has a text with half a character")
    if type(value) is int and not -_INT64_LIMIT <= value < _INT64_LIMIT:
        raise NotColumnar("has a number beyond 64 bits")
    return ColumnExpression(type(value), lambda _: value, (value,))


def as_condition(value: ColumnExpression) -> ColumnExpression:
    """Adapt an expression for use as a condition: in a column of bools, None counts as False.

    All other expressions stay unchanged, because a null in the result of a comparison stands for a TypeError.
    """
    if value.kind is bool and value.place:
        return ColumnExpression(bool, lambda bindings: pc.coalesce(value.of(bindings), to_scalar(False)))
    return value


def condition_mask(value: ColumnExpression, bindings: ColumnBindings) -> Any:
    """Evaluate a condition, and return a numpy mask of the rows that satisfy it. Raises `RowFallback` if Python would raise TypeError."""
    result = as_condition(value).of(bindings)
    if value.known:
        return np.full(bindings.count, bool(result))
    if result.null_count:
        raise RowFallback("None in a comparison")
    return as_numpy(result).view(bool)


def conditional(test: ColumnExpression, if_true: ColumnExpression, if_false: ColumnExpression) -> ColumnExpression:
    """Compile `if_true if test else if_false`. As in Python, each branch sees only the rows that take it."""
    if test.known:
        return if_true if test.known[0] else if_false
    if test.kind is not bool:
        raise NotColumnar("takes the truth of another value than a comparison")
    kinds = {if_true.kind, if_false.kind} - {type(None)}
    kind = kinds.pop() if len(kinds) == 1 and kinds <= ARROW_TYPES.keys() else object

    def of(bindings: ColumnBindings) -> Array:
        if kind is object:
            raise RowFallback("values of several types")
        mask = condition_mask(test, bindings)
        pieces: list[Array] = []
        places = np.full(bindings.count, -1)  # where the value of each row is among the pieces
        for branch, rows in ((if_true, np.flatnonzero(mask)), (if_false, np.flatnonzero(~mask))):
            if len(rows) and branch.kind is kind:
                places[rows] = np.arange(len(rows)) + sum(map(len, pieces))
                pieces.append(branch.array(bindings.only(rows)))
        pieces.append(pa.nulls(1, pieces[0].type if pieces else ARROW_TYPES[kind]))
        values = concatenated(pieces)
        return pc.take(values, from_numpy(np.where(places < 0, len(values) - 1, places)))

    return ColumnExpression(kind, of, branches=(test, if_true, if_false))
