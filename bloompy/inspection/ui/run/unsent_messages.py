"""Adds the messages that a crash has kept from leaving to the events of a run, so that the diagram draws them as lost.

Such a message never became a frame, so the trace has no event for it. `LostRows` decides which ones these are, as for a test's report.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import count

from bloompy.engine.provenance.answers import Fact
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.inspection.failures.lost_rows import LostRows
from bloompy.language.analysis.generated_collections import belongs_to_mirror
from bloompy.language.ir.nodes import Program
from bloompy.runtime.recording.trace_events import Event

_ENDS = ("crash", "stop")


def with_unsent_messages(events: Sequence[Event], programs: Mapping[str, Program]) -> list[Event]:
    """Return the events with a "send" after each tick whose messages never left, and a "drop" after the end of its node.

    The added events repeat the numbers of those that they follow. Their frames have negative numbers, which no real frame has.
    """
    added: dict[int, list[Event]] = {}  # by the number of the event that they follow
    frames = count(-1, -1)
    for tick, end, receiver, rows in _unsent_frames(events, programs):
        frame = next(frames)
        send = Event(tick.no, tick.time, "send", tick.node, receiver, tick.incarnation, tick.step, frame, rows=rows)
        drop = Event(end.no, end.time, "drop", tick.node, receiver, frame=frame, rows=rows, text=f"{tick.node} went down before sending")
        added.setdefault(tick.no, []).append(send)
        added.setdefault(end.no, []).append(drop)
    return [each for event in events for each in (event, *added.get(event.no, ()))]


def _unsent_frames(
    events: Sequence[Event], programs: Mapping[str, Program]
) -> Iterator[tuple[Event, Event, str, dict[str, list[PlainRow]]]]:
    """Yield (tick, the end of its node, receiver, rows by channel) for the messages of each tick that never left."""
    ending_nodes = {event.node for event in events if event.kind in _ENDS and event.node in programs}
    lost = LostRows(has_groups=False)
    ticks: dict[tuple[str, int], Event] = {}  # by node and step, for the node's latest incarnation
    last_ticks: dict[str, Event] = {}
    for event in (event for event in events if event.node in ending_nodes):
        schemas = programs[event.node].schemas
        declared = programs[event.node].by_name
        if event.kind == "send":
            lost.take_frame_event(event)
        elif event.tick is not None:
            ticks[event.node, event.step] = last_ticks[event.node] = event
            for channel, rows in event.tick.sent.items():
                column = schemas[channel].address if channel in schemas else None
                for row in rows:
                    if column is not None and row[column] != event.node and not belongs_to_mirror(declared[channel]):
                        lost.sent(Fact(event.node, event.incarnation, event.step, channel, row, event.time))
        elif event.kind in _ENDS and event.node in last_ticks:
            unsent: dict[tuple[int, str], dict[str, list[PlainRow]]] = {}
            for fact in lost.went_down(last_ticks.pop(event.node)):
                receiver = str(fact.row[schemas[fact.collection].address or 0])
                unsent.setdefault((fact.tick, receiver), {}).setdefault(fact.collection, []).append(fact.row)
            yield from ((ticks[event.node, step], event, receiver, rows) for (step, receiver), rows in unsent.items())
