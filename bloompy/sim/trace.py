"""`Trace`: the list of all events of a simulated run. It can be printed, hashed, compared and drawn."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from copy import copy
from typing import Any

from bloompy.base.display_names import DisplayNames
from bloompy.base.human_readable_text import counted, time_text
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.language.ir.nodes import Program
from bloompy.runtime.recording.trace_events import Event, Partition, line

_DISPLAYED_EVENTS = 10_000
"""A notebook draws a run from at most this many events, because the cost of a picture grows with their number."""


class Trace:
    """The events of a run, in order.

    Attributes:
        events: the events, oldest first.
        programs: the IR of each node's program, by address.
        leader_collections: the `__leading__` and the `__leader__` of each node's class, by address. One that the class lacks is None.
        partitions: all network partitions of the run, with their times.
        names: the names under which output shows the servers of a cluster, and the random ids of their clients and sessions.
    """

    def __init__(self) -> None:
        self.events: list[Event] = []
        self.programs: dict[str, Program] = {}
        self.leader_collections: dict[str, tuple[str | None, str | None]] = {}
        self.partitions: Sequence[Partition] = []
        self.names = DisplayNames()

    @property
    def server_names(self) -> dict[str, str]:
        """The name of each server, by its address and by the id that it has stored. Its other ports have names like "datanode0:18001"."""
        return self.names.servers

    def __len__(self) -> int:
        return len(self.events)

    def __iter__(self) -> Iterator[Event]:
        return iter(self.events)

    @fitted_to_stdout
    def __str__(self) -> str:
        # Most runs are never printed.
        from bloompy.sim.traces.trace_text import readable_line

        return self.names.text("\n".join(readable_line(event, self.programs) for event in self.events))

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

    def to_pandas(self, collection: str | None = None) -> Any:
        """Return the run as a `pandas.DataFrame`, oldest event first: `sim.trace.to_pandas("vote").query("kind == 'send'")`.

        Each row of an event gets a line. It begins with `event` (the event's number), `time_s`, `node`, `kind` and `peer`.
        For the rows of a tick, `kind` is "delete" or "insert". Otherwise it is the kind of the `Event`, such as "send" or "crash".

        Args:
            collection: the name of a collection. The frame then has only its rows, with a column for each of its columns. If one of these
                is called `node`, for example, the event's column becomes `event_node`. Without a name, the frame has all events, and the
                further columns `collection`, `row` (a dict of the values by column) and `text`.

        Raises:
            UsageError: pandas is not installed, or no node has this collection.
        """
        from bloompy.sim.traces.trace_frames import frame_of_collection, frame_of_events  # Few runs need them.

        named = self.with_names()
        if collection is None:
            return frame_of_events(named.events, named.programs)
        return frame_of_collection(named.events, named.programs, collection)

    def _repr_html_(self) -> str:
        # Most runs are never drawn, so the drawing code is imported on first use.
        from bloompy.base.markup import height_limit, html_markup
        from bloompy.inspection.pictures.spacetime import spacetime_html

        if len(self) <= _DISPLAYED_EVENTS:
            return spacetime_html(self.with_names())
        note = f"This picture covers the last {_DISPLAYED_EVENTS:,} of {len(self):,} events. To draw the whole run: sim.picture()"
        # The roles depend on the earlier events, so the picture shows none.
        return height_limit.limited(html_markup.framed(html_markup.quiet(note)), spacetime_html(self._end().with_names(), role=""))

    def _repr_svg_(self) -> str | None:
        from bloompy.base.markup.size_limit import PICTURE_CHARACTERS
        from bloompy.inspection.pictures.spacetime import spacetime_svg

        if len(self) > _DISPLAYED_EVENTS:
            return None
        svg = spacetime_svg(self.with_names())
        return svg if len(svg) <= PICTURE_CHARACTERS else None

    def _end(self) -> Trace:
        """Return a trace with only the events that a notebook displays, and the partitions that last into their time."""
        end = copy(self)
        end.events = self.events[-_DISPLAYED_EVENTS:]
        end.partitions = [each for each in self.partitions if each.end is None or each.end >= end.events[0].time]
        return end

    def with_names(self) -> Trace:
        """Return the trace for drawing: a copy in which servers have their names in place of their addresses."""
        from bloompy.sim.traces.renamed_trace import renamed_trace  # That module imports this one.

        return renamed_trace(self)
