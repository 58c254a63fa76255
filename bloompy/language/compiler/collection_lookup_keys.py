"""Compiles the key in `key in self.c`, `self.c[key]`, `self.c.get(key, default)` and the selection `self.c(key)`.

A rule can write a key as a single value, as a tuple of the key columns, or as a row that has these columns.
The compiled key is always a bare value if the key has one column, and a tuple otherwise.

In all functions here, `query` is the query being compiled, and `source` is the collection in which the key is looked up.
"""

from __future__ import annotations

import ast
from typing import get_origin

from bloompy.base.human_readable_text import counted
from bloompy.errors import ArityError, UnsupportedStatement
from bloompy.language.compiler import query_heads
from bloompy.language.compiler.helper_methods import returned_arguments
from bloompy.language.compiler.mistakes.rows_as_scalars import check_value
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.query_compiler_base import QueryBindings
from bloompy.language.compiler.symbol_table import shown
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import parsed
from bloompy.language.ir.lookup_key_expressions import key_of
from bloompy.schema import Column


def key(query: QueryBindings, source: nodes.Collection, node: ast.expr, in_selection: bool = False) -> nodes.Expression:
    """Compile a key of the collection `source`, and check its width and its types.

    Args:
        query: the query that contains the key.
        source: the collection in which the key is looked up.
        node: the syntax of the key.
        in_selection: whether the key is the argument of a selection. If that argument is a row, its columns are always matched to the key
            columns by name, never by position.

    Raises:
        ArityError: the key has the wrong number of columns.
        ColumnTypeError: a value does not have the type of its key column.
    """
    columns = [source.schema.columns[i] for i in source.schema.key_indexes]
    if isinstance(node, ast.Tuple) and not any(isinstance(item, ast.Starred) for item in node.elts):
        if len(node.elts) != len(columns):
            raise _arity_error(query, source, node, len(node.elts))
        if len(columns) != 1:
            key_tuple = query.without_aggregates(node)
            assert isinstance(key_tuple, nodes.Python)
            _check_types(query, columns, key_tuple.parts, node.elts)
            return key_tuple
        # For a key of one column, `(x,)` means the same as `x`.
        node = node.elts[0]
    constructed_key = _key_from_constructor(query, source, node, in_selection)
    if constructed_key is not None:
        return constructed_key
    value = query.without_aggregates(node)
    if isinstance(value, nodes.RowVariable | nodes.Lookup | nodes.Get):
        return _key_from_row(query, source, value, node, in_selection)
    if not source.schema.key_is_tuple and _chooses_row(query, value, len(columns)):
        # `desugaring` moves the lookup into the branches, so users see this error only if that fails.
        message = f"{query.names.text(node)} may be one of several rows, so we cannot tell which columns form the key"
        raise ArityError(message, query.span(node), hint=f"pass the key itself: {source.schema.key_text}")
    if len(columns) == 1:
        _check_types(query, columns, (value,), [node])
    elif isinstance(value, nodes.Const):
        raise _arity_error(query, source, node, 1)
    elif not in_selection:
        _check_width(query, source, value, node)
    return value


def _chooses_row(query: QueryBindings, value: nodes.Expression, width: int) -> bool:
    """Return whether `a if … else b` or a helper method can give a row that, as a plain tuple, is not a key with so many columns."""
    match value:
        case nodes.Python(template, (nodes.Method(name), *arguments)) if isinstance(call := parsed(template), ast.Call):
            return any(_chooses_row(query, arguments[i], width) for i in returned_arguments(query.names.scope.methods.get(name), call))
        case nodes.Python("_0 if _1 else _2", (then, _, otherwise)):
            return _chooses_row(query, then, width) or _chooses_row(query, otherwise, width)
        case nodes.RowVariable() | nodes.Lookup() | nodes.Get():
            return width == 1 or query.names.collections[value.collection].schema.width != width
    return False


