"""Finds recursive rules that may create new values for ever, so that a tick never ends.

A recursion that only copies values always ends, because there are finitely many values. A recursion that increases the value in a key
column, such as the cost of a path, may never end. It ends only if the rows that it follows have no cycle, or if a condition bounds the
growing value.

We assume that any condition on the growing value bounds it. Growing strings are not reported, since they are usually paths in a tree, which
has no cycles. A *flow* is an edge from a column that a rule reads to a column of its head.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Literal

from attrs import define, frozen

from bloompy.base.strongly_connected_components import strongly_connected
from bloompy.language.analysis.stratification import closure_of, strata
from bloompy.language.ir.nodes import (
    Condition,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Iterate,
    Lookup,
    Member,
    Program,
    Python,
    RowVariable,
    Rule,
    Scan,
    Variable,
)
from bloompy.language.ir.walk import parts, target_names, walk
from bloompy.lattices import lmax, lmin
from bloompy.schema import Schema

type Place = tuple[str, int]
"""A column, as the pair (collection name, column index)."""
type Way = Literal["copied", "added", "computed"]
"""How a value gets into a head column: unchanged ("copied"), as part of a sum or tuple ("added"), or in any other way ("computed")."""
type Sources = Iterator[tuple[Place, Way]]

_TUPLE = re.compile(r"\((\*?_\d+, )*\*?_\d+,?\)")


@frozen
class ColumnFlow:
    """An edge from a column that a recursive rule reads (`source`) to a column of its head (`target`).

    `expression` is the head expression that fills `target`, and `way` says how it changes the value.
    Both columns belong to the same stratum, and may be the same column.
    """

    source: Place
    target: Place
    way: Way
    rule: Rule
    expression: Expression


def endless(program: Program) -> Iterator[ColumnFlow]:
    """Yield each flow that may let a recursion increase a value for ever."""
    for rules in strata(program):
        yield from RecursiveStratum(rules, program.schemas).endless()


@define(slots=False)
class RecursiveStratum:
    """Analyses how values flow between the columns of one stratum.

    Attributes:
        rules: the rules of the stratum, which may depend on each other.
        schemas: the schemas of all collections of the program, by name.
    """

    rules: Sequence[Rule]
    schemas: Mapping[str, Schema]

    def endless(self) -> Iterator[ColumnFlow]:
        """Yield each flow that increases a key column without a bound.

        The flow must lie on a cycle of flows, and no rule of that cycle may test the growing value.
        """
        keys = {(rule.head, i) for rule in self.rules for i in self.schemas[rule.head].key_indexes}
        unbounded = [
            flow for flow in self.flows if flow.way != "computed" and {flow.source, flow.target} <= keys and not self.bounded(flow.rule)
        ]
        sources: dict[Place, list[Place]] = {place: [] for place in sorted(keys)}
        for flow in unbounded:
            sources[flow.target].append(flow.source)
        component_of = {place: i for i, places in enumerate(strongly_connected(sources)) for place in places}
        for flow in unbounded:
            is_on_cycle = component_of[flow.source] == component_of[flow.target]
            if flow.way == "added" and is_on_cycle and not any(map(self._is_text, walk(flow.expression))):
                yield flow

    def steady(self) -> dict[str, tuple[int, ...]] | None:
        """Map each collection of the stratum to the indexes of its steady columns.

        A column is *steady* if it is not a lattice, and holds no value that the recursion computed.

        The mapping is returned only if the recursion just copies and adds values, and no rule tests a growing value.
        In that case, the steady columns of a row alone determine which further rows follow from it.
        In all other cases, the result is None: either the recursion ends by itself, or we cannot tell.
        """
        lattices = {(rule.head, i): kind for rule in self.rules for i, kind in self.schemas[rule.head].lattices}
        only_adds = any(flow.way == "added" for flow in self.flows) and all(flow.way != "computed" for flow in self.flows)
        if (
            not only_adds
            or not {*lattices.values()} <= {lmin, lmax}
            or any(self.bounded(rule, self.made | {*lattices}) for rule in self.rules)
        ):
            return None
        changing = self.made | {*lattices}
        heads = dict.fromkeys(rule.head for rule in self.rules)
        return {name: tuple(i for i in range(self.schemas[name].width) if (name, i) not in changing) for name in heads}

    @cached_property
    def flows(self) -> list[ColumnFlow]:
        """All flows between the columns of this stratum."""
        inside = {rule.head for rule in self.rules}
        return [
            ColumnFlow(source, (rule.head, i), way, rule, expression)
            for rule in self.rules
            for i, expression in enumerate(rule.query.head)
            for source, way in self._sources(expression, self._variable_sources(rule))
            if source[0] in inside
        ]

    @cached_property
    def made(self) -> frozenset[Place]:
        """The columns that may hold new values: values that the recursion computed instead of copying them."""
        targets = (flow.target for flow in self.flows if flow.way != "copied")
        return frozenset(closure_of(targets, lambda reached: (flow.target for flow in self.flows if flow.source in reached)))

    def bounded(self, rule: Rule, places: frozenset[Place] | None = None) -> bool:
        """Return whether the rule tests a value from one of the columns in `places`, which defaults to `self.made`.

        A test is a condition, an iteration over the value, or a lookup with the value as its key.
        """
        places = self.made if places is None else places
        tested = [*_tested_expressions(rule.query.body)]
        nodes = [node for expression in (*rule.query.head, *tested) for node in walk(expression)]
        tested += [node.key for node in nodes if isinstance(node, Member | Lookup | Get)]
        return any(place in places for expression in tested for place, _ in self._sources(expression, self._variable_sources(rule)))

    def _variable_sources(self, rule: Rule) -> dict[str, list[tuple[Place, Way]]]:
        """Map each variable of the rule, except row variables, to the columns that its value comes from."""
        sources_by_name: dict[str, list[tuple[Place, Way]]] = {}
        for clause in rule.query.body:
            match clause:
                case Scan(tuple(target), collection):
                    sources_by_name |= {name: [((collection, i), "copied")] for i, part in enumerate(target) for name in target_names(part)}
                case Iterate(target, source):
                    places: list[tuple[Place, Way]] = [(place, "computed") for place, _ in self._sources(source, sources_by_name)]
                    sources_by_name |= dict.fromkeys(target_names(target), places)
        return sources_by_name

    def _sources(self, expression: Expression, values: Mapping[str, list[tuple[Place, Way]]]) -> Sources:
        """Yield (column, way) for each column that the expression's value comes from.

        `values` maps each variable to the columns that its value comes from.
        """
        match expression:
            case Field(row, _, index):
                yield (row.collection, index), "copied"
            case Variable(name):
                yield from values.get(name, ())
            case RowVariable(_, collection):
                yield from (((collection, i), "computed") for i in range(self.schemas[collection].width))
            case Exists(body):
                yield from ((place, "computed") for tested in _tested_expressions(body) for place, _ in self._sources(tested, values))
            case _:
                additive_count = self._additive_operands(expression)
                for i, part in enumerate(parts(expression)):
                    for place, way in self._sources(part, values):
                        yield place, "added" if i < additive_count and way != "computed" else "computed"

    def _additive_operands(self, expression: Expression) -> int:
        """Return how many of the first operands count as "added".

        The result is 2 for `a + b`, 1 for `a - b`, the length for a tuple, and otherwise 0.
        """
        match expression:
            case Python("_0 + _1"):
                return 2
            case Python("_0 - _1"):
                return 1
            case Python(template, [_, *_]) if _TUPLE.fullmatch(template):
                return len(expression.parts)
        return 0

    def _is_text(self, expression: Expression) -> bool:
        """Return whether the expression is known to be a str: a str column, a str literal, or an f-string."""
        match expression:
            case Field(row, _, index):
                return self.schemas[row.collection].columns[index].type is str
            case Const(str()):
                return True
            case Python(template):
                return template.startswith(("f'", 'f"'))
        return False


def _tested_expressions(body: Sequence[Scan | Iterate | Condition]) -> Iterator[Expression]:
    """Yield the conditions of these clauses, and the Python values that they iterate over."""
    for clause in body:
        match clause:
            case Condition(used) | Iterate(_, used):
                yield used
