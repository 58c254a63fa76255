"""Chooses what the picture of a `SimulatedGroup` leaves out: bookkeeping, and the heartbeats that only say that the leader is alive."""

from __future__ import annotations

from collections.abc import Iterator

from attrs import evolve

from bloompy.recording.trace_events import Event
from bloompy.schema import PlainRow
from bloompy.sim.trace import Trace

_SESSIONS = ("session", "answered", "asking", "unfinished_sweep", "log.undecided")
_TIMES = ("log.following", "log.peer", "log.unrest", "log.candidacy", "log.founded")


def bookkeeping(trace: Trace) -> set[str]:
    """Return the names of the collections that track sessions and timeouts, and of those that adapt another log."""
    names = {name for program in trace.programs.values() for name in program.by_name}
    adapter = {name for name in names if name.startswith("log._")}
    if "log._backlog" in adapter:
        adapter |= {"log.applied", "log.config"}
    silences = {name for name in names if name.startswith("log.") and name.endswith(".silence")}
    return {*_SESSIONS, *_TIMES, *adapter, *silences, "adoption.adopted"}


def without_idle_heartbeats(trace: Trace, start: int) -> Iterator[Event]:
    """Yield the events from index `start` on. A heartbeat stays only if it confirms a read, or tells its receiver of a decision."""
    frames = {*_frames_for_reads(trace), *_frames_with_news(trace)}
    channels = {"log.alive", *_heartbeat_channels(trace)}
    for event in trace.events[start:]:
        rows = {name: rows for name, rows in event.rows.items() if name not in channels}
        if event.frame in frames or len(rows) == len(event.rows):
            yield event
        elif rows:
            yield evolve(event, rows=rows)


def _heartbeat_channels(trace: Trace) -> set[str]:
    """Return the heartbeat channels of `MultiPaxos` and `BoomPaxos`. Those of other logs may carry entries, so a picture shows them."""
    schemas = {name: schema for program in trace.programs.values() for name, schema in program.schemas.items()}
    heartbeats = (name for name in schemas if name.startswith("log.") and name.endswith(".heartbeat"))
    return {"log.heartbeat", *(name for name in heartbeats if tuple(schemas[name].names) == ("to", "ballot", "applied"))}


def _frames_for_reads(trace: Trace) -> Iterator[int]:
    """Yield the frames with the heartbeats that `MultiPaxos` sends while a read waits, and with the answers to them."""
    rounds: set[tuple[object, int]] = set()  # A round is a pair (ballot, number of the leader's tick).
    waiting: dict[tuple[str, int], set[PlainRow]] = {}  # the rows of `reading`, by node and incarnation
    for event in trace:
        if event.tick is not None:
            reads = waiting.setdefault((event.node, event.incarnation), set())
            reads.difference_update(event.tick.deleted.get("log.reading", ()))
            reads.update(event.tick.inserted.get("log.reading", ()))
            rounds |= {(ballot, step) for _, ballot, first_step in reads for step in (first_step, event.step)}
    for event in trace:
        messages = [*event.rows.get("log.heartbeat", ()), *event.rows.get("log.alive", ())]
        if any(message[2:4] in rounds for message in messages):
            yield event.frame


def _frames_with_news(trace: Trace) -> Iterator[int]:
    """Yield the frames with a heartbeat whose receiver then applies an entry, asks for one, or rejects the sender's ballot."""
    reactions = set()
    for event in trace:
        if event.tick is not None:
            answers = any(channel.endswith((".fetch", ".nack")) for channel in event.tick.sent)
            if answers or event.tick.inserted.get("log.decided"):
                reactions.add((event.node, event.time))
    channels = _heartbeat_channels(trace)
    heartbeats = {event.frame for event in trace if channels.intersection(event.rows)}
    for event in trace:
        if event.kind == "deliver" and event.frame in heartbeats and (event.node, event.time) in reactions:
            yield event.frame
