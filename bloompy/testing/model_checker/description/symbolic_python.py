"""Evaluates Python expressions and plain functions on the symbolic values of `time_terms.py`, and records what they test.

It takes all branches of a function. If a function has a loop or no source, its result is a blend of all its arguments.
"""

from __future__ import annotations

import ast
import inspect
import linecache
import math
import textwrap
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise, product
from types import CodeType
from typing import Literal, NamedTuple

from bloompy.base.signatures import signature_of
from bloompy.testing.model_checker.description.time_terms import (
    CLOCK,
    PACKED,
    UNKNOWN,
    Sum,
    Value,
    blend,
    constant,
    exactly,
    item_of,
    leaves,
    one_of,
    sums,
    tuple_of,
)

_MAX_CALL_DEPTH = 4

type Relation = Literal[">", ">=", "==", "truth"]

_ORDERS: dict[type[ast.cmpop], Relation] = {ast.Lt: ">", ast.Gt: ">", ast.LtE: ">=", ast.GtE: ">="}

REMAINDER = "remainder"
"""The symbol for the result of one of `SymbolicPython.remainders`."""


class Comparison(NamedTuple):
    """A test of a value against 0. `terms` has the sums that the value may be."""

    relation: Relation
    terms: frozenset[Sum]


class Known(NamedTuple):
    """A Python object that is the same in each tick, such as a param or a function."""

    value: object


type Names = dict[str, Value | Known]


class SymbolicPython:
    """Evaluates the code of one rule.

    Attributes:
        comparisons: the tests so far.
        remainders: each `x % n` so far with a constant `n`, as the pair of both.
        rounds_clock: whether the code has rounded the clock so far.
    """

    def __init__(self) -> None:
        self.comparisons: list[Comparison] = []
        self.remainders: list[tuple[Sum, float]] = []
        self.rounds_clock = False
        self._depth = 0

    def test(self, value: Value) -> None:
        """Record that the truth of a value matters."""
        if value != UNKNOWN:
            self.comparisons.append(Comparison("truth", frozenset(term for term in value if isinstance(term, Sum))))

    def test_key(self, key: Value) -> None:
        """Record that a table is searched for a key."""
        self.comparisons.append(Comparison("==", frozenset(leaves(key))))

    def value(self, node: ast.AST, names: Names) -> Value:
        """Return the symbolic value of an expression."""
        return symbolic(self.evaluate(node, names))

    def evaluate(self, node: ast.AST, names: Names) -> Value | Known:
        """Return the value of an expression. A known object stays one, so that the caller can call it."""
        match node:
            case ast.Constant(value):
                return Known(value)
            case ast.Name(name):
                return names.get(name, UNKNOWN)
            case ast.Attribute(owner, name):
                operand = self.evaluate(owner, names)
                return _attribute(operand.value, name) if isinstance(operand, Known) else item_of(operand, name)
            case ast.Subscript(owner, index) if not isinstance(index, ast.Slice):
                first, *others = [term.number for term in sums(self.value(index, names))] or [None]
                return item_of(self.value(owner, names), first if isinstance(first, int) and not others else None)
            case ast.Tuple(items) | ast.List(items) if not any(isinstance(item, ast.Starred) for item in items):
                return tuple_of(self.value(item, names) for item in items)
            case ast.Call():
                return self._call(node, names)
        return self._operation(node, names)

    def _operation(self, node: ast.AST, names: Names) -> Value:
        match node:
            case ast.BinOp(left, operator, right):
                return self._arithmetic(self.value(left, names), operator, self.value(right, names))
            case ast.UnaryOp(ast.USub(), operand):
                return _negated(self.value(operand, names))
            case ast.UnaryOp(ast.Not(), operand):
                self.test(self.value(operand, names))
                return UNKNOWN
            case ast.BoolOp(_, operands):
                values = [self.value(operand, names) for operand in operands]
                self.test(one_of(values[:-1]))
                return one_of(values)
            case ast.IfExp(test, body, otherwise):
                self.test(self.value(test, names))
                return one_of([self.value(body, names), self.value(otherwise, names)])
            case ast.Compare(first, relations, others):
                for relation, pair in zip(relations, pairwise(self.value(side, names) for side in (first, *others)), strict=True):
                    self._compare(relation, *pair)
                return UNKNOWN
        return blend([self.value(child, names) for child in ast.iter_child_nodes(node)], PACKED)

    def _compare(self, operator: ast.cmpop, left: Value, right: Value) -> None:
        if isinstance(operator, ast.Is | ast.IsNot):
            return
        if isinstance(operator, ast.Lt | ast.LtE):
            left, right = right, left
        relation = _ORDERS.get(type(operator), "==")
        self.comparisons.append(Comparison(relation, frozenset(a.plus(b, -1) for a, b in product(sums(left), sums(right)))))

    def _arithmetic(self, left: Value, operator: ast.operator, right: Value) -> Value:
        return one_of(self._combine(a, operator, b) for a, b in product(sums(left), sums(right)))

    def _combine(self, left: Sum, operator: ast.operator, right: Sum) -> Value:
        match operator:
            case ast.Add() | ast.Sub():
                return frozenset({left.plus(right, 1 if isinstance(operator, ast.Add) else -1)})
            case ast.Mult() if left.number is not None:
                return frozenset({Sum().plus(right, left.number)})
            case ast.Mult() | ast.Div() if right.number:
                return frozenset({Sum().plus(left, right.number if isinstance(operator, ast.Mult) else 1 / right.number)})
            case ast.Mod() if right.number and left.source is not None:
                self.remainders.append((left, right.number))
                return exactly(REMAINDER)
        return _applied(type(operator), [frozenset({left}), frozenset({right})])

    def _call(self, call: ast.Call, names: Names) -> Value:
        callee = self.evaluate(call.func, names)
        arguments = [self.value(argument, names) for argument in call.args]
        keywords = {keyword.arg or "": self.value(keyword.value, names) for keyword in call.keywords}
        if not isinstance(callee, Known):
            return blend([callee, *arguments, *keywords.values()])
        function = callee.value
        if arguments and (function is min or function is max):
            return one_of(arguments) if len(arguments) > 1 else item_of(arguments[0], None)
        if arguments and function is abs:
            return one_of([arguments[0], _negated(arguments[0])])
        if arguments and any(function is rounding for rounding in (float, int, round, math.floor, math.ceil)):
            self.rounds_clock |= function is not float and any(CLOCK in term.symbols for term in sums(arguments[0]))
            # Rounding hardly changes a time. But it moves the moment at which an age reaches a limit.
            is_age = function is not float and any(CLOCK in term.symbols and term.places for term in sums(arguments[0]))
            return self._arithmetic(arguments[0], ast.Add(), UNKNOWN) if is_age else arguments[0]
        is_plain = not any(isinstance(argument, ast.Starred) for argument in call.args)
        result = self._result_of(function, arguments, keywords) if is_plain and callable(function) else None
        return result or _applied(getattr(function, "__name__", ""), [*arguments, *keywords.values()])

    def _result_of(self, function: Callable[..., object], arguments: Sequence[Value], keywords: Mapping[str, Value]) -> Value | None:
        """Evaluate the body of a function. Return None if we cannot follow it."""
        plain = function.__func__ if inspect.ismethod(function) else function
        if self._depth == _MAX_CALL_DEPTH or not inspect.isfunction(plain) or (body := _body_of(plain.__code__)) is None:
            return None
        if hasattr(plain, "__wrapped__"):  # Its signature is that of another function.
            return None
        owner = [Known(function.__self__)] if inspect.ismethod(function) else []
        signature = signature_of(plain)
        try:
            given = signature.bind(*owner, *arguments, **keywords).arguments
            outer = inspect.getclosurevars(plain)
        except TypeError, ValueError:
            return None
        defaults = {name: parameter.default for name, parameter in signature.parameters.items()}
        names: Names = {name: Known(value) for name, value in {**outer.builtins, **outer.globals, **outer.nonlocals, **defaults}.items()}
        self._depth += 1
        results = self._run(body, names | given)
        self._depth -= 1
        return one_of(results)

    def _run(self, statements: Sequence[ast.stmt], names: Names) -> list[Value]:
        """Evaluate statements, which change `names`. Return the values that they may return."""
        results = []
        for statement in statements:
            match statement:
                case ast.Return(ast.expr() as value):
                    results.append(self.value(value, names))
                case ast.Assign([target], value) | ast.AnnAssign(target, _, ast.expr() as value):
                    _assign(target, self.value(value, names), names)
                case ast.AugAssign(target, operator, value):
                    _assign(target, self._arithmetic(self.value(target, names), operator, self.value(value, names)), names)
                case ast.If(test, body, otherwise):
                    self.test(self.value(test, names))
                    branch = dict(names)
                    results += self._run(body, branch) + self._run(otherwise, names)
                    for name, operand in branch.items():
                        if names.setdefault(name, operand) is not operand:
                            names[name] = one_of([symbolic(names[name]), symbolic(operand)])
        return results


