"""Builds the invariants for `assert` and `raise`. A violation shows the message, and the variables of the loops around the statement."""

from __future__ import annotations

import ast
from collections.abc import Iterator

from bloompy import declarations
from bloompy.lang.desugaring.local_names import assigned_names
from bloompy.lang.desugaring.paths import Path, Test, clauses_of, conjuncts
from bloompy.lang.desugaring.shapes import reads_collections
from bloompy.lang.desugaring.templates import built, placed, query_of
from bloompy.lang.symbol_table import AsVariable, MethodNames


def violations(names: MethodNames, statement: ast.Assert | ast.Raise, message: ast.expr | None, path: Path) -> Iterator[ast.expr]:
    """Yield queries with a row for each way along the path. For a `raise`, evaluating the message raises the error."""
    if message is not None:
        yield _query(names, statement, message, path)
    # A lookup in the message may find no row. That drops the binding, but the tick must fail all the same.
    if message is None or reads_collections(names, message):
        source = ast.unparse(statement.test if isinstance(statement, ast.Assert) else statement)
        yield _query(names, statement, placed(ast.Constant(source), statement), path)


def _query(names: MethodNames, at: ast.stmt, message: ast.expr, path: Path) -> ast.expr:
    variables = assigned_names(*(step.target for step in path if isinstance(step, ast.comprehension)))
    columns = {name: placed(ast.Name(name, AsVariable()), at) for name in variables if name != "assertion" and not name.startswith("_")}
    keywords = [
        placed(ast.keyword(name, built(names, "hashable(_0)", at, value)), at) for name, value in {"assertion": message, **columns}.items()
    ]
    function = placed(ast.Name(names.name_for_value("row", declarations.row), ast.Load()), at)
    return query_of(placed(ast.Call(function, [], keywords), at), clauses_of(path), at)


def rows_asserted(names: MethodNames, test: ast.expr) -> Iterator[Test]:
    """Yield each `key in self.table` of an assertion. With these on their path, the lines below get no warning of a missing row.

    Other conditions stay out, because they could make a rule depend on itself through a negation, or make its rows transient.
    """
    for part in conjuncts(test):
        match part:
            case ast.Compare(_, [ast.In()], [source]) if (table := names.collection(source)) is not None and table.kind == "table":
                yield Test(part)
