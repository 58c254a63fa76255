"""Rejects views that could have two values for one key while messages are in flight.

On a single node, two values for a key raise a `KeyConflict`. Across nodes, there can be two values for a while even if only one remains in
the end. For example, a new row has reached one node, and the old row has not yet left another node.
So if a view depends on remote rows, its rules must never be able to derive two values for a key. A *value column* is a column that is not
part of the key.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from itertools import combinations

from bloompy.engine.planning.lookups_to_joins import desugared
from bloompy.errors import Misplaced
from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.key_conflict_check import have_disjoint_keys
from bloompy.language.analysis.stratification import closure_of
from bloompy.language.compiler.hidden_temporaries import GROUPS
from bloompy.language.ir.equality_condition_classes import column
from bloompy.language.ir.nodes import Expression, Program, Rule, Scan, Select
from bloompy.language.ir.walk import free_names, has_aggregate, parts, target_names
from bloompy.schema import Schema
from bloompy.stages.localize.rule_placement import PlacementPlan, equivalences_of


def check_key_conflicts(program: Program, plans: Mapping[int, PlacementPlan]) -> None:
    """Reject the views that could get two values for a key because rows from other nodes arrive late.

    Args:
        program: the whole program.
        plans: the plan of each global rule, by `id(rule)`.

    Raises:
        Misplaced: there is such a view. The error points at one of its rules.
    """
    lagging = _lagging_views(program, plans)
    rules_by_head: dict[str, list[Rule]] = {}
    for rule in program.rules:
        if id(rule) in plans and rule.head in lagging and _unmerged_value_columns(program.schemas[rule.head]):
            rules_by_head.setdefault(rule.head, []).append(rule)
    for head, rules in rules_by_head.items():
        schema = program.schemas[head]
        for rule in rules:
            if _depends_on_remote_rows(rule, lagging, program, plans):
                _check_rule(rule, schema, program)
        # Two rules are safe only if they can never derive the same key. For that, they must have different constants in a key column.
        for first, second in combinations(rules, 2):
            if not have_disjoint_keys(first, second, program):
                column_name = schema.names[_unmerged_value_columns(schema)[0]]
                problem = f"two rules could derive different values of {column_name} for the same row of {head}"
                raise _conflict_error(
                    second,
                    problem,
                    "let both rules fill a view without value columns, and then choose one value, for example with agg.min(…)",
                )


def _lagging_views(program: Program, plans: Mapping[int, PlacementPlan]) -> set[str]:
    """Return the views that can be out of date because they depend, directly or not, on rows of other nodes."""
    rules = [rule for rule in program.rules if rule.operator in ("<=", "=") and rule.head]
    return closure_of((), lambda lagging: (rule.head for rule in rules if _depends_on_remote_rows(rule, lagging, program, plans)))


def _depends_on_remote_rows(rule: Rule, lagging: set[str], program: Program, plans: Mapping[int, PlacementPlan]) -> bool:
    """Return whether a rule involves other nodes itself, or reads one of the `lagging` views."""
    plan = plans.get(id(rule))
    if plan is not None and plan.crosses:
        return True
    return any(reference.collection in lagging for reference in references(rule, program.schemas))


def _unmerged_value_columns(schema: Schema) -> list[int]:
    """Return the indexes of the columns that can conflict: the value columns that are not lattices."""
    lattice_columns = {i for i, _ in schema.lattices}
    return [i for i, declared in enumerate(schema.columns) if not declared.key and i not in lattice_columns]


def _check_rule(rule: Rule, schema: Schema, program: Program) -> None:
    """Raise `Misplaced` unless each value that a rule derives is an aggregate, or is determined by the key of the derived row."""
    query = desugared(rule.query, program.schemas)
    dependencies = _KeyDependencies(query, [query.head[i] for i in schema.key_indexes], program)
    for i in _unmerged_value_columns(schema):
        if not has_aggregate(query.head[i]) and not dependencies.determines(query.head[i]):
            problem = f"two nodes could derive different values of {schema.names[i]} for the same row of {rule.head}"
            hint = f"choose one, as in agg.min(…), declare {schema.names[i]} as a lattice, or put it before the arrow"
            raise _conflict_error(rule, problem, hint)


def _conflict_error(rule: Rule, problem: str, hint: str) -> Misplaced:
    return Misplaced(f"{rule.label}: while updates are in flight, {problem}", rule.span, hint=hint)


class _KeyDependencies:
    """The functional dependencies of a query: which expressions are determined by the key of the derived row.

    Suppose that the query reads a row. If the derived row's key determines that row's key, it also determines all other columns of that
    row. The constructor repeats this step until nothing new follows.

    Attributes:
        equivalences: the expressions that the query's conditions make equal.
        keys: the key expressions of the head, and all expressions that equal one of them.
        determined_names: the variables of the rows that the key determines.
    """

    def __init__(self, query: Select, keys: Sequence[Expression], program: Program) -> None:
        self.equivalences = equivalences_of(query.body)
        self.keys = {equivalent for key in keys for equivalent in self.equivalences.equal(key)}
        self.determined_names: set[str] = set()
        scans = [clause for clause in query.body if isinstance(clause, Scan)]
        while True:
            names = {name for scan in scans if self._determines_row(scan, program) for name in target_names(scan.target)}
            if names <= self.determined_names:
                break
            self.determined_names |= names

    def _determines_row(self, scan: Scan, program: Program) -> bool:
        """Return whether all key columns of a scan's row are determined, so that the scan finds at most one row."""
        schema = program.schemas[scan.collection]
        key_indexes: Sequence[int] = schema.key_indexes
        # For a grouped aggregate, the compiler generates a hidden collection, which declares all its columns as keys.
        # But each group has one row, so the grouping columns are enough.
        if program.by_name[scan.collection].form == GROUPS:
            groups = next(rule.query for rule in program.rules if rule.head == scan.collection)
            key_indexes = [i for i, expression in enumerate(groups.head) if not has_aggregate(expression)]
        return self._determines_all(column(scan, i, schema) for i in key_indexes)

    def _determines_all(self, expressions: Iterable[Expression]) -> bool:
        return all(self.determines(expression) for expression in expressions)

    def determines(self, expression: Expression) -> bool:
        """Return whether an expression has only one value for each key of the head."""
        for equivalent in self.equivalences.equal(expression):
            if equivalent in self.keys or self.determined_names.issuperset(free_names(equivalent)):
                return True
        operands = parts(expression)
        return bool(operands) and self._determines_all(operands)
