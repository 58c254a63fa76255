"""Follows values through the rules of a program, to find what the rows and columns of each collection may depend on.

A *source* is any label that the caller has given to a column, to the presence of a collection's rows, or to a value such as `self.now`.
The analysis may find a source that has no influence in any run, but it misses none.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping

from bloompy.language.analysis.request_flow import reads_of
from bloompy.language.ir import nodes
from bloompy.language.ir.equality_condition_classes import column_of
from bloompy.language.ir.nodes import Clause, Expression, Program, Rule
from bloompy.language.ir.walk import expressions_of_clauses, parts, target_names

type Place = tuple[str, int | None]
"""A collection with the position of a column, or with None for the question of which rows it has."""


class ColumnSources:
    """The sources of all places of a program.

    Args:
        program: the rules to follow.
        given: the places at which sources enter.
        tick_values: the source for each of "now", "rand", "step" and "me" that has one.
    """

    def __init__(self, program: Program, given: Mapping[Place, str], tick_values: Mapping[str, str]) -> None:
        self._program = program
        self._tick_values = tick_values
        self._sources = defaultdict[Place, set[str]](set, {place: {source} for place, source in given.items()})
        has_grown = True
        while has_grown:
            has_grown = False
            for place, sources in self._flows():
                has_grown |= not sources <= self._sources[place]
                self._sources[place] |= sources

    def of_column(self, collection: str, position: int) -> set[str]:
        """Return the sources from which the values of a column are computed."""
        return self._sources[collection, position]

    def of_rows(self, collection: str) -> set[str]:
        """Return the sources that decide which rows a collection has, or what they hold."""
        return self._sources[collection, None] | self._of_columns(collection)

    def of_firing(self, rule: Rule) -> set[str]:
        """Return the sources that decide whether a rule derives a row."""
        presence = (self._sources[name, None] for name in reads_of(rule))
        return self.of_values(expressions_of_clauses(rule.query.body), rule).union(*presence)

    def of_values(self, expressions: Iterable[Expression], rule: Rule) -> set[str]:
        """Return the sources from which some expressions of a rule are computed."""
        return set[str]().union(*(self._of_value(expression, rule.query.body) for expression in expressions))

    def _flows(self) -> Iterator[tuple[Place, set[str]]]:
        """Yield each place with the sources that one rule or expiry passes on to it."""
        for rule in self._program.rules:
            if not rule.head:
                continue
            head = rule.query.head
            if rule.operator == "<-":
                yield (rule.head, None), self.of_firing(rule) | self.of_values(head, rule)
                continue
            key = [head[position] for position in self._program.schemas[rule.head].key_indexes]
            yield (rule.head, None), self.of_firing(rule) | self.of_values(key, rule)
            for position, value in enumerate(head):
                yield (rule.head, position), self.of_values([value], rule)
        for expired in self._program.collections:
            if expired.kind == "expired":
                for part in (None, *range(expired.schema.width)):
                    yield (expired.name, part), self._sources[expired.of, part]

    def _of_columns(self, collection: str) -> set[str]:
        return set[str]().union(*(self._sources[collection, position] for position in range(self._program.schemas[collection].width)))

    def _of_value(self, expression: Expression, body: tuple[Clause, ...]) -> set[str]:
        """Return the sources of an expression whose variables are bound in `body`."""
        inner: Iterable[Expression] = parts(expression)
        own: set[str] = set()
        match expression:
            case nodes.Field(row, _, position):
                own = self._sources[row.collection, position]
                inner = parts(row)
            case nodes.RowVariable(_, name) | nodes.Lookup(name) | nodes.Get(name):
                own = self._of_columns(name)
            case nodes.TickValue(name) if name in self._tick_values:
                own = {self._tick_values[name]}
            case nodes.Exists(subquery):
                inner = expressions_of_clauses(subquery)
                body = (*body, *subquery)
            case nodes.Variable():
                own = self._of_variable(expression, body)
        return own.union(*(self._of_value(part, body) for part in inner))

    def _of_variable(self, variable: nodes.Variable, body: tuple[Clause, ...]) -> set[str]:
        sources: set[str] = set()
        for at, clause in enumerate(body):
            if isinstance(clause, nodes.Condition) or variable.name not in target_names(clause.target):
                continue
            if isinstance(clause, nodes.Iterate):
                sources |= self._of_value(clause.source, body[:at])
            elif (position := column_of(variable, clause)) is None:
                sources |= self._of_columns(clause.collection)
            else:
                sources |= self._sources[clause.collection, position]
        return sources
