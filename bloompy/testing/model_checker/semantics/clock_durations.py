"""Finds the durations with which the rules of a node may compare its clock, so that a search fails if its steps jump over one.

A duration is a param whose name ends in `_s`, or a term of an expression that reads `self.now`. The terms follow from these rules:

- A product or quotient of known numbers is one term. So `self.lease_s / 2` is half a lease, and 2 is not a duration.
- Any other factor or divisor scales the terms of its operand. If that is the clock, it changes the unit of the whole comparison.
- In `r.tries * 5`, the column may be a count, so 5 is a duration. That does not apply if the column's name ends in `_s`,
  or if it is added to the clock or to such a param.
- In `self.now // 5`, `self.now % 5` and `int(self.now / 5)`, the result changes or repeats every 5 s, so 5 is a duration.
"""

from __future__ import annotations

import ast
import math
import operator
from collections.abc import Callable, Iterator
from copy import deepcopy
from typing import Any, Literal, NamedTuple

from bloompy.engine.machine import Machine
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.walk import expressions_of_clauses, parts, walk

_CLOCK = "self.now"

_ARITHMETIC: dict[type[ast.operator], Callable[[float, float], float]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.Div: operator.truediv,
    ast.FloorDiv: operator.floordiv,
    ast.Mod: operator.mod,
    ast.Pow: math.pow,
}


def durations_beside_clock(machine: Machine) -> dict[str, float]:
    """Return the durations in seconds that a node's rules may compare with its clock, each under a text that says what it is."""
    parameters = machine.environment.parameters
    durations_s = {f"{name}={value:g}": value for name, value in parameters.items() if name.endswith("_s") and _is_number(value)}
    for rule in machine.program.without_serving.rules:
        for expression in _expressions_with_clock(rule):
            for source, seconds in _Expression(expression, rule, machine).durations():
                text = ast.unparse(source)
                if text in parameters:
                    durations_s[f"{text}={seconds:g}"] = seconds
                elif isinstance(source, ast.Constant):
                    durations_s[f"the constant {text:.20} in {rule.label}"] = seconds
                else:
                    durations_s[f"{text} = {seconds:g} s in {rule.label}"] = seconds
    return {text: seconds for text, seconds in durations_s.items() if 0 < seconds < math.inf}


def _expressions_with_clock(rule: nodes.Rule) -> Iterator[nodes.Expression]:
    """Yield those columns, conditions and sources of a rule and its subqueries that read `self.now`."""
    clauses = [clause for node in expressions(rule.query) if isinstance(node, nodes.Exists) for clause in node.body]
    for expression in (*rule.query.head, *expressions_of_clauses((*rule.query.body, *clauses))):
        if any(isinstance(leaf, nodes.TickValue) and leaf.name == "now" for leaf in walk(expression)):
            yield expression


def _is_number(value: object) -> bool:
    return type(value) is float or (type(value) is int and value.bit_length() < 1_000)  # A larger one would not fit into a float.


class _Term(NamedTuple):
    """One term of a sum.

    Attributes:
        kind: "duration" for a known number, "clock" for a multiple of the clock, and "count" for a multiple of an unknown value.
        source: the term with its factors and divisors. An unknown value is left out, so this is None until it has a factor.
        size: the number or the multiple, without its sign.
    """

    kind: Literal["duration", "clock", "count"]
    source: ast.expr | None
    size: float

    def times(self, factor: ast.expr, size: float) -> _Term:
        """Multiply by a known number. A multiple of a count is a duration."""
        source = factor if self.source is None else ast.BinOp(self.source, ast.Mult(), factor)
        return _Term("clock" if self.kind == "clock" else "duration", source, self.size * abs(size))

    def over(self, divisor: ast.expr, size: float) -> _Term:
        """Divide by a known number other than 0."""
        return _Term(self.kind, ast.BinOp(self.source or ast.Constant(1), ast.Div(), divisor), self.size / abs(size))

    def per(self, clock: _Term) -> _Term:
        """Divide by the multiple of the clock with which this term is compared."""
        match clock.source:
            case None:
                return self
            case ast.BinOp(ast.Constant(1), ast.Div(), divisor):
                return self.times(divisor, 1 / clock.size)
        return self.over(clock.source, clock.size)


