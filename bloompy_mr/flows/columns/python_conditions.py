"""Lets Python test a condition that columns cannot, such as `PATTERN.search(r.text)`. The rest of its rule still goes by columns.

That is done only for *transparent* expressions. They call no code of the user, so they have no effects, and always give the same result.
The planner may also move such a condition ahead of its turn.
"""

from __future__ import annotations

import ast
import inspect
import math
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import cache
from types import ModuleType
from typing import Any

import numpy as np

from bloompy.ir import nodes
from bloompy.ir.ast_templates import filled, parsed
from bloompy.ir.program import plain_name
from bloompy.ir.walk import walk
from bloompy_mr.flows.columns.array_conversion import Array, RowFallback, from_mask
from bloompy_mr.flows.columns.expressions import ColumnExpression, NotColumnar, condition_mask
from bloompy_mr.flows.columns.tables import ColumnBindings

_PLAIN_TYPES = (type(None), bool, int, float, str, bytes, Decimal, date, datetime, timedelta, re.Pattern, tuple, frozenset, list, set, dict)
_PURE = (abs, len, min, max, round, bool, int, float, str, Decimal, date, datetime, timedelta, math, re)
_IMPURE_ATTRIBUTES = {"now", "utcnow", "today", "pop", "popitem", "add", "append", "extend", "insert", "remove", "discard", "clear"}
_IMPURE_ATTRIBUTES |= {"update", "setdefault", "sort", "reverse"}
_CONSTANT_NODES = (nodes.Python, nodes.Const, nodes.Global, nodes.Parameter)


def is_transparent(expression: nodes.Expression, scope: Callable[[str], Any], parameters: Mapping[str, Any]) -> bool:
    """Return whether an expression is transparent. `scope` returns the value of a global name."""
    for node in walk(expression):
        match node:
            case nodes.Global(name) | nodes.Parameter(name):
                value = scope(name) if isinstance(node, nodes.Global) else parameters[name]
                if type(value) not in _PLAIN_TYPES and not any(value is pure for pure in _PURE):
                    return False
            case nodes.Python(template, (nodes.Python(callee), *_)) if template.startswith("_0(") and not callee.startswith("_0."):
                return False  # The function comes out of a container.
            case nodes.Python(template) if not _is_plain_template(template):
                return False
            case nodes.Method() | nodes.TickValue():
                return False
    return True


@cache
def _is_plain_template(template: str) -> bool:
    return not any(
        isinstance(node, ast.comprehension | ast.Lambda | ast.NamedExpr) or getattr(node, "attr", "") in _IMPURE_ATTRIBUTES
        for node in ast.walk(parsed(template))
    )


def constant_value(expression: nodes.Expression, scope: Callable[[str], Any], parameters: Mapping[str, Any]) -> Any:
    """Return the value of an expression that reads no row, such as `date(2024, 3, 31) - timedelta(days=90)`. Otherwise return None."""
    match expression:
        case nodes.Python(template, (nodes.Global(name),)) if isinstance(scope(name), type | ModuleType):
            # This may be `self.LIMIT`, or a global of an inlined helper. A static lookup runs no code of the user.
            value = inspect.getattr_static(scope(name), template.removeprefix("_0."), None)
            if value is not None and type(value) in _PLAIN_TYPES:
                return value
    if all(isinstance(node, _CONSTANT_NODES) for node in walk(expression)) and is_transparent(expression, scope, parameters):
        with suppress(Exception):  # Evaluation by rows raises the error again, if a row gets that far.
            return _function_of(expression, scope, parameters, [])()
    return None


def _function_of(
    expression: nodes.Expression, scope: Callable[[str], Any], parameters: Mapping[str, Any], leaves: list[nodes.Expression]
) -> Callable[..., Any]:
    """Return a function that computes an expression. It takes the values of the parts that depend on rows, which go into `leaves`."""
    constants: dict[str, Any] = {}

    def syntax(node: nodes.Expression) -> ast.expr:
        name = f"constant{len(constants)}"
        match node:
            case nodes.Python(template, parts):
                return filled(template, [*map(syntax, parts)])
            case nodes.Const(value):
                constants[name] = value
            case nodes.Global() | nodes.Parameter():
                constants[name] = scope(node.name) if isinstance(node, nodes.Global) else parameters[node.name]
            case _:
                if node not in leaves:
                    leaves.append(node)
                name = f"leaf{leaves.index(node)}"
        return ast.Name(name, ast.Load())

    body = syntax(expression)
    tree = filled(f"lambda {', '.join(f'leaf{i}' for i in range(len(leaves)))}: _0", [body])
    # The tree has only the rule's own code. Values enter as arguments and through `constants`, never as text.
    function: Callable[..., Any] = eval(compile(ast.fix_missing_locations(ast.Expression(tree)), "<a condition>", "eval"), constants)
    return function


def python_condition(
    test: nodes.Expression,
    by_columns: ColumnExpression | None,
    read: Callable[[nodes.Expression], tuple[str, int] | None],
    scope: Callable[[str], Any],
    parameters: Mapping[str, Any],
) -> ColumnExpression:
    """Compile a transparent condition.

    Args:
        by_columns: the form that is tried first, if there is one.
        read: if an expression is a column, notes that the rule reads it, and returns its place.
    """
    leaves: list[nodes.Expression] = []
    function = _function_of(test, scope, parameters, leaves)
    places = [place for leaf in leaves if (place := read(leaf))]
    if not places or len(places) < len(leaves):
        if by_columns is None:
            raise NotColumnar(f"tests {source_text(test)}")
        return by_columns

    def of(bindings: ColumnBindings) -> Array:
        if by_columns is not None:
            with suppress(RowFallback):
                return from_mask(condition_mask(by_columns, bindings))
        columns = [bindings.values(*place) for place in places]
        try:
            return from_mask(np.fromiter(map(bool, map(function, *columns)), bool, bindings.count))
        except Exception as error:  # Evaluation by rows raises the error again, and names the row.
            raise RowFallback(f"{type(error).__name__}: {error}") from None

    return ColumnExpression(bool, of) if by_columns is None else ColumnExpression(bool, of, may_hold=by_columns.may_hold)


def source_text(expression: nodes.Expression) -> str:
    """Return an expression in the user's words, for a message. Subqueries and keys are shortened."""

    def collection(name: str) -> str:
        return "self." + plain_name(name.partition("'")[0])

    def syntax(node: nodes.Expression) -> ast.expr:
        match node:
            case nodes.Python(template, parts):
                return filled(template, [*map(syntax, parts)])
            case nodes.Const(value):
                text = repr(value)
            case nodes.Field(row) if "(" in row.collection:  # The compiler has named a collection after a subquery such as `len(…)`.
                text = plain_name(row.collection.partition("(")[0]) + "(…)"
            case nodes.Field(row, name):
                text = f"{source_text(row)}.{name}"
            case nodes.RowVariable(name) if re.search(r"_\d+_$", name):  # The planner has made a join of a lookup.
                text = f"{collection(node.collection)}[…]"
            case nodes.Lookup(name) | nodes.Get(name):
                text = f"{collection(name)}[…]"
            case nodes.Member(name, key, negated):
                text = f"{source_text(key)} {'not in' if negated else 'in'} {collection(name)}"
            case nodes.Exists() | nodes.Aggregate():
                text = f"{getattr(node, 'function', 'any')}(…)"
            case nodes.Parameter(name) | nodes.Method(name) | nodes.TickValue(name):
                text = f"self.{name}"
            case _:
                text = node.name
        return ast.Name(text, ast.Load())

    return ast.unparse(syntax(expression))
