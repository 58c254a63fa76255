"""Marks each name in an expression as a variable or as a named value, according to its scope.

After `n = 3`, the name `n` in `(x.a + n for x in self.c)` is a named value. But in `(n.a for n in self.c)`, the loop variable `n` hides the
named value. We store the mark in the `ctx` of the `ast.Name` node, as `AsValue` or `AsVariable`. Other names stay unmarked.
"""

from __future__ import annotations

import ast
from collections.abc import Mapping

from bloompy.base.syntax_trees import all_nodes
from bloompy.language.compiler.subquery_variable_renaming import Comprehension
from bloompy.language.compiler.symbol_table import AsValue, AsVariable, MethodNames

type _Scope = Mapping[str, ast.comprehension | ast.Lambda]
"""For each variable in scope, the `for` clause or lambda that binds it."""


class MarkedExpression:
    """An expression whose names are marked. The constructor sets the marks, and so changes the syntax tree in place.

    Attributes:
        parents: the parent of each node in the tree.
        binders: for each use of a variable, the `for` clause or lambda that binds the variable.
    """

    def __init__(self, names: MethodNames, root: ast.expr) -> None:
        self._names = names
        self.parents = {child: node for node in all_nodes(root) for child in ast.iter_child_nodes(node)}
        self.binders: dict[ast.Name, ast.comprehension | ast.Lambda] = {}
        self._mark(root, {})

    def uses(self, loop: ast.comprehension) -> list[ast.Name]:
        """Return all uses of the variables that this `for` clause binds."""
        return [use for use, binder in self.binders.items() if binder is loop]

    def _mark(self, node: ast.AST, scope: _Scope) -> None:
        """Mark all names in the node and below it."""
        if isinstance(node, ast.Name):
            self._mark_name(node, scope)
        elif isinstance(node, Comprehension):
            self._mark_comprehension(node, scope)
        elif isinstance(node, ast.Lambda):
            # The default values of the parameters belong to the scope around the lambda.
            self._mark(node.args, scope)
            arguments = [child.arg for child in ast.iter_child_nodes(node.args) if isinstance(child, ast.arg)]
            self._mark(node.body, {**scope, **dict.fromkeys(arguments, node)})
        else:
            for child in ast.iter_child_nodes(node):
                self._mark(child, scope)

    def _mark_name(self, node: ast.Name, scope: _Scope) -> None:
        """Mark one name. A variable hides a named value of the same name."""
        if node.id in scope:
            node.ctx = AsVariable()
            self.binders[node] = scope[node.id]
        elif node.id in self._names.named_values:
            node.ctx = AsValue()

    def _mark_comprehension(self, node: Comprehension, scope: _Scope) -> None:
        """Mark the names in a comprehension. A variable is in scope only after its `for`, so `for vote in vote` reads the outer `vote`."""
        for loop in node.generators:
            self._mark(loop.iter, scope)
            variables = [part.id for part in all_nodes(loop.target) if isinstance(part, ast.Name) and part.id != "_"]
            scope = {**scope, **dict.fromkeys(variables, loop)}
            for test in loop.ifs:
                self._mark(test, scope)
        for part in (node.key, node.value) if isinstance(node, ast.DictComp) else (node.elt,):
            self._mark(part, scope)
