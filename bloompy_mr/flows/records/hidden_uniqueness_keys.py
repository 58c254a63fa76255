"""Computes the hidden key of each record from its origin, so that equal records are distinct rows of a set.

The key consists of the number of the rule that derived the record, and one entry for each `for` clause of that rule.
An entry is the key of the scanned row, or the index of the iterated value. MapReduce jobs do not use these keys.
They number their records instead (see `order_preserving_shuffle`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import count

from attrs import evolve

from bloompy.engine.rule_codegen.runtime_support import ordered
from bloompy.language.ir.lookup_key_expressions import row_of
from bloompy.language.ir.nodes import Clause, Const, Expression, Field, Iterate, Method, Python, RowVariable, Rule, Scan, Target, Variable
from bloompy.language.ir.walk import target_names
from bloompy.schema import Schema
from bloompy_mr.flows.records.set_rewrite import holds_records

NUMBERED = "_Flow__numbered"
"""The mangled name of the method through which rewritten rules call `numbered`."""


def numbered[T](values: Iterable[T], _: object = None) -> Iterator[tuple[int, T]]:
    """Return an iterator of (index, value) over the values of a `for` clause.

    The second argument is ignored. Rules pass a variable of the previous clause there, so that the planner cannot reorder the two clauses.
    """
    return enumerate(ordered(values))


def with_origins(rules: Iterable[Rule], schemas: Mapping[str, Schema]) -> tuple[Rule, ...]:
    """Return `rules`, with the hidden key added to the result of each rule that fills a collection of records."""
    records = {name for name, schema in schemas.items() if holds_records(schema)}
    return tuple(_with_origin(rule, i, schemas) if rule.head in records else rule for i, rule in enumerate(rules))


def _with_origin(rule: Rule, number: int, schemas: Mapping[str, Schema]) -> Rule:
    """Return `rule` with one more result column, the hidden key.

    The key holds the rule's `number`, followed by the current key or index of each `for` clause.
    """
    body = list[Clause]()
    origin = list[Expression]([Const(number)])
    for i, clause in enumerate(rule.query.body):
        if isinstance(clause, Scan):
            clause, keys = _bind_key(clause, f"from·{i}", schemas[clause.collection])
            origin += keys
        elif isinstance(clause, Iterate):
            arguments = Method(NUMBERED), clause.source, origin[-1]
            source = Python("_0(_1, _2)", arguments, clause.source.span)
            clause = evolve(clause, target=(f"from·{i}", clause.target), source=source)
            origin.append(Variable(f"from·{i}"))
        body.append(clause)
    return evolve(rule, query=evolve(rule.query, head=(*rule.query.head, row_of(origin, rule.span)), body=tuple(body), names=()))


def _bind_key(scan: Scan, name: str, schema: Schema) -> tuple[Scan, list[Expression]]:
    """Return `scan` with variables bound to its key columns, and the expressions for that key. New variables are named after `name`."""
    if isinstance(scan.target, str):
        row = RowVariable(name if scan.target == "_" else scan.target, scan.collection)
        return evolve(scan, target=row.name), [Field(row, schema.names[i], i) for i in schema.key_indexes]
    names = (f"{name}·{i}" for i in count())
    target = tuple(_name_wildcards(pattern, names) if i in schema.key_indexes else pattern for i, pattern in enumerate(scan.target))
    return evolve(scan, target=target), [Variable(variable) for i in schema.key_indexes for variable in target_names(target[i])]


def _name_wildcards(target: Target, names: Iterator[str]) -> Target:
    """Return a pattern with each `_` replaced by the next name from `names`."""
    if isinstance(target, tuple):
        return tuple(_name_wildcards(element, names) for element in target)
    return next(names) if target == "_" else target
