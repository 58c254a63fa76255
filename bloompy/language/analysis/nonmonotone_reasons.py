"""Finds the reasons why a rule is not monotone (CALM: Hellerstein 2010; Alvaro et al., CIDR 2011).

A rule is monotone if more input rows can only give more output rows. Such a rule needs no coordination: if a row arrives late, its results
just appear later. A rule is not monotone if it does any of these things:

- It negates, aggregates, or uses `get`.
- It uses a lattice value in an expression that may shrink when the value grows.
- It deletes or replaces rows.
- It reads a value that differs from tick to tick, such as `self.now`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Literal

from attrs import frozen

from bloompy.base.source_span import Span
from bloompy.language.analysis.dependencies import expressions, references
from bloompy.language.ir.inlined_subqueries import ROWS
from bloompy.language.ir.nodes import Aggregate, Collection, Exists, Field, Program, RowVariable, Rule, Scan, Select, TickValue, Variable
from bloompy.language.ir.program import shown_name
from bloompy.language.ir.walk import target_names
from bloompy.schema import Schema

Obstruction = Literal["negation", "aggregation", "get", "value", "lattice", "deletion", "replacement", "clock"]


@frozen
class Obstacle:
    """One reason why a rule is not monotone. Its `str` describes the reason for reports.

    Attributes:
        kind: the kind of reason. "value" means that `key in c` is used as a value, and not only as a condition.
            "clock" means that the rule reads `self.now`, `self.step`, `self.rand`, a column of a timer's row, or `dead_letter`.
        collection: the collection that the rule reads, deletes from or replaces in. For "clock", it may also be "now", "step" or "rand".
        span: where the reason is in the source.
    """

    kind: Obstruction
    collection: str
    span: Span

    def __str__(self) -> str:
        name = shown_name(self.collection)
        match self.kind:
            case "negation":
                return f"negates {name}"
            case "aggregation":
                return f"aggregates {name}"
            case "get":
                return f"reads {name} with a default"
            case "value":
                return f"uses `key in {name}` as a value"
            case "lattice":
                return f"uses a lattice value of {name} non-monotonically"
            case "deletion":
                return f"deletes from {name}"
            case "replacement":
                return f"replaces rows of {name}"
        return f"reads self.{name}" if name in ("now", "step", "rand") else f"reads the values of {name}"


def obstacles(rule: Rule, program: Program) -> list[Obstacle]:
    """Return the reasons why a rule of `program` is not monotone. The list is empty for a monotone rule."""
    return list(dict.fromkeys([*_of_head(rule), *_of_reads(rule, program.schemas), *clocks(rule, program)]))


def is_compilers_read(kind: str, collection: Collection) -> bool:
    """Return whether an obstacle is only the compiler's way to read a subquery's temporary. The user did not write such a read."""
    return collection.form == ROWS or (kind == "get" and bool(collection.form))


def _of_head(rule: Rule) -> Iterator[Obstacle]:
    """Yield an obstacle if the rule's operator deletes or replaces rows."""
    if rule.operator == "<-":
        yield Obstacle("deletion", rule.head, rule.span)
    elif rule.operator == "<+-":
        yield Obstacle("replacement", rule.head, rule.span)


def _of_reads(rule: Rule, schemas: Mapping[str, Schema]) -> Iterator[Obstacle]:
    """Yield an obstacle for each non-monotonic read of the rule."""
    for read in references(rule, schemas):
        if read.cause:
            span = (aggregate_span(rule.query) or read.span) if read.cause == "aggregation" else read.span
            yield Obstacle(read.cause, read.collection, span)


def clocks(rule: Rule, program: Program) -> Iterator[Obstacle]:
    """Yield an obstacle for each read of a value that depends on timing.

    These values are `self.now`, `self.step`, `self.rand`, the rows of `dead_letter`, and the columns of a timer's row.
    Joining with a timer is not an obstacle, as long as the rule uses none of the timer's columns.
    """
    for node in expressions(rule.query):
        if isinstance(node, TickValue) and node.name != "me":
            yield Obstacle("clock", node.name, node.span)
    used_variables = {_variable(node) for node in expressions(rule.query)}
    for reference in references(rule, program.schemas):
        if reference.collection == "dead_letter":
            yield Obstacle("clock", reference.collection, reference.span)
    for scan in scans(rule.query):
        if program.by_name[scan.collection].kind == "periodic" and not used_variables.isdisjoint(target_names(scan.target)):
            yield Obstacle("clock", scan.collection, scan.span)


def scans(query: Select) -> Iterator[Scan]:
    """Yield every `for … in self.collection` of a query, including the scans inside `any(…)`."""
    bodies = [query.body, *(node.body for node in expressions(query) if isinstance(node, Exists))]
    for body in bodies:
        yield from (clause for clause in body if isinstance(clause, Scan))


def aggregate_span(query: Select) -> Span | None:
    """Return the span of the first aggregate in a query, or None if it has no aggregate."""
    return next((node.span for node in expressions(query) if isinstance(node, Aggregate)), None)


def _variable(node: object) -> str:
    """Return the name of the variable that a node reads, such as "x" for `x` or `x.a`. Return "" for any other node."""
    if isinstance(node, Field):
        return _variable(node.row)
    return node.name if isinstance(node, Variable | RowVariable) else ""
