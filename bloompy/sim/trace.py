"""`Trace`: the list of all events of a simulated run. It can be printed, hashed, compared and drawn."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence

from bloompy.base.human_readable_text import counted, time_text
from bloompy.ir.nodes import Program
from bloompy.recording.trace_events import Event, Partition, line


class Trace:
    """The events of a run, in order.

    Attributes:
        events: the events, oldest first.
        programs: the IR of each node's program, by address.
        partitions: all network partitions of the run, with their times.
    """

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.programs: dict[str, Program] = {}
        self.partitions: Sequence[Partition] = []

    def __len__(self) -> int:
        return len(self.events)

    def __iter__(self) -> Iterator[Event]:
        return iter(self.events)

    def __str__(self) -> str:
        return "\n".join(map(line, self.events))

    def __repr__(self) -> str:
        end = self.events[-1].time if self.events else 0.0
        return f"<Trace of {counted(len(self.events), 'event')} in {time_text(end)}>"

    @property
    def digest(self) -> str:
        """A hash of the whole run. Equal runs have equal hashes, on every machine."""
        sha256 = hashlib.sha256()
        for event in self.events:
            sha256.update(line(event).encode("utf-8", "surrogatepass") + b"\n")
        return sha256.hexdigest()

    def difference(self, other: Trace) -> tuple[str, str] | None:
        """Return the first event in which two runs differ, as (line of this run, line of the other). Return None if they are equal.

        If one run just ends earlier, its line is "(nothing)".
        """
        for event, other_event in zip(self.events, other.events, strict=False):
            if line(event) != line(other_event):
                return line(event), line(other_event)
        if len(self) == len(other):
            return None
        if len(self) > len(other):
            return line(self.events[len(other)]), "(nothing)"
        return "(nothing)", line(other.events[len(self)])

    def _repr_html_(self) -> str:
        # Most runs are never drawn, so the drawing code is imported on first use.
        from bloompy.pictures.spacetime import spacetime_html

        return spacetime_html(self)

    def _repr_svg_(self) -> str:
        from bloompy.pictures.spacetime import spacetime_svg

        return spacetime_svg(self)
