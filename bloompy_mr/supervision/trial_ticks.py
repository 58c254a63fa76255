"""Runs a failed tick again with additional rows in tables, to see whether they help. Such a trial is always rolled back."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from attrs import evolve

from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import DurableChanges, KeyChange, PlainRow, TickBatch
from bloompy.runtime.ticks.rehearsals import rehearse
from bloompy.runtime.transports.row_codec import RowCodec
from bloompy_mr.supervision.guards import SKIPS

_MARK = ("", -1, 0.0, False, "")
"""A row of `statement_skip` that no real tick has. With it, each trial changes a durable table, and so calls its commit."""


class TrialTicks:
    """Runs the trials on a machine whose last tick has failed."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine

    def with_rows(self, batch: TickBatch, table: str, rows: Iterable[PlainRow]) -> TickBatch:
        """Return a batch that also upserts rows into a table."""
        key_of = self._machine.program.schemas[table].key_of
        upserts = {key_of(row): KeyChange([("upsert", row)]) for row in rows}
        return evolve(batch, changes={**batch.changes, table: {**batch.changes.get(table, {}), **upserts}})

    def error_of(self, batch: TickBatch) -> Exception | None:
        """Return the error of a tick with this input, or None if it would succeed."""
        return rehearse(self._machine, self.with_rows(batch, SKIPS, [_MARK]), self._check_values)

    def _check_values(self, changes: DurableChanges) -> None:
        # The store would refuse a value that it cannot encode.
        for table, rows in changes.upserted.items():
            RowCodec(table, self._machine.program.schemas[table]).encode(rows)


def needed_items[T](items: list[T], suffice: Callable[[list[T]], bool]) -> list[T]:
    """Return few items that suffice, and prefer earlier ones. All items together must suffice, and no items must not.

    Each round finds the shortest prefix that suffices together with the items found so far. The last item of that prefix is needed.
    """
    needed: list[T] = []
    while items and not (needed and suffice(needed)):
        too_few = 0
        enough = len(items)
        while enough - too_few > 1:
            middle = (too_few + enough) // 2
            if suffice(needed + items[:middle]):
                enough = middle
            else:
                too_few = middle
        needed.append(items[enough - 1])
        items = items[: enough - 1]
    return needed
