"""`Facts`: what visibly follows from the conditions of a path. No rule depends on it, so it may take every order for a total one."""

from __future__ import annotations

import ast
from collections.abc import Hashable, Iterable, Iterator
from typing import Any

from bloompy.language.compiler.borrowed_names import MISSING
from bloompy.language.compiler.desugaring.paths import conjuncts
from bloompy.language.compiler.desugaring.shapes import calls
from bloompy.language.compiler.desugaring.templates import negated
from bloompy.language.compiler.symbol_table import MethodNames

type Order = frozenset[int]
"""The signs that `left - right` may have. For `left <= right`, these are -1 and 0."""

ANY_ORDER: Order = frozenset({-1, 0, 1})
EQUAL: Order = frozenset({0})
UNEQUAL: Order = frozenset({-1, 1})
_ORDERS: dict[type[ast.cmpop], Order] = {
    ast.Eq: EQUAL,
    ast.Is: EQUAL,
    ast.NotEq: UNEQUAL,
    ast.IsNot: UNEQUAL,
    ast.Lt: frozenset({-1}),
    ast.LtE: frozenset({-1, 0}),
    ast.Gt: frozenset({1}),
    ast.GtE: frozenset({0, 1}),
}


def text_of(names: MethodNames, node: ast.AST) -> str:
    """Return a text that is equal for two rewritten copies of an expression, and for `self.state.term` and `self.state[()].term`."""
    return names.as_written(ast.unparse(node)).replace("[()]", "")


def comparisons_in(test: ast.expr) -> Iterator[tuple[ast.expr, Order, ast.expr]]:
    """Yield a comparison as it is written, and with its sides swapped. Yield nothing for any other condition."""
    match test:
        case ast.UnaryOp(ast.Not(), operand):
            yield from ((left, ANY_ORDER - order, right) for left, order, right in comparisons_in(operand))
        case ast.Compare(left, [operator], [right]) if order := _ORDERS.get(type(operator)):
            yield left, order, right
            yield right, frozenset(-sign for sign in order), left


def constant_of(names: MethodNames, node: ast.expr) -> Any:
    """Return the value of a literal, of a member of an enum, or of a hashable global. Otherwise return MISSING."""
    value = node.value if isinstance(node, ast.Constant) else names.object_of(node)
    return value if isinstance(value, Hashable) else MISSING


class Facts:
    """Answers questions about rewritten expressions, given some conditions that hold."""

    def __init__(self, names: MethodNames, conditions: Iterable[ast.expr] = ()) -> None:
        self._names = names
        self._conditions = [part for condition in conditions for part in conjuncts(condition)]
        self._texts = {text_of(names, condition) for condition in self._conditions}
        self._opposites = {text_of(names, negated(condition)) for condition in self._conditions}
        comparisons = (comparison for condition in self._conditions for comparison in comparisons_in(condition))
        self._comparisons = [(text_of(names, left), order, right) for left, order, right in comparisons]

    def truth(self, test: ast.expr) -> bool | None:
        """Return the truth of a condition, or None if it may be either."""
        if (text := text_of(self._names, test)) in self._texts | self._opposites:
            return text in self._texts
        for left, order, right in comparisons_in(test):
            possible = self.order(left, right)
            if possible <= order or possible.isdisjoint(order):
                return not possible.isdisjoint(order)
        match test:
            case ast.Constant(value):
                return bool(value)
            case ast.UnaryOp(ast.Not(), operand) if (truth := self.truth(operand)) is not None:
                return not truth
            case ast.BoolOp(operator, operands):
                decisive = isinstance(operator, ast.Or)
                truths = {*map(self.truth, operands)}
                if decisive in truths:
                    return decisive
                return None if None in truths else not decisive
        return False if any(self._tests_other_class(test, condition) for condition in self._conditions) else None

    def order(self, left: ast.expr, right: ast.expr) -> Order:
        """Return how two values may compare."""
        possible = self._visible_order(left, right)
        left_text = text_of(self._names, left)
        for text, order, middle in self._comparisons:
            if text == left_text:
                rest = self._visible_order(middle, right)
                # From `left < middle` and `middle > right`, nothing follows.
                if not any(first * second < 0 for first in order for second in rest):
                    possible &= {first or second for first in order for second in rest}
        return possible

    def _visible_order(self, left: ast.expr, right: ast.expr) -> Order:
        left_base, left_offset = self._as_sum(left)
        right_base, right_offset = self._as_sum(right)
        if left_base == right_base:
            return frozenset({(left_offset > right_offset) - (left_offset < right_offset)})
        first = constant_of(self._names, left)
        second = constant_of(self._names, right)
        if first is MISSING or second is MISSING:
            return ANY_ORDER
        return EQUAL if first == second else UNEQUAL

    def _as_sum(self, node: ast.expr) -> tuple[str, int]:
        """Return "x" and -1 for `x - 1`."""
        match node:
            case ast.Constant(int(number)):
                return "", number
            case ast.BinOp(operand, ast.Add() | ast.Sub() as operator, ast.Constant(int(number))):
                base, offset = self._as_sum(operand)
                return base, offset + (number if isinstance(operator, ast.Add) else -number)
        return text_of(self._names, node), 0

    def _tests_other_class(self, first: ast.expr, second: ast.expr) -> bool:
        """Return whether two calls of `isinstance` test one value for unrelated classes."""
        names = self._names
        match first, second:
            case ast.Call(_, [value, a]), ast.Call(_, [other, b]) if calls(names, first, isinstance) and calls(names, second, isinstance):
                classes = [names.object_of(a), names.object_of(b)]
                if text_of(names, value) == text_of(names, other) and all(isinstance(cls, type) for cls in classes):
                    return not issubclass(*classes) and not issubclass(*reversed(classes))
        return False
