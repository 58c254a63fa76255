"""Refuses a rule that uses `is` to compare rows, columns or variables.

`is` compares object identity, but the author almost surely means `==`.
"""

from __future__ import annotations

import ast
from enum import Enum

from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.mistakes.wrong_types import type_of
from bloompy.language.compiler.query_compiler_base import QueryBindings
from bloompy.language.ir import nodes
from bloompy.language.ir.value_types import declared_types

_ROWS = (nodes.RowVariable, nodes.Lookup, nodes.Get)


def check_identity(query: QueryBindings, parts: tuple[nodes.Expression, nodes.Expression], node: ast.Compare) -> None:
    """Refuse `x is y` or `x is not y` if both sides are rows, columns or variables. Comparisons such as `x is None` are fine.

    The engine does not guarantee that equal values are the same object, so the result of such a comparison means nothing,
    unless a side is declared as an enum or a bool.

    Args:
        query: the query that contains the comparison.
        parts: the two compiled sides.
        node: the syntax of the comparison.
    """
    if not all(isinstance(side, (nodes.Field, nodes.Variable, *_ROWS)) for side in parts):
        return
    for side in parts:
        if all(issubclass(cls, Enum | bool | None) for cls in declared_types(type_of(side, query.names.collections, query.values))):
            return
    if isinstance(node.ops[0], ast.Is):
        operator: ast.cmpop = ast.Eq()
        result_for_rows = "false"
    else:
        operator = ast.NotEq()
        result_for_rows = "true"
    compares_a_row = any(isinstance(side, _ROWS) for side in parts)
    compared = f"object identities, so it is always {result_for_rows}" if compares_a_row else "object identities, not values"
    corrected = ast.Compare(node.left, [operator], node.comparators)
    refuse_at(query.names, node, f"{ast.unparse(node)} compares {compared}", f"write {ast.unparse(corrected)}")
