"""Raises `MissingRow` for the reference evaluator, as "Conditions and lookups" in docs/meaning.md defines it.

The evaluator first derives all rows as if each lookup were a join. `RequiredRowsCheck` then runs a statement once more on the complete
facts, and this time a required lookup raises an error.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from attrs import evolve

from bloompy.base.source_span import Span
from bloompy.engine.reference.query import Facts, Names, NestedLoopQuery, QueryContext
from bloompy.engine.rows.missing_rows import Miss
from bloompy.engine.rows.tick_types import Environment, TickBatch
from bloompy.errors import MissingRow
from bloompy.language.analysis.required_rows import head_values, subquery_rule
from bloompy.language.ir.inlined_subqueries import DroppedBinding, is_inlined_subquery
from bloompy.language.ir.lookup_key_expressions import row_of
from bloompy.language.ir.nodes import (
    Clause,
    Condition,
    Const,
    Exists,
    Expression,
    Get,
    Iterate,
    Lookup,
    Program,
    Python,
    Requirement,
    Rule,
    Scan,
    Variable,
)
from bloompy.language.ir.rewrite import replaced
from bloompy.language.ir.walk import free_names, target_names
from bloompy.schema import Key

type _Required = tuple[Span, ...]
"""The lookups that need their rows at some place of a statement."""


class RequiredRowsCheck(NestedLoopQuery):
    """Checks the lookups of one statement, or those in one of its subqueries."""

    def __init__(self, rule: Rule, requirement: Requirement, program: Program, environment: Environment) -> None:
        super().__init__(rule, program, environment)
        self._requirement = requirement
        self._values = head_values(rule.query)
        self._requiring_forms: dict[tuple[int, _Required], Expression] = {}  # by the id of an expression or a loop
        self._subqueries: dict[str, RequiredRowsCheck] = {}
        self._context = QueryContext(self, {}, TickBatch(0, 0.0))

    def check_statement(self, facts: Facts, batch: TickBatch) -> None:
        """Raise MissingRow if the statement lacks a row."""
        context = self._context = QueryContext(self, facts, batch)
        requirement = self._requirement
        errors = []
        if all(self.evaluate(test, {}, context) for test in requirement.tests):
            errors = [error for _, error in self._errors(self._values, self.rule.query.body, {}, requirement.in_values)]
        is_waived = any(self.evaluate(test, {}, context) for test in requirement.waived_if)
        misses = (Miss(error.collection, error.key, error.span, is_waived) for error in errors)
        self.environment.excuses.check(self.rule, requirement, misses)

    def _errors(
        self, values: Sequence[Expression], body: tuple[Clause, ...], outer: Names, required: _Required
    ) -> Iterator[tuple[Names, MissingRow]]:
        """Yield each binding that lacks a row, in a clause or in the values that are evaluated after the clauses."""
        for position, clause in enumerate(body):
            if isinstance(clause, Scan) or (isinstance(clause, Condition) and not self._requirement.in_conditions):
                continue
            if isinstance(clause, Iterate):
                value = self._requiring(clause, required)
                later = tuple(_without_loops_over_values(body[position:]))
            else:
                value = self._requiring(clause.test, self._requirement.in_conditions)
                later = tuple(loop for loop in body[position:] if isinstance(loop, Scan))
            for names in self.bindings(body[:position], outer, self._context):
                if error := self._error_of([value], names):
                    yield from ((whole, error) for whole in self.bindings(later, names, self._context))
        if values:
            for names in self.bindings(body, outer, self._context):
                if error := self._error_of([self._requiring(value, required) for value in values], names):
                    yield names, error

    def _error_of(self, values: list[Expression], names: Names) -> MissingRow | None:
        try:
            for value in values:
                self.evaluate(value, names, self._context)
        except MissingRow as error:
            return error
        except DroppedBinding:
            pass
        return None

    def _requiring(self, source: Expression | Iterate, required: _Required) -> Expression:
        """Return a value, or the items of a loop, as an expression that raises MissingRow at a required lookup."""

        def change(node: Any) -> Expression | None:
            if is_inlined_subquery(node):
                return node  # type: ignore[no-any-return]
            if isinstance(node, Exists):
                variables = [*free_names(node)]
                check = Const(partial(self._check_any, node, variables), node.span)
                outer = row_of([Variable(name, node.span) for name in variables], node.span)
                return Python("_0(_1) or _2", (check, outer, node), node.span)
            if not isinstance(node, Lookup | Get):
                return None
            arguments = [replaced(node.key, change), *([replaced(node.default, change)] if isinstance(node, Get) else [])]
            check = Const(lambda key, default=None: self._checked_key(node, key, required), node.span)
            template = "_0(_1, _2)" if isinstance(node, Get) else "_0(_1)"
            return evolve(node, key=Python(template, (check, *arguments), node.span))

        if (id(source), required) not in self._requiring_forms:
            value = Python("[*_0]", (source.source,), source.span) if isinstance(source, Iterate) else source
            self._requiring_forms[id(source), required] = replaced(value, change)
        return self._requiring_forms[id(source), required]

    def _check_any(self, exists: Exists, variables: list[str], values: tuple[Any, ...]) -> None:
        """Raise MissingRow if a subquery inside `any(…)` or `all(…)` lacks a row."""
        for _, error in self._errors((), exists.body, dict(zip(variables, values, strict=True)), self._requirement.in_conditions):
            raise error

    def _checked_key(self, lookup: Lookup | Get, key: Key, required: _Required) -> Key:
        """Return the key of a lookup, unless the lookup lacks a row."""
        name = lookup.collection
        if self.program.by_name[name].form:
            if name not in self._subqueries:
                self._subqueries[name] = RequiredRowsCheck(
                    subquery_rule(name, self.program), self._requirement, self.program, self.environment
                )
            self._subqueries[name]._check_items(key, required, self._context)
        if isinstance(lookup, Lookup) and lookup.span in required and key not in self._context.facts[name]:
            raise MissingRow(name, key, lookup.span)
        return key

    def _check_items(self, key: Key, required: _Required, outer: QueryContext) -> None:
        """Raise MissingRow if an item of the subquery lacks a row. The rule computes the subquery for all keys, but only one counts."""
        context = self._context = QueryContext(self, outer.facts, outer.batch)
        key_columns = self.rule.query.head[:-1]
        for names, error in self._errors(self._values[len(key_columns) :], self.rule.query.body, {}, required):
            if all(name in names for column in key_columns for name in free_names(column, outer_only=True)):
                with suppress(DroppedBinding):
                    values = tuple(self.evaluate(column, names, context) for column in key_columns)
                    if key in {values[0] if len(values) == 1 else values}:
                        raise error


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
