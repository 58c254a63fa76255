"""Finds the statement `super().name()`, by which a rule method keeps the rules of the method that it overrides.

The statement itself gives no rule. `bloompy/program/inheritance.py` puts both methods into the program.
"""

from __future__ import annotations

import ast
from types import FunctionType

from bloompy.base.syntax_trees import all_nodes
from bloompy.errors import SourceNotAvailable
from bloompy.language.compiler.source_lookup import function_syntax


def calls_super(function: FunctionType) -> bool:
    """Return whether a rule method keeps the inherited rules."""
    try:
        body = function_syntax(function).body
    except SourceNotAvailable:
        return False  # The compiler reports the missing source.
    return without_super_calls(body, function) != body


def without_super_calls(body: list[ast.stmt], function: FunctionType) -> list[ast.stmt]:
    """Return the statements of a rule method without each `super().name()` that Python would always reach.

    Any other such call stays, and the compiler refuses it.
    """
    if "super" not in function.__code__.co_names:
        return body
    statements: list[ast.stmt] = []
    for position, statement in enumerate(body):
        if isinstance(statement, ast.Expr | ast.Return) and _is_super_call(statement.value, function):
            if isinstance(statement, ast.Return):
                break
        elif _may_return(statement):
            return [*statements, *body[position:]]
        else:
            statements.append(statement)
    return statements


def _is_super_call(node: ast.expr | None, function: FunctionType) -> bool:
    """Return whether an expression is `super().name()` or `super(OwnClass, self).name()`, with the name of this method.

    An operation must pass on its own arguments, because the inherited rules read the same calls.
    """
    match node:
        case ast.Call(ast.Attribute(ast.Call(ast.Name("super"), arguments, []), function.__name__), passed, keywords):
            code = function.__code__
            own = code.co_varnames[1 : code.co_argcount + code.co_kwonlyargcount]
            given = dict(zip(own, map(ast.unparse, passed), strict=False)) | {str(word.arg): ast.unparse(word.value) for word in keywords}
            if len(passed) + len(keywords) != len(own) or any(given.get(name) != name for name in own) or _assigns_any(function, own):
                return False
            own_class = function.__qualname__.rpartition(".")[0].rpartition(".")[2]
            return [*map(ast.unparse, arguments)] in ([], [own_class, function.__code__.co_varnames[0]])
    return False


def _assigns_any(function: FunctionType, names: tuple[str, ...]) -> bool:
    nodes = all_nodes(*function_syntax(function).body) if names else ()
    return any(isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store) and node.id in names for node in nodes)


def _may_return(statement: ast.stmt) -> bool:
    return not isinstance(statement, ast.FunctionDef) and any(isinstance(node, ast.Return) for node in all_nodes(statement))
