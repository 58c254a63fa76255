"""Finds the statements of a user's class by which a read or a timer may change a replicated table.

Only one replica would make such a change, and it would later stop with `ReplicasDiffer`. So each such statement gets a twin, which reports
its changes in `doubtful_change`. An invariant of `ReplicatedNameNode` then fails the read or the timer.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NoReturn

import attrs

from bloompy.analysis.dependencies import aggregates
from bloompy.analysis.rule_authors import is_users_rule
from bloompy.base.source_span import Span
from bloompy.errors import UsageError
from bloompy.ir.equality_condition_classes import equal
from bloompy.ir.nodes import Clause, Condition, Const, Exists, Expression, Field, Iterate, Program, Python, RowVariable, Rule, Scan, Select
from bloompy.ir.rules import Variable
from bloompy_fs.common.operation_catalog import catalog_of
from bloompy_fs.common.operation_dispatch import KEY
from bloompy_paxos.state_tables import StateTables, tables_named


def refuse_change(table: str, place: str) -> NoReturn:
    """Fail the tick in which a read or a timer changes a replicated table."""
    message = f"a read or a timer must not change the replicated table {table}, as it does in {place}"
    raise UsageError(message, hint="change the table only for a write, such as one from own_request; or name it in local=")


def reporting_doubtful_changes(cls: type[StateTables], program: Program) -> Program:
    """The stage that adds the twins."""
    catalog = catalog_of(cls)
    if not catalog.takes_turns:
        return program
    from bloompy_fs.common.watched_operations import USERS_TIMER, RequestFlow  # Our own servers start faster without it.

    state = {table for name in cls._state_names for table in tables_named(program, name, cls.LOG, cls._state_span)}
    flow = RequestFlow(cls, program)
    twins = []
    for rule in filter(is_users_rule, program.rules):
        if rule.head in state and (causes := flow.causes_of(rule)) and not causes.isdisjoint({*catalog.reads, USERS_TIMER}):
            span = rule.span
            head = (Const(rule.head, span), Const(rule.place, span), Const(causes == {USERS_TIMER}, span), _request_of(rule, program))
            query = Select(head, (*rule.query.body, *_makes_a_difference(rule, program)), span)
            twins.append(attrs.evolve(rule, statement=-1, head="doubtful_change", operator="<=", query=query, by_key=False))
    return attrs.evolve(program, rules=(*program.rules, *twins))


def _request_of(rule: Rule, program: Program) -> Expression:
    """Return the expression for the `session, reqid` of the first request that a rule loops over, or else for ()."""
    for clause in rule.query.body:
        if isinstance(clause, Scan) and isinstance(clause.target, str):
            collection = program.by_name[clause.collection]
            if collection.kind != "table" and all(column in collection.schema.names for column in KEY):
                request = RowVariable(clause.target, clause.collection, rule.span)
                return _tuple_of(rule.span, *(Field(request, column, collection.schema.index[column], rule.span) for column in KEY))
    return _tuple_of(rule.span)


def _makes_a_difference(rule: Rule, program: Program) -> Iterator[Clause]:
    """Yield clauses that drop a binding if it only inserts a row that the table has, or deletes one that the table lacks."""
    span = rule.span
    schema = program.by_name[rule.head].schema
    columns = schema.key_names if rule.by_key else schema.names
    if aggregates(rule.query) or len(columns) != len(rule.query.head):
        return
    stored = RowVariable("_stored", rule.head, span)
    tests = []
    for column, value in zip(columns, rule.query.head, strict=True):
        yield Iterate(f"_new_{column}", Python("[_0]", (value,), span), span)
        tests.append(equal(Field(stored, column, schema.index[column], span), Variable(f"_new_{column}", span), span))
    # With `<=`, the table already has the row when the twin looks for it.
    if rule.operator != "<=":
        yield Condition(Exists((Scan("_stored", rule.head, span), *tests), rule.operator != "<-", span), span)


def _tuple_of(span: Span, *items: Expression) -> Expression:
    return Python(f"({''.join(f'_{place}, ' for place in range(len(items)))})", items, span)
