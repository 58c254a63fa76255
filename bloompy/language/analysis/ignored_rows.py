"""Proves that a rule ignores some rows of a collection, such as all requests for one operation.

A server may let requests share a tick if no rule of its subclass can tell. We evaluate the rule's conditions for a row of which only
some parts are known. The rule ignores that row if a condition is certainly false, and nothing before it can raise an error.
The proof fails at any expression that this module does not know.
"""

from __future__ import annotations

import ast
import builtins
import operator
from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import EnumMeta
from typing import Any

from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.rules import is_literal
from bloompy.language.ir.walk import parts, target_names

ANY: Any = object()
"""Stands for an unknown value. It may also be an item of a tuple."""

_ORDERINGS: dict[type, Callable[[Any, Any], Any]] = {ast.Lt: operator.lt, ast.LtE: operator.le, ast.Gt: operator.gt, ast.GtE: operator.ge}
_PATTERN_FUNCTIONS = {
    ("bloompy.language.compiler.support_functions", "is_sequence"),
    ("bloompy.language.compiler.support_functions", "unpacked"),
}
"""The compiler turns `match` and unpacking into calls of these functions. They look at a sequence, but not into its items."""


def ignores_rows(rule: nodes.Rule, collection: str, known: Mapping[str, Any], names: Mapping[str, Any] | None = None) -> bool:
    """Return True only if certain rows of a collection can neither change a rule's result, nor make it raise an error.

    Args:
        rule: any rule. If it reads a view of the collection, ask for the rules of that view, too.
        collection: the name of the collection.
        known: the values of these rows by column, such as `{"op": "mkdir"}` or `{"command": ("put", ANY, ANY)}`.
        names: the rule's globals and closure. Without them, the proof fails at sequence patterns and at named constants and classes.
    """
    bodies = [rule.query.body]
    for node in expressions(rule.query):
        if isinstance(node, nodes.Exists):
            bodies.append(node.body)
        elif isinstance(node, nodes.Member | nodes.Lookup | nodes.Get) and node.collection == collection:
            return False
    return all(
        _PartialBinding(clause.target, known, names or {}).is_dropped_by(body[position + 1 :])
        for body in bodies
        for position, clause in enumerate(body)
        if isinstance(clause, nodes.Scan) and clause.collection == collection
    )


class _MayRaiseError(Exception):
    """We cannot rule out that an expression raises an error."""


class _PartialBinding:
    """What is known about the variables of a query, after a `for` has bound `target` to a row with the `known` values."""

    def __init__(self, target: nodes.Target, known: Mapping[str, Any], names: Mapping[str, Any]) -> None:
        self._rows = {target: known}
        self._variables: dict[str, Any] = {}
        self._names = names

    def is_dropped_by(self, clauses: Iterable[nodes.Clause]) -> bool:
        """Return whether one of the clauses certainly drops the binding, before any error."""
        try:
            for clause in clauses:
                match clause:
                    case nodes.Condition(test):
                        if self._truth(test) is False:
                            return True
                    case nodes.Scan(target):
                        for name in target_names(target):
                            self._bind(name, ANY)
                    case nodes.Iterate(target, source):
                        items = _items(self._value(source))
                        self._bind(target, items[0] if len(items) == 1 else ANY)
        except _MayRaiseError:
            return False
        return False

    def _bind(self, target: nodes.Target, value: Any) -> None:
        if isinstance(target, str):
            self._rows.pop(target, None)
            self._variables[target] = value
            return
        if len(_items(value)) != len(target):
            raise _MayRaiseError
        for part, item in zip(target, value, strict=True):
            self._bind(part, item)

    def _truth(self, expression: nodes.Expression) -> Any:
        """Return True, False or `ANY`."""
        if isinstance(expression, nodes.Python):
            match parsed(expression.template):
                case ast.BoolOp(connective, operands) if [*map(hole, operands)] == [*range(len(operands))]:
                    return _combined(map(self._truth, expression.parts), decisive=isinstance(connective, ast.Or))
                case ast.UnaryOp(ast.Not(), ast.Name("_0")):
                    return _negated(self._truth(expression.parts[0]))
        value = self._value(expression)
        return ANY if value is ANY else bool(value)

    def _value(self, expression: nodes.Expression) -> Any:
        match expression:
            case nodes.Const(value):
                return value if is_literal(value) else ANY
            case nodes.Variable(name):
                return self._variables.get(name, ANY)
            case nodes.Field(nodes.RowVariable(row), column):
                return self._rows.get(row, {}).get(column, ANY)
            case nodes.Global(name):
                return _constant(self._names.get(name, vars(builtins).get(name, ANY)))
            case nodes.Python(template, arguments):
                return _evaluated(parsed(template), [*map(self._value, arguments)])
            case nodes.Exists(body) if not all(isinstance(clause, nodes.Scan) for clause in body):
                raise _MayRaiseError
        # The other nodes only read a param or a collection, but the expression of a key may raise an error.
        for part in parts(expression):
            self._value(part)
        return ANY


