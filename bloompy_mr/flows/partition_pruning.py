"""Decides from the conditions of a flow's rules which folders of a data set, such as `country=de/`, a run need not read.

A folder is needless if each `for` over the data set has a condition that is false for all its rows. Those rows then take part in no
binding, so they cannot change a result, not even in an aggregate or under `not any(…)`.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any

from attrs import evolve

from bloompy.base.user_code.impure_calls import ImpurityWalk
from bloompy.base.user_code.impure_functions import EVALUATION, LOCAL, OUTPUT
from bloompy.base.user_code.kept_state import state_in
from bloompy.base.user_code.walk import QUICK_ITEMS
from bloompy.engine.names.references import add_rule, named_by_expressions
from bloompy.engine.rows.tick_types import Environment
from bloompy.engine.split_evaluation import JoinInputs, PartitionedRule
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.rewrite import rebuild
from bloompy.language.ir.walk import free_names, target_names
from bloompy.schema import Column, schema_of
from bloompy_mr.flows.read_sets import columns_read, read_by
from bloompy_mr.jobs import task_context

type _Test = Callable[[Mapping[int, Any]], bool | None]
"""Given the values of some columns by position, says whether a condition holds. None means that it depends on something else."""


class PartitionFilter:
    """Says which partitions of one data set the rules need.

    Args:
        rules: returns all rules that the run evaluates. It is called only if the data set has partitions.
    """

    def __init__(self, data_set: nodes.Collection, rules: Callable[[], Iterable[nodes.Rule]], environment: Environment) -> None:
        self._data_set = data_set
        self._rules = rules
        self._environment = environment

    def is_needed(self, values: Mapping[int, Any]) -> bool:
        """Return whether some rule may need rows that have these values, which are given by the position of their column."""
        schema = self._data_set.schema
        if not schema.columns[-1].hidden:
            # Rows with one key are kept or skipped together. Otherwise a rule could use a row whose key has a conflict.
            values = {i: value for i, value in values.items() if i in schema.key_indexes}
        tests = self._tests
        counts = task_context.counted()
        try:
            may_pass = not tests or any(test(values) is not False for test in tests)
        except Exception:  # The run raises this error again if a row gets that far, and then names the row.
            may_pass = True
        # A function that counts has to see each row.
        return task_context.uncounted(counts) or may_pass

    @cached_property
    def _tests(self) -> list[_Test]:
        """A test for each place where a rule reads the data set."""
        return [test for rule in self._rules() for test in self._tests_in(rule)]

    def _tests_in(self, rule: nodes.Rule) -> list[_Test]:
        tests = list[_Test]()

        def look(node: Any) -> Any:
            match node:
                case nodes.Member(name) | nodes.Lookup(name) | nodes.Get(name) if name == self._data_set.name:
                    tests.append(_undecided)
                case nodes.Select(body=body) | nodes.Exists(body=body):
                    for number, scan in enumerate(body):
                        if isinstance(scan, nodes.Scan) and scan.collection == self._data_set.name:
                            conditions = _conditions_on(scan, body[number + 1 :])
                            tests.append(_combined([self._test_of(rule, scan, condition) for condition in conditions], decisive=False))
            return node

        rebuild(rule.query, look)
        return tests

    def _test_of(self, rule: nodes.Rule, scan: nodes.Scan, condition: nodes.Expression) -> _Test:
        """Return the test for a condition. One operand of `and` or `or` can decide, even if the others read further columns."""
        if isinstance(condition, nodes.Python):
            match parsed(condition.template):
                case ast.BoolOp(operator, operands) if [*map(hole, operands)] == [*range(len(condition.parts))]:
                    return _combined([self._test_of(rule, scan, part) for part in condition.parts], decisive=isinstance(operator, ast.Or))
                case ast.UnaryOp(ast.Not(), operand) if hole(operand) == 0:
                    positive = self._test_of(rule, scan, condition.parts[0])
                    return lambda values: None if (holds := positive(values)) is None else not holds
        if any(read_by(condition)) or not free_names(condition, outer_only=True).keys() <= set(target_names(scan.target)):
            return _undecided
        return _RowCondition(rule, scan, condition, self._data_set, self._environment).holds


class _RowCondition:
    """A condition that reads only the row of one `for`. The engine evaluates it, so it means exactly what it means in its rule."""

    def __init__(
        self, rule: nodes.Rule, scan: nodes.Scan, condition: nodes.Expression, data_set: nodes.Collection, environment: Environment
    ) -> None:
        if isinstance(scan.target, tuple):
            used = free_names(condition).keys()
            scan = evolve(scan, target=tuple("_" if used.isdisjoint(target_names(part)) else part for part in scan.target))
        self._head = nodes.Collection("'passed", "scratch", schema_of([Column("passed")]))
        query = nodes.Select((nodes.Const(True),), (scan, nodes.Condition(condition)))
        self._rule = evolve(rule, head=self._head.name, query=query, by_key=False)
        self._scan = scan
        self._condition = condition
        self._data_set = data_set
        self._environment = environment
        self._positions = columns_read(self._rule, scan, data_set.schema.width)

    def holds(self, values: Mapping[int, Any]) -> bool | None:
        if not self._positions <= values.keys() or not self._is_pure:
            return None
        return bool(self._compiled.rows([tuple(map(values.get, range(self._data_set.schema.width)))]))

    @cached_property
    def _is_pure(self) -> bool:
        walk = ImpurityWalk(max_items=QUICK_ITEMS)
        add_rule(walk, self._rule.scope, named_by_expressions([self._condition]), self._environment)
        return not (walk.new_calls((*LOCAL, OUTPUT, EVALUATION)) or walk.new_hiding_places() or walk.may_vary() or state_in(walk))

    @cached_property
    def _compiled(self) -> PartitionedRule:
        return PartitionedRule(self._rule, (self._data_set, self._head), self._environment, JoinInputs(), self._scan)


def _conditions_on(scan: nodes.Scan, later_clauses: Iterable[nodes.Clause]) -> Iterator[nodes.Expression]:
    """Yield the conditions after a scan, until another `for` binds one of its names anew."""
    for clause in later_clauses:
        if isinstance(clause, nodes.Condition):
            yield clause.test
        elif not set(target_names(scan.target)).isdisjoint(target_names(clause.target)):
            return


def _combined(tests: Sequence[_Test], *, decisive: bool) -> _Test:
    """Join tests with `or` if `decisive` is true, and otherwise with `and`. As in Python, the first decisive result ends the evaluation."""

    def combined(values: Mapping[int, Any]) -> bool | None:
        result: bool | None = not decisive
        for test in tests:
            holds = test(values)
            if holds is decisive:
                return decisive
            if holds is None:
                result = None
        return result

    return combined


def _undecided(values: Mapping[int, Any]) -> None:
    return None
