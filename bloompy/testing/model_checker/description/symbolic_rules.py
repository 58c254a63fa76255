"""Evaluates the rules of a node on symbolic values, to learn what each rule tests and writes.

The symbols are the clock, and the places in tables and messages. A scratch stands for the values that its rules derive.
"""

from __future__ import annotations

import builtins
from collections.abc import Collection, Sequence
from typing import NamedTuple

from bloompy.engine.machine import Machine
from bloompy.language.ir import nodes
from bloompy.language.ir.aggregate_kinds import CHOOSING
from bloompy.language.ir.ast_templates import own_variables, parsed
from bloompy.testing.model_checker.description.symbolic_python import Comparison, Known, Names, SymbolicPython, symbolic
from bloompy.testing.model_checker.description.time_terms import (
    CLOCK,
    OTHER,
    PACKED,
    UNKNOWN,
    Place,
    Sum,
    Value,
    blend,
    exactly,
    item_of,
    one_of,
    tuple_of,
)

LASTING_KINDS = ("table", "channel", "loopback")
"""The kinds of collections whose rows outlast the tick that derives them."""


class RuleSummary(NamedTuple):
    """The columns that a rule derives, and the attributes of `SymbolicPython` after it has evaluated the rule."""

    rule: nodes.Rule
    columns: list[Value]
    comparisons: list[Comparison]
    remainders: list[tuple[Sum, float]]
    rounds_clock: bool


class SymbolicRules:
    """Summarizes the rules of one instance. The firing numbers of the timers in `counters` count as the clock."""

    def __init__(self, instance: Machine, counters: Collection[str]) -> None:
        self._counters = counters
        self.program = instance.program
        self.environment = instance.environment
        self._columns: dict[str, list[Value]] = {}

    def summary(self, rule: nodes.Rule) -> RuleSummary:
        """Evaluate a rule."""
        evaluation = _Evaluation(self, rule)
        names = evaluation.bind(rule.query.body, {})
        columns = [evaluation.value(column, names) for column in rule.query.head]
        return RuleSummary(rule, columns, evaluation.python.comparisons, evaluation.python.remainders, evaluation.python.rounds_clock)

    def row(self, name: str) -> Value:
        """Return the value of any row of a collection."""
        return tuple_of((column or UNKNOWN for column in self.columns(name)), self.program.schemas[name].names)

    def columns(self, name: str) -> list[Value]:
        """Return the values of a collection's columns. They are empty if only callers fill it."""
        declared = self.program.by_name[name]
        if declared.kind == "expired":
            return self.columns(declared.of)
        if name not in self._columns:
            self._columns[name] = [exactly(Place(name, (index,))) for index in range(declared.schema.width)]
            if declared.kind == "periodic":
                number, _ = self._columns[name]
                self._columns[name] = [exactly(CLOCK) if name in self._counters else number, exactly(CLOCK)]
            elif declared.kind not in LASTING_KINDS:
                self._derive(name, declared.schema.width)
        return self._columns[name]

    def _derive(self, name: str, width: int) -> None:
        """Find the columns of a scratch. A recursive rule sees what the rules before it have derived."""
        columns = self._columns[name] = [frozenset()] * width
        for rule in self.program.rules:
            if rule.head == name and rule.operator != "<-":
                columns[:] = map(one_of, zip(columns, self.summary(rule).columns, strict=True))


class _Evaluation:
    """The evaluation of one rule."""

    def __init__(self, rules: SymbolicRules, rule: nodes.Rule) -> None:
        self.python = SymbolicPython()
        self._rules = rules
        self._scope = rules.environment.scopes.get(rule.scope)

    def bind(self, body: Sequence[nodes.Clause], outer: Names) -> Names:
        """Evaluate the clauses of a query, and return its variables."""
        names = dict(outer)
        for clause in body:
            match clause:
                case nodes.Scan(tuple() as target, collection):
                    _unpack(target, self._rules.row(collection), names)
                case nodes.Iterate(target, source):
                    _unpack(target, item_of(self.value(source, names), None), names)
                case nodes.Condition(test):
                    self.python.test(self.value(test, names))
        return names

    def value(self, node: nodes.Expression, names: Names) -> Value:
        """Return the symbolic value of an expression."""
        match node:
            case nodes.Field(nodes.RowVariable(_, collection), _, index):
                return self._rules.columns(collection)[index] or UNKNOWN
            case nodes.Field(row, _, index):
                return item_of(self.value(row, names), index)
            case nodes.RowVariable(_, collection):
                return self._rules.row(collection)
            case nodes.Lookup(collection, key) | nodes.Get(collection, key) | nodes.Member(collection, key):
                wanted = self.value(key, names)
                if self._rules.program.by_name[collection].kind == "table":
                    self.python.test_key(wanted)
                return UNKNOWN if isinstance(node, nodes.Member) else self._rules.row(collection)
            case nodes.Exists(body):
                self.bind(body, names)
                return UNKNOWN
            case nodes.Aggregate(function, arguments):
                values = [self.value(argument, names) for argument in arguments]
                if function in CHOOSING:
                    return values[0]
                return blend(values, PACKED if values else OTHER)
        return symbolic(self._operand(node, names))

    def _operand(self, node: nodes.Expression, names: Names) -> Value | Known:
        environment = self._rules.environment
        match node:
            case nodes.Const(value):
                return Known(value)
            case nodes.Variable(name):
                return names.get(name, UNKNOWN)
            case nodes.TickValue(name):
                return exactly(CLOCK) if name == "now" else UNKNOWN
            case nodes.Parameter(name):
                return Known(environment.parameters.get(name))
            case nodes.Method(name):
                return Known(environment.methods.get(name))
            case nodes.Global(name):
                spaces = [self._scope.closure, self._scope.globals] if self._scope else []
                return next((Known(space[name]) for space in (*spaces, vars(builtins)) if name in space), UNKNOWN)
            case nodes.Python(template, parts):
                if parts and (inner := own_variables(template)):  # The first part of a comprehension is its source.
                    names = names | dict.fromkeys(inner, blend([self.value(parts[0], names)], PACKED))
                return self.python.evaluate(parsed(template), {f"_{i}": self._operand(part, names) for i, part in enumerate(parts)})
        return self.value(node, names)


def _unpack(target: nodes.Target, value: Value, names: Names) -> None:
    if isinstance(target, str):
        names[target] = value
    else:
        for position, part in enumerate(target):
            _unpack(part, item_of(value, position), names)
