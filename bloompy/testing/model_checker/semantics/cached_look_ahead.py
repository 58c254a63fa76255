"""Lets the machines of a node try each next state only once. Very many ticks of a search lead to the same few states."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import Any

from attrs import define, field

from bloompy.engine.incremental.next_state_check import NextStateCheck, Scout
from bloompy.engine.rows.table_change_applier import Moved
from bloompy.engine.rows.tick_types import Commit, TickBatch
from bloompy.testing.model_checker.semantics.row_forms import RowForms


@define
class LookAheadCache:
    """What the machines of one node share.

    Attributes:
        forms: numbers the forms of the node's rows.
        passed: everything that a trial depends on, for each trial that has passed.
        is_repeating: whether the running tick only brings a machine into a known state, and so needs no trial.
        scout: the evaluator that runs the trials, or None before the first.
    """

    forms: RowForms
    passed: set[Hashable] = field(factory=set)
    is_repeating: bool = False
    scout: Scout | None = None


class CachedNextStateCheck(NextStateCheck):
    """Skips the trials that have passed before. The scout falls behind meanwhile, and catches up for the next new state."""

    def __init__(self, cache: LookAheadCache, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._cache = cache
        self._names = set()  # A model has no store to write.

    def commit(self, batch: TickBatch, moves: Mapping[str, Moved], stored_moves: Mapping[str, Moved], commit: Commit | None) -> None:
        """Raise the error of a guarded rule on the next state."""
        if not self._cache.is_repeating:
            super().commit(batch, moves, stored_moves, commit)

    def follow(self, moves: Mapping[str, Moved], batch: TickBatch) -> None:
        """Do not fill the scout in advance, because all machines share it."""

    def _doubt(self, changes: Mapping[str, Moved]) -> None:
        """Do nothing, because a trial doubts all keys."""

    def _run_ahead(self, batch: TickBatch, most_ticks: int, pause_s: float) -> None:
        cache = self._cache
        tables = {name: {**self._relations[name].rows, **self._moves.get(name, {})} for name in self._tables}
        names = (*tables, *self._scratch_rows)
        # A pending deletion has None as its row.
        rows = (*[frozenset(filter(None, table.values())) for table in tables.values()], *self._scratch_rows.values())
        clock = (batch.step, batch.now, batch.rand, pause_s) if self._guarded.reads_clock else None
        trial: tuple[Any, ...] = names, rows, most_ticks, clock, *cache.forms.of(names, rows).items()
        if trial not in cache.passed:
            self._scout = cache.scout
            if cache.forms.is_mixed():
                self.forget()
            try:
                super()._run_ahead(batch, most_ticks, pause_s)
            finally:
                cache.scout = self._scout
            cache.passed.add(trial)

    def _scout_and_corrections(self) -> tuple[Scout, dict[str, Moved]]:
        for name in self._tables:
            held = {} if self._scout is None else self._scout.read(name)
            self._doubtful[name] = {**held, **self._relations[name].rows, **self._moves.get(name, {})}
        return super()._scout_and_corrections()
