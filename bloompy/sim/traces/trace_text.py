"""Prints a trace for people. `str(event)` is the exact form, by which runs are compared."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from bloompy.base.markup.row_format import key_text, row_changes, row_text
from bloompy.base.markup.value_format import one_line, value_text
from bloompy.language.ir.nodes import Program
from bloompy.runtime.recording.trace_events import Event, Rows, heading
from bloompy.sim.traces.sent_frames import declaration_in


def readable_line(event: Event, programs: Mapping[str, Program]) -> str:
    """Format an event with the names of its columns. `programs` has the program of each node."""
    return one_line(" ".join(filter(None, [heading(event), *_row_texts(event, programs), event.label or event.text])))


def _row_texts(event: Event, programs: Mapping[str, Program]) -> Iterator[str]:
    """Yield the messages of a frame, or the input and then the changes of a tick."""

    def columns_and_key(name: str) -> tuple[tuple[str, ...], tuple[int, ...]]:
        declared = declaration_in(event, name, programs)
        return (declared.schema.names, declared.schema.key_indexes) if declared else ((), ())

    def texts(rows: Rows) -> Iterator[str]:
        for name in rows:
            declared = declaration_in(event, name, programs)
            wording = declared.wording if declared else None
            yield from (row_text(name, columns_and_key(name)[0], row, show=value_text, wording=wording) for row in rows[name])

    def is_shown(name: str) -> bool:
        """Return False for what only serves clients, and for what repeats one of their messages."""
        declared = declaration_in(event, name, programs)
        return declared is None or not (declared.served or declared.wording)

    yield from texts(event.rows)
    if event.tick is None or event.batch is None:
        return
    for name in filter(is_shown, event.batch.changes):
        columns, key_indexes = columns_and_key(name)
        for key, change in event.batch.changes[name].items():
            for operation, row in change.operations:
                yield operation
                yield key_text(name, columns, key_indexes, key) if row is None else row_text(name, columns, row, show=value_text)
    yield from texts(event.batch.events)
    for name in filter(is_shown, {**event.tick.inserted, **event.tick.deleted}):
        changes = row_changes(name, *columns_and_key(name), event.tick.deleted.get(name, ()), event.tick.inserted.get(name, ()))
        yield from (change.text(value_text) for change in changes)
