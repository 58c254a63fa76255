"""Finds the answered requests in an incident, which is a recording of a real cluster.

It matches recorded requests with replies, and does not need to replay any rules.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from attrs import frozen

from bloompy.errors import UsageError
from bloompy.inspection.incidents.frame_matching import MatchedFrame
from bloompy.inspection.incidents.node_windows import NodeWindow
from bloompy.inspection.incidents.provenance import IncidentProvers
from bloompy.runtime.observing.request_timing import RequestChannel, parse_request_channels, request_channels_of
from bloompy.runtime.recording.records import TickRecord
from bloompy.schema import PlainRow

type _Frames = dict[tuple[NodeWindow, str, PlainRow], list[MatchedFrame]]
"""The frames that carried each row. The key is (stretch of a node's recording, channel, row)."""


class RequestSighting(NamedTuple):
    """The arrival of a request at a server, or the departure of its answer.

    Attributes:
        time: when the frame arrived or left, in the incident's time. Without a frame, it is the time of the tick.
        window: the stretch of the server's recording that has this event.
        step: the number of the tick that read or sent the row.
        frame: the frame. None if the row came from the node's own process, or never left that process.
    """

    time: float
    window: NodeWindow
    step: int
    kind: RequestChannel
    row: PlainRow
    frame: MatchedFrame | None


@frozen(eq=False)
class AnsweredRequest:
    """A request and its answer.

    Attributes:
        tries: the request's arrivals at all servers, oldest first. A client may retry, and a server may forward the request.
        taken: its first arrival at the server that answered. That server measures the latency from this arrival.
    """

    tries: Sequence[RequestSighting]
    taken: RequestSighting
    answer: RequestSighting

    @property
    def since(self) -> float:
        """The time at which the request first reached any server."""
        return self.tries[0].time

    @property
    def took_s(self) -> float:
        """The seconds from the first arrival until the answer left."""
        return max(0.0, self.answer.time - self.since)

    @property
    def text(self) -> str:
        """The request in words, such as "stat /bob/0112.log"."""
        return self.taken.kind.describe(self.taken.row)

    @property
    def kind(self) -> str:
        """The first word of `text`."""
        return self.text.partition(" ")[0]


def answered_requests_in(recorded: IncidentProvers) -> list[AnsweredRequest]:
    """Return all requests whose arrival and answer are both recorded, in the order of their answers."""
    waiting: dict[Any, list[RequestSighting]] = {}
    answered = []
    for _, is_answer, sighting in sorted(_sightings(recorded), key=lambda item: item[:2]):
        if not is_answer:
            waiting.setdefault(_identity(sighting.kind, sighting.row, sighting.kind.schema.index), []).append(sighting)
            continue
        identity = _identity(sighting.kind, sighting.row, recorded.programs[sighting.window.address].schemas[sighting.kind.reply].index)
        tries = waiting.get(identity, [])
        if taken := next((arrival for arrival in tries if arrival.window is sighting.window and arrival.step <= sighting.step), None):
            text = taken.kind.describe(taken.row)
            answered.append(
                AnsweredRequest(
                    [arrival for arrival in tries if arrival is taken or arrival.kind.describe(arrival.row) == text], taken, sighting
                )
            )
            # If a client asks several servers at once, each of them may still answer.
            waiting[identity] = [
                arrival
                for arrival in tries
                if (arrival.step > sighting.step if arrival.window is sighting.window else _is_parallel(arrival, taken))
            ]
    return answered


def _is_parallel(arrival: RequestSighting, taken: RequestSighting) -> bool:
    """Return whether the request's arrival at another server may still get its own answer.

    `taken` is the arrival that has just been answered. Another answer is possible if `arrival` is later than `taken`, and no recorded node
    forwarded it.
    """
    return arrival.time > taken.time and not (arrival.frame and arrival.frame.sent)


def _identity(kind: RequestChannel, row: PlainRow, index: Mapping[str, int]) -> Any:
    """Return the key that matches a request with its answer.

    The key omits the server's address, so a request has the same key at all servers.
    """
    server = kind.schema.names[kind.schema.address or 0]
    return kind.reply, *((name, row[index[name]]) for name in sorted(kind.common) if name != server)


def _kinds(recorded: IncidentProvers, life: NodeWindow) -> list[RequestChannel]:
    """Return the request channels of a node's program.

    They come from the program's class if that is available, and otherwise from the recording's header.
    """
    program = recorded.programs[life.address]
    if life in recorded.instances:
        return request_channels_of(type(recorded.instances[life]), program)
    try:
        declared = json.loads(life.window.header.declared.get("requests", "{}"))
        return parse_request_channels(
            "__requests__",
            {name: declaration if isinstance(declaration, str) else tuple(declaration) for name, declaration in declared.items()},
            program,
        )
    except UsageError, ValueError, TypeError, AttributeError:  # the header comes from a file, so it may be malformed
        return []


def _sightings(recorded: IncidentProvers) -> Iterator[tuple[float, bool, RequestSighting]]:
    """Yield a tuple for each recorded arrival and answer: its time, whether it is an answer, and the sighting."""
    kinds = {life: _kinds(recorded, life) for life in recorded.joined.windows}
    names = {name for channels in kinds.values() for kind in channels for name in (kind.request, kind.reply)}
    received: _Frames = {}
    sent: _Frames = {}
    for matched in recorded.joined.frames.values():
        for frames, end in ((received, matched.received), (sent, matched.sent)):
            if end is not None:
                for key in ((end.life, name, row) for name in names.intersection(end.frame.rows) for row in end.frame.rows[name]):
                    frames.setdefault(key, []).append(matched)
    for life, channels in kinds.items():
        for tick in life.window.ticks[bool(life.base) :] if channels else ():
            for kind in channels:
                arrivals = (_arrival(life, tick, kind, row, received) for row in tick.batch.events.get(kind.request, ()))
                yield from ((sighting.time, False, sighting) for sighting in arrivals)
                answers = (_answer(life, tick, kind, row, sent) for row in tick.sent.get(kind.reply, ()))
                yield from ((sighting.time, True, sighting) for sighting in answers)


def _arrival(life: NodeWindow, tick: TickRecord, kind: RequestChannel, row: PlainRow, received: _Frames) -> RequestSighting:
    """Describe a request that a tick read.

    The tick consumes all copies of the request that have arrived, so their frames are removed from `received`.
    """
    frames = received.get((life, kind.request, row), [])
    taken = [frame for frame in frames if frame.received and frame.received.frame.time <= tick.start]
    del frames[: len(taken)]
    start = life.clock(tick.start)
    # The first copy determines the time of arrival.
    return RequestSighting(min(taken[0].arrived_at, start) if taken else start, life, tick.step, kind, row, taken[0] if taken else None)


def _answer(life: NodeWindow, tick: TickRecord, kind: RequestChannel, row: PlainRow, sent: _Frames) -> RequestSighting:
    """Describe an answer that a tick sent, with the first frame that carried it."""
    matched = next((frame for frame in sent.get((life, kind.reply, row), ()) if frame.sent and frame.sent.frame.step >= tick.step), None)
    return RequestSighting(matched.sent_at if matched else life.clock(tick.end), life, tick.step, kind, row, matched)
