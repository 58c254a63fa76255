"""Builds the model of a space-time diagram from a trace: moments at nodes, and the messages between them.

A moment is one thing that happens at one node, such as a tick or a crash. A frame is a batch of messages from one node to another.
`build_model` feeds the events to a `DiagramBuilder`, and returns a `DiagramModel`. Other modules select moments from the model and draw
them.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import accumulate
from typing import TYPE_CHECKING, Any, Literal

from attrs import Factory, define, evolve, field, frozen

from bloompy.base.human_readable_text import StepNumber, counted, time_text
from bloompy.base.markup.row_format import RowChange, row_changes, row_text
from bloompy.base.markup.value_format import one_line
from bloompy.inspection.pictures.change_notes import brief_text
from bloompy.inspection.pictures.group_entries import GroupEntries
from bloompy.inspection.pictures.mirror_payloads import MirrorPayloads
from bloompy.inspection.pictures.node_roles import Role, RoleTracker
from bloompy.inspection.pictures.noise import without_idle_messages
from bloompy.inspection.pictures.tables import of_interest
from bloompy.language.compiler.quoting.collection_comments import comment_of, legend_lines
from bloompy.language.ir.program import Wording

if TYPE_CHECKING:
    from bloompy.language.ir.nodes import Program
    from bloompy.runtime.recording.trace_events import Event, Partition

type Fate = Literal["arrived", "lost", "refused", "held", "under way"]
type Kind = Literal["tick", "arrival", "lost", "send", "start", "crash", "restart", "stop", "fault", "operation", "failure", "begin"]
"""The kinds of moments. "begin" marks the start of the recording, for a node that was already running."""

SHOWN_CHANGES = 12
"""How many changed rows a note of one line lists, if it has the room."""

SHOWN_FACTS = 40
"""How many rows a tooltip lists."""


@define(eq=False)
class MessageArrow:
    """The arrow for one copy of a frame. A frame that the network duplicates has several arrows.

    Attributes:
        frame: the number of the frame, which all copies share.
        source, target: the addresses of the sender and the receiver.
        rows: the messages, by channel.
        begin: the moment that sent the frame, or None if the trace does not have that moment.
        end: the moment when the frame arrived or was lost, or None while it is in flight.
        fate: what happened to the frame.
        is_duplicate: whether this copy is a duplicate.
        was_held: whether the frame was held back for a while.
        why: the reason why the frame was lost or rejected.
        has_unknown_delay: whether the frame's travel time is unknown.
    """

    frame: int
    source: str
    target: str
    rows: Mapping[str, Sequence[Any]]
    # Moments and arrows link to each other. A repr that followed the links would print each path through the whole diagram.
    begin: DiagramMoment | None = field(default=None, repr=False)
    end: DiagramMoment | None = field(default=None, repr=False)
    fate: Fate = "under way"
    is_duplicate: bool = False
    was_held: bool = False
    why: str = ""
    has_unknown_delay: bool = False

    @property
    def has_failed(self) -> bool:
        """Whether the frame was lost or rejected."""
        return self.fate in ("lost", "refused")


@define(eq=False)
class DiagramMoment:
    """One thing that happens at one node at one time, such as a tick or a crash.

    Attributes:
        index: the position in `DiagramModel.moments`.
        no: the number of the moment's last event in the trace.
        time: the time in seconds.
        node: the node's address, or "" if the moment concerns the network or all nodes.
        step: the number of the node's tick.
        arrivals: the messages that end here, in order.
        sends: the messages that start here.
        text: a description to show beside the moment.
        before: the previous moment at the same node.
        changes: the rows that a tick inserted, deleted or replaced.
        first_no: the number of the event that began the moment.
        has_input: whether a timer, a message or a user caused the tick. Other ticks only apply deferred changes.
        inserted_inputs: the rows that Python code has inserted into the node's input interfaces for the tick, as texts.
        role: the node's new role, or None if its role stays the same.
    """

    index: int
    no: int
    time: float
    node: str
    kind: Kind
    step: int = 0
    incarnation: int = 0
    arrivals: list[MessageArrow] = Factory(list)
    sends: list[MessageArrow] = Factory(list)
    text: str = ""
    before: DiagramMoment | None = field(default=None, repr=False)
    changes: list[RowChange] = Factory(list)
    first_no: int = 0
    has_input: bool = False
    inserted_inputs: list[str] = Factory(list)
    role: Role | None = None

    @property
    def note(self) -> str:
        """The text to show beside the moment: its description, or else the first changes of its tick."""
        if self.text or not self.changes:
            return self.text
        omitted = len(self.changes) - SHOWN_CHANGES
        listed = "  ".join(change.text() for change in self.changes[:SHOWN_CHANGES])
        return listed + (f"  and {counted(omitted, 'more change')}" if omitted > 0 else "")

    @property
    def idle(self) -> bool:
        """Whether this is a tick, or the beginning of a recording, without any messages or changes."""
        return self.kind in ("tick", "begin") and not (self.arrivals or self.sends or self.changes)


@frozen(eq=False)
class PartitionSpan:
    """A network partition: a period in which two groups of nodes cannot reach each other.

    Attributes:
        begin, end: the times in seconds. `end` is None if the partition never heals.
        one_way: whether only messages from the first group to the second are blocked.
    """

    groups: tuple[tuple[str, ...], tuple[str, ...]]
    one_way: bool
    begin: float
    end: float | None = None

    @property
    def text(self) -> str:
        """A description of the partition."""
        first, second = (", ".join(map(one_line, group)) for group in self.groups)
        description = f"{first} cannot reach {second}" if self.one_way else f"partition {first} | {second}"
        return f"{description} from {time_text(self.begin)}" + ("" if self.end is None else f" to {time_text(self.end)}")


@define(eq=False)
class ClientCallSpan:
    """A client's operation, from the call to the reply.

    Attributes:
        end: the moment of the reply, or None if the call never returned.
        outcome: "unknown" until the call returns.
    """

    client: str
    text: str
    begin: DiagramMoment
    end: DiagramMoment | None = None
    outcome: Literal["ok", "failed", "unknown"] = "unknown"


@define(eq=False)
class DiagramModel:
    """A run, ready to be drawn.

    Attributes:
        lanes: the addresses of nodes and clients, in order of appearance.
        moments: all moments in order of time, causes before effects.
        partitions: the network partitions.
        addresses: the index of each channel's address column, for the channels that all known programs declare with the same one.
        programs: the program of each node that has a known one.
        first_roles, last_roles: the roles of the nodes before the first moment, and after the last.
        omits_noise: whether some nodes have declared noise, which the model leaves out.
    """

    lanes: list[str]
    moments: list[DiagramMoment]
    arrows: list[MessageArrow]
    partitions: list[PartitionSpan]
    operations: list[ClientCallSpan]
    addresses: Mapping[str, int | None]
    programs: Mapping[str, Program] = field(repr=False)
    first_roles: Mapping[str, Role] = Factory(dict)
    last_roles: Mapping[str, Role] = Factory(dict)
    omits_noise: bool = False

    @property
    def failures(self) -> list[DiagramMoment]:
        """The moments at which the run failed."""
        return [moment for moment in self.moments if moment.kind == "failure"]

    @property
    def counts_steps(self) -> bool:
        """Whether this is a run of the model checker, which has steps in place of times."""
        return any(isinstance(moment.time, StepNumber) for moment in self.moments)

    def columns(self, arrow: MessageArrow, channel: str) -> Sequence[str]:
        """Return the names of the columns of a message's channel, or none if neither end has a known program."""
        name = channel.removeprefix("no ")  # This is how `MirrorPayloads` marks a deleted row.
        schemas = (self.programs[node].schemas for node in (arrow.source, arrow.target) if node in self.programs)
        return next((by_name[name].names for by_name in schemas if name in by_name), ())

    def wording(self, arrow: MessageArrow, channel: str) -> Wording | None:
        """Return the wording of a message's channel, if it has one."""
        declared = (self.programs[node].by_name.get(channel) for node in (arrow.source, arrow.target) if node in self.programs)
        return next((collection.wording for collection in declared if collection is not None), None)

    def address_column(self, arrow: MessageArrow, channel: str) -> int | None:
        """Return the position of the receiver's address in the rows of a message."""
        return self.addresses[channel] if channel in self.addresses else _guess_address_column(arrow.rows[channel], arrow.target)

    def facts(self, arrow: MessageArrow, *, with_names: bool = True) -> list[str]:
        """Return the rows of a message as text, without their address column."""
        texts = []
        for channel, rows in arrow.rows.items():
            wording = self.wording(arrow, channel)
            columns = self.columns(arrow, channel) if with_names or wording else ()
            address = self.address_column(arrow, channel)
            texts += [row_text(channel, columns, row, without=address, wording=wording) for row in rows]
        return texts

    def shared_label(self, arrows: Sequence[MessageArrow], columns: int) -> str:
        """Return one label for messages of the same shape. A value in which they differ, such as the sender, becomes "…".

        The label has as many rows as fit into `columns` characters, but at least one, and counts the others.
        """
        first = arrows[0]
        texts = []
        for channel in first.rows:
            address = self.address_column(first, channel)
            for rows in zip(*(arrow.rows[channel][:SHOWN_FACTS] for arrow in arrows), strict=True):
                if wording := self.wording(first, channel):
                    texts.append(" or ".join(dict.fromkeys(map(wording, rows))))
                    continue
                variants = [set(map(brief_text, values)) for values in zip(*rows, strict=True)]
                cells = [values.pop() if len(values) == 1 else "…" for values in variants]
                texts.append(_MODULES.sub("", row_text(channel, self.columns(first, channel), cells, without=address, show=str)))
        fitting = max(sum(length <= columns for length in accumulate(len(text) + 2 for text in texts)), 1)
        others = sum(map(len, first.rows.values())) - fitting
        listed = ", ".join([*texts[:fitting], *([counted(others, "more row")] if others > 0 else [])])
        return ("again " if first.is_duplicate else "") + (listed or f"frame {first.frame}")

    def label(self, arrow: MessageArrow, *, with_names: bool = True) -> str:
        """Return a short label for a message: its first row without the module prefix, and the number of further rows."""
        facts = self.facts(arrow, with_names=with_names)
        shown = _MODULES.sub("", facts[0]) if facts else f"frame {arrow.frame}"
        suffix = f" +{len(facts) - 1}" if len(facts) > 1 else ""
        return f"{'again ' if arrow.is_duplicate else ''}{shown}{suffix}"

    def meanings(self, moments: Iterable[DiagramMoment] = (), arrows: Iterable[MessageArrow] = ()) -> list[str]:
        """Return the comments of the tables that some moments change, and of the channels of some messages, as lines of a tooltip."""
        places = [(moment.node, change.collection) for moment in moments for change in moment.changes]
        places += [(node, channel) for arrow in arrows for channel in arrow.rows for node in (arrow.source, arrow.target)]
        declared = (self.programs[node].by_name.get(name) for node, name in dict.fromkeys(places) if node in self.programs)
        return legend_lines((collection.name, comment_of(collection)) for collection in declared if collection is not None)

    def about(self, moment: DiagramMoment) -> str:
        """Return the tooltip of a moment: its node and time, and the rows that it received, changed and sent."""
        kind = f"tick {moment.step}" if moment.kind == "tick" else moment.kind
        again = f", incarnation {moment.incarnation}" if moment.incarnation > 1 else ""
        head = f"{one_line(moment.node)}: {kind} at {time_text(moment.time)}{again}, event {moment.no}"
        facts = [f"takes {fact}" for arrow in moment.arrivals for fact in self.facts(arrow)]
        facts += [change.text() for change in moment.changes]
        facts += [f"sends {fact} to {one_line(arrow.target)}" for arrow in moment.sends for fact in self.facts(arrow)]
        details = [line for line in (moment.text, *facts[:SHOWN_FACTS]) if line]
        if len(facts) > SHOWN_FACTS:
            details.append(f"and {counted(len(facts) - SHOWN_FACTS, 'more row')}")
        return "\n".join([head, *details])

    def tooltip(self, arrow: MessageArrow) -> str:
        """Return the tooltip of a message: its sender and receiver, its fate, and its rows."""
        begin = arrow.begin
        sent = ""
        if begin:
            sent = f"sent at {time_text(begin.time)}" + (f" in tick {begin.step}" if begin.step else "")
        end = f" at {time_text(arrow.end.time)}" if arrow.end is not None else ""
        copy = "a second copy, " if arrow.is_duplicate else ""
        held = " after it was held back" if arrow.was_held and arrow.fate == "arrived" else ""
        why = f" ({one_line(arrow.why)})" if arrow.why else ""
        way = f"{one_line(arrow.source)} → {one_line(arrow.target)}"
        head = f"{way}: {copy}{sent}{', ' if sent else ''}{_FATES[arrow.fate]}{end}{held}{why}"
        return "\n".join([head, *self.facts(arrow)[:SHOWN_FACTS]])


