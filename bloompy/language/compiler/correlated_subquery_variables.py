"""Finds and replaces the places where IR expressions use variables of the enclosing query.

We need both steps when we move part of a query into a hidden temporary. The moved part may use values of the enclosing query, and those
values become the temporary's columns.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

from bloompy.language.ir import nodes
from bloompy.language.ir.rewrite import replaced


def outer_uses(node: Any, outer: Collection[str], skip: tuple[type, ...] = ()) -> list[nodes.Expression]:
    """Return each use of an outer variable in the node, including repeated uses. For `x.a`, the use is the column, not the whole row `x`.

    Args:
        node: an IR node, or a tuple of IR nodes.
        outer: the variables of the enclosing query. The node must not bind any of these names itself.
        skip: the types of nodes that the search does not descend into.
    """
    uses: list[nodes.Expression] = []

    def collect(part: Any) -> Any:
        # `replaced` descends into a part only if we return None.
        if isinstance(part, skip):
            return part
        if _is_outer_use(part, outer):
            uses.append(part)
            return part
        return None

    replaced(node, collect)
    return uses


def substituted[N](node: N, replacements: Sequence[tuple[nodes.Expression, nodes.Expression]]) -> N:
    """Return a copy of the node in which expressions are replaced according to the (old, new) pairs."""

    def replacement_for(part: Any) -> Any:
        return next((new for old, new in replacements if type(part) is type(old) and part == old), None)

    return replaced(node, replacement_for)


def _is_outer_use(node: Any, outer: Collection[str]) -> bool:
    """Return whether the node is an outer variable, or a column of an outer row variable."""
    match node:
        case nodes.Field(nodes.RowVariable(name)) | nodes.RowVariable(name) | nodes.Variable(name):
            return name in outer
    return False
