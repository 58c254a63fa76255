"""Refuses code that takes the name of a Python value for a temporary, such as `t.term for t in terms` after `terms = [v.term for …]`.

Such code would fail or never match when the rule runs. Inside a block or a helper, we refuse only the reading of a column, because a
condition or the arguments of a call may keep the other forms from running.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable
from typing import Any

from bloompy.base.syntax_trees import all_nodes
from bloompy.language.compiler.desugaring.shapes import calls, direct_row, has_star, is_query, is_row, is_written_row, shape_of
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.subquery_variable_renaming import bound_names
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir.nodes import Collection

_NUMBERS = (bool, int, float)
_SCALARS = (*_NUMBERS, str)


def check_loop(names: MethodNames, loop: ast.comprehension | ast.For, value: ast.expr, body: Iterable[ast.AST], is_in_block: bool) -> None:
    """Check how `body` uses the variables of `for … in name`, where the name stands for the rewritten `value`."""
    if not isinstance(loop.iter, ast.Name) or names.scanned_collection(value) is not None:
        return
    name = loop.iter.id
    items = _items_of(value)
    if isinstance(loop.target, ast.Tuple | ast.List):
        if not is_in_block:
            _check_pattern(names, name, value, loop.target)
        return
    variable = ast.unparse(loop.target)
    nodes = all_nodes(*body)
    if any(variable in bound_names(node) for node in nodes):
        return
    uses = [node for node in nodes if isinstance(operand := _operand_of(names, node), ast.Name) and operand.id == variable]
    for use in uses:
        if isinstance(use, ast.Attribute):
            _check_attribute(names, name, value, use)
    if is_in_block:
        return
    for node in nodes:
        for item in items:
            _check_key(names, name, variable, item, node)
    if isinstance(value, ast.ListComp) and is_query(names, value):
        _check_single_values(names, name, variable, _type_of(names, value.elt), uses)


def _check_pattern(names: MethodNames, name: str, value: ast.expr, pattern: ast.Tuple | ast.List) -> None:
    """Refuse a pattern that would have to unpack a number."""
    if not any(item_type in _NUMBERS for item_type in _item_types(names, value)):
        return
    text = ", ".join(map(ast.unparse, pattern.elts))
    if len(pattern.elts) == 1:
        message = f"{name} is a Python value rather than a temporary, so this pattern unpacks each of its items"
        refuse_at(names, pattern, message, f"leave out the comma: `for {text} in {name}`")
    elif len(pattern.elts) == _width_of(names, value):
        message = f"{name} is a tuple rather than a temporary, so this pattern unpacks each of its items"
        hint = f"write `{text} = {name}` to unpack the tuple, or assign a list to {name} to unpack its items"
        refuse_at(names, pattern, message, hint)


def _check_attribute(names: MethodNames, name: str, value: ast.expr, use: ast.Attribute) -> None:
    """Refuse `x.a` if the items of a value are plain tuples, or if the column `a` is itself an item."""
    variable = ast.unparse(use.value)
    # A query in parentheses has columns, whether or not it is a temporary.
    has_columns = isinstance(value, ast.GeneratorExp) and is_query(names, value)
    for item in _items_of(value):
        if isinstance(item, ast.Tuple) and not has_columns and not hasattr(tuple, use.attr):
            message = f"{variable} is a plain tuple from {name}, so it has no column {use.attr!r}"
            hint = f"unpack the tuples in the `for`, or assign a query in parentheses to {name}, whose rows have columns: (… for …)"
            refuse_at(names, use, message, hint)
        elif isinstance(item, ast.Attribute) and item.attr == use.attr and _lacks_own_name(direct_row(names, item.value), use.attr):
            message = f"{name} is a Python value rather than a temporary, so {variable} is not a row with the column {use.attr!r}"
            hint = f"write {variable} for the item itself, or getattr({variable}, {use.attr!r}) for its attribute"
            refuse_at(names, use, message, hint)


def _lacks_own_name(source: Collection | None, column: str) -> bool:
    """Return whether `source` has this column, and its values seem to have no attribute of that name. Enums have `value` and `name`."""
    if source is None or column not in source.schema.index.keys() - {"value", "name"}:
        return False
    return source.schema.columns[source.schema.index[column]].type in (Any, int, float, str)


def _check_key(names: MethodNames, name: str, variable: str, item: ast.expr, use: ast.AST) -> None:
    """Refuse a tuple as a key if it has the wrong length. A row could work there, because its columns are matched by name."""
    match use:
        case ast.Compare(key, [ast.In() | ast.NotIn()], [source]) | ast.Subscript(source, key):
            pass
        case ast.Call(ast.Attribute(source, "get") | source, [key, *_]):
            pass
        case _:
            return
    collection = names.collection(source)
    if collection is None or collection.schema.key_is_tuple or not isinstance(item, ast.Tuple) or ast.unparse(key) != variable:
        return
    columns = tuple(map(_column_name, item.elts))
    key_names = collection.schema.key_names
    if len(columns) != len(key_names) and (len(columns) == 1 or {*key_names} <= {*columns}):
        message = f"{variable} is a plain tuple from {name}, so its items are not matched by name with the key of {ast.unparse(source)}"
        hint = f"unpack the tuple in the `for`, and pass the key itself: {collection.schema.key_text}"
        refuse_at(names, key, message, hint)


def _check_single_values(names: MethodNames, name: str, variable: str, item_type: object, uses: list[ast.AST]) -> None:
    """Refuse `x[0]` and the like if the items of a list are numbers, and `x == (y,)` also if they are strings or untyped."""
    for use in uses:
        # An untyped column could hold a tuple. If it doesn't, `x[0]` fails loudly, but the comparison would silently be false.
        refused_types = (Any, *_SCALARS) if isinstance(use, ast.Compare) else _NUMBERS
        if item_type in refused_types and not isinstance(use, ast.Attribute):
            text = ast.unparse(use)
            message = f"{name} is a list rather than a temporary, so {variable} is the value itself, but {text} reads it as a row"
            refuse_at(names, use, message, f"write {variable} for the value")


def check_membership(names: MethodNames, test: ast.Compare, key: ast.expr, value: ast.expr) -> None:
    """Check `key in name` outside blocks. `key` is rewritten, and the name stands for the rewritten `value`."""
    name = ast.unparse(test.comparators[0])
    key_text = ast.unparse(test.left)
    key_width = _width_of(names, key)
    if names.collection(value) is not None:
        return
    item_widths = {_width_of(names, item) for item in _items_of(value)}
    if (source := names.scanned_collection(value)) is not None:
        item_widths = {source.schema.shown}
    if key_width in item_widths:
        return
    if key_width is not None and (is_written_row(names, value) or key_width == _width_of(names, value)):
        # An untyped column could hold a tuple, but the mistake is far more likely, and would be silent.
        if any(item_type not in (Any, *_SCALARS) for item_type in _item_types(names, value)):
            return
        message = f"{name} is one tuple rather than a temporary, so `in` looks for {key_text} among its items"
        hint = f"write `{key_text} == {name}` to compare the two, or `{key_text} in list({name})` to search the items"
        refuse_at(names, test, message, hint)
    elif item_widths and (is_row(names, key) or 1 in {key_width, *item_widths}):
        # A plain value may hold a longer tuple, which is why `(a, b) in values` and `value in pairs` are allowed.
        message = f"{name} is a Python value rather than a temporary, so `in` compares {key_text} with whole items, which have another form"
        hint = f"compare values of the same form, as in `x.a in [y.a for …]`, or make {name} a temporary: (… for …)"
        refuse_at(names, test, message, hint)


def _items_of(value: ast.expr) -> list[ast.expr]:
    """Return the expressions for the items of a value, as far as its syntax shows them."""
    match value:
        case ast.GeneratorExp(item) | ast.ListComp(item) | ast.SetComp(item):
            return [item]
        case ast.List(items) | ast.Set(items) | ast.Tuple(items) if not has_star(items):
            return items
    return []


def _item_types(names: MethodNames, value: ast.expr) -> list[object]:
    """Return the result of `_type_of` for each visible item of a value. The items of a row are its columns."""
    if (source := direct_row(names, value)) is not None:
        return [column.type for column in source.schema.columns[: source.schema.shown]]
    return [_type_of(names, item) for item in _items_of(value)]


def _type_of(names: MethodNames, node: ast.expr) -> object:
    """Return the type of a constant, or the declared type of a column, which may be `Any`. Return `object` for any other expression."""
    if isinstance(node, ast.Constant):
        return type(node.value)
    if isinstance(node, ast.Attribute):
        # A collection with a single row stands for that row, as in `self.role.term`.
        source = direct_row(names, node.value) or names.collection(node.value)
        if source is not None and node.attr in source.schema.index:
            return source.schema.columns[source.schema.index[node.attr]].type
    return object


def _column_name(node: ast.expr) -> str | None:
    """Return the name that a temporary gives to the column with this value: "a" for both `x.a` and `a`."""
    return node.attr if isinstance(node, ast.Attribute) else getattr(node, "id", None)


def _width_of(names: MethodNames, node: ast.expr) -> int | None:
    """Return the length of a row or of a tuple in parentheses, or None for any other value. A row of unknown length counts as 0."""
    shape = shape_of(names, node)
    if isinstance(shape, Collection):
        return shape.schema.shown
    if shape is not None:
        return len(shape)
    return 0 if isinstance(node, ast.Tuple) or is_written_row(names, node) else None


def _operand_of(names: MethodNames, node: ast.AST) -> ast.expr | None:
    """Return the `x` of `x.a`, `x[i]`, `*x`, `tuple(x)` or `x == (y,)`, which are the ways to use a row."""
    match node:
        case ast.Attribute(operand) | ast.Subscript(operand) | ast.Starred(operand):
            return operand
        case ast.Compare(operand, [ast.Eq() | ast.NotEq()], [ast.Tuple([_])]):
            return operand
        case ast.Call(_, [operand]) if calls(names, node, tuple):
            return operand
    return None