_FAILED = re.compile(r"\w*(Timeout|Error|Stopped|Exception)\w*")
_MODULES = re.compile(r"^(\w+\.)+(?=\w+\()")
_FATES = {
    "arrived": "arrives",
    "lost": "is lost",
    "refused": "is rejected as corrupted",
    "held": "is held back",
    "under way": "is still in flight",
}
_LIFECYCLE_TEXTS = {"start": "{} starts", "crash": "{} crashes", "restart": "{} restarts", "stop": "{} ends"}


def build_model(
    events: Iterable[Event],
    programs: Mapping[str, Program] | None = None,
    without: Iterable[str] = (),
    failure: str | None = None,
    partitions: Iterable[Partition] = (),
    *,
    role: str | None = "",
    earlier: Iterable[Event] = (),
    noise: Mapping[str, Collection[str]] | None = None,
) -> DiagramModel:
    """Build the diagram model of a run.

    Args:
        events: the run's trace, or a part of it.
        programs: the program of each node, by address. The programs tell us which columns are addresses and which collections are tables.
        without: the channels and tables whose rows are left out, such as heartbeats.
        failure: the error that ended the run, if the trace does not have it.
        partitions: the network partitions of the run.
        role: the column that holds the role of a node. None looks for one, and "" gives no node a role.
        earlier: the events before `events`, which determine the first roles.
        noise: the names of the collections that are noise, by node.
    """
    tracker = RoleTracker(programs or {}, role, getattr(events, "leader_collections", {}))
    builder = DiagramBuilder(programs or {}, frozenset(without))
    for event in earlier:
        tracker.take(event)
        builder.rows(event)  # An earlier entry of a log may name the tables of later ones.
    first_roles = dict(tracker.roles)
    if noise:
        builder.noise = noise
        events = without_idle_messages(list(events), programs or {}, noise)
    for event in events:
        builder.take(event)
        if new_role := tracker.take(event):
            builder.last[event.node].role = new_role
    cuts = [
        PartitionSpan((tuple(sorted(partition.group)), tuple(sorted(partition.other))), partition.one_way, partition.start, partition.end)
        for partition in partitions
    ]
    return evolve(builder.story(failure, cuts), first_roles=first_roles, last_roles=tracker.roles, omits_noise=bool(noise))


