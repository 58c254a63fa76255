"""Answers many questions about one rule in one tick, without reading the same rows again for each of them.

No index leads from a computed value back to its row: to find out how `(c.n + 1 for c in self.count)` derived 7, a backward query must read
all of `count`. If an answer has 400 such rows, it is much cheaper to run the rule forwards once, and to look up each row in the result.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress

from bloompy.engine.provenance.backward_query import BackwardQuery, QueryMatch, WorkMeter
from bloompy.engine.provenance.join_lookahead import FEW_ROWS
from bloompy.engine.provenance.timeline import RowsAtTick
from bloompy.engine.rows.tick_types import PlainRow, TickBatch


class MatchCache:
    """Finds the matches of one rule in one tick, by the values of some of the head's columns.

    Running the rule forwards may cost far more than all questions together. So it is tried only after backward queries have wasted work,
    and is given up once it has cost as much as they have wasted. The next try waits until the waste has doubled.
    """

    def __init__(self, query: BackwardQuery, columns: tuple[int, ...]) -> None:
        self._query = query
        self._columns = columns
        self._wasted_bindings = 0
        self._failed_budget = 0
        self._questions = 0
        self._by_values: dict[PlainRow, list[QueryMatch]] | None = None

    def matches(self, facts: Mapping[str, RowsAtTick], batch: TickBatch, wanted: PlainRow) -> Iterator[QueryMatch]:
        """Yield every way in which the rule derives a row that agrees with `wanted`. `facts` and `batch` are those of the tick."""
        self._questions += 1
        # A match of `rank` lists all rows before it, so all matches together are quadratic in size.
        is_worth_a_try = self._questions > FEW_ROWS and self._wasted_bindings > 2 * self._failed_budget and not self._query.ranking
        can_run_forwards = self._query.rule.head not in self._query.on_demand
        if self._by_values is None and is_worth_a_try and can_run_forwards:
            self._run_forwards(facts, batch)
        if self._by_values is not None:
            yield from self._by_values.get(self._values(wanted), ())
            return
        meter = WorkMeter()
        useful_bindings = 1
        for match in self._query.matches(facts, batch, wanted, self._columns, meter):
            useful_bindings += match.count
            yield match
        self._wasted_bindings += max(0, meter.bindings - FEW_ROWS * useful_bindings * len(self._query.rule.query.body))

    def _run_forwards(self, facts: Mapping[str, RowsAtTick], batch: TickBatch) -> None:
        meter = WorkMeter(limit=self._wasted_bindings)
        self._failed_budget = self._wasted_bindings
        by_values: dict[PlainRow, list[QueryMatch]] = {}
        with suppress(Exception):  # An aggregate may raise for a group that the limit has cut short, and a value may be unhashable.
            for match in self._query.matches(facts, batch, None, (), meter):
                by_values.setdefault(self._values(match.row), []).append(match)
            if not meter.is_exhausted:
                self._by_values = by_values

    def _values(self, row: PlainRow) -> PlainRow:
        return tuple([row[i] for i in self._columns])
