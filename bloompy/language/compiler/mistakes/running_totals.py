"""Recognizes a rule that adds to a running total for each row of a loop, such as a counter or a balance.

Protocols have many rules that look alike, and lose nothing: they raise a version, choose one message first, or compare and set.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator

from bloompy.language.analysis.dependencies import aggregates, expressions, references
from bloompy.language.ir import nodes
from bloompy.language.ir.ast_templates import hole, parsed
from bloompy.language.ir.equality_condition_classes import column_of, equalities
from bloompy.language.ir.lookup_key_expressions import parts_of
from bloompy.language.ir.value_types import declared_types
from bloompy.language.ir.walk import free_names, walk

type _Column = tuple[str, int]
"""A collection, and the index of one of its columns."""

_VERSION_WORDS = frozenset(
    {"ballot", "clock", "epoch", "generation", "incarnation", "revision", "round", "term", "token", "version", "view"}
)
"""A table or column with such a name only has to grow. One step for two messages is right there."""

_BOUNDS = (nodes.Global("min"), nodes.Global("max"), nodes.Global("round"))
_MAX_DEPTH = 4
"""Through how many views and variables we follow a value."""


def adds_to_total(program: nodes.Program, change: nodes.Rule) -> bool:
    """Return whether a rule adds to the old number in a column of its table, or does other arithmetic on it."""
    table = change.head
    schema = program.schemas[table]
    if aggregates(change.query) or table in _VERSION_WORDS:
        return False
    terms = {i: set(_terms(program, change, value)) for i, value in enumerate(change.query.head) if i not in schema.key_indexes}
    # A rule that tests a column and then replaces it is a step of a state machine, which is meant to happen once.
    conditions = expressions(nodes.Select((), change.query.body))
    tested = {node.index for node in conditions if isinstance(node, nodes.Field) and node.row.collection == table}
    if any(i in tested and all(column != (table, i) for column, _ in terms[i]) for i in terms):
        return False
    sums = (schema.columns[i] for i in terms if ((table, i), True) in terms[i])
    return any(tuple not in declared_types(total.type) and _VERSION_WORDS.isdisjoint(total.name.split("_")) for total in sums)


def appends_to_tuple(program: nodes.Program, change: nodes.Rule) -> bool:
    """Return whether a rule adds items to the old tuple in a column of its table, as with `old + (item,)` or `(*old, item)`."""
    extended = ((i, old) for i, value in enumerate(change.query.head) for old in _extended_tuples(value))
    return any(column == (change.head, i) for i, old in extended for column, _ in _terms(program, change, old))


def _extended_tuples(value: nodes.Expression) -> Iterator[nodes.Expression]:
    """Yield the tuples that a value joins, if it also lists single items."""
    if isinstance(value, nodes.Python):
        match parsed(value.template):
            case ast.BinOp(_, ast.Add()) if any(map(parts_of, value.parts)):
                yield from value.parts
            case ast.Tuple(items) if not all(isinstance(item, ast.Starred) for item in items):
                holes = (hole(item.value) for item in items if isinstance(item, ast.Starred))
                yield from (value.parts[i] for i in holes if i is not None)


def takes_each_row(program: nodes.Program, rule: nodes.Rule, collection: str, table: str) -> bool:
    """Return whether a rule takes the rows of a collection one by one. It may instead combine them, or choose those that fit `table`."""
    if aggregates(rule.query):
        return False
    reads = [read.collection for read in references(rule, {})]
    views = [name for name in reads if name != collection and program.by_name[name].kind != "table"]
    summaries = (view for view in program.rules if view.head in views and aggregates(view.query))
    if reads.count(collection) > 1 or any(read.collection == collection for view in summaries for read in references(view, {})):
        return False
    return not compares_and_sets(program, rule, table)


def compares_and_sets(program: nodes.Program, rule: nodes.Rule, table: str) -> bool:
    """Return whether a message must name the table's current value, as with `m.offset == len(log)`. A second one is then a duplicate."""
    keys = program.schemas[table].key_indexes
    for sides in equalities(rule.query.body):
        for state, message in (sides, sides[::-1]):
            columns = (column for part in walk(state) for column, _ in _terms(program, rule, part))
            if free_names(message) and any(name == table and index not in keys for name, index in columns):
                return True
    return False


def _terms(program: nodes.Program, rule: nodes.Rule, value: nodes.Expression, depth: int = 0) -> Iterator[tuple[_Column, bool]]:
    """Yield the columns of which a value is a copy or a sum, each with True for a sum."""
    if depth > _MAX_DEPTH:
        return
    match value:
        case nodes.Field(row, _, index):
            yield from _terms_of_column(program, (row.collection, index), depth)
        case nodes.Variable(name):
            for clause in rule.query.body:
                if isinstance(clause, nodes.Scan) and (position := column_of(value, clause)) is not None:
                    yield from _terms_of_column(program, (clause.collection, position), depth)
                elif isinstance(clause, nodes.Iterate) and clause.target == name and isinstance(clause.source, nodes.Python):
                    for item in clause.source.parts:
                        yield from _terms(program, rule, item, depth + 1)
        case nodes.Python(template, parts):
            match parsed(template):
                case ast.BinOp(_, ast.Add() | ast.Sub() | ast.Mult() | ast.Mod()) if all(parts_of(part) is None for part in parts):
                    yield from ((column, True) for part in parts for column, _ in _terms(program, rule, part, depth))
                case ast.IfExp(test):
                    yield from (term for i, part in enumerate(parts) if i != hole(test) for term in _terms(program, rule, part, depth))
                case syntax if isinstance(syntax, ast.BoolOp) or (isinstance(syntax, ast.Call) and parts[0] in _BOUNDS):
                    yield from (term for part in parts for term in _terms(program, rule, part, depth))


def _terms_of_column(program: nodes.Program, column: _Column, depth: int) -> Iterator[tuple[_Column, bool]]:
    name, index = column
    yield column, False
    if program.by_name[name].kind in ("scratch", "output", "temporary"):
        for view in program.rules:
            if view.head == name and not aggregates(view.query):
                yield from _terms(program, view, view.query.head[index], depth + 1)
