"""The events and partitions that make up the trace of a simulated run, and their text form.

Runs are compared by this text. So it must be the same in every process, whatever the hash seed.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Literal

from attrs import define, field, frozen

from bloompy.base.human_readable_text import NOW_S, printable
from bloompy.engine.rows.tick_types import PlainRow, Tick, TickBatch
from bloompy.values.stable_order import stable_text

type EventKind = Literal[
    "start", "tick", "send", "deliver", "drop", "duplicate", "hold", "release", "refuse", "crash", "restart", "stop", "fault", "operation"
]

type Rows = Mapping[str, Sequence[PlainRow]]
"""Rows by channel."""


@define
class Event:
    """One event of a run. Do not change it.

    Attributes:
        no: the number of the event, from 1.
        time: the virtual time, in seconds.
        kind: what happened. For nodes: "start", "tick", "crash", "restart", "stop". For frames: "send", "deliver", "drop" (lost), "refuse"
            (arrived corrupted), "duplicate", "hold", "release". Others: "fault", "operation".
        node: where it happened: at the sender for "send" and "drop", at the receiver for "deliver". Empty if it concerns all nodes.
        peer: the node at the other end of the frame.
        incarnation: how many times the node had started by then.
        step: the number of the node's last tick, counted from its latest start.
        frame: the number of the frame in the whole run. Duplicates have the same number. 0 for events that are not about a frame.
        ordinal: the number of the frame on its link, from 1.
        rows: the messages in the frame, by channel.
        text: more details, in words.
        batch, tick: for a tick, its input and its result.
        stored: for a crash or stop, the last tick whose durable changes are on the disk.
        link: the real sender and receiver of the frame, if one of them is a replica. `node` and `peer` then name all replicas as one.
        label: for a call, `text` with the names of the columns. Runs are not compared by it.
    """

    no: int
    time: float
    kind: EventKind
    node: str = ""
    peer: str = ""
    incarnation: int = 0
    step: int = 0
    frame: int = 0
    ordinal: int = 0
    rows: Rows = field(factory=dict)
    text: str = ""
    batch: TickBatch | None = None
    tick: Tick | None = None
    stored: int = 0
    link: tuple[str, str] | None = None
    label: str = ""

    @property
    def frame_point(self) -> tuple[str, str, int]:
        """For an event at the sender of a frame: how a schedule names this frame, as (sender, receiver, ordinal)."""
        source, destination = self.link or (self.node, self.peer)
        return source, destination, self.ordinal

    def __str__(self) -> str:
        return line(self)


# Traces and histories each have a public class of this name. Its public path tells `help()` and other tools which one this is.
Event.__module__ = "bloompy.sim"


@frozen(eq=False)
class Partition:
    """A network partition: two groups of nodes whose messages to each other are lost for some time.

    Attributes:
        start, end: when the partition begins and ends, in seconds. `end` is None for a partition without an end.
        group, other: the addresses in the first and in the second group.
        one_way: whether only messages from the first group to the second are lost.
    """

    start: float
    end: float | None
    group: frozenset[str]
    other: frozenset[str]
    one_way: bool

    def cuts(self, source: str, destination: str, now: float) -> bool:
        """Return whether this partition loses a message from `source` to `destination` at the time `now`."""
        if now < self.start or (self.end is not None and now >= self.end):
            return False
        if source in self.group and destination in self.other:
            return True
        return not self.one_way and source in self.other and destination in self.group


def line(event: Event) -> str:
    """Format an event as one line of a trace. The line is the same in every process."""
    parts = [heading(event)]
    if event.tick is not None and event.batch is not None:
        parts[0] += _input_text(event.batch) + _output_text(event.tick)
    parts += [f"{channel}: {shown(rows)}" for channel, rows in event.rows.items()]
    if event.text:
        parts.append(event.text)
    return " ".join(map(printable, parts))


def heading(event: Event) -> str:
    """Return the beginning of an event's line: its time, its kind, its nodes, and the number of its frame or tick."""
    parts = [_exact_time(event.time), event.kind]
    if event.node:
        parts.append(f"{event.node}#{event.incarnation}" if event.incarnation else event.node)
    if event.peer:
        is_at_sender = event.kind in ("send", "drop", "duplicate", "hold", "release")
        parts.append(("-> " if is_at_sender else "<- ") + event.peer)
    if event.frame:
        parts.append(f"frame {event.frame} (no. {event.ordinal})")
    if event.tick is not None and event.batch is not None:
        # The line begins with the virtual time. Show the node's own clock only if it differs from that time, and does not stand still.
        node_time = _exact_time(event.batch.now)
        clock_note = "" if node_time == parts[0] or event.batch.now == NOW_S else f" at {node_time} of its clock"
        parts.append(f"{event.step}{clock_note}")
    return " ".join(parts)


def _exact_time(time: float) -> str:
    """Format a time to the nanosecond. It must be exact, because runs are compared by their text."""
    return f"{time:.9f}".rstrip("0").rstrip(".") + " s"


def _input_text(batch: TickBatch) -> str:
    """Format the input of a tick: first the changes to tables, then the rows for channels and other inputs."""
    changes = [
        f" {operation} {table}{shown(row if row is not None else key)}"
        for table, by_key in batch.changes.items()
        for key, change in by_key.items()
        for operation, row in change.operations
    ]
    return "".join([*changes, *(f" {name}: {shown(rows)}" for name, rows in batch.events.items())])


def _output_text(tick: Tick) -> str:
    """Format what a tick changed: inserted rows after a "+", and deleted rows after a "-"."""
    inserted = "".join(f" +{name} {shown(rows)}" for name, rows in tick.inserted.items() if rows)
    deleted = "".join(f" -{name} {shown(rows)}" for name, rows in tick.deleted.items() if rows)
    return inserted + deleted


def shown(value: Any) -> str:
    """Format a value like `repr`, but sort sets and mappings. Then the text does not depend on hash seeds or memory addresses."""
    if type(value) in (str, int, float):  # Most values are these, and the test for a mapping is slow.
        return stable_text(value)
    if isinstance(value, frozenset | set):
        return "{" + ", ".join(sorted(map(shown, value))) + "}"
    if isinstance(value, Mapping):
        return "{" + ", ".join(sorted(f"{shown(key)}: {shown(item)}" for key, item in value.items())) + "}"
    if isinstance(value, tuple):
        return "(" + ", ".join(map(shown, value)) + ("," if len(value) == 1 else "") + ")"
    if isinstance(value, list):
        return "[" + ", ".join(map(shown, value)) + "]"
    return stable_text(value)