def symbolic(operand: Value | Known) -> Value:
    """Return the symbolic value of a result of `SymbolicPython.evaluate`."""
    return constant(operand.value) if isinstance(operand, Known) else operand


def _applied(function: object, arguments: Sequence[Value]) -> Value:
    """Return the result of a function that we cannot follow. Its mark keeps `2 ** r.n` apart from `5 ** r.n`."""
    numbers = [sorted(weight for term in sums(argument) for _, weight in term.weights) for argument in arguments]
    return blend(arguments, f"{function} {numbers}")


def _negated(value: Value) -> Value:
    return frozenset(Sum().plus(term, -1) for term in sums(value))


def _attribute(owner: object, name: str) -> Value | Known:
    try:
        return Known(getattr(owner, name))
    except Exception:  # A property may raise anything, and the rule may never get to it.
        return UNKNOWN


def _assign(target: ast.expr, value: Value, names: Names) -> None:
    if isinstance(target, ast.Name):
        names[target.id] = value
    elif isinstance(target, ast.Tuple):
        for position, part in enumerate(target.elts):
            _assign(part, item_of(value, position), names)


@lru_cache(maxsize=1024)
def _body_of(code: CodeType) -> list[ast.stmt] | None:
    """Return the statements of a function, or None unless `SymbolicPython` can follow all of them."""
    linecache.checkcache(code.co_filename)
    lines = inspect.getblock(linecache.getlines(code.co_filename)[code.co_firstlineno - 1 :])
    try:
        definition = ast.parse(textwrap.dedent("".join(lines))).body[0]
    except IndexError, SyntaxError:  # A function without a source has no lines.
        return None
    if not isinstance(definition, ast.FunctionDef) or definition.name != code.co_name or definition.args.vararg or definition.args.kwarg:
        return None
    return definition.body if all(_is_simple(node) for statement in definition.body for node in ast.walk(statement)) else None


def _is_simple(node: ast.AST) -> bool:
    match node:
        case ast.Expr(ast.Constant()) | ast.Assign([_]) | ast.AnnAssign() | ast.AugAssign() | ast.Return() | ast.If() | ast.Raise():
            return True
        case ast.Subscript(ctx=ast.Store()) | ast.Attribute(ctx=ast.Store()) | ast.Starred(ctx=ast.Store()):
            return False
    return not isinstance(node, ast.stmt | ast.comprehension | ast.Lambda | ast.NamedExpr)