class DiagramBuilder:
    """Builds a `DiagramModel`. Call `take` for each event in order, and then call `story` once.

    Attributes:
        without: the channels and tables to leave out.
        noise: further tables and inputs to leave out, by node.
        lanes: the addresses seen so far, as an ordered set.
        moments: the moments so far. An arrival that was merged into a tick leaves None behind, so that indexes stay valid.
        last: the latest moment of each node.
        open: the arrows of all copies of each frame, by frame number.
        arrived: the arrivals at each node since its last tick.
        addresses: the index of each channel's address column.
        mirror_payloads: unpacks the messages of the mirror protocol.
        group_entries: describes the entries in the log of a replicated class.
        tables: the pairs (node, collection name) whose changes are shown.
    """

    def __init__(self, programs: Mapping[str, Program], without: frozenset[str]) -> None:
        self.programs = programs
        self.without = without
        self.noise: Mapping[str, Collection[str]] = {}
        self.lanes: dict[str, None] = dict.fromkeys(programs)
        self.moments: list[DiagramMoment | None] = []
        self.last: dict[str, DiagramMoment] = {}
        self.arrows: list[MessageArrow] = []
        self.open: dict[int, list[MessageArrow]] = {}
        self.arrived: dict[str, list[DiagramMoment]] = {}
        self.operations: list[ClientCallSpan] = []
        collections = [collection for program in programs.values() for collection in program.collections]
        declared = {(collection.name, collection.schema.address) for collection in collections if collection.kind == "channel"}
        variants = Counter(channel for channel, _ in declared)
        self.addresses = {channel: address for channel, address in declared if variants[channel] == 1}
        self.mirror_payloads = MirrorPayloads(programs.values())
        self.group_entries = GroupEntries()
        self.tables = {(node, collection.name) for node, program in programs.items() for collection in of_interest(program)}

    def story(self, failure: str | None, cuts: list[PartitionSpan]) -> DiagramModel:
        """Finish and return the model.

        Add a moment for `failure` and for each partition in `cuts`, unless the trace already has an event for it.
        """
        moments = [moment for moment in self.moments if moment is not None]
        # Make each `before` link skip the arrivals that were merged into ticks.
        for moment in moments:
            while moment.before is not None and self.moments[moment.before.index] is None:
                moment.before = moment.before.before
        if failure and not any(moment.kind == "failure" for moment in moments):
            no, time = (moments[-1].no, moments[-1].time) if moments else (0, 0.0)
            first = next((line for line in failure.splitlines() if line.strip()), failure)
            moments.append(DiagramMoment(0, no, time, "", "failure", text=one_line(first)))
        for cut in cuts:
            _insert_partition_moment(moments, cut)
        for index, moment in enumerate(moments):
            moment.index = index
        return DiagramModel(list(self.lanes), moments, self.arrows, cuts, self.operations, self.addresses, self.programs)

    def take(self, event: Event) -> None:
        """Add the next event of the trace to the model."""
        for name in (event.node, event.peer):
            if name:
                self.lanes.setdefault(name)
        match event.kind:
            case "tick":
                self.tick(event)
            case "send":
                self.send(event)
            case "deliver" | "refuse":
                self.deliver(event)
            case "drop":
                self.drop(event)
            case "duplicate":
                self.duplicate(event)
            case "hold" | "release":
                self.hold(event)
            case "operation":
                self.operation(event)
            case "start":
                # Ordinary starts at time 0 are not worth a line.
                if event.incarnation > 1 or event.time > 0:
                    self.moment(event, "start", _LIFECYCLE_TEXTS["start"].format(event.node) + (f": {event.text}" if event.text else ""))
            case "fault":
                self.fault(event)
            case _:
                self.moment(event, event.kind, _LIFECYCLE_TEXTS[event.kind].format(event.node) + (f": {event.text}" if event.text else ""))

    def moment(self, event: Event, kind: Kind, text: str = "", node: str | None = None) -> DiagramMoment:
        """Append a moment for an event, and return the moment. `node` overrides the event's node."""
        where = event.node if node is None else node
        moment = DiagramMoment(len(self.moments), event.no, event.time, where, kind, event.step, event.incarnation, text=one_line(text))
        moment.first_no = event.no
        self.moments.append(moment)
        if where:
            moment.before = self.last.get(where)
            self.last[where] = moment
        return moment

    # -- ticks

    def tick(self, event: Event) -> None:
        """Add a tick. Messages that arrived at its node at the same time are merged into the tick."""
        tick = self.moment(event, "tick")
        for arrival in self.arrived.pop(event.node, []):
            if arrival.time == event.time and arrival.incarnation in (0, event.incarnation):
                self.absorb(tick, arrival)
        tick.changes = self.changes(event)
        tick.has_input = event.batch is None or bool(event.batch.events)
        tick.inserted_inputs = self.inserted_inputs(event)

    def inserted_inputs(self, event: Event) -> list[str]:
        """Return the first row of each input interface in a tick, with the number of its other rows."""
        if event.batch is None or event.node not in self.programs:
            return []
        texts = []
        for name, rows in event.batch.events.items():
            declared = self.programs[event.node].by_name.get(name)
            if rows and declared is not None and declared.kind == "input" and not self._is_left_out(event.node, name):
                others = f" and {counted(len(rows) - 1, 'more row')}" if len(rows) > 1 else ""
                (first,) = self.group_entries.readable(name, rows[:1])
                texts.append(
                    row_text(name.rpartition(".")[2], declared.schema.names, first, show=brief_text, wording=declared.wording) + others
                )
        return texts

    def _is_left_out(self, node: str, collection: str) -> bool:
        return collection in self.without or collection in self.noise.get(node, ())

    def absorb(self, tick: DiagramMoment, arrival: DiagramMoment) -> None:
        """Merge an arrival into the tick that processes it, so that its arrows end at the tick."""
        self.moments[arrival.index] = None
        for arrow in arrival.arrivals:
            arrow.end = tick
        tick.arrivals += arrival.arrivals

    def changes(self, event: Event) -> list[RowChange]:
        """Return a tick's changes to tables, deletions first. If the programs are unknown, include all collections."""
        if event.tick is None:
            return []
        changes = []
        for name in {**event.tick.deleted, **event.tick.inserted}:
            if self._is_left_out(event.node, name) or (self.programs and (event.node, name) not in self.tables):
                continue
            rows = [self.group_entries.readable(name, changed.get(name, ())) for changed in (event.tick.deleted, event.tick.inserted)]
            if self.programs:
                schema = self.programs[event.node].schemas[name]
                changes += row_changes(name, schema.names, schema.key_indexes, *rows)
            else:
                changes += row_changes(name, (), (), *rows)
        return sorted(changes, key=lambda change: change.new is not None)

    # -- messages

    def rows(self, event: Event) -> dict[str, Sequence[Any]]:
        """Return the rows of a frame that the diagram shows, by channel."""
        unpacked = self.mirror_payloads.rows(event.rows)
        return {name: self.group_entries.readable(name, rows) for name, rows in unpacked.items() if name not in self.without}

    def send(self, event: Event) -> None:
        """Start an arrow for a frame, unless all of its rows are left out."""
        rows = self.rows(event)
        if event.rows and not rows:
            return
        begin = self.sender(event)
        arrow = MessageArrow(event.frame, event.node, event.peer, rows, begin)
        if begin is not None:
            begin.sends.append(arrow)
        self.arrows.append(arrow)
        self.open.setdefault(event.frame, []).append(arrow)

    def sender(self, event: Event) -> DiagramMoment | None:
        """Return the moment that sends a frame.

        We reuse the node's latest moment if it is a tick, send or call at the same time. Otherwise we add a new moment.
        """
        begin = self.last.get(event.node)
        if begin is None or begin.time != event.time or begin.kind not in ("tick", "send", "operation"):
            begin = self.moment(event, "send")
        begin.no = event.no
        return begin

    def duplicate(self, event: Event) -> None:
        """Start another arrow for a frame that the network duplicated."""
        first = self.known(event)
        if first is not None:
            copy = MessageArrow(event.frame, event.node, event.peer, first.rows, first.begin, is_duplicate=True)
            self.arrows.append(copy)
            if copy.begin is not None:
                copy.begin.sends.append(copy)
            self.open[event.frame].append(copy)

    def known(self, event: Event) -> MessageArrow | None:
        """Return the arrow of the event's frame, or None if the frame is unknown.

        If the frame has several copies, we prefer the first copy that is still in flight.
        """
        copies = self.open.get(event.frame, [])
        return next((arrow for arrow in copies if arrow.end is None), copies[0] if copies else None)

    def copy(self, event: Event, source: str, target: str) -> MessageArrow | None:
        """Return the arrow that ends with this delivery or loss.

        If no copy of the frame is in flight, create a new arrow. Return None if the diagram leaves the frame out.
        """
        rows = self.rows(event)
        if event.rows and not rows:
            return None
        existing = self.known(event)
        if existing is not None and existing.end is None:
            return existing
        again = existing is not None
        if existing is None and not event.rows and self.without:
            # The event has no rows, so we cannot check its channels. We assume that `send` left this frame out.
            return None
        arrow = MessageArrow(
            event.frame,
            source,
            target,
            rows or (existing.rows if existing else {}),
            existing.begin if existing else None,
            is_duplicate=again,
        )
        self.arrows.append(arrow)
        self.open.setdefault(event.frame, []).append(arrow)
        return arrow

    def deliver(self, event: Event) -> None:
        """End an arrow at its receiver, which accepts or rejects the frame."""
        arrow = self.copy(event, event.peer, event.node)
        if arrow is None:
            return
        arrow.fate = "arrived" if event.kind == "deliver" else "refused"
        arrow.why = event.text if event.kind == "refuse" else ""
        arrival = self.moment(event, "arrival")
        arrow.end = arrival
        arrival.arrivals.append(arrow)
        self.arrived.setdefault(event.node, []).append(arrival)

    def drop(self, event: Event) -> None:
        """End an arrow whose frame was lost."""
        arrow = self.copy(event, event.node, event.peer)
        if arrow is None:
            return
        arrow.fate = "lost"
        arrow.why = event.text
        arrow.end = self.moment(event, "lost", "" if event.text == "lost" else event.text, node="")
        arrow.end.arrivals.append(arrow)

    def hold(self, event: Event) -> None:
        """Record that a frame is held back or released."""
        arrow = self.known(event)
        if arrow is not None and arrow.end is None:
            arrow.was_held = True
            arrow.fate = "held" if event.kind == "hold" else "under way"

    # -- faults and operations

    def fault(self, event: Event) -> None:
        """Add a moment for a fault, or for the failure that ended the run."""
        self.moment(event, "failure" if "failure" in event.rows else "fault", event.text)

    def operation(self, event: Event) -> None:
        """Begin or end a client's call. The event that ends a call repeats the call's text, followed by "->" and the result."""
        moment = self.moment(event, "operation", event.label or event.text)
        text = moment.text
        for call in self.operations:
            if call.end is None and call.client == event.node and text.startswith(f"{call.text} -> "):
                call.end = moment
                call.outcome = "failed" if _FAILED.fullmatch(text.removeprefix(f"{call.text} -> ")) else "ok"
                return
        self.operations.append(ClientCallSpan(event.node, text, moment))


def _insert_partition_moment(moments: list[DiagramMoment], cut: PartitionSpan) -> None:
    """Insert a moment for the start of a partition, if the trace has no event for it.

    Random and scheduled partitions have no such event.
    """
    at = next((i for i, moment in enumerate(moments) if moment.time >= cut.begin), None)
    has_event = any(moment.kind == "fault" and moment.time == cut.begin and moment.text.startswith("partition: ") for moment in moments)
    if at is not None and not has_event and (cut.end is None or moments[at].time < cut.end):
        moments.insert(at, DiagramMoment(0, moments[at].no, cut.begin, "", "fault", text=cut.text))


def _guess_address_column(rows: Iterable[Sequence[Any]], target: str) -> int | None:
    """Guess the address column of an unknown channel. Return 0 if every row begins with the receiver's address, otherwise None."""
    for column in zip(*rows, strict=False):
        if column and all(isinstance(value, str) and value == target for value in column):
            return 0
        break
    return None
