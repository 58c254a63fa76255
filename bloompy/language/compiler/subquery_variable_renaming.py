"""Renames the variables of a subquery that clash with names around it.

As in Python, a variable of an inner comprehension hides an outer variable of the same name. But the compiler moves clauses between
queries, and inlines local names, such as `limit` after `limit = base + 1`. Either step could mix up the inner and the outer variable.
So the compiler first gives the inner variable a fresh name: if `x` is taken, `(x.a for x in self.c)` becomes
`(some_x.a for some_x in self.c)`.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Collection, Iterator

from bloompy.base.syntax_trees import all_nodes, children, copied

Comprehension = ast.GeneratorExp | ast.ListComp | ast.SetComp | ast.DictComp


def rename_apart[C: ast.expr](query: C, outer: Collection[str], fresh: Callable[[str], str]) -> C:
    """Return the expression with a fresh name for each variable that clashes with `outer`.

    This covers all variables that the expression binds, at any depth.

    If no name clashes, return the same object. Otherwise return a copy.

    Args:
        query: a comprehension, or an expression that may contain comprehensions and lambdas.
        outer: the names to avoid.
        fresh: a function that returns an unused name to replace a given name.
    """
    if not outer or not any(name in outer for node in all_nodes(query) for name in bound_names(node)):
        return query
    renamed = _VariableRenamer(outer, fresh).visit(copied(query))
    assert isinstance(renamed, type(query))
    return renamed


def reads_outer(query: Comprehension) -> bool:
    """Return whether the comprehension reads a name in its first `for` and also binds that name, as in `(x for x in x.items)`.

    As in Python, the first iterable sees the outer variable, and the rest of the comprehension sees the inner one.
    """
    read_by_first_loop = {node.id for node in all_nodes(query.generators[0].iter) if isinstance(node, ast.Name)}
    return any(name in read_by_first_loop for name in bound_names(query))


def free_names(node: ast.AST, bound: frozenset[str] = frozenset()) -> Iterator[str]:
    """Yield the names that the node reads, except those in `bound` and those that the node binds itself."""
    if isinstance(node, ast.Name):
        if node.id not in bound:
            yield node.id
        return
    bound_inside = bound.union(bound_names(node))
    first_iterable = node.generators[0].iter if isinstance(node, Comprehension) else None
    if first_iterable is not None:
        # The first iterable of a comprehension is evaluated in the enclosing scope.
        yield from free_names(first_iterable, bound)
    for child in children(node):
        yield from free_names(child, bound_inside)


def bound_names(node: ast.AST) -> Iterator[str]:
    """Yield the variables that a comprehension or lambda binds. Keyword-only parameters are left out, since they cannot be renamed."""
    match node:
        case ast.GeneratorExp(_, generators) | ast.ListComp(_, generators) | ast.SetComp(_, generators) | ast.DictComp(_, _, generators):
            for generator in generators:
                yield from (part.id for part in all_nodes(generator.target) if isinstance(part, ast.Name) and part.id != "_")
        case ast.Lambda(arguments):
            yield from (parameter.arg for parameter in (*arguments.posonlyargs, *arguments.args))


class _VariableRenamer(ast.NodeTransformer):
    """Renames each variable of a comprehension or lambda whose name is in `outer`. It changes the syntax tree in place.

    Attributes:
        outer: the names to avoid.
        fresh: a function that returns an unused name to replace a given name.
        new_names: the new name of each renamed variable in the current scope.
    """

    def __init__(self, outer: Collection[str], fresh: Callable[[str], str]) -> None:
        self.outer = outer
        self.fresh = fresh
        self.new_names = dict[str, str]()

    def visit_Name(self, node: ast.Name) -> ast.Name:
        node.id = self.new_names.get(node.id, node.id)
        return node

    def visit_arg(self, node: ast.arg) -> ast.arg:
        node.arg = self.new_names.get(node.arg, node.arg)
        return node

    def visit_Lambda(self, node: ast.Lambda) -> ast.Lambda:
        """Rename inside a lambda. The default values of its parameters belong to the enclosing scope."""
        node.args.defaults = [self.visit(default) for default in node.args.defaults]
        # `kw_defaults` has None for a parameter without a default.
        node.args.kw_defaults = [default and self.visit(default) for default in node.args.kw_defaults]
        enclosing_names = self._enter_scope(node)
        for parameter in [*node.args.posonlyargs, *node.args.args]:
            self.visit_arg(parameter)
        node.body = self.visit(node.body)
        self.new_names = enclosing_names
        return node

    def _comprehension(self, node: Comprehension) -> Comprehension:
        """Rename inside a comprehension. Its first iterable belongs to the enclosing scope."""
        first = node.generators[0]
        first.iter = self.visit(first.iter)
        enclosing_names = self._enter_scope(node)
        for generator in node.generators:
            generator.target = self.visit(generator.target)
            if generator is not first:
                generator.iter = self.visit(generator.iter)
            generator.ifs = [self.visit(test) for test in generator.ifs]
        for part in ("key", "value", "elt"):
            if hasattr(node, part):
                setattr(node, part, self.visit(getattr(node, part)))
        self.new_names = enclosing_names
        return node

    visit_GeneratorExp = visit_ListComp = visit_SetComp = visit_DictComp = _comprehension

    def _enter_scope(self, node: ast.AST) -> dict[str, str]:
        """Set `new_names` for the inside of a comprehension or lambda. Return its previous value, which the caller must restore."""
        enclosing_names = self.new_names
        variables = dict.fromkeys(bound_names(node))
        self.new_names = {name: new_name for name, new_name in enclosing_names.items() if name not in variables}
        self.new_names |= {name: self.fresh(name) for name in variables if name in self.outer}
        return enclosing_names
