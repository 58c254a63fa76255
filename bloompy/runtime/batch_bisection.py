"""Splits the input of a tick into units, and builds smaller batches from them.

A *unit* is one event row, such as a message, or all staged changes of one key of a table.
When a tick fails, the driver bisects its units to find the bad unit, and moves only that unit to `dead_letter`.
See "Batching" in docs/meaning.md.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeAlias

from attrs import frozen

from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import Expiry, KeyChange, PlainRow, TickBatch
from bloompy.schema import Key

DEAD_LETTER_TABLE = "dead_letter"

Letters: TypeAlias = dict[str, dict[Key, KeyChange]]
"""The staged changes of the table `dead_letter`, in the form of `TickBatch.changes`. The dict is empty if there are none."""


@frozen
class InputUnit:
    """The smallest piece of input that can run in a tick of its own.

    A unit is one event row (such as a message), or all staged changes of one key of a table.
    When a row of a soft table expires, its unit also includes the rows that report the expiry in `expired(…)` collections.

    Attributes:
        collection: the name of the collection.
        row: the event row. For a table change, it is the last staged row. If the change has only deletions by key, it is the key.
        key: the key of a table change; None for an event.
        change: the staged operations of a table change; None for an event.
    """

    collection: str
    row: PlainRow
    key: Key = None
    change: KeyChange | None = None


@frozen
class BatchPart:
    """A part of a failed batch, which will run as a tick of its own.

    Attributes:
        units: the input of that tick.
        letters: the dead letters that the tick inserts into `dead_letter`.
        now: the time of the failed batch.
    """

    units: Sequence[InputUnit]
    letters: Letters
    now: float


def split_into_units(batch: TickBatch) -> list[InputUnit]:
    """Split a batch into units, in order. Changes of `dead_letter` are left out, because they must not become dead letters again."""
    input_units = []
    expiry_events = set[tuple[str, PlainRow]]()
    for table, changes in batch.changes.items():
        if table != DEAD_LETTER_TABLE:
            for key, change in changes.items():
                rows = [row for _, row in change.operations if row is not None]
                key_columns = key if isinstance(key, tuple) else (key,)
                shown_row = rows[-1] if rows else key_columns
                input_units.append(InputUnit(table, shown_row, key, change))
                if isinstance(change, Expiry):
                    expiry_events.update(change.lost.items())
    for collection, events in batch.events.items():
        # A row that reports an expiry belongs to the unit of that expiry.
        input_units += [InputUnit(collection, row) for row in events if (collection, row) not in expiry_events]
    return input_units


def dead_letter_changes(batch: TickBatch) -> Letters:
    """Return a copy of the batch's staged changes of `dead_letter`."""
    return {table: dict(changes) for table, changes in batch.changes.items() if table == DEAD_LETTER_TABLE}


def batch_of(machine: Machine, part: BatchPart) -> TickBatch:
    """Build the input of the machine's next tick from this part alone."""
    events: dict[str, list[PlainRow]] = {}
    changes: dict[str, dict[Key, KeyChange]] = dict(part.letters)
    for unit in part.units:
        if unit.change is None:
            events.setdefault(unit.collection, []).append(unit.row)
        else:
            changes.setdefault(unit.collection, {})[unit.key] = unit.change
            if isinstance(unit.change, Expiry):
                for name, row in unit.change.lost.items():
                    events.setdefault(name, []).append(row)
    return machine.batch(events, part.now, changes)
