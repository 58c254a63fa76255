"""Compiles a query head of the form `row(a, b, column=value)`, which matches columns by name.

The *target* is the collection that the statement fills. Each of its columns takes its value from the keyword argument of the same name.
The positional arguments are whole rows. A column without a keyword is copied from the row that has a column of that name.
If the target has the columns `src, dst, cost`, then `row(l, cost=0)` means `(l.src, l.dst, 0)`.
A column that no argument gives takes its default from the target's `Row` class, unless the statement deletes.

In all functions here, `query` is the query being compiled.
"""

from __future__ import annotations

import ast
from collections.abc import Container, Iterator, Sequence

from attrs import frozen

from bloompy.base.human_readable_text import did_you_mean
from bloompy.errors import AggregateError, ArityError, UnknownColumn, UnsupportedStatement
from bloompy.language import declarations
from bloompy.language.compiler.expression_equivalence import QueryEqualities
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.query_compiler_base import Head, QueryBindings
from bloompy.language.ir import nodes
from bloompy.language.ir.program import plain_name
from bloompy.schema import Schema


@frozen
class HeadTarget:
    """The collection that a head fills, and the names of the columns that the head must give.

    In a `<-` statement, `deletes` is true, and only the key columns must be given.
    """

    collection: str
    columns: tuple[str, ...]
    deletes: bool = False


type Row = nodes.RowVariable | nodes.Lookup | nodes.Get
"""An expression whose value is a whole row of a collection."""
type _RowArgument = tuple[Row, ast.expr]
"""A positional argument of `row(…)`: the compiled row, and its syntax."""


def is_row(query: QueryBindings, node: ast.expr) -> bool:
    """Return whether the node is a call of bloompy's `row(…)`.

    Raises:
        UnsupportedStatement: the node is meant as such a call, but a row variable named `row` hides the function.
    """
    if not isinstance(node, ast.Call):
        return False
    if isinstance(node.func, ast.Name) and node.func.id in query.rows and query.names.object(node.func.id) is declarations.row:
        raise UnsupportedStatement(
            "this query uses `row` as a variable", query.span(node.func), hint="choose another name for the variable"
        )
    return query.names.object_of(node.func, {**query.rows, **query.values}) is declarations.row


def head(
    query: QueryBindings, node: ast.Call, body: Sequence[nodes.Clause], head_target: HeadTarget | None
) -> tuple[Head, tuple[str, ...]]:
    """Compile `row(…)`.

    Return its columns and their names. The names are () if there is a target, since the target already names its columns.

    Args:
        query: the query that the head belongs to.
        node: the call of `row`.
        body: the compiled clauses of the query. They tell us which columns of different rows are equal.
        head_target: the columns to fill, or None for a temporary or an invariant. With None, the result has all columns of the positional
            rows, and one column for each keyword.

    Raises:
        UnknownColumn: a keyword is not among the columns to fill.
        ArityError: no argument provides one of the columns, or two rows provide it with values that may differ.
    """
    rows = [_compile_row(query, argument) for argument in node.args]
    keywords = {_keyword_name(query, keyword): keyword.value for keyword in node.keywords}
    if head_target is None:
        names_in_rows = [name for row, _ in rows for name in _column_names(query, row)]
        all_names = tuple(dict.fromkeys([*names_in_rows, *keywords]))
        return list(_columns(query, node, rows, keywords, HeadTarget("the row", all_names), body)), all_names
    for keyword in node.keywords:
        if keyword.arg in query.names.collections[head_target.collection].schema.index and keyword.arg not in head_target.columns:
            message = f"after <-, row(…) takes the key columns of {head_target.collection}, and {keyword.arg} is not one of them"
            target_text = f"self.{head_target.collection}"
            hint = f"leave it out, or delete the rows that a query finds: {target_text} <- {target_text}({keyword.arg}=…)"
            raise UnknownColumn(message, query.span(keyword), hint=hint)
        if keyword.arg not in head_target.columns:
            hint = did_you_mean(str(keyword.arg), head_target.columns, f"its columns are {', '.join(head_target.columns)}")
            raise UnknownColumn(f"{head_target.collection} has no column {keyword.arg!r}", query.span(keyword), hint=hint)
    # In a deletion, a reader would take a column that is left out to match every value.
    if not head_target.deletes:
        given = {*keywords, *(name for row, _ in rows for name in _column_names(query, row))}
        keywords |= default_arguments(query.names.collections[head_target.collection].schema, given, node)
    return list(_columns(query, node, rows, keywords, head_target, body)), ()


