"""`TraceWriter`: turns what happens in a simulation into the events of its trace."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from bloompy.base.markup.row_format import row_text
from bloompy.engine.rows.tick_types import PlainRow, Tick, TickBatch
from bloompy.language.ir.nodes import Collection
from bloompy.runtime.groups.routing_channels import ROUTING_CHANNELS
from bloompy.runtime.recording.trace_events import Event, EventKind, Rows
from bloompy.runtime.recording.trace_events import shown as exact_text
from bloompy.sim.clock import CallQueue
from bloompy.sim.network import SimFrame
from bloompy.sim.schedule import Point
from bloompy.sim.trace import Trace

if TYPE_CHECKING:
    from bloompy.sim.host_protocols import ReplicaSetView
    from bloompy.sim.node_host import SimHost

_REPLICA_FAULTS = {"crash": "crashes", "stop": "stops", "restart": "restarts"}


class SentByPython(NamedTuple):
    """A message that `node.send` has sent without a tick."""

    time: float
    node: str
    channel: str
    columns: tuple[str, ...]
    row: PlainRow
    words: str


class TraceWriter:
    """Appends events to a trace, each with the current virtual time.

    The replicas of a partition appear as one node (`groups/replica_set.py`). Their messages to other nodes become that node's messages,
    and their crashes become faults of that node. The ticks and messages of their log are left out, unless the test asks for them.

    Args:
        trace: the trace to append to.
        agenda: the queue of future calls, which has the virtual time.
        nodes: the hosts of the simulation, by address.
        keep: False to record nothing, for `Simulation(trace=False)`.

    Attributes:
        is_on: whether events are recorded. If not, a caller need not build the text of an event.
        reads: for each (address, attribute) of a program that the test has read, how many events the trace had at the last read.
        reads_at_failure: what the test had read between the last failure and the event before. A failed `always` has read these.
        after_violation: the numbers of the events between a failed `always` and its error, such as later ticks of the same fsync.
        ticks_with_callbacks: the (address, incarnation, tick) of each tick for whose rows a callback has run.
        outages: for each crash or disk error of the schedule, by its point, how many events the trace had when it struck.
        sent_by_python: the messages of `node.send`, oldest first.
        lost_inputs: a text for each input of a model that a crash has undone. The trace lacks its tick.
        recorders: each `Recorder` that has the operations of a model's clients, or of `Clients`.
    """

    def __init__(self, trace: Trace, agenda: CallQueue, nodes: Mapping[str, SimHost], keep: bool) -> None:
        self._events = trace.events
        self._agenda = agenda
        self._nodes = nodes
        self.is_on = keep
        self.reads: dict[tuple[str, str], int] = {}
        self.reads_at_failure: list[tuple[str, str]] = []
        self.after_violation = range(0)
        self.ticks_with_callbacks: set[tuple[str, int, int]] = set()
        self.outages: dict[Point, int] = {}
        self.sent_by_python: list[SentByPython] = []
        self.lost_inputs: list[str] = []
        self.recorders: list[Any] = []
        self._violation: tuple[int, list[tuple[str, str]]] | None = None  # the number of events and the reads at that moment
        # The number and the rows of the frame that was decoded last. Consecutive events are often about the same frame.
        self._last_decoded: tuple[int, Rows] = (0, {})

    def node(self, kind: EventKind, node: SimHost, text: str = "", batch: TickBatch | None = None, tick: Tick | None = None) -> None:
        """Record an event of a node, such as a start, a tick or a crash."""
        if not self.is_on:
            return
        shown: SimHost | ReplicaSetView = node
        if node.shown_as is not None and (kind == "operation" or not node.shown_as.show_log):
            if kind in ("start", "tick"):
                return
            if kind in _REPLICA_FAULTS:
                text = f"{node.address} {_REPLICA_FAULTS[kind]}{f' ({text})' if text else ''}"
                kind = "fault"
            shown = node.shown_as
        event = self._append_event(kind, shown.address, text)
        event.incarnation = shown.incarnation
        event.step = shown.safe_step
        event.batch = batch
        event.tick = tick
        event.stored = shown.stored_step

    def call(self, node: SimHost, request: Collection, row: PlainRow, reply: str = "", result: object = None) -> None:
        """Record the beginning of a call. With the name of its `reply`, record its end: `result` is then the row, or the error."""
        if not self.is_on:
            return
        text = f"{request.name}{exact_text(row)}"
        label = row_text(request.name, request.schema.names, row, wording=request.wording)
        if reply:
            ending = type(result).__name__ if isinstance(result, BaseException) else exact_text(result)
            text += f" -> {ending}"
            if isinstance(result, tuple):
                ending = row_text(reply, getattr(result, "_fields", ()), result, wording=node.front.calls.collection(reply).wording)
            label += f" -> {ending}"
        self.node("operation", node, text)
        self._events[-1].label = label

    def send(self, node: SimHost, channel: str, rows: Iterable[PlainRow]) -> None:
        """Note that Python code sends messages. This is not an event, because the frames have their own."""
        if self.is_on:
            declared = node.front.calls.collection(channel)
            address = (node.shown_as or node).address
            for row in rows:
                words = "" if declared.wording is None else declared.wording(row)
                self.sent_by_python.append(SentByPython(self._agenda.now, address, channel, declared.schema.names, row, words))

    def frame(self, kind: EventKind, frame: SimFrame, text: str) -> None:
        """Record an event of a frame. A delivery or rejection belongs to the receiver, and any other event to the sender."""
        if not self.is_on:
            return
        is_of_log = self.is_of_log(frame)
        if kind in ("deliver", "refuse"):
            address = frame.destination
            peer = frame.source
        else:
            address = frame.source
            peer = frame.destination
        node = self._nodes.get(address)
        other = self._nodes.get(peer)
        sets = [host.shown_as for host in (node, other) if host is not None and host.shown_as is not None]
        is_of_program = not is_of_log and not ROUTING_CHANNELS.keys() >= set(frame.channels)
        shown: SimHost | ReplicaSetView | None = node
        if is_of_program:
            shown = node and (node.shown_as or node)
            address = shown.address if shown is not None else address
            peer = (other.shown_as or other).address if other is not None else peer
        elif frame.channels and not (is_of_log and sets[0].show_log):
            return
        event = self._append_event(kind, address, text)
        event.peer = peer
        event.frame = frame.number
        event.ordinal = frame.ordinal
        event.rows = self._rows(frame)
        if sets:
            event.link = frame.source, frame.destination
        if shown is not None:
            event.incarnation = shown.incarnation
            event.step = shown.safe_step

    def is_of_log(self, frame: SimFrame) -> bool:
        """Return whether a frame has messages of the log between replicas."""
        sender = self._nodes.get(frame.source)
        return sender is not None and sender.shown_as is not None and not sender.machine.program.by_name.keys().isdisjoint(frame.channels)

    def folded_log_note(self) -> str:
        """Return a sentence that says how to see the replicas that the trace leaves out, or "" if it leaves out none."""
        groups = dict.fromkeys(host.me for host in self._nodes.values() if host.shown_as is not None and not host.shown_as.show_log)
        return f"To see each replica of {', '.join(groups)} and its log, pass show_log=True to sim.add." if groups else ""

    def fault(self, text: str, node: str = "") -> None:
        """Record a fault that the test has caused by hand."""
        if self.is_on:
            replica_set = self._nodes[node].shown_as if node in self._nodes else None
            self._append_event("fault", node if replica_set is None or replica_set.show_log else replica_set.address, text)

    def read(self, address: str, name: str) -> None:
        """Note that the test reads an attribute of a node's program. This is not an event."""
        self.reads[address, name] = len(self._events)

    def callbacks_run(self, node: SimHost, tick: Tick) -> None:
        """Note that callbacks get rows of a tick. This is not an event."""
        if self.is_on:
            self.ticks_with_callbacks.add((node.address, node.incarnation, tick.step))

    def outage(self, point: Point) -> None:
        """Note that the fault at a point of the schedule takes its node down now. The event does not tell that from a crash by hand."""
        self.outages[point] = len(self._events)

    def latest_reads(self) -> list[tuple[str, str]]:
        """Return each (address, attribute) that the test has read since the last event."""
        return [place for place, event_count in self.reads.items() if event_count == len(self._events)]

    def violation(self) -> None:
        """Note that an `always` has just failed. The run ends only after the current turn of the node."""
        self._violation = len(self._events), self.latest_reads()

    def failure(self, error: BaseException) -> None:
        """Record the error that ends the run."""
        if self.is_on:
            event_count, self.reads_at_failure = self._violation or (len(self._events), self.latest_reads())
            self.after_violation = range(event_count + 1, len(self._events) + 1)
            self._violation = None
            name = type(error).__name__
            event = self._append_event("fault", "", f"{name}: {getattr(error, 'message', error)}")
            event.rows = {"failure": [(name,)]}

    def _append_event(self, kind: EventKind, node: str, text: str) -> Event:
        """Append a new event to the trace, and return it so that the caller can fill in more fields."""
        event = Event(len(self._events) + 1, self._agenda.now, kind, node, text=text)
        self._events.append(event)
        return event

    def _rows(self, frame: SimFrame) -> Rows:
        """Return the messages of a frame by channel, with the columns in the sender's order. A corrupted frame decodes to no messages."""
        cached_number, cached_rows = self._last_decoded
        if cached_number == frame.number:
            return cached_rows
        rows_by_channel: dict[str, list[PlainRow]] = {}
        # The program on a client's machine does not know the client's channels.
        is_from_client = frame.envelope is not None and frame.envelope.is_from_client
        node = self._nodes.get(frame.destination if is_from_client else frame.source)
        if node is not None and frame.whole:
            for channel, rows in node.driver.decoded(frame.data):
                if channel not in ROUTING_CHANNELS:
                    rows_by_channel.setdefault(channel, []).extend(rows)
        self._last_decoded = frame.number, rows_by_channel
        return rows_by_channel
