"""Converts a trace to a data frame of pandas, for `Trace.to_pandas`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from attrs import evolve

from bloompy.base.human_readable_text import did_you_mean
from bloompy.base.markup.row_layout import in_order
from bloompy.errors import UsageError
from bloompy.language.collection_options.data_frames import ordered_data_frame
from bloompy.language.ir.nodes import Program
from bloompy.runtime.recording.trace_events import Event, Rows
from bloompy.schema import Column
from bloompy.sim.traces.sent_frames import declaration_in

_EVENT_COLUMNS = (Column("event", int), Column("time_s", float), Column("node", str), Column("kind", str), Column("peer", str))


class _EventRow(NamedTuple):
    """A row that an event has inserted, deleted, sent or received, with its values by column."""

    kind: str
    collection: str
    values: dict[str, Any]


def frame_of_events(events: Sequence[Event], programs: Mapping[str, Program]) -> Any:
    """Return a data frame with a line for each row of each event. An event without rows has a line, too."""
    lines: list[tuple[Any, ...]] = []
    for event in events:
        text = event.label or event.text
        rows = list(_rows_of(event, programs))
        lines += [(*_event_values(event, row.kind), row.collection, row.values, text) for row in rows]
        if not rows:
            lines.append((*_event_values(event, event.kind), "", {}, text))
    return ordered_data_frame([*_EVENT_COLUMNS, Column("collection", str), Column("row"), Column("text", str)], lines)


def frame_of_collection(events: Sequence[Event], programs: Mapping[str, Program], collection: str) -> Any:
    """Return a data frame with the rows of one collection, and a column for each of its columns."""
    if not isinstance(collection, str):
        raise UsageError("to_pandas() of a trace takes the name of one collection", hint='write it as in sim.trace.to_pandas("vote")')
    # Nodes of different classes may give the collection different columns.
    schemas = [program.schemas[collection] for program in programs.values() if collection in program.schemas]
    rows = [(event, row) for event in events for row in _rows_of(event, programs, only=collection)]
    if not schemas and not rows:
        known = {name for program in programs.values() for name in program.suggestible_names}
        hint = did_you_mean(collection, sorted(known), 'give the full name, such as "kvs.put"')
        raise UsageError(f"to_pandas({collection!r:.80}): no node of the trace has this collection", hint=hint)
    columns = {column.name: column for schema in schemas for column in schema.columns[: schema.shown]}
    columns |= {name: Column(name) for _, row in rows for name in row.values if name not in columns}
    event_columns = []
    for column in _EVENT_COLUMNS:
        name = column.name
        while name in columns:
            name = f"event_{name}"
        event_columns.append(evolve(column, name=name))
    lines = [(*_event_values(event, row.kind), *map(row.values.get, columns)) for event, row in rows]
    return ordered_data_frame([*event_columns, *columns.values()], lines)


def _event_values(event: Event, kind: str) -> tuple[int, float, str, str, str]:
    return event.no, float(event.time), event.node, kind, event.peer


def _rows_of(event: Event, programs: Mapping[str, Program], only: str | None = None) -> Iterator[_EventRow]:
    """Yield the messages of a frame, or the deleted and then the inserted rows of a tick. With `only`, yield those of that collection."""
    rows_by_kind: dict[str, Rows] = {}
    if event.tick is not None:
        rows_by_kind = {"delete": event.tick.deleted, "insert": event.tick.inserted}
    elif event.kind not in ("fault", "operation"):  # Their `rows` belong to no collection.
        rows_by_kind = {event.kind: event.rows}
    for kind, rows in rows_by_kind.items():
        # A name with a colon belongs to an intermediate result of a rule, which nobody has declared.
        for name in sorted(name for name in rows if ":" not in name) if only is None else [only]:
            declared = declaration_in(event, name, programs)
            for row in in_order(rows.get(name, ())):
                # A trace knows only the last class of each node. The rows of an earlier class may not fit it.
                if declared is not None and declared.schema.shown <= len(row) <= declared.schema.width:
                    names = declared.schema.names[: declared.schema.shown]
                else:
                    names = tuple(f"column_{number}" for number in range(1, len(row) + 1))
                yield _EventRow(kind, name, dict(zip(names, row, strict=False)))
