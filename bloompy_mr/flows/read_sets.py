"""Finds the collections and columns that a rule reads, so that tasks need not load or parse the others."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial

from attrs import evolve

from bloompy.language.ir import nodes
from bloompy.language.ir.rewrite import rebuild
from bloompy.language.ir.walk import walk
from bloompy.schema import Schema


def reads(query: nodes.Select) -> Iterator[str]:
    """Yield the names of the collections that a query reads, once for each read."""
    for clause in query.body:
        yield from read_in(clause)
    for expression in query.head:
        yield from read_by(expression)


def mentioned(rule: nodes.Rule) -> Iterator[str]:
    """Yield the name of each collection that a rule mentions, without duplicates.

    This includes collections that appear only as the type of a row variable.
    """
    names: dict[str, None] = {}

    def look[T](node: T) -> T:
        if name := getattr(node, "collection", None):
            names[name] = None
        return node

    rebuild(rule.query, look)
    yield from names


def read_in(clause: nodes.Clause) -> Iterator[str]:
    """Yield the names of the collections that a clause reads."""
    match clause:
        case nodes.Scan(_, collection):
            yield collection
        case nodes.Iterate(_, expression) | nodes.Condition(expression):
            yield from read_by(expression)


def read_by(expression: nodes.Expression) -> Iterator[str]:
    """Yield the names of the collections that an expression reads through lookups, membership tests and subqueries."""
    for node in walk(expression):
        match node:
            case nodes.Member(collection) | nodes.Lookup(collection) | nodes.Get(collection):
                yield collection
            case nodes.Exists(body):
                for clause in body:
                    yield from read_in(clause)


# -- columns


def columns_read(rule: nodes.Rule, driver: nodes.Scan, width: int) -> frozenset[int]:
    """Return the positions of the columns that a rule reads from `driver`.

    The driver is the `for` clause that receives a map task's rows. If the rule uses a row as a whole, return all `width` positions.
    """
    if isinstance(driver.target, tuple):
        return frozenset(i for i, part in enumerate(driver.target) if part != "_")
    positions = set[int]()
    whole_row_uses = 0

    def look[T](node: T) -> T:
        """Count the uses of the whole row.

        In a field access such as `row.x`, the variable `row` is visited first and counted. That is not a use of the whole row, so visiting
        the field subtracts one again.
        """
        nonlocal whole_row_uses
        match node:
            case nodes.RowVariable(name) | nodes.Variable(name) if name == driver.target:
                whole_row_uses += 1
            case nodes.Field(nodes.RowVariable(name), _, index) if name == driver.target:
                positions.add(index)
                whole_row_uses -= 1
        return node

    rebuild(rule.query, look)
    return frozenset(range(width)) if whole_row_uses else frozenset(positions)


def columns_read_by(rules: Iterable[nodes.Rule], name: str, schema: Schema) -> frozenset[int] | None:
    """Return the positions of the columns that some rules may read from the collection `name`, or None if none reads that collection."""
    positions: list[Iterable[int]] = []
    whole_lookups = 0

    def look[T](rule: nodes.Rule, node: T) -> T:
        nonlocal whole_lookups
        match node:
            case nodes.Scan(_, collection) if collection == name:
                positions.append(columns_read(rule, node, schema.width))
            case nodes.Member(collection) | nodes.Lookup(collection) | nodes.Get(collection) if collection == name:
                positions.append(schema.key_indexes)
                whole_lookups += not isinstance(node, nodes.Member)
            case nodes.Field(nodes.Lookup(collection) | nodes.Get(collection), _, index) if collection == name:
                positions.append([index])
                whole_lookups -= 1
        return node

    for rule in rules:
        rebuild(rule.query, partial(look, rule))
    if whole_lookups:
        return frozenset(range(schema.width))
    return frozenset[int]().union(*positions) if positions else None


def only_splits(rule: nodes.Rule, driver: nodes.Scan) -> bool:
    """Return whether a rule uses its input lines only through `line.text.split()`, and perhaps `line.file`.

    The reader may then pass many lines as one text, because `split()` treats a newline like any other whitespace.
    """
    body = rule.query.body
    line = driver.target
    splitting = [clause for clause in body if isinstance(clause, nodes.Iterate) and isinstance(line, str) and _splits(clause.source, line)]
    if len(splitting) != 1:
        return False
    others = evolve(rule, query=evolve(rule.query, body=tuple(clause for clause in body if clause is not splitting[0])))
    return columns_read(others, driver, _PLACE + 1) <= {_FILE}


# The positions of the file name and of the line's byte offset. The text is column 0.
_FILE = 1
_PLACE = 2
_CASE_METHODS = frozenset({"_0.lower", "_0.upper", "_0.casefold"})
"""String methods that give the same result on a whole text as on its separate lines."""


def _splits(source: nodes.Expression, line: str) -> bool:
    """Return whether `source` is `line.text.split()`, perhaps with changes of case before the split."""
    match source:
        case nodes.Python("_0()", (nodes.Python("_0.split", (text,)),)):
            while True:
                match text:
                    case nodes.Field(nodes.RowVariable(name), _, 0):
                        return name == line
                    case nodes.Python("_0()", (nodes.Python(method, (inner,)),)) if method in _CASE_METHODS:
                        text = inner
                    case _:
                        return False
    return False
