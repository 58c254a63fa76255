"""Tells from a rewritten expression whether it is a query, a row, or a Python value that contains rows."""

from __future__ import annotations

import ast
from collections.abc import Iterable
from itertools import combinations, pairwise, permutations
from types import FunctionType
from typing import Any

from bloompy.base.syntax_trees import all_nodes
from bloompy.base.user_code.ownership import Owner, owner_of
from bloompy.language import declarations
from bloompy.language.compiler import aggregate_call_compiler
from bloompy.language.compiler.support_functions import items_of, key_in, keyed, max_by, min_by, ranked, sorted_by, unpacked, with_state
from bloompy.language.compiler.symbol_table import AsRow, MayBeRow, MethodNames
from bloompy.language.ir.nodes import Collection
from bloompy.schema import Row

type Shape = Collection | tuple[Shape, ...] | None
"""For a row, its collection. For a tuple, the shapes of its items. None for any other value."""


def calls(names: MethodNames, node: ast.AST, *functions: Any) -> bool:
    """Return whether the node is a call of one of these functions."""
    if not isinstance(node, ast.Call):
        return False
    callee = names.object_of(node.func)
    return any(callee is function for function in functions)


def is_users_call(names: MethodNames, node: ast.Call) -> bool:
    """Return whether the node calls a helper method, or a plain function of the user's."""
    if names.path(node.func) in names.scope.methods or calls(names, node.func, with_state):
        return True
    function = names.object_of(node.func)
    return isinstance(function, FunctionType) and owner_of(function) is Owner.USER and not aggregate_call_compiler.is_aggregate(function)


def is_none(node: ast.AST) -> bool:
    """Return whether the node is the constant None."""
    return isinstance(node, ast.Constant) and node.value is None


def has_star(items: Iterable[ast.expr]) -> bool:
    """Return whether one of these items or arguments has a `*`."""
    return any(isinstance(item, ast.Starred) for item in items)


