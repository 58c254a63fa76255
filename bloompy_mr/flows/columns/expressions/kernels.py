"""Finds the kernel for an operator, an attribute or a call. Begin with `kernel_of`.

A kernel computes a whole column with pyarrow or numpy. It gives exactly Python's result, or raises `RowFallback`.
No rule depends on a kernel, since Python computes whatever has none. So add one only for an operation with many distinct inputs.
"""

from __future__ import annotations

import ast
from collections.abc import Callable
from datetime import date, datetime, timedelta
from decimal import ROUND_HALF_EVEN, Decimal
from functools import partial, reduce
from typing import Any

import pyarrow as pa

from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.nodes import Expression, Python
from bloompy_mr.flows.columns.arrays.array_conversion import Array
from bloompy_mr.flows.columns.expressions.branching import negation, short_circuit
from bloompy_mr.flows.columns.expressions.column_expression import ColumnExpression, NoKernel, constant
from bloompy_mr.flows.columns.expressions.operator_compiler import arithmetic, comparison, in_constants, negative, rounded_decimals
from bloompy_mr.flows.columns.expressions.time_operators import (
    duration_part,
    microseconds_of,
    new_duration,
    replaced_parts,
    time_arithmetic,
)
from bloompy_mr.flows.columns.operators import number_functions
from bloompy_mr.flows.columns.operators.date_parts import DATE_METHODS, date_part, date_part_type
from bloompy_mr.flows.columns.operators.python_operators import require_no_nulls
from bloompy_mr.flows.columns.operators.string_methods import (
    WHITESPACE,
    in_lower_case,
    in_upper_case,
    partition_item,
    split_item,
    without_prefix,
)
from bloompy_mr.flows.formats import arrow_compute as pc

_LONGEST_TEXT = 2**31
_MAX_SPLITS = 1_000
"""pyarrow reserves memory for as many pieces as a split may give."""
_STRIP_METHODS: dict[str, Callable[[Array, str], Array]] = {"strip": pc.utf8_trim, "lstrip": pc.utf8_ltrim, "rstrip": pc.utf8_rtrim}
_AFFIX_METHODS: dict[str, Callable[[Array, str], Array]] = {"startswith": pc.starts_with, "endswith": pc.ends_with}


def kernel_of(node: Python, operand: Callable[[Expression], ColumnExpression]) -> ColumnExpression:
    """Return the kernel for a node, or raise `NoKernel`. `operand` compiles a part of the node, and may raise that, too."""

    def child(tree: ast.expr) -> ColumnExpression:
        return operand(part(tree))

    def part(tree: ast.expr) -> Expression:
        if (number := hole(tree)) is None:
            raise NoKernel
        return node.parts[number]

    match parsed(node.template):
        case ast.UnaryOp(ast.USub(), inner):
            # Subtraction checks for overflow. It would be wrong for floats: `0 - 0.0` is 0.0, not -0.0.
            return arithmetic(ast.Sub, constant(0), child(inner)) if child(inner).kind in (int, Decimal) else negative(child(inner))
        case ast.BinOp(left, op, right) if child(left).kind in (date, datetime, timedelta):
            return time_arithmetic(type(op), child(left), child(right))
        case ast.BinOp(left, op, right):
            return arithmetic(type(op), _as_number(child(left)), _as_number(child(right)))
        case ast.Compare(left, ops, rights):
            # A chain such as `a < b < c` becomes `a < b and b < c`.
            sides = [*map(child, [left, *rights])]
            return reduce(partial(short_circuit, True), map(_compare, ops, sides, sides[1:], strict=False))
        case ast.Subscript(owner, ast.Slice(lower, upper, None)) if child(owner).kind is str:
            match child(lower).known if lower else (0,), child(upper).known if upper else (_LONGEST_TEXT,):
                case (int(begin),), (int(end),) if max(abs(begin), abs(end)) <= _LONGEST_TEXT:
                    return _applied(str, pc.utf8_slice, child(owner), begin, end)
        case ast.Attribute(owner, name) if name not in DATE_METHODS and date_part_type(name, child(owner).kind):
            return _applied(int, date_part, child(owner), name)
        case ast.Attribute(owner, name) if child(owner).kind is timedelta:
            return duration_part(child(owner), name)
        case ast.Subscript(owner, index):
            match part(owner):
                case Python("_0(_1)" | "_0(_1, _2)", (callee, *given)) if method := _method_of(callee):
                    return _piece(method[0], operand(method[1]), _constants([*map(operand, given), child(index)]))
        case ast.Call(function, arguments, keywords):
            values = [*map(child, arguments)]
            named = {keyword.arg or "**": child(keyword.value) for keyword in keywords}
            if (method := _method_of(part(function))) and not (receiver := operand(method[1])).known:
                return _method_call(method[0], receiver, _constants(values), named)
            return _function_call(_constants([child(function)])[0], values, named)
    raise NoKernel


def _as_number(value: ColumnExpression) -> ColumnExpression:
    return _function_call(int, [value], {}) if value.kind is bool else value


def _method_of(callee: Expression) -> tuple[str, Expression] | None:
    """For an expression such as `text.lower`, return the name of the method and its object."""
    if isinstance(callee, Python) and (name := callee.template.removeprefix("_0.")).isidentifier():
        return name, callee.parts[0]
    return None


