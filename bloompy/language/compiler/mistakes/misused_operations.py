"""Refuses code that calls an operation as if it were a helper method. In a rule, `self.book(…)` would only select calls of this tick."""

from __future__ import annotations

import ast
from collections.abc import Iterable

from bloompy.base.syntax_trees import all_nodes
from bloompy.errors import UnsupportedStatement
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir.program import is_operation


def check_uses_of_operations(names: MethodNames, syntax: Iterable[ast.AST]) -> None:
    """Raise UnsupportedStatement for a call of an operation, except for a selection by columns over which a rule loops."""
    collections = names.scope.collections
    if not any(name.endswith(".reply") for name in collections):
        return
    nodes = [*all_nodes(*syntax)]
    looped = {node.iter for node in nodes if isinstance(node, ast.For | ast.comprehension)}
    for node in nodes:
        match node:
            case ast.Call(ast.Attribute(ast.Call(ast.Name("super")), name)) if is_operation(name, collections):
                message = f"super().{name}(…) can only keep the inherited operation as it is"
                hint = (
                    f"in the operation {name}, pass on its arguments unchanged, outside all blocks and before any other `return`; "
                    "to use the result, move the code into a helper method"
                )
            case ast.Call(function, arguments) if is_operation(name := names.path(function) or "", collections):
                if node in looped and not arguments and not names.is_operation:
                    continue
                message = f"{name} is an operation, so only clients can call it"
                hint = f"move the shared code into a helper method; to read the calls of this tick, write `for call in self.{name}:`"
            case ast.Attribute(owner, "waiting") if is_operation(name := names.path(owner) or "", collections) and not names.path(node):
                message = f"no call of {name} can wait"
                hint = "declare it with @operation(waits=True)"
            case _:
                continue
        raise UnsupportedStatement(message, names.span(node), hint=hint)
