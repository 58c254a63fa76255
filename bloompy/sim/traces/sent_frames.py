"""Finds the frame that a fault has hit. A schedule names a frame only by its link and number, and the trace has its rows."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from bloompy.base.markup.row_format import row_text
from bloompy.language.ir.nodes import Collection, Program
from bloompy.runtime.recording.trace_events import Event, Rows
from bloompy.sim.schedule import Decision

FRAME_FAULTS = frozenset({"busy", "corrupt", "delay", "drop", "duplicate", "split"})
"""The kinds of faults and variations that hit a single frame."""


def message_texts(sent: Event, rows: Rows, programs: Mapping[str, Program]) -> list[str]:
    """Format the rows that a "send" event carries, each message without its address. `programs` has the program of each node."""
    texts = []
    for name, messages in rows.items():
        declared = declaration_in(sent, name, programs)
        columns = declared.schema.names if declared else ()
        address = declared.schema.address if declared and declared.kind == "channel" else None
        texts += [row_text(name, columns, row, without=address, wording=declared.wording if declared else None) for row in messages]
    return texts


def declaration_in(event: Event, name: str, programs: Mapping[str, Program]) -> Collection | None:
    """Return the collection whose rows an event has, or None if no program declares it.

    A frame has the columns in its sender's order. But the client of a cluster has no program, and uses the receiver's channels.
    """
    nodes = (event.peer, event.node) if event.kind in ("deliver", "refuse") else (event.node, event.peer)
    return next((programs[node].by_name[name] for node in nodes if node in programs and name in programs[node].by_name), None)


class SentFrames:
    """The "send" events of a trace, by link and number."""

    def __init__(self, events: Iterable[Event]) -> None:
        self._by_link: dict[tuple[str, str], dict[int, Event]] = {}
        for event in events:
            if event.kind == "send":
                source, destination, ordinal = event.frame_point
                self._by_link.setdefault((source, destination), {})[ordinal] = event

    def hit_by(self, fault: Decision) -> Event | None:
        """Return the frame that one of the `FRAME_FAULTS` has hit, or None if the trace does not have that frame."""
        link = str(fault.at[0]), str(fault.at[1])
        return self._by_link.get(link, {}).get(int(fault.at[2]))

    def is_repeated(self, frame: Event) -> bool:
        """Return whether another frame on the same link has the same rows."""
        source, destination, _ = frame.frame_point
        return sum(event.rows == frame.rows for event in self._by_link[source, destination].values()) > 1
