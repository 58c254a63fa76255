"""Converts expression templates to Python syntax trees.

The IR node class `Python` stores its code as a *template*. A template is the source of an expression, such as "_0 + _1".
The names _0, _1, … are its *holes*, which stand for subexpressions.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any

from bloompy.base.syntax_trees import LEAVES, changed


@lru_cache(maxsize=4096)
def parsed(template: str) -> ast.expr:
    """Return the syntax tree of a template. The tree is cached and shared, so the caller must not change it."""
    return ast.parse(template, mode="eval").body


@lru_cache(maxsize=4096)
def own_variables(template: str) -> frozenset[str]:
    """Return the variables that the comprehension or lambda in a template binds. In its parts, they hide those of the query."""
    nodes = [*ast.walk(parsed(template))]
    targets = {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
    return frozenset(targets | {node.arg for node in nodes if isinstance(node, ast.arg)})


def hole(node: ast.AST) -> int | None:
    """Return the number of a hole, such as 2 for the name `_2`. Return None if the node is not a hole."""
    return _hole_number(node.id) if type(node) is ast.Name else None


@lru_cache(maxsize=4096)
def _hole_number(name: str) -> int | None:
    return int(name[1:]) if name[:1] == "_" and name[1:].isdigit() else None


@lru_cache(maxsize=1024)
def strict_parts(template: str) -> frozenset[int]:
    """Return the numbers of the placeholders that are evaluated whenever the template is. For `_0 and _1`, the result is `{0}`."""
    return frozenset(_strict_placeholders(parsed(template)))


def _strict_placeholders(node: ast.AST) -> list[int]:
    """Return the numbers of the placeholders below `node` that Python always evaluates when it evaluates `node`."""
    if (number := hole(node)) is not None:
        return [number]
    match node:
        case ast.BoolOp(_, [first, *_]):
            return _strict_placeholders(first)
        case ast.IfExp(test):
            return _strict_placeholders(test)
        case ast.Compare(left, _, [first, *_]):
            return [*_strict_placeholders(left), *_strict_placeholders(first)]
        case ast.Lambda():
            return []
        case ast.ListComp() | ast.SetComp() | ast.DictComp() | ast.GeneratorExp():
            return _strict_placeholders(node.generators[0].iter)
    return [name for child in ast.iter_child_nodes(node) for name in _strict_placeholders(child)]


def filled(template: str, parts: Sequence[ast.expr], on_template_node: Callable[[ast.AST], object] = lambda node: None) -> ast.expr:
    """Return a new syntax tree of the template, in which each hole `_i` is replaced by `parts[i]`.

    Args:
        template: the source of an expression with holes.
        parts: the trees to insert. They are not copied.
        on_template_node: called with each node that comes from the template itself, and not from `parts`. Operators are left out.
    """
    tree: ast.expr = _filled_copy(parsed(template), parts, on_template_node)
    return tree


def _filled_copy(node: Any, parts: Sequence[ast.expr], on_template_node: Callable[[ast.AST], object]) -> Any:
    """Return a copy of a node, or of the value in one of its fields, with `parts` in place of the holes."""
    if type(node) is list:
        return [_filled_copy(item, parts, on_template_node) for item in node]
    if (number := hole(node)) is not None:
        return parts[number]
    if not isinstance(node, ast.AST) or isinstance(node, LEAVES):
        return node
    copy = changed(node)
    on_template_node(copy)
    for field in node._fields:
        setattr(copy, field, _filled_copy(getattr(node, field), parts, on_template_node))
    return copy
