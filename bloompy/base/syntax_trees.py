"""Walks and copies Python's syntax trees. `ast.walk` and `copy.deepcopy` do the same, but take several times as long."""

from __future__ import annotations

import ast
from typing import Any

LEAVES = (ast.expr_context, ast.operator, ast.cmpop, ast.boolop, ast.unaryop)
"""The nodes that have neither children nor a position. Copies share them, and walks skip them."""
_BRANCHES = frozenset(
    cls for cls in vars(ast).values() if isinstance(cls, type) and issubclass(cls, ast.AST) and not issubclass(cls, LEAVES)
)
"""The classes of all other nodes. A lookup in this set is much faster than `isinstance`."""


def children(node: ast.AST) -> list[ast.AST]:
    """Return the nodes directly below a node."""
    nodes: list[Any] = []
    if type(node) is ast.Name or type(node) is ast.Constant:
        return nodes
    for field in node._fields:
        child = getattr(node, field, None)
        if type(child) is list:
            for item in child:
                if type(item) in _BRANCHES:
                    nodes.append(item)
        elif type(child) in _BRANCHES:
            nodes.append(child)
    return nodes


def all_nodes(*roots: ast.AST) -> list[ast.AST]:
    """Return the roots and all nodes below them, breadth-first."""
    queue = [*roots]
    for node in queue:
        queue += children(node)
    return queue


def changed[N: ast.AST](node: N, **fields: object) -> N:
    """Return a node like this one, with other values in some fields. Both share their remaining children."""
    new = ast.AST.__new__(type(node))
    new.__dict__ = node.__dict__ | fields
    return new


def copied[N: ast.AST](node: N) -> N:
    """Return a deep copy. If the tree has one node in two places, the copy has two nodes."""
    new = ast.AST.__new__(type(node))
    fields = new.__dict__ = node.__dict__.copy()
    if type(node) is ast.Name or type(node) is ast.Constant:
        return new
    for field in node._fields:
        child: Any = fields.get(field)
        if type(child) is list:
            fields[field] = [copied(item) if type(item) in _BRANCHES else item for item in child]
        elif type(child) in _BRANCHES:
            fields[field] = copied(child)
    return new


def names_in(*roots: ast.AST) -> set[str]:
    """Return all names that the trees read or assign."""
    return {node.id for node in all_nodes(*roots) if isinstance(node, ast.Name)}


def without_docstring(body: list[ast.stmt]) -> list[ast.stmt]:
    """Return the statements of a function that follow its docstring."""
    match body[0]:
        case ast.Expr(ast.Constant(str())):
            return body[1:]
    return body


def portable_text(node: Any) -> str:
    """Describe a syntax tree, or a list of them, in a text that is the same under every version of Python.

    Empty fields do not count, because later versions of Python add such fields.
    Stored checksums depend on this text, so never change it.
    """
    if isinstance(node, ast.Constant):
        return ascii(node.value)
    if isinstance(node, ast.Set):  # A set of texts is printed in another order in each process.
        return f"Set({','.join(sorted(map(portable_text, node.elts)))})"
    if isinstance(node, ast.JoinedStr):
        return f"JoinedStr({','.join(map(portable_text, node.values))})"
    if isinstance(node, ast.AST):
        fields = (
            f"{name}={portable_text(value)}" for name, value in sorted(ast.iter_fields(node)) if name != "ctx" and value not in (None, [])
        )
        return f"{type(node).__name__}({','.join(fields)})"
    return f"[{','.join(map(portable_text, node))}]" if isinstance(node, list) else ascii(node)