def check_is_no_position(query: QueryBindings, source: nodes.Collection, node: ast.Subscript) -> None:
    """Report a lookup that treats a collection as a sequence. The rows of a collection have no order.

    That is `self.c[:2]`, and `temporary[0]` if the temporary has one column, which would look up the key 0 rather than the first row.

    Raises:
        UnsupportedStatement: the subscript is a slice.
    """
    collection_text = ast.unparse(node.value)
    sorted_text = f"sorted(x.{source.schema.names[0]} for x in {collection_text})"
    indexes = node.slice.elts if isinstance(node.slice, ast.Tuple) else [node.slice]
    if any(isinstance(index, ast.Slice) for index in indexes):
        hint = f"slice a sorted list, as in {sorted_text}[:2], or choose the rows with a condition"
        raise UnsupportedStatement(f"the rows of {collection_text} have no order, so you cannot slice them", query.span(node), hint=hint)
    if _is_position(node.slice) and source.kind == "temporary" and source.schema.width == 1:
        key = ast.unparse(node.slice)
        message = f"{collection_text} is unordered, so this looks up a row that equals {key}"
        hint = f"write {sorted_text}[{key}] to index by position, or `{key} in {collection_text}` to test for the row"
        refuse_at(query.names, node, message, hint)


def _is_position(node: ast.expr) -> bool:
    """Return whether the node is an integer literal, such as 0 or -1."""
    number = node.operand if isinstance(node, ast.UnaryOp) else node
    return isinstance(number, ast.Constant) and type(number.value) is int


def _check_width(query: QueryBindings, source: nodes.Collection, value: nodes.Expression, node: ast.expr) -> None:
    """Refuse a single value that is given for a key of several columns.

    A value that is declared as a tuple is accepted. With any other value, the lookup probably finds no row.
    """
    match value:
        case nodes.Field(row, _, index):
            type_ = query.names.collections[row.collection].schema.columns[index].type
        case nodes.Variable(name) if source.default is not None:
            type_ = query.values[name]
        case _:
            return
    if type_ is tuple or get_origin(type_) is tuple:
        return
    names = source.schema.key_names
    value_text = query.names.text(node)
    message = f"the key of {shown(source.name)} has {counted(len(names), 'column')}, but {value_text} is one value"
    hint = f"write ({', '.join(names)}), or (*{value_text},) if it holds a tuple of them"
    refuse_at(query.names, node, message, hint)


def default(query: QueryBindings, source: nodes.Collection, node: ast.expr) -> nodes.Expression:
    """Compile the default row of `self.c.get(key, default)`.

    The default is a row, or a tuple with all columns. If the collection has one column, a bare value is enough.

    Raises:
        ArityError: the default has the wrong number of columns.
        ColumnTypeError: a value does not have the type of its column.
    """
    columns = source.schema.columns
    if isinstance(node, ast.Tuple):
        if len(node.elts) != len(columns) and not any(isinstance(item, ast.Starred) for item in node.elts):
            raise ArityError(
                f"the default row has {counted(len(node.elts), 'value')}, but {source.name} has {counted(len(columns), 'column')}",
                query.span(node),
                hint=f"pass a whole row: {source.schema}",
            )
        row_tuple = query.without_aggregates(node)
        assert isinstance(row_tuple, nodes.Python)
        if len(row_tuple.parts) == len(columns):
            _check_types(query, columns, row_tuple.parts, node.elts)
        return row_tuple
    value = query.without_aggregates(node)
    if isinstance(value, nodes.RowVariable | nodes.Lookup | nodes.Get):
        return value
    if len(columns) == 1:
        _check_types(query, columns, (value,), [node])
        return nodes.Python("(_0,)", (value,), query.span(node))
    if isinstance(value, nodes.Const):
        raise ArityError(
            f"the default passed to get() is {value.value!r}, but {source.name} has {counted(len(columns), 'column')}",
            query.span(node),
            hint=f"pass a whole row ({source.schema}), or declare default=… and write self.{source.name}[key].column",
        )
    return value


