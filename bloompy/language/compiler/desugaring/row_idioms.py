"""Rewrites Python's ways to use a row: `self.c.get(k)`, `x is None`, a row that a branch chooses, and a row from `max` or `sorted`.

The compiler must know the collection of a row to match its columns by name. So we move each use of `a if … else b` into its two branches,
and look a row from a Python value up again by its key.

Each function gets a node whose children are rewritten already. It returns the very same node if there is nothing to do.
"""

from __future__ import annotations

import ast
from collections.abc import Callable

from bloompy.base.human_readable_text import did_you_mean
from bloompy.base.syntax_trees import changed
from bloompy.errors import UnknownColumn
from bloompy.language import declarations
from bloompy.language.compiler.desugaring.query_lists import as_items
from bloompy.language.compiler.desugaring.shapes import (
    calls,
    direct_row,
    has_star,
    is_choice,
    is_hidden_row,
    is_none,
    is_query,
    is_row,
    outcomes,
    shape_of,
)
from bloompy.language.compiler.desugaring.templates import built, negated, placed, query_of, tuple_of
from bloompy.language.compiler.singleton_columns import is_method_of_rows
from bloompy.language.compiler.support_functions import max_by, min_by, raised
from bloompy.language.compiler.symbol_table import MethodNames, shown
from bloompy.language.ir.nodes import Collection


def rewritten(names: MethodNames, node: ast.expr) -> ast.expr:
    """Rewrite one node, if it is one of these forms."""
    match node:
        case ast.Attribute(owner):
            return node if isinstance(owner, ast.Name) and owner.id == names.self_name else _attribute(names, node)
        case ast.Subscript(source) if _chooses_collection(names, source):
            return in_each_branch(names, source, lambda chosen: rewritten(names, changed(node, value=chosen)))
        case ast.Subscript(source, key) if (collection := names.collection(source)) is not None:
            return _with_key(names, node, collection, key, lambda new_key: changed(node, slice=new_key))
        case ast.Compare(key, [ast.In() | ast.NotIn()], [source]):
            if _chooses_collection(names, source):
                return in_each_branch(names, source, lambda chosen: rewritten(names, changed(node, comparators=[chosen])))
            if (collection := names.collection(source)) is not None:
                return _with_key(names, node, collection, key, lambda new_key: changed(node, left=new_key))
        case ast.Compare(left, [ast.Is() | ast.IsNot() | ast.Eq() | ast.NotEq() as operator], [ast.Constant(None)]):
            if is_choice(names, left):
                is_there = _is_there(names, left, lambda value: built(names, "_0 is not None", node, value))
                return is_there if isinstance(operator, ast.IsNot | ast.NotEq) else negated(is_there)
        case ast.Compare(left, [_], [right]) if isinstance(right, ast.Constant) or names.path(right) == "me":
            if (row := as_row(names, left)) is not left:
                return changed(node, left=row)  # The compiler then reports that a row never equals this value.
        case ast.BoolOp(ast.Or(), [first, *rest]) if all(is_choice(names, part) or is_row(names, part) for part in node.values):
            if direct_row(names, first) is None:  # A plain lookup is never None, and the compiler refuses it.
                otherwise = rest[0] if len(rest) == 1 else rewritten(names, changed(node, values=rest))
                return built(names, "_0 if _1 else _2", node, first, as_condition(names, first), otherwise)
        case ast.Call():
            return _call(names, node)
    return node


def _call(names: MethodNames, node: ast.Call) -> ast.expr:
    """Rewrite `self.c.get(…)`, a selection by a key, or `row(…)`."""
    match node:
        case ast.Call(function) if _chooses_collection(names, function):
            return in_each_branch(names, function, lambda chosen: _call(names, changed(node, func=chosen)))
        case ast.Call(ast.IfExp() as function) if all(getattr(outcome, "attr", "") == "get" for outcome in outcomes(function)):
            return in_each_branch(names, function, lambda chosen: _call(names, changed(node, func=chosen)))
        case ast.Call(ast.Attribute(row, "_asdict"), [], []) if (collection := direct_row(names, row)) is not None:
            return built(names, f"dict(zip({collection.schema.names[: collection.schema.shown]!r}, tuple(_0)))", node, row)
        case ast.Call(ast.Attribute(source, "get"), [key, *more], options) if (collection := names.collection(source)) is not None:
            defaults = [*more, *(option.value for option in options)]
            # For a single column, `get(key, None)` means a default row that holds None.
            if not defaults or (len(defaults) == 1 and is_none(defaults[0]) and collection.schema.width > 1):
                lookup = rewritten(names, built(names, "_0[_1]", node, source, key))
                test = rewritten(names, built(names, "_1 in _0", node, source, key))
                return built(names, "_0 if _1 else None", node, lookup, test)
            return _with_key(names, node, collection, key, lambda new_key: changed(node, args=[new_key, *more]))
        case ast.Call(source, [key]) if (collection := names.collection(source)) is not None:
            chooses_row = is_choice(names, key) and all(is_row(names, outcome) or is_none(outcome) for outcome in outcomes(key))
            if chooses_row or (len(collection.schema.key_indexes) > 1 and is_hidden_row(names, key)):
                return changed(node, args=[_key_by_names(names, collection, key)])
            return _with_key(names, node, collection, key, lambda new_key: changed(node, args=[new_key]))
        case ast.Call(_, [_, *_]) if calls(names, node, declarations.row):
            return _row_call(names, node)
    return node


