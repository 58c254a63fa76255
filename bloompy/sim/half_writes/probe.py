"""Evaluates one rule on the rows of a finished tick, as the reference evaluator would, and notes the rows that it does not find."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple, cast

from bloompy.engine.reference.query import Facts, Names, NestedLoopQuery, QueryContext, unpacked
from bloompy.engine.rows.tick_types import Environment, PlainRow, TickBatch
from bloompy.language.analysis.dependencies import references
from bloompy.language.ir.equality_condition_classes import EquivalenceClasses, column, equalities
from bloompy.language.ir.inlined_subqueries import MissingRow
from bloompy.language.ir.nodes import Clause, Expression, Iterate, Lookup, Program, Rule, Scan
from bloompy.language.ir.walk import has_aggregate, target_names, walk
from bloompy.schema import Key

_FIRST_BUDGET_ROWS = 20_000
_BUDGET_ROWS_PER_CALL = 20
"""A probe has no indexes. So that it cannot slow a simulation down much, it may loop over only so many rows on average."""

_SCANNED = "\u00b7scanned"
"""A binding has its scanned rows under this name, which no variable can have."""


class TooManyRows(Exception):
    """The probe has used up its budget."""


class Absence(NamedTuple):
    """A key that has no row in a collection."""

    collection: str
    key: Key


class Binding(NamedTuple):
    """A combination of rows that has passed the conditions of a rule.

    Attributes:
        scanned: the collection and the row of each loop.
        missing: the lookup that has dropped the binding, or None.
        row: the derived row, if the caller has asked for it and the rule has no aggregate.
    """

    scanned: tuple[tuple[str, PlainRow], ...]
    missing: Absence | None
    row: PlainRow | None = None


class Probe(NestedLoopQuery):
    """The query of one rule.

    Attributes:
        tested: the keys for which the last run has asked with `in`, `get` or a selection, and has found no row.
    """

    def __init__(self, rule: Rule, program: Program, environment: Environment) -> None:
        super().__init__(rule, program, environment)
        self.tested: set[Absence] = set()
        self._required = [read.collection for read in references(rule, {}) if read.required]
        values = [value for value in rule.query.head if not has_aggregate(value)]
        values += [argument for aggregate in self.aggregates for argument in aggregate.arguments]
        self._looking_up = [value for value in values if any(isinstance(node, Lookup) for node in walk(value))]
        self._budget_rows = _FIRST_BUDGET_ROWS
        self._keys: dict[int, list[Expression] | None] = {}  # by the id of a loop, the values that its conditions give to its key
        self._results: list[Binding] = []

    def run(self, facts: Facts, batch: TickBatch, *, with_rows: bool = False) -> list[Binding]:
        """Return the bindings of the rule. Raise TooManyRows if that would take long."""
        self.tested = set()
        if not all(facts[name] for name in self._required):
            return []
        self._budget_rows += _BUDGET_ROWS_PER_CALL
        self._results = []
        context = _NotingContext(self, facts, batch)
        with_rows = with_rows and not self.aggregates
        for names in self.bindings(self.rule.query.body, {_SCANNED: ()}, context):
            try:
                values = tuple(self._value(value, names, context) for value in (self.rule.query.head if with_rows else self._looking_up))
                self._results.append(Binding(names[_SCANNED], None, values if with_rows else None))
            except MissingRow as error:
                self._results.append(Binding(names[_SCANNED], error.args[0]))
        return self._results

    def bindings(self, body: tuple[Clause, ...], names: Names, context: QueryContext) -> Iterator[Names]:
        """Yield the extensions of a binding, as the base class does. First find out whether a key gives the row of the next loop."""
        if body and isinstance(scan := body[0], Scan) and id(scan) not in self._keys:
            schema = self.program.schemas[scan.collection]
            classes = EquivalenceClasses(equalities(body))
            bound = frozenset(names).difference(target_names(scan.target))
            values = [classes.known(column(scan, i, schema), bound) for i in schema.key_indexes]
            self._keys[id(scan)] = None if None in values else cast("list[Expression]", values)
        return super().bindings(body, names, context)

    def _options(self, clause: Clause, names: Names, context: QueryContext) -> Iterable[Names]:
        if isinstance(clause, Scan):
            rows = self._rows_of(clause, names, context)
            if _SCANNED not in names:  # The loop is in a subquery.
                return [unpacked(clause.target, row) for row in rows]
            return [{**unpacked(clause.target, row), _SCANNED: (*names[_SCANNED], (clause.collection, row))} for row in rows]
        try:
            return super()._options(clause, names, context)
        except MissingRow as error:
            if isinstance(clause, Iterate) and _SCANNED in names:
                self._results.append(Binding(names[_SCANNED], error.args[0]))
            raise

    def _rows_of(self, scan: Scan, names: Names, context: QueryContext) -> Iterable[PlainRow]:
        rows = context.facts[scan.collection]
        if (key_values := self._keys[id(scan)]) is not None:
            with suppress(Exception):  # A condition that we have not tested yet may protect the key from an error.
                values = tuple(self._value(value, names, context) for value in key_values)
                key = values[0] if len(values) == 1 else values
                is_there = key in rows if _SCANNED in names else context.has(scan.collection, key)
                return [rows[key]] if is_there else []
        if len(rows) > self._budget_rows:
            raise TooManyRows
        self._budget_rows -= len(rows)
        return rows.values()


class _NotingContext(QueryContext):
    """A context that tells its probe which keys have no row."""

    def has(self, collection: str, key: Key) -> bool:
        is_there = super().has(collection, key)
        if not is_there:
            cast(Probe, self.query).tested.add(Absence(collection, key))
        return is_there

    def get(self, collection: str, key: Key, default: PlainRow) -> PlainRow:
        return self.facts[collection][key] if self.has(collection, key) else default

    def lookup(self, collection: str, key: Key) -> PlainRow:
        if key not in self.facts[collection]:
            raise MissingRow(Absence(collection, key))
        return self.facts[collection][key]
