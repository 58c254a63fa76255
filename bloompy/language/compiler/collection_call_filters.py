"""Compiles selections such as `self.c(key)` and `self.c(column=value)`, which stand for the matching rows of a collection.

`for x in self.c(k=1)` means `for x in self.c if x.k == 1`. The query compiler calls three functions in turn:

1. `equalities` compiles the arguments, before the loop's variables are bound.
2. `name_compared_columns` makes sure that the loop has a variable for each column to compare.
3. `conditions` builds the comparisons.

In all functions here, `query` is the query being compiled, and `source` is the collection to select from.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator

from attrs import frozen

from bloompy.base.human_readable_text import counted, did_you_mean
from bloompy.errors import ArityError, RuleError, UnknownColumn, UnknownName, UnsupportedStatement
from bloompy.language.compiler import collection_lookup_keys
from bloompy.language.compiler.mistakes.rows_as_scalars import check_value
from bloompy.language.compiler.query_compiler_base import QueryBindings
from bloompy.language.ir import nodes
from bloompy.language.ir.equality_condition_classes import equal
from bloompy.language.ir.lookup_key_expressions import columns_of


@frozen
class Equality:
    """One requirement of a selection: a column must equal a value.

    Attributes:
        column_index: the index of the column.
        value: the compiled value.
        at: the syntax of the argument, which gives errors their source position.
    """

    column_index: int
    value: nodes.Expression
    at: ast.AST


def equalities(query: QueryBindings, source: nodes.Collection, node: ast.Call) -> list[Equality]:
    """Compile the arguments of the selection `node`, and return an Equality for each selected column, in the order written.

    Raises:
        RuleError: the arguments are missing or malformed, or do not fit the columns of the collection.
    """
    collection_text = ast.unparse(node.func)
    if not node.args and not node.keywords:
        raise UnsupportedStatement(
            f"{collection_text}() needs a key or a column",
            query.span(node),
            hint=f"to read all rows, leave out the parentheses: {collection_text}",
        )
    if any(isinstance(argument, ast.Starred) for argument in node.args) or any(keyword.arg is None for keyword in node.keywords):
        raise UnsupportedStatement(
            "a selection does not accept * or ** arguments", query.span(node), hint=f"name the columns: {collection_text}(column=value)"
        )
    if len(node.args) > 1:
        hint = f"write a composite key as a tuple: {collection_text}(({', '.join(map(ast.unparse, node.args))}))"
        raise ArityError(f"{collection_text} takes one key, but got {len(node.args)}", query.span(node.args[1]), hint=hint)
    by_key = [equality for key in node.args for equality in _of_key(query, source, key, collection_text)]
    return [*by_key, *_of_columns(query, source, node, collection_text)]


def _of_key(query: QueryBindings, source: nodes.Collection, key: ast.expr, collection_text: str) -> Iterator[Equality]:
    """Compile the argument of `self.c(key)`, and yield an Equality for each key column. `collection_text` is "self.c", for messages."""
    match key:
        case ast.Compare(ast.Name(name)) if name in source.schema.index and not query.binds(name):
            # The author wrote a comparison, `self.c(k == 1)`, instead of the keyword argument `self.c(k=1)`.
            hint = f"write {name}=…, not {name} == …"
            if not isinstance(key.ops[0], ast.Eq):
                hint = f"a selection can only test for equality; write `for x in {collection_text} if x.{ast.unparse(key)}`"
            raise UnknownName(f"the name {name!r} is not defined", query.span(key), hint=hint)
    key_indexes = source.schema.key_indexes
    key_values = columns_of(collection_lookup_keys.key(query, source, key, in_selection=True), len(key_indexes))
    if key_values is None:
        message = (
            f"the key of {source.name} has {counted(len(key_indexes), 'column')} ({', '.join(source.schema.key_names)}), but this one has 1"
        )
        hint = f"name the column, as in {collection_text}({source.schema.key_names[0]}=…), or write the whole key as a tuple"
        raise ArityError(message, query.span(key), hint=hint)
    for index, value in zip(key_indexes, key_values, strict=True):
        yield Equality(index, value, key)


def _of_columns(query: QueryBindings, source: nodes.Collection, node: ast.Call, collection_text: str) -> Iterator[Equality]:
    """Yield an Equality for each keyword in `self.c(column=value)`. `collection_text` is "self.c", for messages."""
    for keyword in node.keywords:
        name = str(keyword.arg)
        if name not in source.schema.index:
            hint = did_you_mean(name, source.schema.names, f"its columns are {source.schema}")
            raise UnknownColumn(f"{collection_text} has no column {name!r}", query.span(keyword), hint=hint)
        index = source.schema.index[name]
        value = query.without_aggregates(keyword.value)
        check_value(query, value, keyword.value, source.schema.columns[index])
        yield Equality(index, value, keyword)


def name_compared_columns(query: QueryBindings, source: nodes.Collection, target: nodes.Target, required: list[Equality]) -> nodes.Target:
    """Return the target of the `for`, with a variable for every column that the selection compares.

    If the target has `_` in place of a compared column, a fresh variable replaces the `_`.

    For example, `for _, b in self.c(a=1)` needs a variable for the column `a`.
    """
    if isinstance(target, str):
        return query.names.fresh(source.name) if target == "_" else target
    compared = {equality.column_index for equality in required}
    return tuple(
        query.names.fresh(source.schema.names[i]) if element == "_" and i in compared else element for i, element in enumerate(target)
    )


def conditions(query: QueryBindings, source: nodes.Collection, target: nodes.Target, required: list[Equality]) -> Iterator[nodes.Condition]:
    """Yield the condition `column == value` for each Equality. `target` is the variable or pattern of the `for`."""
    for equality in required:
        span = query.span(equality.at)
        yield equal(_column(query, source, target, equality.column_index, equality.at), equality.value, span)


def _column(query: QueryBindings, source: nodes.Collection, target: nodes.Target, place: int, at: ast.AST) -> nodes.Expression:
    """Return the expression for the column at index `place`.

    It is a field of the row variable, or a variable of the pattern if the `for` unpacks the row.
    """
    name = source.schema.names[place]
    span = query.span(at)
    if isinstance(target, str):
        return nodes.Field(nodes.RowVariable(target, source.name, span), name, place, span)
    bound = target[place]
    if isinstance(bound, str):
        return nodes.Variable(bound, span)
    raise UnsupportedStatement(
        f"the selection compares {name}, but the pattern takes it apart",
        span,
        hint="give the row one name, and take it apart in another `for`",
    )


def as_value_error(query: QueryBindings, node: ast.Call) -> RuleError:
    """Return the error for a selection that is used as a value, or for a selection from a temporary."""
    collection_text = ast.unparse(node.func)
    if isinstance(node.func, ast.Name):
        hint = f"write `for x in {collection_text} if x.column == value`"
        return UnsupportedStatement(f"{collection_text} is a temporary, and cannot select rows", query.span(node), hint=hint)
    hint = (
        f"write `for x in {collection_text}(…)` to iterate over them, {collection_text}[key].column to look up a value, "
        f"or bool({collection_text}(…)) to test whether there are any"
    )
    return UnsupportedStatement(f"{collection_text}(…) selects rows, so it cannot be used as a value", query.span(node), hint=hint)
