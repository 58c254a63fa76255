"""Builds the source template of a subquery, with a hole for each value that it takes from the enclosing query.

A subquery, such as `len(…)`, is compiled to a lookup in a hidden temporary collection. The values from the enclosing query are the key.

`len(self.vote(term=t.n))` has the template "len(self.vote(term=_0))". The hole `_0` stands for the first key column
of the subquery's temporary. The template is stored in `Collection.form`, so that the subquery can be printed as it was written.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable
from typing import Any

from bloompy.base.source_span import Span
from bloompy.base.syntax_trees import all_nodes, copied
from bloompy.errors import UnsupportedStatement
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir.ast_templates import hole


def form(names: MethodNames, node: ast.Call | ast.SetComp, holes: Iterable[tuple[int, Span]]) -> str:
    """Return the template of a subquery.

    `default=` is left out.

    Args:
        names: the names of the method.
        node: the syntax of the subquery.
        holes: pairs (number of a key column, source position). The subquery uses the column's value at that position.

    Raises:
        UnsupportedStatement: the subquery has a name that looks like a hole, such as `_0`.
    """
    numbers_by_place: dict[Span, list[int]] = {}
    for number, span in holes:
        numbers = numbers_by_place.setdefault(span, [])
        if number not in numbers:
            numbers.append(number)
    reserved_name = next((part for part in all_nodes(node) if hole(part) is not None), None)
    if reserved_name is not None:
        raise UnsupportedStatement(
            f"the name {ast.unparse(reserved_name)} is reserved for the compiler", names.span(reserved_name), hint="choose another name"
        )
    node = copied(node)
    if isinstance(node, ast.Call):
        node.keywords = []
    return ast.unparse(_TemplateBuilder(names, numbers_by_place).generic_visit(node))


class _TemplateBuilder(ast.NodeTransformer):
    """Replaces the nodes at the given source positions with holes."""

    def __init__(self, names: MethodNames, holes: dict[Span, list[int]]) -> None:
        self.names = names
        self.holes = holes

    def visit(self, node: ast.AST) -> Any:
        if isinstance(node, ast.expr) and (numbers := self.holes.get(self.names.span(node))):
            hole_nodes: list[ast.expr] = [ast.Name(f"_{number}", ast.Load()) for number in numbers]
            # One node can supply several key columns, as the row `x` does in `self.c(x)`. It then becomes a tuple of holes.
            return hole_nodes[0] if len(hole_nodes) == 1 else ast.Tuple(hole_nodes, ast.Load())
        return super().visit(node)
