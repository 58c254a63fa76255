"""Marks the variables that hide a temporary of the same name.

After `vote = (… for …)`, the query `(vote.who for vote in vote)` has the name in both meanings. The variable gets the mark `AsVariable` in
the `ctx` of its `ast.Name`, so `MethodNames.collection` can tell the two apart.
"""

from __future__ import annotations

import ast
from collections.abc import Collection

from bloompy.base.syntax_trees import copied, names_in
from bloompy.language.compiler.subquery_variable_renaming import Comprehension
from bloompy.language.compiler.symbol_table import AsVariable


def with_marked_variables(query: ast.expr, temporaries: Collection[str]) -> ast.expr:
    """Return a copy of a query in which the variables are marked, or the query itself if it has no name of a temporary."""
    if not temporaries or names_in(query).isdisjoint(temporaries):
        return query
    query = copied(query)
    _mark(query, set())
    return query


def _mark(node: ast.AST, variables: set[str]) -> None:
    if isinstance(node, ast.Name):
        if node.id in variables:
            node.ctx = AsVariable()
    elif isinstance(node, Comprehension):
        # A variable is in scope only after its `for`.
        for loop in node.generators:
            _mark(loop.iter, variables)
            variables = variables | (names_in(loop.target) - {"_"})
            for test in loop.ifs:
                _mark(test, variables)
        for part in (node.key, node.value) if isinstance(node, ast.DictComp) else (node.elt,):
            _mark(part, variables)
    elif isinstance(node, ast.Lambda):
        # The default values of the parameters belong to the scope around the lambda.
        _mark(node.args, variables)
        _mark(node.body, variables | {child.arg for child in ast.iter_child_nodes(node.args) if isinstance(child, ast.arg)})
    else:
        for child in ast.iter_child_nodes(node):
            _mark(child, variables)
