"""Puts the nodes of an incident into a simulation, as they were at one moment. This implements `sim.resume`.

The chosen moment is called the *cut*.

A test that tries many different faults resumes from the same moment many times. So we prepare the nodes' states once, in a `RestorePoint`,
and cache it. A peer whose state is unknown, such as a client, is replaced by a *stand-in*: a node without rules that resends the recorded
messages.
"""

from __future__ import annotations

import os
import warnings
from collections.abc import Hashable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any, NamedTuple

from bloompy.base.reload_caches import cached_until_reload
from bloompy.base.source_span import UNKNOWN
from bloompy.engine.rows.tick_types import Expiry, KeyChange, TickBatch
from bloompy.errors import UsageError
from bloompy.inspection.incidents.consistent_cut import ConsistentCut, InFlightMessages
from bloompy.inspection.incidents.merged_trace import merge_windows
from bloompy.inspection.incidents.node_state_reconstruction import own_messages, state_after
from bloompy.inspection.incidents.node_windows import NodeWindow
from bloompy.inspection.incidents.program_substitution import Programs, Source, SubstitutedIncident
from bloompy.inspection.incidents.schema_migration import SchemaEdits
from bloompy.language.declarations import Channel
from bloompy.language.ir.program import Program
from bloompy.program import Bloom
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.replay import instance_of
from bloompy.schema.column_matching import all_reordered
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.incident_start import IncidentNodeStart
from bloompy.sim.node_host import SimHost

_CACHE_SIZE = 4
_NOT_INPUT = ("channel", "loopback", "periodic", "expired")
"""The kinds of collections that the simulation fills by itself. Their recorded rows are not replayed as input."""


@cached_until_reload
def _recent_points() -> dict[Hashable, RestorePoint]:
    """Return the place for the latest restore points. They hold the classes that the servers had in the code of that moment."""
    return {}


def restore_point_for(source: Source, at: float | None, programs: Programs, params: Mapping[str, Any], edits: SchemaEdits) -> RestorePoint:
    """Return the restore point for these arguments. A recent one is reused if the arguments and the incident's file are unchanged."""
    key = _source_key(source), repr((at, params, edits)), _programs_key(programs)
    points = _recent_points()
    if key not in points:
        point = RestorePoint(SubstitutedIncident(source, programs, params, edits), at)
        if len(points) >= _CACHE_SIZE:
            del points[next(iter(points))]
        points[key] = point
    return points[key]


def _source_key(source: Any) -> Hashable:
    """Return the cache key for an incident or its path. For a path, the key changes whenever the file does."""
    try:
        stat = os.stat(os.fspath(source))
    except OSError, TypeError, ValueError:
        # The source is an `Incident`, or it is invalid. `SubstitutedIncident` reports an invalid source.
        return source if isinstance(source, Hashable) else object()
    return stat.st_dev, stat.st_ino, stat.st_mtime_ns, stat.st_size


def _programs_key(programs: Any) -> Hashable:
    """Return the cache key for the argument `programs`. An unhashable item gives a key that never matches."""
    items: Iterable[Any]
    if isinstance(programs, Mapping):
        items = programs.items()
    elif isinstance(programs, list | tuple):
        items = programs
    else:
        items = [programs]
    return tuple(item if isinstance(item, Hashable) else object() for item in items)


class _RestoredServer(NamedTuple):
    """A server to add to a simulation: its recorded header, its class in the current code, its state, and whether it is up at the cut."""

    header: RecordingHeader
    cls: type[Bloom]
    start: IncidentNodeStart
    up: bool