def _constants(values: list[ColumnExpression]) -> list[Any]:
    if not all(value.known for value in values):
        raise NoKernel
    return [value.known[0] for value in values]


def _applied(kind: type, function: Callable[..., Array], value: ColumnExpression, *constants: Any) -> ColumnExpression:
    """Return a kernel that calls a function with an array without nulls, and with some constants. Its result has the type `kind`."""
    return ColumnExpression(kind, lambda bindings: function(require_no_nulls(value.array(bindings)), *constants))


def _compare(op: ast.cmpop, left: ColumnExpression, right: ColumnExpression) -> ColumnExpression:
    """Compile one comparison: `in`, a test for None, or an operator such as `<`."""
    if isinstance(op, ast.In | ast.NotIn) and left.known and left.kind is right.kind is str:
        contains = _applied(bool, pc.match_substring, right, *left.known)
        return contains if isinstance(op, ast.In) else negation(contains)
    if isinstance(op, ast.In | ast.NotIn):
        return in_constants(left, _constants([right])[0], isinstance(op, ast.NotIn))
    # An order such as `x < None` is a TypeError in Python. `comparison` rejects it.
    if right.kind is type(None) and not left.known and isinstance(op, ast.Is | ast.IsNot | ast.Eq | ast.NotEq):
        test = pc.is_null if isinstance(op, ast.Is | ast.Eq) else pc.is_valid
        return ColumnExpression(bool, lambda bindings: test(left.array(bindings)))
    if left.kind is right.kind is timedelta:
        return comparison(type(op), microseconds_of(left), microseconds_of(right))
    return comparison(type(op), left, right)


def _piece(method: str, text: ColumnExpression, constants: list[Any]) -> ColumnExpression:
    """Compile an expression such as `text.split("/")[2]`. The constants are the arguments of the method, and then the index."""
    separator, *numbers = constants
    if text.kind is type(separator) is str and separator and all(type(number) is int and abs(number) < _MAX_SPLITS for number in numbers):
        match method, numbers:
            case "split", [index]:
                return _applied(str, split_item, text, separator, -1, False, index)
            case "split" | "rsplit", [limit, index] if limit >= 0:
                return _applied(str, split_item, text, separator, limit, method == "rsplit", index)
            case "partition" | "rpartition", [0 | 2 | -1 as index]:
                return _applied(str, partition_item, text, separator, method == "rpartition", index == 0)
    raise NoKernel


def _method_call(name: str, value: ColumnExpression, arguments: list[Any], keywords: dict[str, ColumnExpression]) -> ColumnExpression:
    """Compile a call of a method whose positional arguments are constants."""
    if name == "replace" and value.kind in (date, datetime) and not arguments:
        return replaced_parts(value, keywords)
    if name == "quantize" and keywords.keys() <= {"rounding"} and arguments and type(arguments[0]) is Decimal and arguments[0].is_finite():
        match [*arguments[1:], *_constants([*keywords.values()])] or [ROUND_HALF_EVEN]:
            case [mode]:
                return rounded_decimals(value, -int(arguments[0].as_tuple().exponent), mode)
    if keywords:
        raise NoKernel
    if value.kind is timedelta and not arguments:
        return duration_part(value, f"{name}()")
    if name in DATE_METHODS and not arguments and (kind := date_part_type(name, value.kind)):
        return _applied(kind, date_part, value, name)
    if value.kind is not str:
        raise NoKernel
    match name, arguments:
        case "startswith" | "endswith", [str(affix)]:
            return _applied(bool, _AFFIX_METHODS[name], value, affix)
        case "lower" | "upper", []:
            return _applied(str, in_lower_case if name == "lower" else in_upper_case, value)
        case "strip" | "lstrip" | "rstrip", [] | [str()]:
            return _applied(str, _STRIP_METHODS[name], value, *arguments or [WHITESPACE])
        case "removeprefix", [str(prefix)]:
            return _applied(str, without_prefix, value, prefix)
        case "count", [str(piece)] if piece:
            return _applied(int, lambda texts: pc.cast(pc.count_substring(texts, piece), pa.int64()), value)
        case "replace", [str(old), str(new)] if old:
            return _applied(str, pc.replace_substring, value, old, new)
    raise NoKernel


def _function_call(function: Any, arguments: list[ColumnExpression], keywords: dict[str, ColumnExpression]) -> ColumnExpression:
    """Compile a call of a function of Python's."""
    if function is timedelta:
        return new_duration(arguments, keywords)
    match arguments:
        case [value] if function is float and (quotients := value.as_quotients) and not keywords:
            return ColumnExpression(float, lambda bindings: quotients(bindings).floats())
        case [value] if not keywords:
            for (candidate, argument_kind), (kind, kernel) in number_functions.KERNELS.items():  # A user's callable may have no hash.
                if candidate is function and argument_kind is value.kind:
                    return _applied(kind, kernel, value)
        case [value, ColumnExpression(known=(int(places),))] if function is round and not keywords:
            if value.kind is not float:
                return rounded_decimals(value, places, ROUND_HALF_EVEN)
            if 0 <= places <= number_functions.MAX_PLACES:
                return _applied(float, number_functions.rounded, value, places)
    raise NoKernel
