"""Gives generated code the rows for a page, `sorted(… for x in self.c if …)[:n]`.

The generated code still tests all conditions, and sorts the items that it collects. So it is always right to give it more rows, and this
module does so whenever a value is unusual.
"""

from __future__ import annotations

import ast
import math
from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from itertools import groupby
from operator import ge, gt, itemgetter, le, lt
from typing import Any

from bloompy.engine.planning.expressions_to_python_ast import to_ast
from bloompy.engine.rows import ordered_index
from bloompy.engine.rows.ordered_index import LEFT_OUT, Ordering, is_plain
from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.sorted_ranges import Side
from bloompy.engine.rows.tick_types import PlainRow, Scope
from bloompy.engine.rule_codegen.ast_builders import fill_positions, function_syntax
from bloompy.language.ir.inlined_subqueries import DroppedBinding
from bloompy.language.ir.nodes import Const, Expression, Field
from bloompy.language.ir.rules import ORDERED_ROW, RowOrder
from bloompy.schema import Schema

type Limits = Sequence[tuple[str, int, Any]]
"""The operator, the width and the value of each `RangeLimit` of a page."""

_COMPARISONS = {">": gt, ">=": ge, "<": lt, "<=": le}


def ordering_of(order: RowOrder, schema: Schema, scope: Scope | None) -> Ordering:
    """Compile the description of an index. `scope` has the Python names that it uses."""
    closure = {**(scope.closure if scope else {}), "·left_out": LEFT_OUT}

    def special(node: Expression) -> ast.expr:
        if isinstance(node, Const):
            name = f"·constant{len(closure)}"
            closure[name] = node.value
            return ast.Name(name, ast.Load())
        assert isinstance(node, Field)
        return ast.Subscript(ast.Name(ORDERED_ROW, ast.Load()), ast.Constant(node.index), ast.Load())

    parts = [to_ast(part, special) for part in order.sort_by]
    value = parts[0] if len(parts) == 1 else ast.Tuple(parts, ast.Load())
    for test in reversed(order.only):
        value = ast.IfExp(to_ast(test, special), value, ast.Name("·left_out", ast.Load()))
    function = function_syntax("·sort_value", [ORDERED_ROW], [ast.Return(value)])
    module = ast.Module([function_syntax("factory", list(closure), [function, ast.Return(ast.Name("·sort_value", ast.Load()))])], [])
    fill_positions(module)
    defined: dict[str, Any] = {}
    exec(compile(module, order.span.file, "exec", dont_inherit=True), scope.globals if scope else {}, defined)
    columns = (*order.group_columns, *(part.index if isinstance(part, Field) else None for part in order.sort_by))
    return Ordering(order.group_columns, defined["factory"](*closure.values()), len(parts), columns == schema.key_indexes[: len(columns)])


def page_rows(
    relation: Relation, order_name: str, selection: Callable[[], tuple[PlainRow, Limits]], descending: bool, length: Any, items: Sized
) -> Iterator[PlainRow]:
    """Yield rows in order, until the caller has collected enough items. Rows with equal sort values are never separated.

    Args:
        relation: the relation to read.
        order_name: a key of `relation.orderings`.
        selection: returns the values of the group's columns, and the limits of the range.
        descending: whether to begin at the end of the range.
        length: the `n` of the slice `[:n]`.
        items: the list in which the caller collects the items.
    """
    ties: Iterable[Iterable[PlainRow]]
    try:
        ties = [relation.rows.values()] if relation.size <= ordered_index.FEW else _ties(relation, order_name, *selection(), descending)
    except DroppedBinding:  # A condition needs the missing row, so it drops every binding.
        return
    except Exception:  # The rule raises this error itself, unless an earlier condition protects it.
        ties = [relation.rows.values()]
    enough = length if type(length) is int and length >= 0 else math.inf
    for tie in ties:
        yield from tie
        if len(items) >= enough:
            return


def _ties(relation: Relation, order_name: str, group: PlainRow, limits: Limits, descending: bool) -> Iterable[Iterable[PlainRow]]:
    """Return the rows of a group within some limits, in order. Rows come together if it is not known which of them is first."""
    rows: Any = relation.rows
    width = relation.orderings[order_name]().width
    side = _range_of(limits, width)
    index = relation.ordered_index(order_name)
    if index is not None:
        return (map(rows.__getitem__, keys) for keys in index.ties(group, side, descending))
    start = len(group)
    sort_value = itemgetter(start if width == 1 else slice(start, start + width))

    def side_of_row(row: PlainRow) -> int:
        if row[:start] == group:
            return side(sort_value(row))
        return -1 if row[:start] < group else 1

    return map(itemgetter(1), groupby(rows.within(side_of_row, descending), sort_value))


def _range_of(limits: Limits, sort_width: int) -> Side:
    """Return the range of sort values that some limits allow. A limit whose value is None or not plain allows all."""
    tests: list[tuple[int, Callable[[Any, Any], Any], int, Any]] = []
    for operator, width, limit in limits:
        if operator == "startswith" and type(limit) in (str, bytes):
            tests += [(-1, ge, width, limit), (1, lambda text, prefix: text[: len(prefix)] <= prefix, width, limit)]
        elif operator in _COMPARISONS and limit is not None and is_plain(limit):
            tests.append((-1 if ">" in operator else 1, _COMPARISONS[operator], width, limit))
    # An empty range has values that are both too low and too high. All of these must count for the same side.
    tests.sort(key=itemgetter(0))

    def side(sort_value: Any) -> int:
        parts = (sort_value,) if sort_width == 1 else sort_value
        for outside, passes, width, limit in tests:
            if not passes(parts[:width] if width else parts[0], limit):
                return outside
        return 0

    return side
