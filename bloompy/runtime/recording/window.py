"""Defines `Window`, the unit in which a recording is read, transferred and replayed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from attrs import Factory, astuple, define, evolve

from bloompy.engine.rows.tick_types import TickBatch
from bloompy.runtime.recording.event_tuple_format import changes_from_plain, plain_changes
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.records import FailedTickRecord, FrameRecord, TickRecord, WaitRecord
from bloompy.schema import Key, PlainRow

type Tables = dict[str, dict[Key, PlainRow]]
"""The rows of all tables, as `{table: {key: row}}`."""


@define
class Window:
    """A *window* is the recording of consecutive ticks of one node, with everything else that the node recorded meanwhile.

    A window also has the tables as they were before its first tick, so a replay needs nothing else.
    Times are seconds since 1970, by the node's own clock.

    Attributes:
        header: describes the node. `header.step` is the tick before the window's first tick, and `header.given` has its value as of that
            earlier tick. If `header.left_out` is not empty, the window has only times and no rows.
        tables: the tables before the first tick.
        ticks, received, sent, waits, failures: the records of each kind, in chronological order.
        ended: `(time, error)` if the node stopped in this window. The error is "" after an orderly stop.
            A node that was killed could not record its end, so `ended` is None.
        reigns: the changes of leadership, as `(step, is leader)`. The step is the tick after which the node noticed the change.
            While a node runs ticks, it notices a change within 10 ms.
        goes_on: whether the node is known to have kept running after the window's end.
    """

    header: RecordingHeader
    tables: Tables
    ticks: list[TickRecord] = Factory(list)
    received: list[FrameRecord] = Factory(list)
    sent: list[FrameRecord] = Factory(list)
    waits: list[WaitRecord] = Factory(list)
    failures: list[FailedTickRecord] = Factory(list)
    ended: tuple[float, str] | None = None
    reigns: list[tuple[int, bool]] = Factory(list)
    goes_on: bool = False

    def tick(self, step: int) -> TickRecord:
        """Return the tick with this number. Raise IndexError if it is not in the window."""
        if step <= self.header.step:
            raise IndexError(step)
        return self.ticks[step - self.header.step - 1]

    def tables_after(self, step: int) -> Tables:
        """Return a copy of the tables as tick `step` left them. This applies the recorded changes, and runs no rule."""
        tables = {name: dict(rows) for name, rows in self.tables.items()}
        for tick in self.ticks[: max(0, step - self.header.step)]:
            for name, rows in tick.deleted.items():
                for key in map(self.header.shapes[name].key_of, rows):
                    del tables[name][key]
            for name, rows in tick.inserted.items():
                tables[name].update(zip(map(self.header.shapes[name].key_of, rows), rows, strict=True))
        return tables

    def part(self, first: int, last: int) -> Window:
        """Return a window with only the ticks from `first` to `last`, both included. It has no frames, waits or failures."""
        skipped = max(0, first - self.header.step - 1)
        given = self.header.given.union(*(tick.batch.events for tick in self.ticks[:skipped]))
        header = evolve(self.header, step=self.header.step + skipped, given=given)
        return Window(header, self.tables_after(header.step), self.ticks[skipped : max(0, last - self.header.step)])

    def plain(self) -> dict[str, Any]:
        """Convert the window to built-in types, for `values.dumps`. Each record becomes a tuple of its fields, in their order.

        Incident files contain this form. New keys may therefore be added, but existing keys and positions must not change.
        """
        return {
            "header": self.header.plain(),
            "tables": {name: list(rows.values()) for name, rows in self.tables.items()},
            "ticks": [_plain_tick(tick) for tick in self.ticks],
            "failures": [_plain_tick(failure) for failure in self.failures],
            "received": [astuple(frame, recurse=False) for frame in self.received],
            "sent": [astuple(frame, recurse=False) for frame in self.sent],
            "waits": [astuple(wait, recurse=False) for wait in self.waits],
            "ended": self.ended,
            "reigns": self.reigns,
            "goes_on": self.goes_on,
        }

    @classmethod
    def from_plain(cls, plain: Mapping[str, Any]) -> Window:
        """Rebuild a window from the result of `plain`."""
        header = RecordingHeader.from_plain(plain["header"])
        return cls(
            header=header,
            tables={name: {header.shapes[name].key_of(row): row for row in rows} for name, rows in plain["tables"].items()},
            ticks=[TickRecord(_batch_from_plain(*batch), *fields) for batch, *fields in plain["ticks"]],
            received=[FrameRecord(*fields) for fields in plain["received"]],
            sent=[FrameRecord(*fields) for fields in plain["sent"]],
            waits=[WaitRecord(*fields) for fields in plain["waits"]],
            failures=[FailedTickRecord(_batch_from_plain(*batch), *fields) for batch, *fields in plain["failures"]],
            ended=plain["ended"],
            # Older files do not have these two keys.
            reigns=plain.get("reigns", []),
            goes_on=plain.get("goes_on", False),
        )


def _plain_tick(record: TickRecord | FailedTickRecord) -> tuple[Any, ...]:
    """Return the fields of a record as a tuple. The first field, the batch, becomes `(step, now, rand, events, changes)`."""
    batch, *other_fields = astuple(record, recurse=False)
    plain_batch = batch.step, batch.now, batch.rand, dict(batch.events), plain_changes(batch.changes)
    return plain_batch, *other_fields


def _batch_from_plain(step: int, now: float, rand: float, events: Any, changes: Any) -> TickBatch:
    return TickBatch(step, now, rand, changes_from_plain(changes), events)