def is_query(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node is a collection, a selection, or a comprehension over these in round or square brackets."""
    return not isinstance(node, ast.Starred) and not names.is_value(node)


def reads_collections(names: MethodNames, node: ast.AST) -> bool:
    """Return whether a collection occurs anywhere in the node."""
    return any(names.collection(part) is not None for part in all_nodes(node))


def aggregate_in(names: MethodNames, node: ast.AST) -> ast.Call | None:
    """Return a call such as `agg.count()` that occurs in the node, or None."""
    all_calls = (part for part in all_nodes(node) if isinstance(part, ast.Call))
    return next((call for call in all_calls if aggregate_call_compiler.is_aggregate(names.object_of(call.func))), None)


def holds_queries(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node is a query, or is put together from queries, as `[0] + [x.v for x in self.c]` is."""
    match node:
        case ast.IfExp(_, first, second) | ast.BinOp(first, ast.Add(), second):
            return holds_queries(names, first) or holds_queries(names, second)
        case ast.BoolOp(_, parts) | ast.List(parts) | ast.Tuple(parts) | ast.Set(parts):
            return any(holds_queries(names, part) for part in parts)
        case ast.Starred(part):
            return holds_queries(names, part)
    return is_query(names, node)


def outcomes(node: ast.expr) -> list[ast.expr]:
    """Return the expressions that `a if … else b if … else c` chooses from. Any other node is its own outcome."""
    return [*outcomes(node.body), *outcomes(node.orelse)] if isinstance(node, ast.IfExp) else [node]


def is_row(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node is a row of a collection, or `row(…)`."""
    return isinstance(shape_of(names, node), Collection) or calls(names, node, declarations.row)


def is_written_row(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node is a whole row by its form: `self.c[k]`, `self.c.get(…)`, `row(…)`, or a call of a `Row` class."""
    match node:
        case ast.Subscript(source) | ast.Call(ast.Attribute(source, "get")) if names.collection(source) is not None:
            return True
        case ast.Call(function):
            called = names.object_of(function)
            return called is declarations.row or (isinstance(called, type) and issubclass(called, Row))
    return False


def is_choice(names: MethodNames, node: ast.expr) -> bool:
    """Return whether the node is a conditional expression that can give a row or a collection."""
    if not isinstance(node, ast.IfExp):
        return False
    return any(is_row(names, outcome) or names.collection(outcome) is not None for outcome in outcomes(node))


def may_be_row(names: MethodNames, node: ast.expr) -> bool:
    """Return whether only the running rule can tell if this value, or one of its items, is a row of a collection."""
    match node:
        case ast.Name(_, MayBeRow()):
            return True
        case ast.Call(_, _, state) if calls(names, node, with_state):
            return any(isinstance(part.value, ast.SetComp) for part in state)
        case ast.Call(_, [ast.SetComp(ast.Call(_, [_, item]))]) if calls(names, node, items_of):
            items = [item]
        case ast.Call(_, items) if calls(names, node, keyed):
            pass
        case ast.Call(function, arguments) if not is_query(names, node) and not calls(names, node, len, sum, any, all, bool, str, key_in):
            owner = function.value if isinstance(function, ast.Attribute) else function
            return any(may_be_row(names, part) for part in (owner, *arguments))
        case ast.Subscript(whole) | ast.Starred(whole):
            return not is_row(names, whole) and may_be_row(names, whole)
        case ast.GeneratorExp(item) | ast.ListComp(item) | ast.SetComp(item) | ast.DictComp(_, item):
            items = [item]
        case ast.IfExp(_, first, second) | ast.BinOp(first, _, second):
            items = [first, second]
        case ast.List(items) | ast.Tuple(items) | ast.Set(items) | ast.Dict(_, items) | ast.BoolOp(_, items):
            pass
        case _:
            return False
    return any(is_row(names, item) or may_be_row(names, item) for item in items)


def is_hidden_row(names: MethodNames, node: ast.expr) -> bool:
    """Return whether this very value may be a row, although we cannot tell its collection."""
    is_container = calls(names, node, tuple, list, set, frozenset, dict, sorted)
    return (
        isinstance(node, ast.Name | ast.Call | ast.Subscript) and not is_container and not is_row(names, node) and may_be_row(names, node)
    )


def direct_row(names: MethodNames, node: ast.expr) -> Collection | None:
    """Return the collection of a row that the compiler recognises itself: a lookup, or the variable of a `for` over a collection."""
    match node:
        case ast.Name(_, AsRow(is_scanned=True) as mark):
            return mark.collection
        case ast.Subscript(source) | ast.Call(ast.Attribute(source, "get")):
            return names.collection(source)
    return None


def shape_of(names: MethodNames, node: ast.expr) -> Shape:
    """Return the shape of a value. This also knows the rows that have passed through Python, such as `sorted(self.c)[0]`."""
    if (collection := direct_row(names, node)) is not None:
        return collection
    match node:
        case ast.Name(_, AsRow() as mark):
            return mark.collection
        case ast.Tuple(items) if not has_star(items):
            return tuple(shape_of(names, item) for item in items)
        case ast.Subscript(ast.Call(_, [source, _, ast.Constant(star)]) as call, ast.Constant(position)) if calls(names, call, unpacked):
            return None if position == star else item_shape_of(names, source)
        case ast.Subscript(sequence, index) if not isinstance(index, ast.Slice):
            whole = shape_of(names, sequence)
            if isinstance(whole, tuple) and isinstance(index, ast.Constant) and isinstance(index.value, int):
                return item_at(whole, index.value)
            return item_shape_of(names, sequence)
        case ast.Call(_, items) if calls(names, node, keyed):
            return tuple(shape_of(names, item) for item in items)
        case ast.Call(_, [source, _]) if calls(names, node, unpacked):
            whole = shape_of(names, source)
            return whole if isinstance(whole, tuple) else None
        case ast.Call(_, [source], options) if all(option.arg != "default" or is_none(option.value) for option in options):
            if calls(names, node, min, max, next):
                return item_shape_of(names, source)
            if calls(names, node, min_by, max_by):
                return item_at(item_shape_of(names, source), 1)
        case ast.Call(_, [_, _, *_] as items) if calls(names, node, min, max):
            return _common([shape_of(names, item) for item in items])
    return None


def item_shape_of(names: MethodNames, node: ast.expr) -> Shape:
    """Return the shape that all items of a query or a Python value have."""
    if (collection := names.scanned_collection(node)) is not None:
        return collection
    match node:
        case ast.GeneratorExp(head) | ast.ListComp(head) | ast.SetComp(head):
            return shape_of(names, head)
        case ast.Tuple(items) | ast.List(items):
            return _common([item_shape_of(names, item.value) if isinstance(item, ast.Starred) else shape_of(names, item) for item in items])
        case ast.IfExp(_, source, ast.List([]) | ast.Tuple([])) | ast.IfExp(_, ast.List([]) | ast.Tuple([]), source):
            return item_shape_of(names, source)
        case ast.IfExp(_, first, second) | ast.BinOp(first, ast.Add(), second):
            return _common([item_shape_of(names, first), item_shape_of(names, second)])
        case ast.Subscript(ast.Call(_, [source, _, ast.Constant(star)]) as call, ast.Constant(position)) if calls(names, call, unpacked):
            return item_shape_of(names, source) if position == star else None
        case ast.Subscript(source, ast.Slice()):
            return item_shape_of(names, source)
        case ast.Call(_, [source, *more]):
            if calls(names, node, sorted, ranked, reversed, list, tuple, set, frozenset, iter) or (
                calls(names, node, unpacked) and len(more) == 1
            ):
                return item_shape_of(names, source)
            if calls(names, node, sorted_by, items_of):
                return item_at(item_shape_of(names, source), 1)
            if calls(names, node, combinations, permutations) and more and isinstance(length := getattr(more[0], "value", None), int):
                return (item_shape_of(names, source),) * length
            if calls(names, node, pairwise):
                return (item_shape_of(names, source),) * 2
            if calls(names, node, enumerate):
                return None, item_shape_of(names, source)
            if calls(names, node, zip) and not has_star(node.args):
                return tuple(item_shape_of(names, argument) for argument in node.args)
    return None


def item_at(shape: Shape, index: int) -> Shape:
    """Return the shape of one item of a tuple."""
    return shape[index] if isinstance(shape, tuple) and 0 <= index < len(shape) else None


def _common(shapes: list[Shape]) -> Shape:
    return shapes[0] if shapes and all(shape == shapes[0] for shape in shapes) else None
