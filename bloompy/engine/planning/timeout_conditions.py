"""Recognises timeout conditions, such as `x.since + T < self.now`, so that a rule reads only the rows that are due.

In such a condition, one side depends only on the row, and the other only on a *clock*, which is `self.now` or the `time` of a timer's row.
Rows are immutable, so the row's side has a fixed value: the row's *due time*. An index keeps the rows sorted by due time, and returns
the rows that are due (`bloompy.engine.rows.deadlines`).

The rule still tests the condition for each row that the index returns. So the index may return too many rows, but never too few.
That tolerance makes it safe to move terms across the comparison, despite rounding errors. For example, `self.now - x.at > x.patience` gives
the due time `x.at + x.patience`, and the generated code rounds that sum down a little.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator, Mapping
from functools import lru_cache
from itertools import pairwise
from typing import Any

from attrs import frozen

from bloompy.language.ir.ast_templates import parsed
from bloompy.language.ir.equality_condition_classes import column_of
from bloompy.language.ir.nodes import Const, Expression, Field, Global, Parameter, Python, RowVariable, Scan, TickValue, Variable

ROW = "·row"
"""The name of the row variable in the generated function that computes a due time."""
CLOCK = "·clock"
"""The name of the clock's value in the generated function that computes up to which time rows are due."""

_SCALARS = (int, float, str, type(None))
"""Params of these types are immutable, so the due time of a row may depend on them."""
_PLAIN: tuple[type[ast.AST], ...] = (
    *(ast.BinOp, ast.UnaryOp, ast.BoolOp, ast.Compare, ast.IfExp, ast.Tuple, ast.Name, ast.Constant),
    *(ast.operator, ast.unaryop, ast.boolop, ast.cmpop, ast.expr_context),
)
"""The syntax nodes that only compute and compare. Calls, attributes and subscripts are not among them."""
_SWAPPED = {ast.Gt: ast.Lt, ast.GtE: ast.LtE}
"""Maps each operator to its equivalent with swapped sides: `a > b` is `b < a`."""
_NEGATED = {ast.Gt: ast.LtE, ast.GtE: ast.Lt, ast.Lt: ast.GtE, ast.LtE: ast.Gt}
"""Maps each operator to its negation: `not a > b` is `a <= b`."""


@frozen
class Deadline:
    """A timeout condition, rearranged so that a row can satisfy it only if `sum(time) <= sum(until)`.

    Attributes:
        test: the condition as the user wrote it.
        time: the terms that depend on the row. Their sum is the row's due time.
        clock: the expression that reads the time.
        until: the terms that are the same for all rows: the variable `CLOCK`, constants and params.
        only: extra filters. These are other conditions of the rule that read only the row and cannot raise.
            A row that fails one of them is never due.
    """

    test: Expression
    time: tuple[Expression, ...]
    clock: Expression
    until: tuple[Expression, ...]
    only: tuple[Expression, ...] = ()


def deadline_of(test: Expression, scan: Scan, parameters: Mapping[str, Any], timer_rows: Collection[str]) -> Deadline | None:
    """Return the deadline that a condition sets for the rows of a scan, or None if the condition is not a timeout.

    Args:
        test: the condition.
        scan: a scan of a relation whose rows persist from tick to tick.
        parameters: the values of the instance's params.
        timer_rows: the variables that already hold the row of a timer.
    """
    for lesser, greater in _inequalities(test):
        # If the condition holds, then `greater - lesser >= 0`. Split that difference into its terms.
        terms = [*_terms(greater, scan, parameters, False), *_terms(lesser, scan, parameters, True)]
        varying = [(term, negative) for term, kind, negative in terms if kind == "other"]
        if len(varying) != 1:
            continue
        ((clock, is_subtracted),) = varying
        # The clock must have a positive sign. Only then does the condition become true as time passes.
        if _is_clock(clock, timer_rows) and not is_subtracted:
            # The terms of the row move to the other side of the comparison, so their signs flip.
            time = tuple(_signed(term, not negative) for term, kind, negative in terms if kind == "row")
            constants = [_signed(term, negative) for term, kind, negative in terms if kind == "constant"]
            if time:
                return Deadline(test, time, clock, (Variable(CLOCK), *constants))
    return None


