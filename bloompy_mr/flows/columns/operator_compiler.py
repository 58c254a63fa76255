"""Compiles operators whose operands are compiled already. Each function checks the types, and raises `NotColumnar` for others."""

from __future__ import annotations

import ast
from collections.abc import Callable, Mapping
from datetime import date, datetime
from decimal import Decimal
from functools import partial
from typing import Any

from bloompy_mr.flows.columns import decimal_operators, python_operators
from bloompy_mr.flows.columns.array_conversion import (
    KEY_TYPES,
    Array,
    RowFallback,
    from_python,
)
from bloompy_mr.flows.columns.expressions import ColumnExpression, NotColumnar, conditional, constant
from bloompy_mr.flows.columns.python_operators import is_array, require_no_nulls
from bloompy_mr.flows.columns.tables import ColumnBindings
from bloompy_mr.flows.formats import arrow_compute as pc


def arithmetic(op: type[ast.AST], left: ColumnExpression, right: ColumnExpression) -> ColumnExpression:
    """Compile an arithmetic operation on two numbers, or `+` on two strings. `op` is the operator's class in `ast`."""
    kinds = {left.kind, right.kind}
    if left.known and right.known:
        return _fold_constants(op, left, right)
    if branched := _in_branches(partial(arithmetic, op), left, right):
        return branched
    if kinds - {int} == {Decimal}:
        if op not in decimal_operators.OPERATORS or not decimal_operators.is_context_exact():
            raise NotColumnar("divides or rounds a Decimal in each row")

        def as_unscaled(bindings: ColumnBindings) -> decimal_operators.Unscaled:
            first, second = ((side.as_unscaled or side.of)(bindings) for side in (left, right))
            return decimal_operators.calculate(op, first, second, bindings.ignores_sign_of_zero)

        return ColumnExpression(Decimal, lambda bindings: as_unscaled(bindings).array(), as_unscaled=as_unscaled)
    if kinds == {str} and op is ast.Add:
        return ColumnExpression(str, lambda bindings: python_operators.concatenate(left.of(bindings), right.of(bindings)))
    if not kinds <= {int, float} or op not in _ARITHMETIC_OPERATORS:
        raise NotColumnar(f"calculates with {_type_names(left, right)}")
    if op in (ast.FloorDiv, ast.Mod) and kinds != {int}:
        raise NotColumnar("divides floats with a remainder")
    if op is ast.Pow and not (right.known and type(right.known[0]) is int and right.known[0] >= 0):
        raise NotColumnar("has a power other than one such as x ** 2")
    if op is ast.Pow:
        kind = left.kind
    elif op is ast.Div or float in kinds:
        kind = float
    else:
        kind = int
    is_mixed = len(kinds) == 2
    return ColumnExpression(kind, lambda bindings: python_operators.calculate(op, left.of(bindings), right.of(bindings), is_mixed))


_ARITHMETIC_OPERATORS = {ast.Add, ast.Sub, ast.Mult, ast.Div, ast.FloorDiv, ast.Mod, ast.Pow}


def negative(value: ColumnExpression) -> ColumnExpression:
    """Compile `-value` for a float. Raises `NotColumnar` for any other type."""
    if value.kind is not float:
        raise NotColumnar("has a minus before another value than a number")
    return (
        constant(-value.known[0])
        if value.known
        else ColumnExpression(float, lambda bindings: pc.negate(require_no_nulls(value.of(bindings))))
    )


def _fold_constants(op: type[ast.AST], left: ColumnExpression, right: ColumnExpression) -> ColumnExpression:
    """Apply an operator to two constants at compile time. Raises `NotColumnar` if the operator raises an error."""
    try:
        return constant(python_operators.apply_to_constants(op, *left.known, *right.known))
    except Exception as error:  # The constants can have any type, so their operator can raise anything.
        raise NotColumnar(f"raises {type(error).__name__}") from None


