"""Builds the invariants for `assert` and `raise`. A violation shows the message, and the variables of the loops around the statement."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator

from bloompy.base.syntax_trees import all_nodes
from bloompy.language import declarations
from bloompy.language.compiler.class_scope import TICK_VALUES
from bloompy.language.compiler.desugaring.local_names import assigned_names
from bloompy.language.compiler.desugaring.paths import Path, Test, clauses_of, conjuncts
from bloompy.language.compiler.desugaring.shapes import reads_collections
from bloompy.language.compiler.desugaring.templates import built, placed, query_of
from bloompy.language.compiler.symbol_table import AsVariable, MethodNames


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


def leaves_only_by_raise(statement: ast.If | ast.Match) -> bool:
    """Return whether no branch skips the lines below with `continue` or `return`. Such a statement is at most an assertion for them."""
    return not any(isinstance(node, ast.Continue | ast.Return) for node in all_nodes(statement))


def asserted_tests(names: MethodNames, conditions: Iterable[ast.expr]) -> Iterator[Test]:
    """Yield those conditions of an assertion that the lines below get on their path.

    The tick fails if a condition is false, so these lines need none of them. But with them, the tick fails with the author's own error,
    and a lookup counts as guarded. We stop at the first one that reads the state, other than `key in self.table`.
    It could drop a binding for a missing row, make a rule depend on itself through a negation, or make its rows transient.
    """
    for condition in conditions:
        match condition:
            case ast.Compare(key, [ast.In()], [source]) if (table := names.collection(source)) is not None and table.kind == "table":
                operand = key
            case _:
                operand = condition
        reads_tick = any(isinstance(node, ast.Attribute) and names.path(node) in TICK_VALUES for node in all_nodes(operand))
        if reads_tick or reads_collections(names, operand):
            return
        yield Test(condition)


def rows_asserted(names: MethodNames, test: ast.expr) -> list[Test]:
    """Return the `key in self.table` tests of an `assert`. Unlike a `raise`, it has no error of its own that must come first."""
    return [step for step in asserted_tests(names, conjuncts(test)) if reads_collections(names, step.condition)]