class RestorePoint:
    """One moment of an incident, prepared so that any number of simulations can start from it.

    Args:
        today: the incident, adapted to the classes in the current code.
        at: the moment, in seconds since the incident began. A negative number counts from the end. None selects the first moment for which
            all nodes have a recording.

    Raises:
        UsageError: the incident does not cover the moment, no node's state is known at that moment, or a node is in a group.
    """

    def __init__(self, today: SubstitutedIncident, at: float | None) -> None:
        for window in today.incident.windows:
            if window.header.group:
                message = f"a simulation cannot resume {window.header.name or window.header.address}, because it is the member of a group"
                raise UsageError(message, hint="open the incident with `bloompy ui`, or run its ticks again with bloompy.testing.replayed")
        trace = merge_windows(today.incident)
        cut = ConsistentCut(trace, at)
        if not cut.windows:
            raise UsageError("the incident has the state of no node at that moment", hint="; ".join(cut.warnings) or "save it again")
        self._warnings = [f"{doubt}: a stand-in repeats its messages" for doubt in cut.warnings]
        self._servers = [self._restore_server(cut, node, today.class_for(node.window.header), trace.began) for node in cut.windows]
        self._outsiders = cut.outsiders
        self._stand_in = _stand_in_class([server.cls.program_ir for server in self._servers])
        addresses = {*self._outsiders, *(node.address for node in cut.windows)}
        self._shown_names = trace.shown_names
        self._address_by_name = {trace.names[address]: address for address in trace.names if address in addresses}
        self._in_flight = [messages for messages in cut.in_flight() if messages.source in addresses]
        self._later_messages = list(self._not_sent_by_rules(cut.later(set(self._outsiders))))
        programs = {server.header.address: server.cls.program_ir for server in self._servers}
        self._later_inputs = [
            (node.address, after_s, batch)
            for node in cut.windows
            for after_s, batch in _inputs_after_cut(cut, node, programs[node.address])
        ]

    def _restore_server(self, cut: ConsistentCut, node: NodeWindow, cls: type[Bloom], began: float) -> _RestoredServer:
        """Return the state of one server at the cut. `began` is the wall-clock time at which the incident began."""
        window = node.window
        step = cut.steps.get(node)
        is_up = cut.is_up(node)
        # If the server is down and its restart was recorded, the restart shows exactly what was on its disk.
        restart = node.next if not is_up and step and node.next and not node.next.base and not node.next.window.header.left_out else None
        if step is None or restart is not None:
            # The server has no running state, and will start from the tables on its disk.
            tables = {name: list(rows.values()) for name, rows in (restart or node).window.tables.items()}
            return _RestoredServer(window.header, cls, IncidentNodeStart(began + cut.at, tables), is_up)
        if cut.lacks_ticks(node):
            self._warnings.append(f"{node.name} was killed before it recorded its last ticks: its disk lacks what they stored")
        tick = window.tick(step)
        state = state_after(window, step, cls)
        # The node's own clock has kept running between its last tick and the cut.
        now = tick.batch.now + max(0.0, cut.at - node.clock(tick.start))
        start = IncidentNodeStart(now, state.tables, state, tick.sent, own_messages(window, step))
        return _RestoredServer(window.header, cls, start, is_up)

    def _not_sent_by_rules(self, frames: Iterator[InFlightMessages]) -> Iterator[InFlightMessages]:
        """Filter out the frames that the simulation will derive by itself.

        A frame is dropped if the sender's rules send on any channel that occurs in the frame.
        """
        rule_heads = {server.header.address: {rule.head for rule in server.cls.program_ir.rules} for server in self._servers}
        return (frame for frame in frames if rule_heads.get(frame.source, set()).isdisjoint(frame.rows))

    def put_into(self, sim: SimulationCore, inputs: bool) -> None:
        """Add the nodes to a simulation, and schedule the messages that were in flight.

        If `inputs` is true, also schedule all later input from outside: messages of stand-ins, and rows that plain Python code inserted.
        """
        for warning in self._warnings:
            warnings.warn(warning, stacklevel=4)
        for header, cls, start, is_up in self._servers:
            durable = any(collection.durable for collection in cls.program_ir.collections)
            node = sim.place(header.address, partial(_create_server, cls, header), durable, start=start)
            if not is_up:
                sim.hosts[node.address].end("crash", "it was down in the incident")
        for address in self._outsiders:
            sim.place(address, partial(_create_stand_in, self._stand_in), False, stand_in=True)
        sim.names.update(self._address_by_name)
        sim.trace.server_names.update(self._shown_names)
        for messages in (*self._in_flight, *(self._later_messages if inputs else ())):
            sim.at(sim.now + messages.after_s, partial(_send_recorded, sim.hosts[messages.source], messages))
        if inputs:
            for address, after_s, batch in self._later_inputs:
                sim.at(sim.now + after_s, partial(_insert_recorded, sim.hosts[address], batch))


