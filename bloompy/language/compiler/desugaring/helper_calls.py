"""Prepares a statement such as `self.step_down(term)`, so that `blocks` can go through the helper's statements in its place."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from contextlib import contextmanager
from types import FunctionType
from typing import NamedTuple

from bloompy.base.source_span import line_text
from bloompy.base.syntax_trees import all_nodes, changed, names_in
from bloompy.errors import ArityError, RuleError, UnsupportedStatement
from bloompy.language.compiler.borrowed_names import Function
from bloompy.language.compiler.desugaring.expressions import Rewriter
from bloompy.language.compiler.desugaring.known_arguments import without_stars
from bloompy.language.compiler.desugaring.local_names import Definition, LocalNames
from bloompy.language.compiler.desugaring.paths import Path, clauses_of
from bloompy.language.compiler.desugaring.shapes import is_none, outcomes
from bloompy.language.compiler.desugaring.templates import placed, tuple_of
from bloompy.language.compiler.helper_methods import functions_of, mangled, nodes_of
from bloompy.language.compiler.mistakes.changed_values import check_changed_values
from bloompy.language.compiler.symbol_table import ActiveCall, MethodNames

_CALLER = "the caller"
"""The key in `LocalNames.meanings` for all that the caller still needs. No variable can have this name."""


class HelperCall(NamedTuple):
    """The function that a statement calls, and the rewritten expression for each of its parameters."""

    function: Function
    arguments: dict[str, ast.expr]


def helper_call(rewriter: Rewriter, call: ast.Call, local: LocalNames, is_invariant: bool) -> HelperCall | None:
    """Resolve `self.name(…)`, `super().name(…)`, `Base.name(self, …)` or `function(self, …)`. Return None for any other call.

    Raises:
        RuleError: the helper's statements cannot take the place of the call, or the arguments do not fit.
    """
    names = rewriter.names
    name = mangled(call.func.attr, local.helper or names.function) if isinstance(call.func, ast.Attribute) else ""
    own_self = (local.helper or names.function).__code__.co_varnames[0]
    passes_self = bool(call.args) and ast.unparse(call.args[0]) == own_self
    if name not in names.scope.methods and not passes_self:
        return None
    callee = rewriter.value(call.func, local)
    method = rewriter.inliner.member(callee, local) if isinstance(callee, ast.Attribute) else None
    member = names.object_of(callee) if method is None and passes_self else method
    functions = functions_of(member)
    if not functions or (is_invariant and _gives_violations(functions[-1])):
        return None
    function = functions[-1]
    if function is not member or function.__code__.co_flags & (inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR):
        message = f"the statements of {function.__name__} become part of this rule, so it cannot have a decorator, `async` or `yield`"
        raise UnsupportedStatement(message, names.span(call), hint=f"write a plain `def {function.__name__}`")
    active = [outer.function for outer in names.active_calls]
    if function in active:
        cycle = " -> ".join(helper.__name__ for helper in [*active[active.index(function) :], function])
        hint = "write a `for` block, or put the arguments into a scratch and loop over it in a @rule method"
        raise UnsupportedStatement(f"a helper method that contains rules cannot be recursive: {cycle}", names.span(call), hint=hint)
    if name in names.scope.methods:
        names.members.add(name)
        names.inlined.add(name)
    arguments = [rewriter.items(argument, local) for argument in call.args]
    if method is not None:
        arguments.insert(0, placed(ast.Name(names.self_name, ast.Load()), call))
    keywords = [changed(keyword, value=rewriter.items(keyword.value, local)) for keyword in call.keywords]
    call = without_stars(changed(call, args=arguments, keywords=keywords))
    return HelperCall(function, rewriter.inliner.bound_arguments(function, call.args, call.keywords, call))


def _gives_violations(function: FunctionType) -> bool:
    """Return whether a helper has a result. In an `@invariant`, a call of it is then a query."""
    results = (node.value for node in nodes_of(function) if isinstance(node, ast.Return | ast.Yield | ast.YieldFrom))
    return any(result is not None and not is_none(result) for result in results)


@contextmanager
def inside(rewriter: Rewriter, call: HelperCall, at: ast.stmt, path: Path) -> Iterator[tuple[list[ast.stmt], LocalNames]]:
    """Yield the statements of the helper, and its names at their start. Until the end, each new rule notes the place of the call."""
    names = rewriter.names
    body = rewriter.inliner.body_of(call.function)
    local = LocalNames.at_start(names, body, call.function)
    for parameter, value in call.arguments.items():
        local.define(parameter, value)
    # Both methods give clauses to one query, so no variable of the helper may hide a name of the caller.
    # The caller also holds the arguments. So the helper cannot change them in place: Python would change them for both.
    held = tuple_of([outcome for value in call.arguments.values() for outcome in outcomes(value)], at)
    local.meanings[_CALLER] = Definition(held, names.locals | names_in(*clauses_of(path), *call.arguments.values()))
    names.active_calls.append(ActiveCall(call.function, names.statement_span(at)))
    try:
        yield body, local
    finally:
        names.active_calls.pop()
    check_changed_values(names, body, call.arguments)


def with_both_places(names: MethodNames, error: RuleError, statement: ast.stmt) -> RuleError:
    """If the error for a helper's statement points elsewhere, such as at an argument, let it name that statement, too."""
    own = names.span(statement)
    other = error.span
    if not names.active_calls or other is None or (other.file == own.file and own.line <= other.line <= own.end_line):
        return error
    if isinstance(error, ArityError):
        # This error points at the first value too many, but the statement has put the values together.
        error = ArityError(error.message, own, hint=error.hint)
        error.add_note(f"with a value from {line_text(other, own.file)}")
    else:
        error.add_note(f"for the statement in {line_text(own, other.file)}")
    return error


def has_return(body: list[ast.stmt]) -> bool:
    """Return whether Python can leave these statements early, and go on after the call."""
    return any(isinstance(node, ast.Return) for node in all_nodes(*body))