def _constant(value: Any) -> Any:
    """Return a global's value if it cannot change in place, and using it runs none of the user's code. Otherwise return `ANY`."""
    return value if is_literal(value) or type(value) in (type, EnumMeta) or _is_known_function(value) else ANY


def _is_known_function(function: Any) -> bool:
    """Return whether we can call a function here. It must have no effect, and an `ANY` in a tuple must not mislead it."""
    if type(getattr(function, "__self__", None)) is str:
        return function.__name__ in ("startswith", "endswith")
    name = (getattr(function, "__module__", ""), getattr(function, "__name__", ""))
    return any(function is builtin for builtin in (len, type, isinstance, tuple, list)) or name in _PATTERN_FUNCTIONS


def _evaluated(tree: ast.expr | None, holes: Sequence[Any]) -> Any:
    """Return the value of a template, given the values of its holes. A slice has None in place of a missing bound."""
    match tree:
        case None:
            return None
        case ast.Name() if (number := hole(tree)) is not None:
            return holes[number]
        case ast.Tuple(items):
            return tuple(_evaluated(item, holes) for item in items)
        case ast.List(items):
            return [_evaluated(item, holes) for item in items]
        case ast.Set(items) if all(map(is_literal, holes)):
            return {_evaluated(item, holes) for item in items}
        case ast.Slice(lower, upper, step):
            return _called(slice, *(_evaluated(bound, holes) for bound in (lower, upper, step)))
        case ast.Subscript(whole, index):
            return _called(operator.getitem, _items(_evaluated(whole, holes)), _evaluated(index, holes))
        case ast.Compare(left, [comparison], [right]):
            return _compared(comparison, _evaluated(left, holes), _evaluated(right, holes))
        case ast.Attribute(owner, "startswith" | "endswith" as method) if type(text := _evaluated(owner, holes)) is str:
            return getattr(text, method)
        case ast.Call(callee, arguments, keywords) if _is_known_function(function := _evaluated(callee, holes)):
            named = {str(keyword.arg): _evaluated(keyword.value, holes) for keyword in keywords}
            return _called(function, *(_evaluated(argument, holes) for argument in arguments), **named)
    raise _MayRaiseError


def _called(function: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
    if any(argument is ANY for argument in (*arguments, *named.values())):
        raise _MayRaiseError
    try:
        return function(*arguments, **named)
    except TypeError, ValueError, IndexError:
        raise _MayRaiseError from None


def _compared(comparison: ast.cmpop, left: Any, right: Any) -> Any:
    """Return True, False or `ANY`."""
    match comparison:
        case ast.Eq() | ast.NotEq():
            truth = _equality(left, right)
        case ast.Is() | ast.IsNot():
            is_singleton = right is None or isinstance(right, type)
            truth = left is right if is_singleton and left is not ANY else ANY
        case ast.In() | ast.NotIn() if type(right) in (tuple, list) or (type(right) in (set, frozenset) and is_literal(left)):
            truth = _combined((_equality(left, item) for item in right), decisive=True)
        case _ if type(comparison) in _ORDERINGS and is_literal((left, right)):
            truth = _called(_ORDERINGS[type(comparison)], left, right)
        case _:
            raise _MayRaiseError
    return _negated(truth) if isinstance(comparison, ast.NotEq | ast.IsNot | ast.NotIn) else truth


def _equality(left: Any, right: Any) -> Any:
    """Return True, False or `ANY`."""
    if left is ANY or right is ANY:
        return ANY
    if type(left) is type(right) and type(left) in (tuple, list):
        return len(left) == len(right) and _combined(map(_equality, left, right, strict=True), decisive=False)
    return left == right


def _combined(truths: Iterable[Any], decisive: bool) -> Any:
    """Return the `or` of some truths if `decisive` is True, and otherwise their `and`. Like Python, stop at the first decisive one."""
    result = not decisive
    for truth in truths:
        if truth is decisive:
            return decisive
        if truth is ANY:
            result = ANY
    return result


def _negated(truth: Any) -> Any:
    return ANY if truth is ANY else not truth


def _items(value: Any) -> Sequence[Any]:
    if isinstance(value, tuple | list | str):
        return value
    raise _MayRaiseError
