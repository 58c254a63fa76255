"""Describes how far a rule got on its way to a missing row: a step for each written clause, with what the clause found."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from bloompy.engine.provenance.answers import Step, value_text
from bloompy.engine.provenance.backward_query import BackwardQuery, DeadEnd, FailedLookup, ReadLogContext, key_values, pattern_text
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.engine.provenance.timeline import RowsAtTick
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.compiler.quoting.written_clauses import selected_column
from bloompy.language.ir.nodes import Clause, Condition, Exists, Expression, Get, Iterate, Member, Scan
from bloompy.language.ir.walk import target_names, walk

MAX_LISTED_ROWS = 4
"""One sentence lists at most this many rows."""

type RowPattern = tuple[str, dict[int, Any]]
"""Describes a wanted row: its collection's name, and a dict from column position to value."""


def whole_row_text(prover: Prover, collection: str, row: PlainRow) -> str:
    """Return the text of a complete row, such as `link(to='b', cost=1)`."""
    return pattern_text(prover.program, collection, dict(enumerate(row)))


class AttemptDescriber:
    """Turns the point at which a rule failed (a `DeadEnd`) into the steps of an `Attempt`.

    Args:
        prover: the prover of the node on which the rule was tried.
        query: the rule's query.
        tick: the tick in which the rule was tried.
        facts: the rows on which the rule was tried, by collection.
    """

    def __init__(self, prover: Prover, query: BackwardQuery, tick: int, facts: Mapping[str, RowsAtTick]) -> None:
        self.prover = prover
        self.query = query
        self.tick = tick
        self.facts = facts
        self.program = prover.program
        self.rule = query.rule
        self.written = query.written

    def steps(self, dead_end: DeadEnd) -> tuple[tuple[Step, ...], RowPattern | None]:
        """Return a step for each clause up to the failed one, and the missing row that caused the failure, if there is one."""
        body = self.rule.query.body
        has_source = any(clause.is_quoted for clause in self.written.clauses)
        steps: list[Step] = []
        for text, span, positions, is_quoted in self.written.clauses:
            if dead_end.depth in positions:
                problem, missing = self._clause_failure(body[positions.start : positions.stop], dead_end)
                return (*steps, Step(text, problem, False, span.line)), missing
            # A clause that a stage has added concerns the reader only if it fails.
            if is_quoted or not has_source:
                steps.append(Step(text, self._success_text(body[positions.start], dead_end), True, span.line))
        problem, missing = self._head_failure(dead_end)
        return (*steps, Step("the row", problem, False, self.rule.query.span.line)), missing

    def _success_text(self, clause: Clause, dead_end: DeadEnd) -> str:
        """Return the row or the values that a satisfied `for` clause bound. Return "" for a condition."""
        match clause:
            case Scan(str() as target, collection) if target in dead_end.names:
                return whole_row_text(self.prover, collection, dead_end.names[target])
            case Scan(target) | Iterate(target):
                bound = [name for name in target_names(target) if name in self.written.variables]
                return ", ".join(f"{self.written.variables[name]} = {value_text(dead_end.names[name])}" for name in bound)
        return ""

    def _clause_failure(self, compiled: tuple[Clause, ...], dead_end: DeadEnd) -> tuple[str, RowPattern | None]:
        """Say why a written clause failed, given its compiled clauses. Also return the missing row that caused it, if there is one."""
        if dead_end.error is not None:
            return f"raises {type(dead_end.error).__name__}: {dead_end.error}", None
        failed = self.rule.query.body[dead_end.depth]
        if missing := self._missing_selection(compiled, dead_end.names, dead_end.wanted):
            return self._lack_of(missing)
        match failed:
            case Scan(_, collection):
                return self._lack_of((collection, dict(dead_end.wanted)))
            case Iterate(_, source):
                return f"gives no value that fits{self.query.values_text([source], dead_end.names)}", None
            case Condition(test):
                return self._condition_failure(test, dead_end)

    def _missing_selection(self, clauses: tuple[Clause, ...], names: dict[str, Any], known: Mapping[int, Any]) -> RowPattern | None:
        """Return the row that `self.c(column=value)` lacks, if the clauses begin with such a selection. `known` has more of its values."""
        scan, *rest = clauses
        selected = [pair for clause in rest if (pair := selected_column(scan, clause))]
        if isinstance(scan, Scan) and selected:
            context = ReadLogContext(self.query, self.facts, self.prover.batch(self.tick))
            with suppress(Exception):  # An argument is the user's code, and may raise anything. The caller then describes the clause.
                values = {**{column: self.query.evaluate(value, names, context) for column, value in selected}, **known}
                if not list(self.facts[scan.collection].find(dict(sorted(values.items())))):
                    return scan.collection, dict(sorted(values.items()))
        return None

    def _condition_failure(self, test: Expression, dead_end: DeadEnd) -> tuple[str, RowPattern | None]:
        """Return a text that says why a condition was false, and the missing row if that was the cause."""
        if isinstance(test, Exists) and not test.negated:
            missing = self._missing_selection(test.body, dead_end.names, {}) or self._missing_first_row(test, dead_end)
            if missing:
                return self._lack_of(missing)
        failed_lookup = next((lack for lack in dead_end.reads.failed_lookups if lack.key is not None), None)
        is_negated = isinstance(test, Member | Exists) and test.negated
        if failed_lookup is not None and not is_negated:
            problem, missing = self._lookup_failure(failed_lookup)
            # With a default, the lookup has a value. So the other values of the condition may be the cause just as well.
            has_default = any(isinstance(node, Get) and node.collection == failed_lookup.collection for node in walk(test))
            values = self.query.values_text([test], dead_end.names) if has_default else ""
            return f"false{values}, and {problem}" if values else problem, missing
        if dead_end.reads.rows:
            read = [*dict.fromkeys(dead_end.reads.rows)][:MAX_LISTED_ROWS]
            rows = ", ".join(whole_row_text(self.prover, name, row) for name, row in read)
            if is_negated:
                return f"there is {rows}", None
            return f"false with {rows}{self.query.values_text([test], dead_end.names, ' and')}", None
        if failed_lookup is not None:
            return self._lookup_failure(failed_lookup)
        return f"false{self.query.values_text([test], dead_end.names)}", None

    def _missing_first_row(self, test: Exists, dead_end: DeadEnd) -> RowPattern | None:
        """Return the row that a test such as `if self.timeout` or `if self.vote(term=t)` lacks. Return None if it got past its `for`."""
        inner_ends: list[DeadEnd] = []
        context = ReadLogContext(self.query, self.facts, self.prover.batch(self.tick))
        next(self.query.witnesses(test, dead_end.names, context, inner_ends.append), None)
        match test.body[0], inner_ends:
            case Scan(_, collection), [DeadEnd(depth=0, error=None) as only]:
                return collection, dict(only.wanted)
        return None

    def _lookup_failure(self, lookup: FailedLookup) -> tuple[str, RowPattern]:
        """Return the text for a lookup by key that found nothing, and the row that it looked for."""
        return self._lack_of((lookup.collection, key_values(self.program, lookup.collection, lookup.key)))

    def _lack_of(self, missing: RowPattern) -> tuple[str, RowPattern]:
        return f"there is no {pattern_text(self.program, *missing)}", missing

    def _head_failure(self, dead_end: DeadEnd) -> tuple[str, RowPattern | None]:
        """Return a text that says why the head did not give the wanted row, although all clauses were satisfied.

        The second result is the missing row if a lookup in the head failed, and otherwise None.
        """
        if dead_end.error is not None:
            return f"raises {type(dead_end.error).__name__}: {dead_end.error}", None
        if dead_end.row is None:
            failed_lookup = next((lack for lack in dead_end.reads.failed_lookups if lack.key is not None), None)
            if failed_lookup is not None:
                return self._lookup_failure(failed_lookup)
            return "it looks up a row that does not exist", None
        row = dead_end.row
        batch = self.prover.batch(self.tick)
        if self.query.grouping:
            # The dead end's row has None in place of each aggregate. Evaluate its whole group to get the real values.
            group_values = {i: value for i, value in enumerate(dead_end.row) if i in self.query.plain_columns}
            group_row = tuple(group_values.get(i) for i in range(len(dead_end.row)))
            match = next(self.query.matches(self.facts, batch, group_row, tuple(group_values)), None)
            if match is not None:
                row = match.row
        schema = self.program.schemas[self.rule.head]
        merge_remark = ", which merges with the other rows" if schema.lattices else ""
        return f"it derives {whole_row_text(self.prover, self.rule.head, row)}{merge_remark}", None
