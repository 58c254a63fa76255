"""Proves from the head of a rule that it can never derive a wanted row. `why_not` lists such a rule last.

A *constant* here has the same value in every tick of a node: a literal, a global, a class attribute, a param, `self.me`, or anything
computed from these. If in doubt, the functions say that the rule can derive the row.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from bloompy.engine.provenance.answers import Step, value_text
from bloompy.engine.provenance.backward_query import ReadLogContext
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.nodes import (
    Condition,
    Const,
    Expression,
    Field,
    Global,
    Iterate,
    Method,
    Parameter,
    Python,
    RowVariable,
    Rule,
    Scan,
    TickValue,
    Variable,
)
from bloompy.language.ir.walk import free_names, walk
from bloompy.values.records import record_class

_UNKNOWN: Any = object()
"""Stands for the value of an expression that is not a constant."""

_NO_TICK: Any = None
"""Stands for the input of a tick, which a constant does not read."""

_MAX_TEMPORARIES = 4
"""A value is followed back through at most this many temporaries."""


def why_impossible(prover: Prover, rule: Rule, values: Mapping[int, Any]) -> Step | None:
    """Say why a rule can never derive a row with these values, which are given by position in its head. Return None if it may."""
    schema = prover.program.schemas[rule.head]
    names = schema.key_names if rule.by_key else schema.names
    head = _Head(prover, rule, _MAX_TEMPORARIES)
    first_columns: dict[Expression, int] = {}
    for i, value in values.items():
        if not rule.by_key and i in dict(schema.lattices):
            continue  # A smaller value may still be a part of the merged one.
        expression = rule.query.head[i]
        if not head.may_give(expression, value):
            constant = head.constant(expression)
            claim = f"never {value_text(value)}" if constant is _UNKNOWN else f"always {value_text(constant)}"
            clauses = (clause for clause in prover.query(rule).written.clauses if not head.allows(clause.positions, expression, value))
            return Step(next((clause.text for clause in clauses), "the row"), f"{names[i]} is {claim} in this rule", False)
        if isinstance(expression, Variable | Field) and (first := first_columns.setdefault(expression, i)) != i and values[first] != value:
            return Step("the row", f"{names[first]} and {names[i]} are equal in every row of this rule", False)
    return None


class _Head:
    """Tells which values the expressions in the head of one rule can have. It looks through `depth` temporaries."""

    def __init__(self, prover: Prover, rule: Rule, depth: int) -> None:
        self._prover = prover
        self._query = prover.query(rule)
        self._depth = depth

    def constant(self, expression: Expression) -> Any:
        """Return the value of a constant, or `_UNKNOWN` for any other expression."""
        if not free_names(expression, outer_only=True) and all(map(_ignores_state, walk(expression))):
            with suppress(Exception):  # The user's code may raise anything here, because the rule's conditions do not protect it.
                return self._query.evaluate(expression, {}, ReadLogContext(self._query, {}, _NO_TICK))
        return _UNKNOWN

    def may_give(self, expression: Expression, value: Any) -> bool:
        """Return False if the expression can never have this value."""
        constant = self.constant(expression)
        if constant is not _UNKNOWN:
            return constant is value or bool(constant == value)
        if isinstance(expression, Python):
            return self._may_build(expression, value)
        return self.allows(range(len(self._query.rule.query.body)), expression, value)

    def allows(self, positions: range, expression: Expression, value: Any) -> bool:
        """Return False if the clauses at these positions rule out this value of a variable or a column."""
        return all(self._clauses_allow(positions, expression, value))

    def _may_build(self, expression: Python, value: Any) -> bool:
        """Compare a value with a choice, a tuple, a record or an f-string, of which only some parts are constants."""

        def part(node: ast.expr) -> Expression | None:
            number = hole(node)
            return None if number is None else expression.parts[number]

        def may_give(node: ast.expr, wanted: Any) -> bool:
            return (inner := part(node)) is None or self.may_give(inner, wanted)

        def constant(node: ast.expr) -> Any:
            return _UNKNOWN if (inner := part(node)) is None else self.constant(inner)

        match parsed(expression.template):
            case ast.IfExp(test, then, otherwise):
                if (truth := constant(test)) is not _UNKNOWN:
                    return may_give(then if truth else otherwise, value)
                return may_give(then, value) or may_give(otherwise, value)
            case ast.Tuple(items) if all(map(part, items)):
                return isinstance(value, tuple) and len(value) == len(items) and all(map(may_give, items, value, strict=True))
            case ast.Call(function) if isinstance(cls := constant(function), type) and record_class(cls):
                return isinstance(value, tuple if issubclass(cls, tuple) else cls)
            case ast.Subscript(source) if type(choices := constant(source)) is dict:
                return value in choices.values()
            case ast.JoinedStr([ast.Constant(str(prefix)), *_]):
                return isinstance(value, str) and value.startswith(prefix)
        return True

    def _clauses_allow(self, positions: range, expression: Expression, value: Any) -> Iterator[bool]:
        """Yield, for each clause that ties a variable or a column to constants, whether the value is among them."""
        for clause in self._query.rule.query.body[positions.start : positions.stop]:
            match clause, expression:
                case Condition(Python("_0 == _1" | "_0 is _1", sides)), _ if expression in sides:
                    yield from (constant == value for constant in map(self.constant, sides) if constant is not _UNKNOWN)
                case Iterate(target, source), Variable(name) if target == name:
                    items = self.constant(source)
                    yield not isinstance(items, tuple | list | set | frozenset) or value in list(items)
                case Scan(target, collection), Field(RowVariable(name), _, column) if target == name:
                    yield self._may_hold(collection, column, value)
                case Scan(tuple(targets), collection), Variable(name) if name in targets:
                    yield self._may_hold(collection, targets.index(name), value)

    def _may_hold(self, collection: str, column: int, value: Any) -> bool:
        """Return False if a temporary never has this value in a column. Other collections can also get rows from outside."""
        rules = self._prover.rules.get(collection)
        if not rules or not self._depth or self._prover.program.by_name[collection].kind != "temporary":
            return True
        return any(_Head(self._prover, rule, self._depth - 1).may_give(rule.query.head[column], value) for rule in rules)


def _ignores_state(node: Expression) -> bool:
    """Return whether a node reads no row, and nothing that changes from tick to tick. Its children do not count."""
    return isinstance(node, Const | Global | Parameter | Method | Python | Variable) or node == TickValue("me")
