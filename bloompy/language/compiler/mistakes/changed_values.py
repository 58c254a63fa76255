"""Finds calls that change the value of a local name, such as `queue.pop()`. A name stands for its expression, so the change is lost."""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator, Mapping

from bloompy.base.syntax_trees import all_nodes
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.subquery_variable_renaming import Comprehension
from bloompy.language.compiler.symbol_table import MethodNames

_TAKING_METHODS = ("pop", "popitem", "popleft", "setdefault")
_TAKING_FUNCTIONS = ("next", "heappop", "heappushpop", "heapreplace")
_CONTAINER_METHODS = ("add", "append", "extend", "update", "remove", "discard")
"""Immutable values have methods of these names too, so they count only for a visible list, set or dict."""


def check_changed_values(names: MethodNames, body: list[ast.stmt], arguments: Mapping[str, ast.expr] | None = None) -> None:
    """Refuse each lost change in a rule method, or in a helper with these arguments."""
    for parameter, value in (arguments or {}).items():
        # A parameter is an assigned name whose value the caller may use again.
        body = [ast.Assign([ast.Name(parameter, ast.Store())], value), *body, ast.Expr(ast.Name(parameter, ast.Load()))]
    for name, call in lost_changes(body, names.followed_changes):
        message = f"{name} is recomputed each time it is used, so this change to it is lost"
        refuse_at(names, call, message, f"move {name} and its uses into a helper method that returns the result")


def lost_changes(body: list[ast.stmt], followed: Collection[ast.expr] = ()) -> Iterator[tuple[str, ast.Call]]:
    """Yield each call that changes an assigned value which Python would use again, with the name of that value."""
    if all(isinstance(statement, ast.Expr) for statement in body):
        return
    nodes = all_nodes(*body)
    # A call that is a whole statement is rewritten to an assignment, or refused.
    statements = {node.value for node in nodes if isinstance(node, ast.Expr)}
    calls = [node for node in nodes if isinstance(node, ast.Call) and node not in statements and node not in followed]
    for assignment in nodes:
        match assignment:
            case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, ast.expr() as value):
                call = next((node for node in calls if _changes(node, name, value)), None)
                if call is None:
                    continue
                uses = [node for node in nodes if isinstance(node, ast.Name) and node.id == name and isinstance(node.ctx, ast.Load)]
                loops = (all_nodes(node) for node in nodes if isinstance(node, ast.For | Comprehension))
                if len(uses) > 1 or any(call in loop and assignment not in loop for loop in loops):
                    yield name, call


def _changes(call: ast.Call, name: str, value: ast.expr) -> bool:
    """Return whether a call changes what `name = value` has assigned."""
    match call:
        case ast.Call(ast.Attribute(ast.Name(owner), method)) if owner == name:
            is_container = isinstance(value, ast.List | ast.Set | ast.Dict | Comprehension) or _callee(value) in ("list", "set", "dict")
            return method in _TAKING_METHODS or _callee(value) == "Random" or (is_container and method in _CONTAINER_METHODS)
        case ast.Call(_, [ast.Name(argument), *_]) if argument == name:
            return _callee(call) in _TAKING_FUNCTIONS
    return False


def _callee(node: ast.expr) -> str | None:
    """Return "f" for `f(…)` and `module.f(…)`, and None for any other node."""
    match node:
        case ast.Call(ast.Name(name) | ast.Attribute(_, name)):
            return name
    return None
