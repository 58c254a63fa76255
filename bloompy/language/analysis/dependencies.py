"""Finds the collections that a rule reads, and whether it reads each of them monotonically.

A read is monotone if more rows in the collection can only add to the rule's result. `references` is the main function.
Stratification and most other analyses build on its result.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Literal

from attrs import evolve, frozen

from bloompy.base.source_span import Span
from bloompy.language.analysis.lattice_monotonicity import misused
from bloompy.language.ir.inlined_subqueries import is_inlined_subquery
from bloompy.language.ir.nodes import (
    Aggregate,
    Clause,
    Condition,
    Exists,
    Expression,
    Field,
    Get,
    Iterate,
    Lookup,
    Member,
    Python,
    Rule,
    Scan,
    Select,
    TickValue,
)
from bloompy.language.ir.query_cache import cached_per_query
from bloompy.language.ir.walk import LEAVES, expressions_of_clauses, has_aggregate, parts, walk
from bloompy.schema import Schema

_MONOTONE_FORMS = frozenset({"_0 and _1", "_0 or _1"})
"""The templates of `and` and `or`. If an operand turns from false to true, the result can never turn from true to false."""


type Cause = Literal["", "negation", "aggregation", "get", "value", "lattice"]
"""The reason why a read is not monotone, or "" for a monotone read.

