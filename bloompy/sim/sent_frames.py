"""Finds the frame that a fault has hit. A schedule names a frame only by its link and number, and the trace has its rows."""

from __future__ import annotations

from collections.abc import Iterable

from bloompy.recording.trace_events import Event
from bloompy.sim.schedule import Decision

FRAME_FAULTS = frozenset({"busy", "corrupt", "delay", "drop", "duplicate", "split"})
"""The kinds of faults and variations that hit a single frame."""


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