class _Expression:
    """One expression of a rule, as a syntax tree of Python whose names are those that messages show."""

    def __init__(self, expression: nodes.Expression, rule: nodes.Rule, machine: Machine) -> None:
        self._parameters = machine.environment.parameters
        self._scope = machine.environment.scopes.get(rule.scope)
        self._values: dict[str, Any] = {}
        self._tree = self._syntax(expression)

    def durations(self) -> list[tuple[ast.expr, float]]:
        """Return the source and the seconds of each duration."""
        return [(term.source, term.size) for term in _in_seconds(self._terms(self._tree)) if term.kind == "duration" and term.source]

    def _syntax(self, expression: nodes.Expression) -> ast.expr:
        match expression:
            case nodes.Const(value) if _is_number(value):
                return ast.Constant(value)
            case nodes.TickValue("now"):
                return ast.Name(_CLOCK)
            case nodes.Parameter(name):
                self._values[name] = self._parameters.get(name)
                return ast.Name(name)
            case nodes.Global(name):
                if self._scope is not None:
                    self._values[name] = self._scope.value_of(name)
                return ast.Name(name)
            case nodes.Variable(name):
                return ast.Attribute(ast.Name("row"), name)
            case nodes.Field(row, name):
                return ast.Attribute(self._syntax(row), name)
            case nodes.Python(template, operands):
                tree: ast.expr = _HoleFiller([self._syntax(operand) for operand in operands]).visit(deepcopy(parsed(template)))
                return tree
        return ast.Tuple([self._syntax(part) for part in parts(expression)])

    def _number(self, node: ast.AST) -> float | None:
        """Return the value of arithmetic on constants, params and globals. Return None for anything else."""
        match node:
            case ast.Constant(value) if _is_number(value):
                return float(value)  # type: ignore[arg-type]
            case ast.Name(name) if _is_number(self._values.get(name)):
                return float(self._values[name])
            case ast.UnaryOp(ast.USub(), operand) if (number := self._number(operand)) is not None:
                return -number
            case ast.BinOp(left, operation, right) if type(operation) in _ARITHMETIC:
                left_number = self._number(left)
                right_number = self._number(right)
                try:
                    return None if left_number is None or right_number is None else _ARITHMETIC[type(operation)](left_number, right_number)
                except ArithmeticError, ValueError:  # The rule may never get to this expression.
                    return None
        return None

    def _terms(self, node: ast.AST) -> list[_Term]:
        match node:
            case ast.Name(name) if name == _CLOCK:
                return [_Term("clock", None, 1)]
            case ast.BinOp(left, ast.Add() | ast.Sub(), right):
                return _side_by_side(self._terms(left) + self._terms(right))
            case ast.Name(name) if name not in self._parameters:  # A global counts only as a part of a product or quotient.
                return [_Term("count", None, 1)] if (number := self._number(node)) is None else [_Term("count", node, abs(number))]
            case ast.expr() if (number := self._number(node)) is not None:
                return [_Term("duration", node, abs(number))]
            case ast.BinOp(left, operation, right):
                return self._terms_of_operation(left, operation, right)
            case ast.Attribute(owner, name):
                return _without_counts(self._terms(owner)) + ([] if name.endswith("_s") else [_Term("count", None, 1)])
            case ast.Subscript(owner):
                return self._terms(owner) + _in_seconds_if_timed(self._terms(node.slice))
        terms = [term for child in ast.iter_child_nodes(node) if not isinstance(child, ast.expr_context) for term in self._terms(child)]
        if isinstance(node, ast.Call):  # The function may round a divided clock.
            terms += [_Term("duration", None, 1) for term in terms if term.kind == "clock" and term.size < 1]
        return _in_seconds(terms) if isinstance(node, ast.Compare) else _side_by_side(terms)

    def _terms_of_operation(self, left: ast.expr, operation: ast.operator, right: ast.expr) -> list[_Term]:
        """Return the terms of an operation other than `+` and `-`, at least one of whose operands is unknown."""
        left_terms = self._terms(left)
        right_terms = self._terms(right)
        left_number = self._number(left)
        right_number = self._number(right)
        match operation:
            case ast.Mult() if left_number is not None:
                return [term.times(left, left_number) for term in right_terms]
            case ast.Mult() if right_number is not None:
                return [term.times(right, right_number) for term in left_terms]
            case ast.Div() | ast.FloorDiv() if right_number and (isinstance(operation, ast.Div) or not _has_clock(left_terms)):
                return [term.over(right, right_number) for term in left_terms]
            case ast.Pow() | ast.LShift():  # A backoff such as `2 ** r.tries` counts the multiples of a duration.
                return [_Term("count", None, 1)]
        return left_terms + right_terms


def _has_clock(terms: list[_Term]) -> bool:
    return any(term.kind == "clock" for term in terms)


def _without_counts(terms: list[_Term]) -> list[_Term]:
    return [term for term in terms if term.kind != "count"]


def _side_by_side(terms: list[_Term]) -> list[_Term]:
    """Return the terms of a sum, or of the arguments of a call. Beside the clock or a param in seconds, an unknown value is no count."""
    has_seconds = any(isinstance(term.source, ast.Name) and term.source.id.endswith("_s") for term in terms)
    return _without_counts(terms) if has_seconds or _has_clock(terms) else terms


def _in_seconds_if_timed(terms: list[_Term]) -> list[_Term]:
    """Return the terms of an index, which has durations only if it reads the clock."""
    return _in_seconds(terms) if _has_clock(terms) else []


def _in_seconds(terms: list[_Term]) -> list[_Term]:
    """Return the durations among the terms of one comparison. If it scales the clock, as in `self.now * 1000`, convert them to seconds."""
    durations = [term for term in terms if term.kind == "duration"]
    clocks = [term for term in terms if term.kind == "clock" and term.size] or [_Term("clock", None, 1)]
    return [term.per(clock) for clock in clocks for term in durations]


class _HoleFiller(ast.NodeTransformer):
    """Replaces the holes of a template by their operands."""

    def __init__(self, operands: list[ast.expr]) -> None:
        self._operands = operands

    def visit_Name(self, node: ast.Name) -> ast.expr:
        return node if (position := hole(node)) is None else self._operands[position]