def as_condition(names: MethodNames, node: ast.expr) -> ast.expr:
    """Rewrite an expression of which only the truth counts. A list is true if it has items, and `self.c.get(k)` if it finds a row."""
    match node:
        case ast.BoolOp(_, operands):
            tests = [as_condition(names, operand) for operand in operands]
            return node if tests == operands else changed(node, values=tests)
        case ast.ListComp(_, loops) if is_query(names, node):
            return built(names, "any(_0)", node, query_of(placed(ast.Constant(True), node), loops, node))
        case ast.BinOp() | ast.List() | ast.Tuple():
            return as_items(names, node)
        case ast.IfExp() if is_choice(names, node) or any(as_bool(names, outcome) is not outcome for outcome in outcomes(node)):
            return _is_there(names, node, lambda value: as_bool(names, value))
    return node


def as_bool(names: MethodNames, node: ast.expr) -> ast.expr:
    """Rewrite a condition in a place where the compiler expects a value. A collection there needs `bool(…)`."""
    test = as_condition(names, node)
    return built(names, "bool(_0)", node, test) if _tests_collection(names, test) else test


def _tests_collection(names: MethodNames, test: ast.expr) -> bool:
    if isinstance(test, ast.BoolOp):
        return any(_tests_collection(names, operand) for operand in test.values)
    return names.scanned_collection(test) is not None


def as_row(names: MethodNames, node: ast.expr) -> ast.expr:
    """Rewrite a row so that the compiler knows its collection."""
    node = _known_to_exist(names, node)
    collection = shape_of(names, node)
    if not isinstance(collection, Collection) or direct_row(names, node) is not None:
        return node
    if collection.kind == "temporary":
        source: ast.expr = placed(ast.Name(shown(collection.name), ast.Load()), node)
    else:
        source = built(names, f"_0.{collection.name}", node, placed(ast.Name(names.self_name, ast.Load()), node))
    key = tuple_of([built(names, f"_0[{i}]", node, node) for i in collection.schema.key_indexes], node)
    names.certain_lookups.add((collection.name, names.span(node)))
    return built(names, "_0[_1]", node, source, key)


def in_each_branch(names: MethodNames, node: ast.expr, use: Callable[[ast.expr], ast.expr]) -> ast.expr:
    """Turn `a if test else b` into `use(a) if test else use(b)`. A branch that raises an error stays as it is."""
    if isinstance(node, ast.IfExp):
        return changed(node, body=in_each_branch(names, node.body, use), orelse=in_each_branch(names, node.orelse, use))
    return node if calls(names, node, raised) else use(node)


def none_as_row(names: MethodNames, at: ast.expr) -> ast.expr:
    """Return the expression that raises the error for a None in place of a row."""
    return built(names, "raised(TypeError('None is not a row; test the row with `is not None` first'))", at)


def _chooses_collection(names: MethodNames, node: ast.expr) -> bool:
    return isinstance(node, ast.IfExp) and any(names.collection(outcome) is not None for outcome in outcomes(node))


def _optional_lookup(names: MethodNames, node: ast.expr) -> Collection | None:
    """Return the collection if the node is `self.c[k] if k in self.c else None`, which is what `self.c.get(k)` becomes."""
    match node:
        case ast.IfExp(ast.Compare(tested_key, [ast.In()], [tested]), ast.Subscript(source, key), ast.Constant(None)):
            if names.collection(tested) is names.collection(source) and ast.dump(tested_key) == ast.dump(key):
                return names.collection(source)
    return None


def _known_to_exist(names: MethodNames, node: ast.expr) -> ast.expr:
    """Rewrite a row that may be None, for a place where Python would fail on None.

    The result is a lookup, which drops the binding if there is no row. It must not raise an error, because the value of a query is
    computed even under a false condition, such as `if best is not None`.
    """
    match node:
        case ast.IfExp(_, lookup) if (collection := _optional_lookup(names, node)) is not None and collection.default is None:
            return lookup
        case ast.Call(_, [source], [ast.keyword("default", ast.Constant(None))]) if calls(names, node, min, max, min_by, max_by):
            if is_query(names, source) and is_row(names, node):
                return changed(node, keywords=[])
    return node


