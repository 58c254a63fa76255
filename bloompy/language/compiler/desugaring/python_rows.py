"""Lets a statement take its rows from Python values, such as the result of a function. Only the running rule can check their shape.

In all functions here, `target` is the collection that the statement fills, or None for an invariant. `width` is the least number of columns
that the statement takes. After `<-`, that is the width of the key, so a value could be a key or a row, and we leave it alone.
"""

from __future__ import annotations

import ast
import inspect
from typing import Any

from bloompy.base.syntax_trees import changed
from bloompy.language import declarations
from bloompy.language.compiler.borrowed_names import MISSING
from bloompy.language.compiler.desugaring.shapes import (
    aggregate_in,
    calls,
    direct_row,
    is_hidden_row,
    is_query,
    is_row,
    is_users_call,
    item_shape_of,
    may_be_row,
    reads_collections,
)
from bloompy.language.compiler.desugaring.templates import Query, built, opened, placed, query_of, tuple_of
from bloompy.language.compiler.mistakes.wrong_types import fits
from bloompy.language.compiler.support_functions import after, items_of, sorted_by, with_state
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir.nodes import Collection


def as_query(names: MethodNames, node: ast.expr, target: Collection | None, width: int | None) -> ast.expr:
    """Turn a right side into a query, if it is a Python value with rows. Return any other node as it is."""
    if target is None or target.lattice:
        return node
    if _is_sorted(names, node) and reads_collections(names, node):
        shape = item_shape_of(names, node)
        return _unpacking(names, node, len(shape)) if isinstance(shape, tuple) else query_of(*opened(names, node), node)
    if is_hidden_row(names, node) and not _returns_rows(names, node, width or 1):
        return query_of(node, [], node)
    if width != target.schema.width:
        return node
    if width > 1 and _is_joined_tuple(names, node):
        return query_of(node, [], node)
    has_plain_column = not all(fits(tuple, column.type) for column in target.schema.columns)
    if _returns_rows(names, node, width) or (width > 1 and has_plain_column and _is_column_of_rows(names, node)):
        return _unpacking(names, built(names, f"rows_in(_0, {width}, {has_plain_column})", node, node), width)
    return node


def with_columns(names: MethodNames, query: Query, target: Collection | None, width: int | None) -> Query:
    """Take the head of a query apart, if it is the result of a function, the item of a Python value, or a joined tuple."""
    head = query.elt
    if target is not None and width == 1 and not target.lattice and not target.schema.key_is_tuple and is_hidden_row(names, head):
        column = target.schema.key_names or target.schema.names
        return changed(query, elt=built(names, f"key_in(_0, {column!r})", head, head))
    if target is None or width != target.schema.width or width == 1:
        return query
    items = [loop.target.id for loop in query.generators if isinstance(loop.target, ast.Name) and not is_query(names, loop.iter)]
    if not (
        head.id in items if isinstance(head, ast.Name) else _returns_rows(names, head, width) or _is_joined_tuple(names, head)
    ) and not is_hidden_row(names, head):
        return query
    columns = _unpacking(names, built(names, f"(row_in(_0, {width}),)", head, head), width)
    return changed(query, elt=columns.elt, generators=[*query.generators, *columns.generators])


def with_keywords(names: MethodNames, head: ast.expr, target: Collection | None, width: int | None) -> ast.expr:
    """Turn `row(x, b=1)` into `row(a=x.a, b=1)`, if the compiler cannot know the collection of `x`."""
    match head:
        case ast.Call(_, [row], keywords) if target is not None and calls(names, head, declarations.row):
            if not is_row(names, row) and may_be_row(names, row):
                columns = target.schema.names if width == target.schema.width else target.schema.key_names
                missing = [name for name in columns if all(keyword.arg != name for keyword in keywords)]
                copies = [placed(ast.keyword(name, placed(ast.Attribute(row, name, ast.Load()), row)), row) for name in missing]
                return changed(head, args=[], keywords=[*copies, *keywords])
    return head


def _is_sorted(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node is the list from `sorted(…)` or from a query, or a slice of it."""
    if isinstance(node, ast.Subscript) and isinstance(node.slice, ast.Slice):
        return _is_sorted(names, node.value)
    return calls(names, node, sorted, sorted_by, items_of)


def _returns_rows(names: MethodNames, node: ast.expr, width: int) -> bool:
    """Return whether the node is a call whose result must be whole rows. For a single column, most results are simply its value."""
    if not isinstance(node, ast.Call) or is_query(names, node) or is_row(names, node) or aggregate_in(names, node):
        return False
    function = names.scope.methods.get(names.path(node.func) or "") or names.object_of(node.func)
    if calls(names, node, after, map, filter):
        return True
    if width == 1:
        return calls(names, node.func, with_state) or inspect.isgeneratorfunction(function)
    is_method = function is MISSING and isinstance(node.func, ast.Attribute)
    is_from_library = calls(names, node, zip, enumerate, divmod, sorted) or getattr(function, "__module__", "") in ("itertools", "heapq")
    return is_method or is_from_library or is_users_call(names, node)


def _is_joined_tuple(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node is a tuple of unknown length, such as `(*x.id, 1)` or `x.id + (1,)`."""
    match node:
        case ast.Tuple(items):
            is_joined = any(
                isinstance(item, ast.Starred) and not (is_row(names, item.value) or isinstance(item.value, ast.Tuple)) for item in items
            )
        case ast.BinOp(left, ast.Add(), right):
            is_joined = isinstance(left, ast.Tuple) or isinstance(right, ast.Tuple)
        case _:
            is_joined = False
    return is_joined and not aggregate_in(names, node)


def _is_column_of_rows(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node is a column whose type allows a row or several, as `m.entries` may be."""
    if not isinstance(node, ast.Attribute) or (source := direct_row(names, node.value)) is None or node.attr not in source.schema.index:
        return False
    column_type: Any = source.schema.columns[source.schema.index[node.attr]].type
    return fits(tuple, column_type) or fits(frozenset, column_type)


def _unpacking(names: MethodNames, rows: ast.expr, width: int) -> Query:
    """Return a query with one row for each tuple in a Python value."""
    item, loops = opened(names, rows)
    return query_of(tuple_of([built(names, f"_0[{i}]", rows, item) for i in range(width)], rows), loops, rows)
