"""Tells which rows and columns of a table a rewritten line changes or reads. `stale_reads` compares the two."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from attrs import frozen

from bloompy.base.source_span import Span
from bloompy.base.syntax_trees import all_nodes, changed, children, copied, names_in
from bloompy.language import declarations
from bloompy.language.compiler.desugaring.known_conditions import EQUAL, Order, comparisons_in, text_of
from bloompy.language.compiler.desugaring.paths import Path, conditions_of, conjuncts
from bloompy.language.compiler.desugaring.shapes import calls, direct_row, has_star, is_query, shape_of
from bloompy.language.compiler.desugaring.templates import Query, negated
from bloompy.language.compiler.symbol_table import MethodNames
from bloompy.language.ir.nodes import Collection, Operator


class Read(NamedTuple):
    """A read of a collection. `column` is "" unless it takes only that column of one row.

    `mark` is the `ctx` of the node `self.<collection>`. All copies of that node share it, so we find them in the rewritten line.
    """

    collection: str
    mark: ast.expr_context
    column: str = ""


class Limit(NamedTuple):
    """A condition on rows, such as `seq <= m.seq`. For any other form, `column` is the text of the condition, which must equal True."""

    column: str
    order: Order
    value: ast.expr


@frozen(eq=False, slots=False)
class Change:
    """A statement in a block that changes a table with `<+`, `<-` or `<+-`."""

    names: MethodNames
    table: Collection
    operator: Operator
    right_side: ast.expr
    span: Span
    path: Path

    @cached_property
    def _head(self) -> ast.expr:
        match self.right_side:
            case ast.GeneratorExp(head) | ast.ListComp(head) | ast.SetComp(head) | ast.List([head]):
                return head
        return self.right_side

    @cached_property
    def values(self) -> dict[str, ast.expr]:
        """The expression for each column, as far as the right side shows them."""
        schema = self.table.schema
        whole_row = _values_in(self.names, self._head, schema.names)
        return whole_row or (_values_in(self.names, self._head, schema.key_names) if self.operator == "<-" else {})

    @cached_property
    def kept_columns(self) -> frozenset[str]:
        """The columns that an upsert such as `row(old, state="done")` copies from the row that it replaces."""
        names = self.names
        key = self.table.schema.key_names
        kept = set()
        for column, value in self.values.items() if self.operator == "<+-" and self.values.keys() >= {*key} else ():
            if isinstance(value, ast.Attribute) and value.attr == column and _table_of_row(names, value.value) is self.table:
                old_key = [text_of(names, _column_of(names, value.value, part)) for part in key]
                if old_key == [text_of(names, self.values[part]) for part in key]:
                    kept |= {column, *key}
        return frozenset(kept)

    @cached_property
    def rows(self) -> list[Limit] | None:
        """The conditions that all changed rows meet, or None if we know none. An empty list means the whole table."""
        names = self.names
        key = self.table.schema.key_names
        if names.scanned_collection(self.right_side) is self.table:
            return _limits_of_source(names, self.table, self.right_side)
        if not self.values.keys() >= {*key}:
            return None
        query_loops = self.right_side.generators if isinstance(self.right_side, Query) else []
        for loop in (*query_loops, *(step for step in self.path if isinstance(step, ast.comprehension))):
            has_same_key = all(ast.unparse(self.values[column]) == f"{ast.unparse(loop.target)}.{column}" for column in key)
            if names.scanned_collection(loop.iter) is self.table and has_same_key:
                tests = [*conditions_of(self.path), *(test for inner in query_loops for test in inner.ifs)]
                return [*_limits_of_source(names, self.table, loop.iter), *_limits_of_tests(names, loop.target, tests)]
        # An upsert or a deletion also concerns the old row, which shares only the key with these values.
        return [Limit(column, EQUAL, value) for column, value in self.values.items() if column in key or self.operator == "<+"]


class Use(NamedTuple):
    """One place at which a line reads a table.

    Attributes:
        node: the whole access, such as `self.c`, `self.c(k=1)`, `k in self.c` or `self.c[k].v`.
        around: the nodes that contain it, the innermost first.
        rows: the conditions on the rows that it reads.
        column: as in `Read`.
    """

    node: ast.AST
    around: tuple[ast.AST, ...]
    rows: list[Limit]
    column: str


def uses_in(names: MethodNames, node: ast.AST, reads: Sequence[Read], around: tuple[ast.AST, ...] = ()) -> Iterator[tuple[Read, Use]]:
    """Yield each place of these reads in a rewritten tree."""
    if isinstance(node, ast.Attribute):
        yield from ((read, _use(names, names.collections[read.collection], node, around)) for read in reads if read.mark is node.ctx)
    for child in children(node):
        yield from uses_in(names, child, reads, (node, *around))


def _use(names: MethodNames, table: Collection, source: ast.expr, around: tuple[ast.AST, ...]) -> Use:
    chain = (source, *around)
    rows: list[Limit] = []
    match around:
        case (ast.Subscript(owner, key) | ast.Compare(key, [ast.In() | ast.NotIn()], [owner]), *_) if owner is source:
            rows = _limits_of_key(names, table, key)
            chain = around
        case (ast.Attribute(_, "get"), ast.Call(_, [key, *_]), *_):
            rows = _limits_of_key(names, table, key)
            chain = around[1:]
        case (ast.Call(owner) as selection, *_) if owner is source:
            rows = _limits_of_source(names, table, selection)
            chain = around
    match chain:
        case (_, ast.Attribute(_, column) as access, *rest) if column in table.schema.index:
            return Use(access, tuple(rest), rows, column)
        case (access, ast.comprehension(target, items, tests), *rest) if items is access:
            rows += _limits_of_tests(names, target, [*tests, *_tests_in_head(names, rest)])
    return Use(chain[0], chain[1:], rows, "")


def _tests_in_head(names: MethodNames, around: Sequence[ast.AST]) -> list[ast.expr]:
    """Return the condition under which a row makes a difference to `any(… for …)` or `all(… for …)`."""
    match around:
        case (ast.GeneratorExp(head) | ast.ListComp(head), call, *_) if calls(names, call, any, all):
            return [head if calls(names, call, any) else negated(head)]
    return []


def _limits_of_key(names: MethodNames, table: Collection, key: ast.expr) -> list[Limit]:
    columns = table.schema.key_names
    row = shape_of(names, key)
    if isinstance(row, Collection) and row.schema.index.keys() >= {*columns}:
        return [Limit(column, EQUAL, _column_of(names, key, column)) for column in columns]
    return [Limit(column, EQUAL, value) for column, value in _values_in(names, key, columns).items()]


def _limits_of_source(names: MethodNames, table: Collection, source: ast.expr) -> list[Limit]:
    """Return the conditions of a selection. A whole collection has none."""
    if not isinstance(source, ast.Call):
        return []
    limits = [Limit(str(keyword.arg), EQUAL, keyword.value) for keyword in source.keywords]
    return limits + [limit for key in source.args for limit in _limits_of_key(names, table, key)]


def _limits_of_tests(names: MethodNames, target: ast.expr, tests: Iterable[ast.expr]) -> Iterator[Limit]:
    """Yield those conditions of a loop that concern its variable."""
    variable = ast.unparse(target)
    for test in (part for whole in tests for part in conjuncts(whole) if names_in(part) & names_in(target)):
        for left, order, right in comparisons_in(test):
            if isinstance(left, ast.Attribute) and ast.unparse(left.value) == variable and variable not in names_in(right):
                yield Limit(left.attr, order, right)
                break
        else:
            anonymous = copied(test)
            for node in all_nodes(anonymous):
                if isinstance(node, ast.Name) and node.id == variable:
                    node.id = "_"
            yield Limit(text_of(names, anonymous), EQUAL, ast.Constant(True))


def _values_in(names: MethodNames, row: ast.expr, columns: Sequence[str]) -> dict[str, ast.expr]:
    """Return the values that a head or a key visibly gives to these columns."""
    if isinstance(row, ast.Call) and calls(names, row, declarations.row):
        sources = [(argument, source) for argument in row.args if (source := _table_of_row(names, argument)) is not None]
        values = {column: _column_of(names, argument, column) for argument, source in sources for column in source.schema.names}
        values |= {str(keyword.arg): keyword.value for keyword in row.keywords}
        return {column: values[column] for column in columns if column in values}
    if isinstance(row, ast.Call) and getattr(names.object_of(row.func), "_fields", None) == tuple(columns) and not has_star(row.args):
        return dict(zip(columns, row.args, strict=False)) | {keyword.arg: keyword.value for keyword in row.keywords if keyword.arg}
    if is_query(names, row) or isinstance(row, ast.List | ast.Set):
        return {}
    if (table := _table_of_row(names, row)) is not None:
        items = [_column_of(names, row, column) for column in table.schema.names]
    else:
        items = row.elts if isinstance(row, ast.Tuple) else [row]
    return dict(zip(columns, items, strict=True)) if len(items) == len(columns) and not has_star(items) else {}


def _table_of_row(names: MethodNames, row: ast.expr) -> Collection | None:
    shape = names.collection(row) or shape_of(names, row)
    return shape if isinstance(shape, Collection) else None


def _column_of(names: MethodNames, row: ast.expr, column: str) -> ast.expr:
    """Return `row.column`. For the key of `self.c[k]`, that is `k` itself."""
    if isinstance(row, ast.Subscript) and (table := direct_row(names, row)) is not None:
        for limit in _limits_of_key(names, table, row.slice):
            if limit.column == column:
                return limit.value
    return ast.Attribute(row, column, ast.Load())


def with_replaced(node: ast.expr, replacements: dict[ast.AST, ast.expr]) -> ast.expr:
    """Return a condition with other values in place of some operands."""
    if node in replacements:
        return replacements[node]
    match node:
        case ast.BoolOp(_, operands):
            return changed(node, values=[with_replaced(operand, replacements) for operand in operands])
        case ast.UnaryOp(_, operand):
            return changed(node, operand=with_replaced(operand, replacements))
        case ast.BinOp(left, _, right):
            return changed(node, left=with_replaced(left, replacements), right=with_replaced(right, replacements))
        case ast.Compare(left, _, others):
            return changed(
                node, left=with_replaced(left, replacements), comparators=[with_replaced(other, replacements) for other in others]
            )
    return node