def comparison(op: type[ast.AST], left: ColumnExpression, right: ColumnExpression) -> ColumnExpression:
    """Compile a comparison of two numbers, or of two values of the same comparable type."""
    kinds = {left.kind, right.kind}
    if op not in _COMPARISONS:
        raise NotColumnar("uses `is` with another value than None")
    if left.known and right.known:
        return _fold_constants(op, left, right)
    if branched := _in_branches(partial(comparison, op), left, right):
        return branched
    has_decimals = Decimal in kinds and all(side.kind in (int, Decimal) or (side.known and side.kind is float) for side in (left, right))
    if not (has_decimals or kinds <= {int, float} or len(kinds) == 1 and kinds <= _COMPARABLE_TYPES):
        raise NotColumnar(f"compares {_type_names(left, right)}")
    is_mixed = len(kinds) == 2

    def of(bindings: ColumnBindings) -> Array:
        sides = left.of(bindings), right.of(bindings)
        if has_decimals and (is_mixed or not any(is_array(side) and side.null_count for side in sides)):
            return decimal_operators.compare(python_operators.PYTHON_OPERATORS[op], *sides)
        return python_operators.compare(op, *sides, is_mixed)

    return ColumnExpression(bool, of, may_hold=partial(_may_hold, op, left, right))


_COMPARABLE_TYPES = {str, date, datetime, Decimal}
_COMPARISONS = {ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE}


def _type_names(*values: ColumnExpression) -> str:
    """Return the types of some expressions for a message, such as "int and str"."""
    return " and ".join(getattr(value.kind, "__name__", str(value.kind)) for value in values)


def in_constants(value: ColumnExpression, constants: Any, negated: bool) -> ColumnExpression:
    """Compile `value in constants`, or `not in` if `negated`.

    `constants` must be a tuple, list or set whose elements have the type of `value`.
    """
    if (
        type(constants) not in (tuple, frozenset, list, set)
        or value.known
        or value.kind not in KEY_TYPES
        or set(map(type, constants)) != {value.kind}
    ):
        raise NotColumnar("looks for a value among others than constants of its type")
    try:
        values = from_python(list(constants))
    except RowFallback:
        raise NotColumnar("looks for a value among numbers beyond 64 bits, or texts with half a character") from None

    def of(bindings: ColumnBindings) -> Array:
        # The constants never include None, so a null gives False, as in Python.
        is_member = pc.is_in(value.of(bindings), values)
        return pc.invert(is_member) if negated else is_member

    return ColumnExpression(bool, of)


def boolean_operation(function: Callable[..., Array], *values: ColumnExpression) -> ColumnExpression:
    """Compile `and`, `or` or `not`, which `function` implements on arrays. The operands must be bools that are not constant."""
    if any(value.kind is not bool or value.known for value in values):
        raise NotColumnar("takes the truth of another value than a comparison")
    return ColumnExpression(bool, lambda bindings: function(*[value.of(bindings) for value in values]))


def short_circuit(is_and: bool, left: ColumnExpression, right: ColumnExpression) -> ColumnExpression:
    """Compile `left and right`, or `left or right`."""
    function = python_operators.logical_and if is_and else python_operators.logical_or
    eager = boolean_operation(function, left, right)
    test = ColumnExpression(bool, lambda bindings: require_no_nulls(left.of(bindings)))
    lazy = conditional(test, right, constant(False)) if is_and else conditional(test, constant(True), right)

    def of(bindings: ColumnBindings) -> Array:
        try:
            return eager.of(bindings)
        except RowFallback:  # The left side may be a guard, as in `n != 0 and x / n > 1`.
            return lazy.of(bindings)

    combine = all if is_and else any
    return ColumnExpression(bool, of, may_hold=lambda ranges: combine(side.may_hold(ranges) for side in (left, right)))


def _in_branches(
    operation: Callable[[ColumnExpression, ColumnExpression], ColumnExpression], left: ColumnExpression, right: ColumnExpression
) -> ColumnExpression | None:
    """Move an operation into the branches of an operand that may not fit into one array, as `price if c else 0` does not.

    Return None if there is no such operand.
    """
    if left.branches and left.kind in (object, Decimal):
        test, if_true, if_false = left.branches
        return conditional(test, operation(if_true, right), operation(if_false, right))
    if right.branches and right.kind in (object, Decimal):
        test, if_true, if_false = right.branches
        return conditional(test, operation(left, if_true), operation(left, if_false))
    return None


def _may_hold(op: type[ast.AST], left: ColumnExpression, right: ColumnExpression, ranges: Mapping[Any, tuple[Any, Any]]) -> bool:
    """Return whether a comparison can hold for any values in the ranges of its sides."""
    first, second = (side.known * 2 or ranges.get(side.place) for side in (left, right))
    if first is None or second is None or any(value != value for value in (*first, *second)):
        return True
    if op is ast.Eq:
        return bool(first[0] <= second[1] and second[0] <= first[1])
    return any(python_operators.apply_to_constants(op, extreme, other) for extreme in first for other in second)