def default_arguments(schema: Schema, given: Container[str], call: ast.Call) -> dict[str, ast.expr]:
    """Return a constant for each column that has a default and is not `given`. The constants have the position of the call."""
    return {name: ast.copy_location(ast.Constant(value), call) for name, value in schema.field_defaults.items() if name not in given}


def _compile_row(query: QueryBindings, node: ast.expr) -> _RowArgument:
    """Compile a positional argument of `row(…)`, and reject it unless it is a whole row."""
    try:
        row = query.without_aggregates(node) if not isinstance(node, ast.Starred) else None
    except AggregateError:
        # In `row(x, agg.count())`, the real mistake is the missing column name. The error below says so.
        row = None
    if not isinstance(row, nodes.RowVariable | nodes.Lookup | nodes.Get):
        text = query.names.text(node)
        hint = f"write row({text[1:]})" if isinstance(node, ast.Starred) else f"name the column that it belongs in: row(column={text})"
        raise UnsupportedStatement(f"{text} is not a row", query.span(node), hint=hint)
    return row, node


def _keyword_name(query: QueryBindings, keyword: ast.keyword) -> str:
    """Return the name of a keyword argument, and reject `**mapping`."""
    if keyword.arg is None:
        raise UnsupportedStatement("row(…) does not take **", query.span(keyword.value), hint="write each column: row(column=value)")
    return keyword.arg


def _column_names(query: QueryBindings, row: Row) -> tuple[str, ...]:
    return query.names.collections[row.collection].schema.names


def _columns(
    query: QueryBindings,
    node: ast.Call,
    rows: list[_RowArgument],
    keywords: dict[str, ast.expr],
    head_target: HeadTarget,
    body: Sequence[nodes.Clause],
) -> Iterator[tuple[nodes.Expression, ast.expr]]:
    """Yield (expression, syntax) for each column of the target. A keyword takes precedence over a positional row.

    Several rows may provide the same column only if the body of the query makes their values equal.
    """
    are_equal = QueryEqualities(query.names.collections, body)
    for row, at in rows:
        columns_given = ({*_column_names(query, row)} & {*head_target.columns}) - {*keywords}
        may_be_missing = isinstance(row, nodes.Lookup) and (row.collection, row.span) not in query.names.certain_lookups
        if not columns_given and may_be_missing and isinstance(at, ast.Subscript):
            hint = f"leave it out, or add the condition `if {ast.unparse(at.slice)} in {ast.unparse(at.value)}`"
            refuse_at(
                query.names,
                at,
                f"{ast.unparse(at)} contributes no column to row(…), but the query still derives nothing if that row is missing",
                hint,
            )
    for name in head_target.columns:
        if name in keywords:
            yield query.read(keywords[name]), keywords[name]
            continue
        candidates = [(_field(query, row, name, at), at) for row, at in rows if name in _column_names(query, row)]
        if not candidates:
            raise _missing_column_error(query, node, rows, f"{head_target.collection} needs {name}", name)
        first_field, first_node = candidates[0]
        conflicting = next((at for field, at in candidates[1:] if not are_equal(first_field, field)), None)
        if conflicting is not None:
            first = ast.unparse(first_node)
            second = ast.unparse(conflicting)
            hint = f"say which one you mean, as in row(…, {name}={second}.{name}), or join on {name} if they must be equal"
            raise ArityError(f"{name} is in both {first} and {second}, and may differ", query.span(conflicting), hint=hint)
        yield first_field, first_node


def _field(query: QueryBindings, row: Row, name: str, at: ast.expr) -> nodes.Field:
    """Return the expression for the column `name` of the row, with the source position of `at`."""
    return nodes.Field(row, name, query.names.collections[row.collection].schema.index[name], query.span(at))


def _missing_column_error(query: QueryBindings, node: ast.Call, rows: list[_RowArgument], message: str, name: str) -> ArityError:
    """Return the error for the column `name`, which no argument of `row(…)` gives. The error lists the rows that lack the column."""
    if rows:
        described = [f"{ast.unparse(at)}, a row of {plain_name(row.collection)}," for row, at in rows]
        verb = "does" if len(rows) == 1 else "do"
        message += f", which {' and '.join(described)} {verb} not have"
    arguments = ", ".join([*(ast.unparse(at) for _, at in rows), f"{name}=…"])
    return ArityError(message, query.span(node), hint=f"write row({arguments})")