def _is_clock(expression: Expression, timer_rows: Collection[str]) -> bool:
    """Return whether an expression is `self.now`, or the time in one of the timers' rows."""
    match expression:
        case Field(RowVariable(name), "time"):
            return name in timer_rows
    return expression == TickValue("now")


def of_row(expression: Expression, scan: Scan, parameters: Mapping[str, Any]) -> Expression | None:
    """Rewrite an expression so that it reads the scan's row from the variable `ROW`.

    Return None unless the expression consists only of the row's columns, constants, immutable params and operators.
    """
    match expression:
        case Const():
            return expression
        case Parameter(name):
            # The default `scan` is just an arbitrary non-scalar. It makes an unknown param fail the check.
            return expression if isinstance(parameters.get(name, scan), _SCALARS) else None
        case Field(_, name) | Variable(name) if (index := column_of(expression, scan)) is not None:
            return Field(RowVariable(ROW, scan.collection), name, index, expression.span)
        case Python(template, parts) if _is_plain(template):
            rewritten = [of_row(part, scan, parameters) for part in parts]
            if None in rewritten:
                return None
            return Python(template, tuple(part for part in rewritten if part is not None), expression.span)
    return None


def _inequalities(test: Expression) -> Iterator[tuple[Expression, Expression]]:
    """Yield `(lesser, greater)` for each inequality that the condition implies. `a < b <= c` yields two pairs."""
    if not isinstance(test, Python):
        return
    node = parsed(test.template)
    parts = test.parts
    negated = False
    if isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not) and isinstance(parts[0], Python):
        node = parsed(parts[0].template)
        parts = parts[0].parts
        negated = True
    # The negation of a chain such as `a < b < c` does not say which of the comparisons fails.
    if not isinstance(node, ast.Compare) or (negated and len(node.ops) > 1) or len(parts) != len(node.ops) + 1:
        return
    for operator, (left, right) in zip(node.ops, pairwise(parts), strict=True):
        kind = _NEGATED.get(type(operator)) if negated else type(operator)
        if kind in (ast.Lt, ast.LtE):
            yield left, right
        elif kind in _SWAPPED:
            yield right, left


def _terms(expression: Expression, scan: Scan, parameters: Mapping[str, Any], negative: bool) -> Iterator[tuple[Expression, str, bool]]:
    """Split an expression into the terms of a sum, and yield `(term, kind, is_subtracted)` for each term.

    The kind is "row" if the term depends only on the scan's row, "constant" if it never changes, and otherwise "other".
    `negative` says whether the whole expression is subtracted.
    """
    row_term = of_row(expression, scan, parameters)
    if row_term is not None and _mentions_row(row_term):
        yield row_term, "row", negative
        return
    match expression:
        case Python("_0 + _1" | "_0 - _1" as template, (first, second)):
            yield from _terms(first, scan, parameters, negative)
            yield from _terms(second, scan, parameters, negative != (template == "_0 - _1"))
        case Python("-_0", (part,)):
            yield from _terms(part, scan, parameters, not negative)
        case _:
            yield expression, "constant" if _is_constant(expression) else "other", negative


def _mentions_row(expression: Expression) -> bool:
    """Return whether a result of `of_row` reads a column, rather than only constants and params."""
    return isinstance(expression, Field) or (isinstance(expression, Python) and any(map(_mentions_row, expression.parts)))


def _is_constant(expression: Expression) -> bool:
    """Return whether an expression consists only of constants, params, global names and operators."""
    match expression:
        case Const() | Parameter() | Global():
            return True
        case Python(template, parts):
            return _is_plain(template) and all(map(_is_constant, parts))
    return False


def _signed(term: Expression, negative: bool) -> Expression:
    """Return the expression `-term` if `negative` is True, and otherwise the term itself."""
    return Python("-_0", (term,), term.span) if negative else term


@lru_cache(maxsize=1024)
def _is_plain(template: str) -> bool:
    """Return whether a template only computes and compares, without any call, attribute or subscript."""
    return all(isinstance(node, _PLAIN) for node in ast.walk(parsed(template)))