- "negation": the rule tests that a row is absent.
- "aggregation": the rule aggregates.
- "get": the rule uses a default if the row is absent.
- "value": the rule uses `key in c` or `any(…)` as a value, and not only as a condition.
- "lattice": the rule uses a lattice value in an expression that may shrink when the value grows.
"""


@frozen
class Reference:
    """One place where a query reads a collection.

    Attributes:
        collection: the name of the collection.
        monotone: whether new rows and grown lattice values in the collection can only add to the query's result.
        scanned: whether a top-level `for` of the query reads the collection.
        required: whether the query yields nothing whenever the collection is empty.
        span: where the read is in the source.
        cause: the reason why the read is not monotone, or "".
        within: whether a `for` inside `any(…)` or `all(…)` reads the collection. That `for` only tests the rows, and does not yield a
            result for each one.
    """

    collection: str
    monotone: bool
    scanned: bool
    required: bool
    span: Span
    cause: Cause = ""
    within: bool = False


def references(rule: Rule, schemas: Mapping[str, Schema]) -> list[Reference]:
    """Return a `Reference` for each place where the rule reads a collection.

    `schemas` maps collection names to schemas. It is needed only to check the use of lattice values, and may be empty otherwise.
    """
    reads = _of_query(rule.query)
    if not schemas or not _reads_lattices(reads, schemas):
        return [*reads]
    misused_lattices = misused(rule, schemas)
    return [_as_lattice_misuse(read) if read.monotone and read.collection in misused_lattices else read for read in reads]


def _reads_lattices(reads: list[Reference], schemas: Mapping[str, Schema]) -> bool:
    for read in reads:
        schema = schemas.get(read.collection)
        if schema is not None and schema.lattices:
            return True
    return False


def reads_tick(rule: Rule) -> bool:
    """Return whether the rule reads `self.now`, `self.step` or `self.rand`, which differ from tick to tick."""
    return _reads_tick(rule.query)


@cached_per_query
def _reads_tick(query: Select) -> bool:
    return any(node.name != "me" for node in expressions(query) if type(node) is TickValue)


def aggregates(query: Select) -> bool:
    """Return whether the head of a query has an aggregate."""
    return any(map(has_aggregate, query.head))


def ranks_rows(query: Select) -> bool:
    """Return whether the head of a query has `agg.rank`. Unlike other aggregates, it keeps every row instead of forming groups."""
    heads = (node for expression in filter(has_aggregate, query.head) for node in walk(expression))
    return any(isinstance(node, Aggregate) and node.function == "rank" and not node.user for node in heads)


def expressions(query: Select) -> Iterator[Expression]:
    """Yield every expression node of a query, including the nodes inside `Exists`."""
    nodes: list[Expression] = []
    _append_with_exists((*query.head, *expressions_of_clauses(query.body)), nodes)
    return iter(nodes)


def _append_with_exists(roots: Iterable[Expression], nodes: list[Expression]) -> None:
    """Append some expressions and all their subexpressions to `nodes`, including those inside `Exists`. Parents come first."""
    for node in roots:
        nodes.append(node)
        if type(node) not in LEAVES:
            _append_with_exists(expressions_of_clauses(node.body) if type(node) is Exists else parts(node), nodes)


def _as_lattice_misuse(reference: Reference) -> Reference:
    """Return a copy of the reference that is marked as a non-monotonic use of a lattice value."""
    return evolve(reference, monotone=False, cause="lattice")


@cached_per_query
def _of_query(query: Select) -> list[Reference]:
    """Return the reads of a query, without checking the use of lattice values. The list is cached, so the caller must not change it."""
    return list(_of_select(query))


def _of_select(query: Select) -> Iterator[Reference]:
    """Yield the reads in the body and the head of a query. An aggregate in the head makes all of them non-monotonic."""
    cause: Cause = "aggregation" if aggregates(query) else ""
    yield from _of_body(query.body, cause, scanned=True, required=True)
    for expression in query.head:
        yield from _of_expression(expression, cause, required=False, truth=False)


def _of_body(body: tuple[Clause, ...], cause: Cause, *, scanned: bool, required: bool) -> Iterator[Reference]:
    """Yield the reads in the clauses of a query or of an `Exists`.

    Args:
        body: the clauses.
        cause: the reason why the context makes all these reads non-monotonic, or "".
        scanned: whether the clauses belong to the rule's own query, and not to an `Exists`.
        required: whether the rule yields nothing unless some rows satisfy these clauses.
    """
    for clause in body:
        match clause:
            case Scan(_, collection):
                yield Reference(collection, not cause, scanned, required, clause.span, cause, not scanned)
            case Iterate(_, source):
                yield from _of_expression(source, cause, required=False, truth=False)
            case Condition(test):
                yield from _of_expression(test, cause, required=required, truth=True)


def _of_expression(expression: Expression, cause: Cause, *, required: bool, truth: bool) -> Iterator[Reference]:
    """Yield the reads in an expression.

    Args:
        expression: the expression.
        cause: the reason why the context makes all these reads non-monotonic, or "".
        required: whether the rule yields nothing unless the expression is true.
        truth: whether the context uses the expression only as a condition, without negating it.
    """
    if type(expression) is Field:
        expression = expression.row
    if type(expression) in LEAVES:
        return
    match expression:
        case Python(_, operands) if is_inlined_subquery(expression):
            _, _, items, *defaults = operands
            yield from _of_expression(items, "aggregation", required=False, truth=False)
            for default in defaults:
                yield from _of_expression(default, cause, required=False, truth=False)
            return
        case Python():
            pass  # Only its parts can read.
        case Member(collection, _, negated):
            positive = truth and not negated
            own_cause = cause or _cause_of_test(negated, truth)
            yield Reference(collection, not own_cause, False, required and positive, expression.span, own_cause)
        case Lookup(collection):
            yield Reference(collection, not cause, False, False, expression.span, cause)
        case Get(collection):
            yield Reference(collection, False, False, False, expression.span, cause or "get")
        case Exists(body, negated):
            own_cause = cause or _cause_of_test(negated, truth)
            yield from _of_body(body, own_cause, scanned=False, required=required and truth and not negated)
    parts_are_conditions = truth and isinstance(expression, Python) and expression.template in _MONOTONE_FORMS
    for part in parts(expression):
        if type(part) not in LEAVES:
            yield from _of_expression(part, cause, required=False, truth=parts_are_conditions)


def _cause_of_test(negated: bool, truth: bool) -> Cause:
    """Return why `key in c` or `any(…)` is not monotone, or "" if it is. `truth` says whether the test is used only as a condition."""
    if negated:
        return "negation"
    return "" if truth else "value"
