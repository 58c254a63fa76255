"""Checks whether a rule can derive two different rows with the same key.

The check follows functional dependencies through the rule's query.

A *binding* is one assignment of values to the query's variables. A value is *determined* if it is equal in all bindings that derive the
same key.
These values are determined:

- a variable or column that the head copies into a key column;
- anything that a condition equates with a determined value;
- all non-lattice columns of a scanned row, if that row's key is determined.

If the head computes its value columns only from determined values, two rows with the same key cannot differ.
"""

from __future__ import annotations

from collections.abc import Callable

from bloompy.base.source_span import Span
from bloompy.language.analysis.dependencies import aggregates, ranks_rows
from bloompy.language.ir.equality_condition_classes import equalities
from bloompy.language.ir.nodes import (
    Aggregate,
    Condition,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Lookup,
    Member,
    Program,
    RowVariable,
    Rule,
    Scan,
    Variable,
)
from bloompy.language.ir.walk import has_aggregate, parts, target_names

type Determines = Callable[[str], bool]
"""Tells whether the named collection has only one row for each key.

The caller decides whether this must hold within one tick or for the whole run.
"""


def ambiguous(rule: Rule, program: Program, determines: Determines) -> Span | None:
    """Return the span of a head expression that may give one key different values. Return None if there is no such expression.

    Args:
        rule: the rule to check. Its head collection must have value columns that are not lattices.
        program: the program that has the rule.
        determines: takes the name of a collection, and tells whether it has only one row for each key.
    """
    closure = _KeyClosure(rule, program, determines)
    keys = program.schemas[rule.head].key_indexes
    values = [expression for i, expression in enumerate(rule.query.head) if i not in keys]
    if aggregates(rule.query):
        grouping = [column for column in rule.query.head if not has_aggregate(column)]
        if ranks_rows(rule.query):  # `agg.rank` forms no groups, so each binding gives its own row.
            return next((value.span for value in values if not closure.determined(value)), None)
        # If the key determines the group, each key gets only one row.
        if all(map(closure.determined, grouping)):
            return None
    return next((value.span for value in values if not closure.determined(value)), None)


def have_disjoint_keys(first: Rule, second: Rule, program: Program) -> bool:
    """Return whether two rules with the same head can never derive the same key.

    This is the case if they put different constants in a key column.
    """
    pairs = ((first.query.head[i], second.query.head[i]) for i in program.schemas[first.head].key_indexes)
    return any(isinstance(a, Const) and isinstance(b, Const) and a.value != b.value for a, b in pairs)


class _KeyClosure:
    """The values in a query that are determined by the key of the derived row. The constructor computes them up to a fixpoint.

    Attributes:
        scans: the scans of the query.
        bound: the variables that the query's `for` clauses bind.
        equal: the pairs of expressions that the query's conditions equate.
        known: the determined values. A column of a row is (row variable, column index), and any other variable is (name, -1).
    """

    def __init__(self, rule: Rule, program: Program, determines: Determines) -> None:
        self.rule = rule
        self.program = program
        self.determines = determines
        self.scans = [clause for clause in rule.query.body if isinstance(clause, Scan)]
        self.bound = {name for clause in rule.query.body if not isinstance(clause, Condition) for name in target_names(clause.target)}
        self.equal = list(equalities(rule.query.body))
        self.known: set[tuple[str, int]] = set()
        keys = program.schemas[rule.head].key_indexes
        for expression in (rule.query.head[i] for i in keys):
            self._mark_expression(expression)
        while self._grow():
            pass

    def determined(self, expression: Expression) -> bool:
        """Return whether the expression has only one value for each key of the head."""
        match expression:
            case Variable(name):
                # If the query does not bind the variable, it is the loop variable of a Python comprehension.
                # It then depends only on the other values in the expression.
                return (name, -1) in self.known or name not in self.bound
            case Field(RowVariable(name), _, index):
                return (name, index) in self.known
            case RowVariable(name, collection):
                return all((name, i) in self.known for i in range(self.program.schemas[collection].width))
            case Lookup(collection) | Get(collection) | Member(collection):
                return self.determines(collection) and all(map(self.determined, parts(expression)))
            case Aggregate() | Exists():
                return False
        return all(map(self.determined, parts(expression)))

    def _grow(self) -> bool:
        """Make one pass over the equalities and scans, and mark more values as determined. Return whether any of them is new."""
        before = len(self.known)
        for left, right in self.equal:
            if self.determined(left):
                self._mark_expression(right)
            if self.determined(right):
                self._mark_expression(left)
        for scan in self.scans:
            schema = self.program.schemas[scan.collection]
            if self.determines(scan.collection) and all(self._is_column_determined(scan, i) for i in schema.key_indexes):
                # A lattice column is not determined by its row's key, because its value grows.
                lattice_columns = {i for i, _ in schema.lattices}
                for i in range(schema.width):
                    if i not in lattice_columns:
                        self._mark_column(scan, i)
        return len(self.known) > before

    def _mark_expression(self, expression: Expression) -> None:
        """Mark an expression as determined, if it is just a variable, a column or a row."""
        match expression:
            case Variable(name):
                self.known.add((name, -1))
            case Field(RowVariable(name), _, index):
                self.known.add((name, index))
            case RowVariable(name, collection):
                self.known.update((name, i) for i in range(self.program.schemas[collection].width))

    def _is_column_determined(self, scan: Scan, column: int) -> bool:
        """Return whether this column of the scanned row is determined."""
        if isinstance(scan.target, tuple):
            name = scan.target[column]
            return isinstance(name, str) and (name, -1) in self.known
        return (scan.target, column) in self.known

    def _mark_column(self, scan: Scan, column: int) -> None:
        """Mark this column of the scanned row as determined."""
        if isinstance(scan.target, tuple):
            self.known.update((name, -1) for name in target_names(scan.target[column]))
        else:
            self.known.add((scan.target, column))
