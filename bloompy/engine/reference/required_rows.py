"""Raises `MissingRow` for the reference evaluator, as "Conditions and lookups" in docs/meaning.md defines it.

The evaluator first derives all rows as if each lookup were a join. `RequiredRowsCheck` then runs a statement once more on the complete
facts, and this time a lookup that supplies a value raises an error.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from attrs import evolve

from bloompy.engine.reference.query import Facts, Names, NestedLoopQuery, QueryContext
from bloompy.engine.rows.tick_types import Environment, TickBatch
from bloompy.errors import MissingRow
from bloompy.language.analysis.required_rows import head_values, must_have_row
from bloompy.language.ir.inlined_subqueries import DroppedBinding, is_inlined_subquery
from bloompy.language.ir.nodes import Clause, Const, Exists, Expression, Get, Iterate, Lookup, Program, Python, Rule, Scan
from bloompy.language.ir.rewrite import replaced
from bloompy.language.ir.walk import free_names, target_names
from bloompy.schema import Key


class RequiredRowsCheck(NestedLoopQuery):
    """Checks the lookups of one statement, or those in the items of one subquery."""

    def __init__(self, rule: Rule, program: Program, environment: Environment) -> None:
        super().__init__(rule, program, environment)
        self._values = [*map(self._requiring, head_values(rule.query))]
        loops = (clause for clause in rule.query.body if isinstance(clause, Iterate))
        self._sources = {id(loop): self._requiring(Python("[*_0]", (loop.source,), loop.span)) for loop in loops}
        self._subqueries: dict[str, RequiredRowsCheck] = {}
        self._context = QueryContext(self, {}, TickBatch(0, 0.0))

    def check_statement(self, facts: Facts, batch: TickBatch) -> None:
        """Raise MissingRow if the statement lacks a row."""
        context = self._context = QueryContext(self, facts, batch)
        if not all(self.evaluate(test, {}, context) for test in self.rule.required_if or ()):
            return
        body = self.rule.query.body
        for position, clause in enumerate(body):
            if isinstance(clause, Iterate):
                for names in self.bindings(body[:position], {}, context):
                    try:
                        self._check_values([self._sources[id(clause)]], names)
                    except MissingRow:
                        if any(True for _ in self.bindings(tuple(_without_loops_over_values(body[position:])), names, context)):
                            raise
        for names in self.bindings(body, {}, context):
            self._check_values(self._values, names)

    def _check_items(self, key: Key, facts: Facts, batch: TickBatch) -> None:
        """Raise MissingRow if an item of the subquery lacks a row. The rule computes the subquery for all keys, but only one counts."""
        context = self._context = QueryContext(self, facts, batch)
        key_columns = self.rule.query.head[:-1]
        for names in self.bindings(self.rule.query.body, {}, context):
            with suppress(DroppedBinding):
                values = tuple(self.evaluate(column, names, context) for column in key_columns)
                if key in {values[0] if len(values) == 1 else values}:
                    self._check_values(self._values[len(key_columns) :], names)

    def _check_values(self, values: list[Expression], names: Names) -> None:
        with suppress(DroppedBinding):
            for value in values:
                self.evaluate(value, names, self._context)

    def _requiring(self, value: Expression) -> Expression:
        """Return an expression in which the key of each lookup passes through `_checked_key`."""

        def change(node: Any) -> Expression | None:
            if isinstance(node, Exists) or is_inlined_subquery(node):
                return node  # type: ignore[no-any-return]
            if not isinstance(node, Lookup | Get):
                return None
            arguments = [replaced(node.key, change), *([replaced(node.default, change)] if isinstance(node, Get) else [])]
            check = Const(lambda key, default=None: self._checked_key(node, key), node.span)
            template = "_0(_1, _2)" if isinstance(node, Get) else "_0(_1)"
            return evolve(node, key=Python(template, (check, *arguments), node.span))

        return replaced(value, change)

    def _checked_key(self, lookup: Lookup | Get, key: Key) -> Key:
        """Return the key of a lookup, unless the lookup lacks a row."""
        source = self.program.by_name[lookup.collection]
        facts = self._context.facts
        if source.form:
            if source.name not in self._subqueries:
                [rule] = [rule for rule in self.program.rules if rule.head == source.name]
                self._subqueries[source.name] = RequiredRowsCheck(rule, self.program, self.environment)
            self._subqueries[source.name]._check_items(key, facts, self._context.batch)
        if isinstance(lookup, Lookup) and must_have_row(source) and key not in facts[source.name]:
            raise MissingRow(source.name, key, lookup.span)
        return key


def _without_loops_over_values(clauses: tuple[Clause, ...]) -> Iterator[Clause]:
    """Yield the loops over collections, and the conditions that need no variable of another loop."""
    unknown: set[str] = set()
    for clause in clauses:
        if isinstance(clause, Iterate):
            unknown.update(target_names(clause.target))
        elif isinstance(clause, Scan):
            unknown.difference_update(target_names(clause.target))
            yield clause
        elif unknown.isdisjoint(free_names(clause.test, outer_only=True)):
            yield clause
