"""Helpers that build small Python syntax trees for generated functions, and give them positions in the user's source.

Generated code mixes the user's variables with *internal* ones. The code generators write internal names with a leading underscore, as in
`_row`. The helpers here add the prefix "·", which gives `·_row`. No name in Python source can begin with that character, so an internal
name never clashes with one of the user's names. The samples in this package leave the prefix out.
"""

from __future__ import annotations

import ast
from functools import lru_cache
from typing import Any

from bloompy.base.source_span import Span
from bloompy.base.syntax_trees import all_nodes, children, copied
from bloompy.engine.planning.expressions_to_python_ast import place
from bloompy.language.ir.nodes import Target

type _Position = tuple[int, int, int, int]
"""The line, column, end line and end column of a node."""
_LEAF_CLASSES = frozenset({ast.Name, ast.Constant, ast.arg})
"""Nodes that have a position, but no children. Generated parameters have no annotations."""


def internal_name(identifier: str) -> str:
    """Return the name that an internal variable has in generated code. A name without a leading underscore stays unchanged."""
    return f"\u00b7{identifier}" if identifier.startswith("_") else identifier


def load_name(identifier: str) -> ast.Name:
    """Return the syntax that reads an internal variable."""
    return ast.Name(internal_name(identifier), ast.Load())


def user_name(identifier: str) -> ast.Name:
    """Return the syntax that reads a variable under exactly this name, without a prefix. Use it for the user's variables."""
    return ast.Name(identifier, ast.Load())


def attribute(variable: str, member: str) -> ast.expr:
    """Return the syntax that reads an attribute of an internal variable."""
    return ast.Attribute(load_name(variable), member, ast.Load())


def method_call(variable: str, method: str) -> ast.expr:
    """Return the syntax that calls a method of an internal variable without arguments."""
    return ast.Call(attribute(variable, method), [], [])


def parse(text: str) -> ast.expr:
    """Parse an expression that uses internal names. The result has no source positions."""
    [statement] = _parsed_internal(text)
    assert isinstance(statement, ast.Expr)
    return copied(statement.value)


def parse_target(text: str) -> ast.expr:
    """Parse an assignment or loop target that uses internal names, such as "_group, _lists"."""
    [assignment] = _parsed_internal(f"{text} = 0")
    assert isinstance(assignment, ast.Assign)
    return copied(assignment.targets[0])


def statements(text: str) -> list[ast.stmt]:
    """Parse statements that use internal names. The results have no source positions."""
    return [copied(statement) for statement in _parsed_internal(text)]


@lru_cache(maxsize=1024)
def _parsed_internal(text: str) -> list[ast.stmt]:
    """Parse statements, and add the prefix to their internal names. Most rules need the same texts, so callers share and copy the trees.

    Also remove the positions, so that `fill_positions` can replace them with positions in the user's source.
    """
    body = ast.parse(text).body
    for node in all_nodes(*body):
        if isinstance(node, ast.Name):
            node.id = internal_name(node.id)
        for position in node._attributes:
            delattr(node, position)
    return body


def assign(variable: str, value: ast.expr) -> ast.stmt:
    """Return the statement `variable = value` for an internal variable."""
    return ast.Assign([ast.Name(internal_name(variable), ast.Store())], value)


def target_syntax(target: Target) -> ast.expr:
    """Return the syntax for the target of a user's `for`: a name, or a nested tuple of names."""
    if isinstance(target, tuple):
        return ast.Tuple([target_syntax(part) for part in target], ast.Store())
    return ast.Name(target, ast.Store())


def function_syntax(name: str, arguments: list[str], body: list[ast.stmt]) -> ast.stmt:
    """Return the definition of a function with positional parameters."""
    parameters = ast.arguments([], [ast.arg(argument) for argument in arguments], None, [], [], None, [])
    return ast.FunctionDef(name, parameters, body)


def at(statement: ast.stmt, span: Span) -> ast.stmt:
    """Set the position of a statement in the user's source, and return the statement."""
    place(statement, span)
    return statement


def iterating(loop: ast.stmt, source: ast.expr) -> ast.stmt:
    """Replace the iterable of a `for` loop with `source`, and return the loop."""
    assert isinstance(loop, ast.For)
    loop.iter = source
    return loop


def fill_positions(tree: ast.AST) -> None:
    """Give a position to every node that has none, as `compile` requires.

    A statement takes the position of the first node inside it that has one. If there is no such node, the statement takes its parent's
    position. Other nodes always take their parent's position.
    """
    _fill(tree, (1, 0, 1, 0))


def _fill(node: Any, around: _Position) -> None:
    """Fill in the positions of a subtree. `around` is the parent's position."""
    if hasattr(node, "lineno"):
        around = (node.lineno, node.col_offset, node.end_lineno, node.end_col_offset)
    elif node._attributes:
        if isinstance(node, ast.stmt) and not isinstance(node, ast.FunctionDef):
            around = _first_position(node) or around
        node.lineno, node.col_offset, node.end_lineno, node.end_col_offset = around
    for child in children(node):
        # Most nodes are leaves, which need no call.
        if type(child) not in _LEAF_CLASSES:
            _fill(child, around)
        elif not hasattr(child, "lineno"):
            leaf: Any = child
            leaf.lineno, leaf.col_offset, leaf.end_lineno, leaf.end_col_offset = around


def _first_position(root: ast.AST) -> _Position | None:
    """Return the position of the first node in a subtree that has one, in breadth-first order, or None."""
    queue: list[Any] = [root]
    for node in queue:
        if hasattr(node, "lineno"):
            return (node.lineno, node.col_offset, node.end_lineno, node.end_col_offset)
        queue += children(node)
    return None