def _key_from_row(
    query: QueryBindings, source: nodes.Collection, row: nodes.RowVariable | nodes.Lookup | nodes.Get, node: ast.expr, in_selection: bool
) -> nodes.Expression:
    """Compile a row that is used as a key, as `x` is in `self.c[x]`.

    Usually the row's columns are matched to the key columns by name. Outside selections, there are two exceptions:

    - If the key is a single column of type tuple, the whole row is the value of that column.
    - If the row has as many columns as the key, they are matched by position.

    Raises:
        ArityError: the row lacks a key column.
    """
    schema = source.schema
    row_schema = query.names.collections[row.collection].schema
    span = query.span(node)
    if schema.key_is_tuple and not in_selection:
        if schema.key_names[0] in row_schema.index:
            _refuse_not_matched_by_name(query, source, row, node, f"is compared as a whole with {schema.key_names[0]}")
        return row
    positions = schema.key_positions_in(row_schema, by_names=in_selection)
    if not schema.key_indexes:
        collection_text = f"self.{shown(source.name)}"
        message = f"{collection_text} has one row and no key, so {ast.unparse(node)} makes no difference"
        hint = f"write {collection_text}.{schema.names[0]} for its value, or `() in {collection_text}` to test whether the row exists"
        refuse_at(query.names, node, message, hint)
    if positions is None:
        missing_names = ", ".join(name for name in schema.key_names if name not in row_schema.index)
        message = f"the key of {shown(source.name)} needs {missing_names}, but {_described(row, node)}, has no such column"
        if in_selection:
            example_column = schema.key_names[0] if schema.key_names else "column"
            hint = f"name the columns: self.{shown(source.name)}({example_column}=…)"
        else:
            hint = f"pass the key itself: {schema.key_text}"
        raise ArityError(message, span, hint=hint)
    names = tuple(row_schema.names[i] for i in positions)
    if names != schema.key_names and sorted(names) == sorted(schema.key_names):
        _refuse_not_matched_by_name(
            query, source, row, node, f"has the key columns of {shown(source.name)} in a different order, but is compared by position"
        )
    fields = tuple(nodes.Field(row, name, i, span) for name, i in zip(names, positions, strict=True))
    _check_types(query, [schema.columns[i] for i in schema.key_indexes], fields, [node] * len(fields))
    return key_of(fields, span)


def _key_from_constructor(query: QueryBindings, source: nodes.Collection, node: ast.expr, in_selection: bool) -> nodes.Expression | None:
    """Compile a call of a `Row` class that is used as a key, as in `self.c[Link(a, b, 0)]`. Columns are matched as for any other row.

    Return None if the node does not call a `Row` class, or if the class lacks a key column. Also return None if the key is a single column
    of type tuple.
    """
    if not isinstance(node, ast.Call):
        return None
    row_class = query_heads.row_class(query, node)
    if row_class is None or source.schema.key_is_tuple:
        return None
    positions = source.schema.key_positions_in(row_class.schema, by_names=in_selection)
    if positions is None:
        return None
    arguments = [argument for _, argument in query_heads.constructor_columns(query, node)]
    key_nodes = [arguments[i] for i in positions]
    values = tuple(query.without_aggregates(key_node) for key_node in key_nodes)
    _check_types(query, [source.schema.columns[i] for i in source.schema.key_indexes], values, key_nodes)
    return key_of(values, query.span(node))


def _refuse_not_matched_by_name(
    query: QueryBindings, source: nodes.Collection, row: nodes.RowVariable | nodes.Lookup | nodes.Get, node: ast.expr, how: str
) -> None:
    """Refuse a row that is not matched to the key by name, although it has the key's columns. `how` says what happens instead."""
    names = [f"{query.names.text(node)}.{name}" for name in source.schema.key_names]
    key_by_names = names[0] if len(names) == 1 else f"({', '.join(names)})"
    hint = f"write {key_by_names} to match the columns by name, or tuple({query.names.text(node)}) to use the row as it is"
    refuse_at(query.names, node, f"{_described(row, node)}, {how}", hint)


def _described(row: nodes.RowVariable | nodes.Lookup | nodes.Get, node: ast.expr) -> str:
    """Describe a row for a message: "x, a row of link"."""
    return f"{ast.unparse(node)}, a row of {shown(row.collection)}"


def _arity_error(query: QueryBindings, source: nodes.Collection, node: ast.expr, width: int) -> ArityError:
    """Return the error for a key that is written with `width` columns, which is the wrong number."""
    names = source.schema.key_names
    hint = f"write ({', '.join(names)})"
    if len(names) == 1:
        hint = f"write just the value of {names[0]!r}; if that value is a tuple, write ((…),)"
    return ArityError(
        f"the key of {shown(source.name)} has {counted(len(names), 'column')}, but this one has {width}", query.span(node), hint=hint
    )


def _check_types(
    query: QueryBindings, columns: tuple[Column, ...] | list[Column], values: tuple[nodes.Expression, ...], value_nodes: list[ast.expr]
) -> None:
    """Check that each value fits the type of its column."""
    for column, value, node in zip(columns, values, value_nodes, strict=False):
        check_value(query, value, node, column)
