"""Builds the queries of one statement from its rewritten right side and its path."""

from __future__ import annotations

import ast
from collections.abc import Iterator

from bloompy.base.syntax_trees import changed, names_in
from bloompy.errors import AggregateError
from bloompy.language.compiler.comprehension_compiler import check_literal
from bloompy.language.compiler.desugaring.paths import Path, Test, clauses_of
from bloompy.language.compiler.desugaring.python_rows import as_query, with_columns, with_keywords
from bloompy.language.compiler.desugaring.row_idioms import as_row, none_as_row
from bloompy.language.compiler.desugaring.shapes import (
    aggregate_in,
    calls,
    has_star,
    holds_queries,
    is_choice,
    is_none,
    is_query,
    is_written_row,
    outcomes,
)
from bloompy.language.compiler.desugaring.shared_calls import with_shared_calls
from bloompy.language.compiler.desugaring.templates import Query, negated, opened, query_of, tuple_of
from bloompy.language.compiler.subquery_variable_renaming import free_names, rename_apart
from bloompy.language.compiler.support_functions import raised
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir.nodes import Collection


def parts_of(names: MethodNames, source: ast.expr, path: Path) -> Iterator[tuple[ast.expr, Path]]:
    """Take apart `a if test else b`, `a + b` and `[*a, b]`, where these are lists or queries. Yield each part with its path."""
    match source:
        case ast.IfExp(test, then, otherwise) if holds_queries(names, source) or any(map(_has_rows, outcomes(source))):
            yield from parts_of(names, then, (*path, Test(test)))
            yield from parts_of(names, otherwise, (*path, Test(negated(test), is_else=True)))
        case ast.BinOp(left, ast.Add(), right) if _is_list(source) or (_is_selection(names, left) and _is_selection(names, right)):
            yield from parts_of(names, left, path)
            yield from parts_of(names, right, path)
        case ast.List(items) if has_star(items):
            for item in items:
                if not isinstance(item, ast.Starred):
                    yield changed(source, elts=[item]), path
                elif all(map(_is_list, outcomes(item.value))):
                    yield from parts_of(names, item.value, path)
                else:
                    yield query_of(*opened(names, item.value), item), path
        case _:
            yield source, path


def _has_rows(node: ast.expr) -> bool:
    return _is_list(node) or isinstance(node, ast.GeneratorExp | ast.SetComp)


def _is_list(node: ast.expr) -> bool:
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Add):
        return _is_list(node.left) and _is_list(node.right)
    return isinstance(node, ast.List | ast.ListComp)


def _is_selection(names: MethodNames, node: ast.expr) -> bool:
    return _is_list(node) or (isinstance(node, ast.Call) and is_query(names, node))


def queries_of(names: MethodNames, right_side: ast.expr, path: Path, target: Collection | None, width: int | None) -> Iterator[ast.expr]:
    """Yield right sides that the compiler knows. Together they give the rows of `right_side` for each way along the path.

    If there is nothing to do, the only result is `right_side` itself.

    Args:
        names: the names of the rule method.
        right_side: a query, a row, or a list of rows.
        path: the blocks around the statement.
        target: the collection that the statement fills, or None for an invariant.
        width: the least number of columns that the statement takes, or None for an invariant.
    """
    for part, part_path in parts_of(names, right_side, path):
        part = as_query(names, part, target, width)
        if isinstance(part, Query) or (part_path and is_query(names, part)):
            query = part if isinstance(part, Query) else query_of(*opened(names, part), part)
            for head, tests in _heads(names, query.elt, (), width):
                head = with_keywords(names, head, target, width)
                is_same = head is query.elt and not tests
                chosen = query if is_same else query_of(head, [*query.generators, *clauses_of(tests)], query, type(query))
                yield with_columns(names, under(names, chosen, part_path), target, width)
            continue
        rows = part.elts if isinstance(part, ast.List | ast.Set) else [part]
        heads = [head_and_path for row in rows for head_and_path in _heads(names, row, part_path, width)]
        heads = [(with_keywords(names, head, target, width), head_path) for head, head_path in heads]
        if heads == [(row, ()) for row in rows] and (rows or (part is right_side and not path)):
            yield part
            continue
        for head, head_path in heads:
            check_literal(names, head, target)
            query = with_columns(names, under(names, query_of(head, [], head), head_path), target, width)
            yield query if query.generators else head


def _heads(names: MethodNames, head: ast.expr, path: Path, width: int | None) -> Iterator[tuple[ast.expr, Path]]:
    """Yield the head with its path. If it chooses between whole rows, yield each of them, with its condition added to the path."""
    head = as_row(names, head)
    if isinstance(head, ast.IfExp) and _chooses_rows(names, head, width):
        for chosen, test in ((head.body, Test(head.test)), (head.orelse, Test(negated(head.test), is_else=True))):
            yield from _heads(names, none_as_row(names, head) if is_none(chosen) and width != 1 else chosen, (*path, test), width)
    elif calls(names, head, raised):
        yield tuple_of([head] * (width or 1), head), path
    elif isinstance(head, ast.Tuple) and has_star(head.elts):
        items = [_starred_row(names, item) for item in head.elts]
        yield head if items == head.elts else changed(head, elts=items), path
    else:
        yield head, path


def _starred_row(names: MethodNames, item: ast.expr) -> ast.expr:
    if isinstance(item, ast.Starred) and (row := as_row(names, item.value)) is not item.value:
        return changed(item, value=row)
    return item


def _chooses_rows(names: MethodNames, head: ast.IfExp, width: int | None) -> bool:
    """Return whether each branch of a head gives all columns. For a single column, a longer tuple is its value."""
    if aggregate_in(names, head):
        return False
    if is_choice(names, head) or any(is_written_row(names, outcome) for outcome in outcomes(head)):
        return True
    tuples = [outcome for outcome in outcomes(head) if isinstance(outcome, ast.Tuple)]
    if width == 1:
        return tuples == outcomes(head) and all(len(row.elts) == 1 and not has_star(row.elts) for row in tuples)
    return width is not None and bool(tuples)


def under(names: MethodNames, query: Query, path: Path) -> Query:
    """Put the clauses of a path before those of a query.

    Raises:
        AggregateError: the query has an aggregate, and the path has a loop.
    """
    clauses = clauses_of(path)
    if not clauses:
        return query
    loops = [clause for clause in clauses if isinstance(clause, ast.comprehension)]
    if loops and (aggregate := aggregate_in(names, query.elt)) is not None:
        message = "an aggregate in a `for` block is ambiguous, because it could apply to each row of the loop or to all of them"
        hint = "for each row, write len([… for …]), sum(… for …) or max(… for …); for all rows, write a query outside the block"
        raise AggregateError(message, names.span(aggregate), hint=hint)
    if query.generators:
        # The query's own variables must not hide a name of the path, and neither one in its first source, which now comes later.
        outer = {name for part in (*clauses, query.generators[0].iter) for name in free_names(part)}
        query = rename_apart(query, outer & names_in(*(loop.target for loop in query.generators)), names.fresh_variable)
    return with_shared_calls(names, query_of(query.elt, [*clauses, *query.generators], query, type(query)), path)
