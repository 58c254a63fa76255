"""Compiles the head of a query to one expression for each column.

The head is the part before the first `for`. It has one of five forms:

    (x.src, x.cost + 1)         a tuple of columns, which may unpack a row, as in (*x, 1)
    x                           a whole row, which gives all its columns
    x.src                       a single value, which gives one column
    Link(x.src, dst=x.dst)      a call of a `Row` class
    row(x, cost=0)              columns by name; the module `keyword_heads` compiles this form
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence

from bloompy.base.human_readable_text import counted, did_you_mean
from bloompy.errors import ArityError, UnknownColumn, UnknownName, UnsupportedStatement
from bloompy.language.compiler import keyword_heads
from bloompy.language.compiler.borrowed_names import MISSING
from bloompy.language.compiler.mistakes.suspicious_code import refuse_at
from bloompy.language.compiler.query_compiler_base import Head, QueryBindings
from bloompy.language.ir import nodes
from bloompy.language.ir.program import plain_name
from bloompy.schema import Column, Row


def read(
    query: QueryBindings, element: ast.expr, body: Sequence[nodes.Clause], head_target: keyword_heads.HeadTarget | None
) -> tuple[Head, tuple[str, ...]]:
    """Compile a head. Return its columns and their names.

    Names are returned only for a `row(…)` head without a `head_target`. In all other cases, the names are ().

    Args:
        query: the query that the head belongs to.
        element: the syntax of the head.
        body: the compiled clauses of the query.
        head_target: the collection and columns that the head fills, or None for a temporary or an invariant.

    Raises:
        UnknownName: the head is `row(…)`, but the module has not imported `row`.
    """
    if keyword_heads.is_row(query, element):
        assert isinstance(element, ast.Call)
        return keyword_heads.head(query, element, body, head_target)
    match element:
        case ast.Call(ast.Name("row") as name) if head_target is None or len(head_target.columns) > 1:
            if not query.binds("row") and "row" not in query.names.locals:
                raise UnknownName("the name 'row' is not defined", query.span(name), hint="write `from bloompy import row`")
    head = list(_columns(query, element))
    if head_target is not None and head_target.deletes and isinstance(element, ast.Call):
        _forbid_defaults(query, element, head, head_target)
    return head, ()


def _forbid_defaults(query: QueryBindings, node: ast.Call, head: Head, head_target: keyword_heads.HeadTarget) -> None:
    """Reject a call of a `Row` class after `<-` that leaves out a column.

    `self.link <- Link(a, b)` looks like a deletion by key, but would miss the row unless its cost equals the default.
    """
    cls = row_class(query, node)
    if cls is None:
        return
    keywords = {keyword.arg for keyword in node.keywords}
    left_out = [name for name in cls.schema.names[len(node.args) :] if name not in keywords]
    if left_out:
        texts = {name: ast.unparse(argument) for name, (_, argument) in zip(cls.schema.names, head, strict=True) if name not in left_out}
        key = ", ".join(f"{name}={texts.get(name, '…')}" for name in head_target.columns)
        by_key = f"row({key})" if key else f"self.{head_target.collection}"
        message = f"{ast.unparse(node)} would delete a row only if its {left_out[0]} is the default"
        raise ArityError(message, query.span(node), hint=f"give every column, or delete by key: {by_key}")


def _columns(query: QueryBindings, element: ast.expr) -> Iterator[tuple[nodes.Expression, ast.expr]]:
    """Yield (expression, syntax) for each column of a head in any form except `row(…)`."""
    if isinstance(element, ast.Tuple):
        for item in element.elts:
            if isinstance(item, ast.Starred):
                yield from _unpacked(query, item)
            else:
                yield query.read(item), item
    elif row_class(query, element) is not None:
        yield from constructor_columns(query, element)  # type: ignore[arg-type]
    else:
        value = query.read(element)
        yield from _columns_of(query, value, element) or [(value, element)]


def _columns_of(query: QueryBindings, value: nodes.Expression, node: ast.expr) -> Head:
    """Return the columns of `value` if it is a whole row, without the hidden columns. Return [] for any other value."""
    if not isinstance(value, nodes.RowVariable | nodes.Lookup | nodes.Get):
        return []
    schema = query.names.collections[value.collection].schema
    span = query.span(node)
    return [(nodes.Field(value, name, i, span), node) for i, name in enumerate(schema.names[: schema.shown])]


def _unpacked(query: QueryBindings, node: ast.Starred) -> Iterator[tuple[nodes.Expression, ast.expr]]:
    """Yield the columns of `*x` in a head. `x` must be a row or a tuple literal."""
    if isinstance(node.value, ast.Tuple):
        yield from _columns(query, node.value)
        return
    columns = _columns_of(query, query.read(node.value), node.value)
    if not columns:
        raise UnsupportedStatement(
            "* works only on a row, whose columns are known",
            query.span(node),
            hint="unpack a row of a collection, or write the values one by one",
        )
    yield from columns


def check_order(query: QueryBindings, head: Head, columns: Sequence[Column], target: nodes.Collection) -> None:
    """Refuse a head that is a whole row whose columns are ordered differently from the target's.

    A row is copied by position, not by name, so its values would end up in the wrong columns.
    """
    row_names = _whole_row_names(head)
    target_names = [column.name for column in columns]
    if row_names != target_names and sorted(row_names) == sorted(target_names):
        _, row_node = head[0]
        message = (
            f"{query.names.text(row_node)} has the columns of {plain_name(target.name)} in a different order, but is copied by position"
        )
        text = query.names.text(row_node)
        is_collection = query.names.scanned_collection(row_node) is not None
        values = ", ".join(f"{'x' if is_collection else text}.{name}" for name in row_names)
        by_position = f"(({values}) for x in {text})" if is_collection else f"({values})"
        hint = f"write {_by_names(query, head)} to copy the columns by name, or {by_position} to copy them by position"
        refuse_at(query.names, row_node, message, hint)


def hint_by_names(query: QueryBindings, head: Head, wanted: Sequence[str]) -> str:
    """Return a hint that suggests `row(x)`, or "" if that would not help.

    It helps if the head is a whole row `x` with all the `wanted` columns.
    """
    row_names = _whole_row_names(head)
    if not row_names or not {*wanted} <= {*row_names}:
        return ""
    return f"write {_by_names(query, head)} to copy only the column{'s' * (len(wanted) > 1)} {', '.join(wanted)}"


def _whole_row_names(head: Head) -> list[str]:
    """Return the column names of a head that consists of one whole row. Return [] for any other head."""
    match head:
        # All columns of a whole row are fields of that row, and share one syntax node.
        case [(nodes.Field(row), first_node), *_] if all(
            node is first_node and isinstance(column, nodes.Field) and column.row == row for column, node in head
        ):
            return [column.name for column, _ in head if isinstance(column, nodes.Field)]
    return []


def _by_names(query: QueryBindings, head: Head) -> str:
    """Return source text that copies a whole row by column names: `row(x)` for a row, or `(row(x) for x in self.c)` for a collection."""
    _, row_node = head[0]
    text = query.names.text(row_node)
    return f"row({text})" if query.names.scanned_collection(row_node) is None else f"(row(x) for x in {text})"


def row_class(query: QueryBindings, node: ast.expr) -> type[Row] | None:
    """Return the `Row` subclass that the node calls, as in `Link(…)`. Return None for any other node."""
    if not isinstance(node, ast.Call):
        return None
    callee = query.names.object_of(node.func, {**query.rows, **query.values})
    return callee if callee is not MISSING and isinstance(callee, type) and issubclass(callee, Row) and hasattr(callee, "schema") else None


def constructor_columns(query: QueryBindings, node: ast.Call) -> Iterator[tuple[nodes.Expression, ast.expr]]:
    """Compile a call such as `Link(x.src, dst=…)`, and yield (expression, syntax) for each column, in the class's column order.

    Raises:
        UnknownColumn: a keyword is not a column of the class.
        ArityError: the call gives a column twice, or leaves out one that has no default.
    """
    cls = row_class(query, node)
    assert cls is not None
    names = cls.schema.names
    arguments: dict[str, ast.expr] = dict(zip(names, node.args, strict=False))
    for keyword in node.keywords:
        if keyword.arg not in names:
            hint = did_you_mean(str(keyword.arg), names, f"its columns are {cls.schema}")
            raise UnknownColumn(f"{cls.__name__} has no column {keyword.arg!r}", query.span(keyword), hint=hint)
        if keyword.arg in arguments:
            raise ArityError(f"{cls.__name__} gets {keyword.arg} twice", query.span(keyword), hint=f"its columns are {cls.schema}")
        arguments[str(keyword.arg)] = keyword.value
    argument_count = len(node.args) + len(node.keywords)
    has_star = any(isinstance(argument, ast.Starred) for argument in node.args)
    defaults = keyword_heads.default_arguments(cls.schema, arguments, node)
    arguments |= defaults
    missing = [name for name in names if name not in arguments]
    if missing and cls.schema.field_defaults and not has_star:
        raise ArityError(f"{cls.__name__} needs {missing[0]}, which has no default", query.span(node), hint=f"its columns are {cls.schema}")
    if argument_count + len(defaults) != len(names) or missing or has_star:
        raise ArityError(
            f"{cls.__name__} has {counted(len(names), 'column')}, but gets {argument_count}",
            query.span(node),
            hint=f"its columns are {cls.schema}",
        )
    for name in names:
        yield query.read(arguments[name]), arguments[name]
