"""Lets a statement call a function only once for each binding, however often it uses the names of `a, b = f(x)`.

The call becomes a clause, `for result in (f(x),)`, before its first use. That cannot raise a new error: the assignment is on the path of
the statement, so Python would have made the call by then.
"""

from __future__ import annotations

import ast
import inspect

from bloompy.base.syntax_trees import changed, copied, names_in
from bloompy.language.compiler.desugaring.paths import Assignment, Path, conjuncts
from bloompy.language.compiler.desugaring.shapes import aggregate_in, calls, is_query, is_written_row, reads_collections
from bloompy.language.compiler.desugaring.templates import Clause, Query, loops_of, placed, tuple_of
from bloompy.language.compiler.subquery_variable_renaming import bound_names
from bloompy.language.compiler.support_functions import unpacked
from bloompy.language.compiler.symbol_table import AsVariable, MethodNames, NoLoop
from bloompy.lattices import growth_of


def with_shared_calls(names: MethodNames, query: Query, path: Path) -> Query:
    """Return the query, with a variable for each call on the path that it would otherwise repeat."""
    # A later call may contain an earlier one, so it must come first.
    for step in reversed(path):
        if isinstance(step, Assignment) and (call := _shareable_call(names, step.value)) is not None:
            query = _shared(names, query, call, step.name)
    return query


def _shareable_call(names: MethodNames, value: ast.expr) -> ast.Call | None:
    """Return the call behind an assigned value, unless the compiler must see it in its place, or its result can be read only once."""
    if isinstance(value, ast.Subscript) and calls(names, value.value, unpacked):
        value = value.value
    if not isinstance(value, ast.Call) or is_written_row(names, value) or reads_collections(names, value) or aggregate_in(names, value):
        return None
    function = names.scope.methods.get(names.path(value.func) or "") or names.object_of(value.func)
    is_cheap_or_lazy = getattr(function, "__module__", None) in ("builtins", "itertools") or inspect.isgeneratorfunction(function)
    return None if is_cheap_or_lazy or growth_of(function) is not None else value


def _shared(names: MethodNames, query: Query, call: ast.Call, name: str) -> Query:
    """Bind one call, if the query uses it several times."""
    replacer = _CallReplacer(names, call, names.fresh(name))
    copy = copied(query)
    parts: list[Clause] = []
    for loop in copy.generators:
        if not isinstance(getattr(loop.target, "ctx", None), NoLoop):
            parts.append(changed(loop, ifs=[]))
        parts += [part for test in loop.ifs for part in conjuncts(test)]
    replaced: list[Clause] = []
    for part in (*parts, copy.elt):
        was_unused = not replacer.uses
        new_part = changed(part, iter=replacer.source(part.iter)) if isinstance(part, ast.comprehension) else replacer.visit(part)
        if was_unused and replacer.uses:
            replaced.append(ast.comprehension(placed(ast.Name(replacer.variable, ast.Store()), call), tuple_of([call], call), [], 0))
        replaced.append(new_part)
    return changed(query, elt=replaced[-1], generators=loops_of(replaced[:-1])) if replacer.uses > 1 else query


class _CallReplacer(ast.NodeTransformer):
    """Replaces the copies of one call by a variable, and counts them."""

    def __init__(self, names: MethodNames, call: ast.Call, variable: str) -> None:
        self.variable = variable
        self.uses = 0
        self._names = names
        self._call = call
        self._needed_names = names_in(call)

    def source(self, node: ast.expr) -> ast.AST:
        """Replace in what a `for` of the statement runs over. A selection is no subquery there."""
        return self.generic_visit(node) if self._names.scanned_collection(node) is not None else self.visit(node)

    def visit(self, node: ast.AST) -> ast.expr:
        if isinstance(node, ast.Call) and node.lineno == self._call.lineno and ast.dump(node) == ast.dump(self._call):
            self.uses += 1
            return placed(ast.Name(self.variable, AsVariable()), node)
        # A subquery stores the outer variables that it uses in rows, and the result of the call may not be hashable.
        is_subquery = isinstance(node, ast.SetComp) or (isinstance(node, ast.expr) and is_query(self._names, node))
        if not is_subquery and self._needed_names.isdisjoint(bound_names(node)):
            self.generic_visit(node)
        return node  # type: ignore[return-value]  # It is an expression if the caller gave one.
