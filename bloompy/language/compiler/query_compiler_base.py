"""`QueryBindings`, the base class of the query compiler. It tracks the variables that are in scope.

The compiler has three layers: `QueryBindings`, its subclass `ExpressionCompiler`, and that class's subclass `QueryCompiler`.
The subclasses import helper modules such as `aggregate_call_compiler` and `query_heads`. The helpers call back through `QueryBindings`,
which avoids an import cycle.
"""

from __future__ import annotations

import ast
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from typing import Any, Self

from bloompy.base.source_span import Span
from bloompy.language.compiler.borrowed_names import MISSING
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir import nodes

type Head = list[tuple[nodes.Expression, ast.expr]]
"""The columns of a query's head. Each is a pair: the compiled expression, and the syntax that it came from."""


class QueryBindings(ABC):
    """The variables that one query has bound so far, and the methods that compile parts of the query.

    The compiler goes through the clauses from left to right, and updates these attributes as it goes.

    Attributes:
        names: the names of the rule method that contains the query.
        rows: maps each row variable to the name of its collection. `for l in self.link` adds "l": "link".
        values: the type of each other variable, or Any if the type is unknown. `for a, b in self.link` adds "a" and "b".
        bound_later: the variables that a later `for` of the query binds. They are used only in error messages.
        inside: "comprehension" or "lambda" while we compile inside a plain Python comprehension or a lambda; otherwise "".
        aggregates_allowed: True while we compile the head of a comprehension, outside any aggregate.
        clauses_so_far: the clauses of the enclosing queries, followed by the clauses of this query that are already compiled.
        passed_tests: the earlier operands of each `and`, and the test of each `… if … else …`, around the current expression.
            In an operation, these include the negated tests before an `or` or an `else`.
        unlisted: the variables whose values these clauses do not give, such as the parameters of a lambda.
    """

    def __init__(self, names: MethodNames, rows: dict[str, str], values: dict[str, Any], bound_later: Iterable[str] = ()) -> None:
        self.names = names
        self.rows = dict(rows)
        self.values = dict(values)
        self.bound_later = set(bound_later)
        self.inside = ""
        self.aggregates_allowed = False
        self.clauses_so_far: list[nodes.Clause] = []
        self.passed_tests: tuple[nodes.Expression, ...] = ()
        self.unlisted: frozenset[str] = frozenset()

    def span(self, node: ast.AST) -> Span:
        """Return the position of a node in the source file."""
        return self.names.span(node)

    def nested(self, inside: str, bound: list[str]) -> Self:
        """Return the bindings for the inside of a plain Python comprehension or a lambda.

        Args:
            inside: "comprehension" or "lambda".
            bound: the variables that the comprehension or lambda binds. They hide outer variables of the same name.
        """
        inner = type(self)(self.names, self.rows, self.values, self.bound_later)
        inner.inside = inside
        inner.clauses_so_far = [*self.clauses_so_far]
        inner.passed_tests = self.passed_tests
        inner.unlisted = self.unlisted.union(bound)
        for name in bound:
            inner.rows.pop(name, None)
            inner.values[name] = Any
        return inner

    def without_aggregates(self, node: ast.expr) -> nodes.Expression:
        """Compile an expression, and reject any aggregate in it."""
        allowed, self.aggregates_allowed = self.aggregates_allowed, False
        try:
            return self.read(node)
        finally:
            self.aggregates_allowed = allowed

    def binds(self, name: str) -> bool:
        """Return whether the name is defined here: as a variable of the query, a closure variable, a global or a builtin."""
        return name in self.rows or name in self.values or self.names.object(name) is not MISSING

    def subquery(self) -> Self:
        """Return the bindings for a subquery, which can use all variables that this query has bound so far."""
        inner = type(self)(self.names, self.rows, self.values)
        inner.clauses_so_far = [*self.clauses_so_far]
        inner.passed_tests = self.passed_tests
        inner.unlisted = self.unlisted
        return inner

    @abstractmethod
    def in_comprehension(self, loop: ast.comprehension, source: nodes.Expression, variables: list[str]) -> Self:
        """Return the bindings after one `for` of a plain Python comprehension, which binds these variables to the items of `source`."""

    @abstractmethod
    def clauses(self, generators: list[ast.comprehension]) -> Iterator[nodes.Clause]:
        """Compile the `for` and `if` clauses of a comprehension in the order written, and bind their variables."""

    @abstractmethod
    def read(self, node: ast.expr) -> nodes.Expression:
        """Compile an expression to the IR. A mistake raises a RuleError that points at the innermost wrong node."""

    @abstractmethod
    def column(self, row: nodes.RowVariable | nodes.Lookup | nodes.Get, node: ast.Attribute) -> nodes.Field:
        """Compile `row.column`, where the row is already compiled."""

    @abstractmethod
    def row_of(self, source: nodes.Collection, key: nodes.Expression, node: ast.expr) -> nodes.Lookup | nodes.Get:
        """Return the lookup of `key` in the collection `source`. If the collection has a default, a missing key gives the default row."""