def _is_there(names: MethodNames, node: ast.expr, test_value: Callable[[ast.expr], ast.expr]) -> ast.expr:
    """Return a test that is true for a row, and false for None. `test_value` builds the test for any other outcome of the node."""
    if isinstance(node, ast.IfExp):
        if _optional_lookup(names, node) is not None:
            return node.test
        return changed(node, body=_is_there(names, node.body, test_value), orelse=_is_there(names, node.orelse, test_value))
    if is_none(node) or calls(names, node, declarations.row):
        return placed(ast.Constant(not is_none(node)), node)
    return built(names, "bool(_0)", node, node) if direct_row(names, node) is not None else test_value(node)


def _attribute(names: MethodNames, node: ast.Attribute) -> ast.expr:
    """Rewrite `x.column`, and check the column if the compiler cannot."""
    owner = _known_to_exist(names, node.value)
    if (table := names.collection(owner)) is not None and is_method_of_rows(table, node.attr):
        owner = _only_row(names, owner)
    if is_choice(names, owner):
        return in_each_branch(names, owner, lambda chosen: _attribute(names, changed(node, value=chosen)))
    if (columns := _named_columns(names, owner)) is not None:
        if node.attr in columns:
            return columns[node.attr]
        if not hasattr(tuple, node.attr):
            hint = did_you_mean(node.attr, list(columns), "name its columns, as in row(column=value)")
            raise UnknownColumn(f"{ast.unparse(owner)[:60]} has no column {node.attr!r}", names.span(node), hint=hint)
    collection = shape_of(names, owner)
    if isinstance(collection, Collection) and direct_row(names, owner) is None and not hasattr(collection.schema.row, node.attr):
        hint = did_you_mean(node.attr, collection.schema.names, f"its columns are {collection.schema}")
        raise UnknownColumn(f"{shown(collection.name)} has no column {node.attr!r}", names.span(node), hint=hint)
    return node if owner is node.value else changed(node, value=owner)


def _named_columns(names: MethodNames, node: ast.expr) -> dict[str, ast.expr] | None:
    """Return the columns that a temporary with the head `row(…)` or `(x.a, x.b)` would have. Return None for any other node."""
    if isinstance(node, ast.Tuple) and not has_star(node.elts):
        copies = [item for item in node.elts if isinstance(item, ast.Attribute) and is_row(names, item.value)]
        return {item.attr: item for item in copies if [other.attr for other in copies].count(item.attr) == 1}
    if not isinstance(node, ast.Call) or not calls(names, node, declarations.row):
        return None
    columns: dict[str, ast.expr] = {}
    for row in reversed(node.args):
        collection = direct_row(names, row)
        if collection is None:
            return None  # The compiler reports this mistake.
        columns |= {name: placed(ast.Attribute(row, name, ast.Load()), row) for name in collection.schema.names}
    return columns | {keyword.arg: keyword.value for keyword in node.keywords if keyword.arg}


def _key_by_names(names: MethodNames, source: Collection, row: ast.expr) -> ast.expr:
    """Return the tuple of those columns of a row that have the names of the key of `source`."""
    return tuple_of([_attribute(names, placed(ast.Attribute(row, name, ast.Load()), row)) for name in source.schema.key_names], row)


def _with_key(names: MethodNames, node: ast.expr, source: Collection, key: ast.expr, rebuild: Callable[[ast.expr], ast.expr]) -> ast.expr:
    """Rewrite a node whose key may be a row. `rebuild` returns the node with another key."""
    if calls(names, key, declarations.row):
        return rebuild(_key_by_names(names, source, key))
    row = as_row(names, key)
    if not source.schema.key_is_tuple and is_hidden_row(names, key):
        return rebuild(built(names, f"key_in(_0, {source.schema.key_names!r})", key, key))
    if not is_choice(names, row):
        return node if row is key else rebuild(row)
    return in_each_branch(names, row, lambda chosen: none_as_row(names, key) if is_none(chosen) else rewritten(names, rebuild(chosen)))


def _only_row(names: MethodNames, node: ast.expr) -> ast.expr:
    """Turn a collection without a key into its row, as `row(self.state, view=1)` needs it. Return any other node as it is."""
    collection = names.collection(node)
    return built(names, "_0[()]", node, node) if collection is not None and not collection.schema.key_indexes else node


def _row_call(names: MethodNames, node: ast.Call) -> ast.expr:
    """Rewrite `row(x, …)` so that each positional argument is a row of a known collection."""
    rows = [as_row(names, _only_row(names, argument)) for argument in node.args]
    index = next((i for i, row in enumerate(rows) if is_choice(names, row)), None)
    if index is not None:

        def with_row(chosen: ast.expr) -> ast.expr:
            if is_none(chosen):
                return none_as_row(names, node)
            return _row_call(names, changed(node, args=[*rows[:index], chosen, *rows[index + 1 :]]))

        return in_each_branch(names, rows[index], with_row)
    match rows:
        case [ast.Call(_, inner_rows, inner_keywords) as inner] if calls(names, inner, declarations.row):
            keywords = {keyword.arg: keyword for keyword in (*inner_keywords, *node.keywords)}
            return changed(node, args=inner_rows, keywords=[*keywords.values()])
    return node if rows == node.args else changed(node, args=rows)