def _create_server(recorded: type[Bloom], header: RecordingHeader, version: type[Bloom] | None = None, **options: Any) -> Bloom:
    """Create the program instance of a restored server, each time the server starts.

    A test may pass `version` to restart the server with another class.
    """
    cls = version or recorded
    if not isinstance(cls, type):
        raise UsageError(f"a resumed node cannot restart with {cls!r:.80}", hint="give a class: it gets the recorded params")
    return instance_of(cls, header, **options)


def _create_stand_in(stand_in: type[Bloom], version: type[Bloom] | None = None, **options: Any) -> Bloom:
    """Create the program instance of a stand-in, each time the stand-in starts.

    A test may pass `version` to restart it with another class.
    """
    return (version or stand_in)(**options)


def _stand_in_class(programs: list[Program]) -> type[Bloom]:
    """Create the class of the stand-ins. It has the channels of all these programs, and no rules."""
    channels = {channel.name: channel for program in programs for channel in program.collections if channel.kind == "channel"}
    # A channel of an inner module has a dotted name, and cannot be an attribute. It is only added to the program below.
    attributes: dict[str, Any] = {
        name: Channel("channel", channel.schema, UNKNOWN, early=False) for name, channel in channels.items() if name.isidentifier()
    }
    cls: type[Bloom] = type("Outsider", (Bloom,), attributes)
    cls.program_ir = Program("Outsider", tuple({**cls.program_ir.by_name, **channels}.values()), ())
    return cls


def _inputs_after_cut(cut: ConsistentCut, node: NodeWindow, program: Program) -> Iterator[tuple[float, TickBatch]]:
    """Yield the rows that plain Python code inserted into a server after the cut, as `(seconds after the cut, batch)`."""
    # The runtime itself fills `dead_letter`, and the collections that hold statistics about rules.
    input_names = {collection.name for collection in program.collections if collection.kind not in _NOT_INPUT and not collection.counts}
    input_names.discard("dead_letter")
    yield from _inputs_in_window(cut, node, cut.steps.get(node, 0), input_names)
    later = node.next
    while later is not None:
        # Tick 1 is skipped: it has the rows that the code inserts at every start.
        yield from _inputs_in_window(cut, later, 1, input_names)
        later = later.next


def _inputs_in_window(cut: ConsistentCut, node: NodeWindow, after_step: int, input_names: set[str]) -> Iterator[tuple[float, TickBatch]]:
    """Yield the recorded input for the collections in `input_names`, as `(seconds after the cut, batch)`.

    Only the window's ticks after `after_step` are included.
    """
    window = node.window
    # After a failure, a node retries with parts of the input. So the first failed attempt at a tick has the whole input, and we use that
    # attempt.
    first_failures = {failure.batch.step: failure for failure in reversed(window.failures)}
    records = {tick.step: tick for tick in window.ticks} | first_failures
    for step in sorted(records):
        batch = records[step].batch
        events = {name: rows for name, rows in batch.events.items() if name in input_names}
        changes = {
            name: external for name, staged in batch.changes.items() if name in input_names and (external := _without_expiries(staged))
        }
        if step > after_step and (events or changes):
            after_s = max(0.0, node.clock(records[step].start) - cut.at)
            yield after_s, TickBatch(step, batch.now, changes=changes, events=events)


def _without_expiries(changes: Mapping[Any, KeyChange]) -> dict[Any, KeyChange]:
    """Return only the operations that callers staged. The first operation of an `Expiry` is the node's own deletion of the row."""
    external = {}
    for key, change in changes.items():
        operations = change.operations[1:] if isinstance(change, Expiry) else change.operations[:]
        if operations:
            external[key] = KeyChange(operations)
    return external


def _send_recorded(host: SimHost, messages: InFlightMessages) -> None:
    """Make a node send recorded messages. A node that is down sends only the messages that were already in flight at the cut."""
    if host.up or not messages.after_s:
        # `post` needs the sender's order of columns, but the rows may be from the receiver's recording.
        target = host.sim.hosts.get(messages.target) if messages.as_received else None
        recorded_by = (target or host).machine.program
        host.post(messages.target, all_reordered(messages.rows, recorded_by.schemas, host.machine.program.schemas))


def _insert_recorded(host: SimHost, batch: TickBatch) -> None:
    """Pass recorded input to a node, unless the node is down."""
    if host.up:
        host.machine.stage_batch(batch)
