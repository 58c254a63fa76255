"""Merges the windows of several nodes into one list of events, in the same form as the trace of a simulation.

A *frame* is a batch of messages that were sent together.

Times are in seconds since the incident began, by one shared clock. The function `merge_windows` does the work.
"""

from __future__ import annotations

import heapq
import math
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import count, pairwise
from operator import itemgetter
from typing import Any, NamedTuple

from attrs import frozen

from bloompy.base.display_names import add_identity
from bloompy.engine.rows.tick_types import Tick
from bloompy.inspection.incidents.clock_offsets import clocks_of
from bloompy.inspection.incidents.frame_matching import FrameEndpoint, MatchedFrame, match_frames, trips_of
from bloompy.inspection.incidents.lost_frames import infer_down_times, infer_fates
from bloompy.inspection.incidents.node_windows import NodeWindow, names_of, node_windows_of
from bloompy.runtime.recording.incident import Incident
from bloompy.runtime.recording.records import FailedTickRecord, TickRecord
from bloompy.runtime.recording.trace_events import Event, EventKind

_SAME_FAILURE_S = 1.0
"""Consecutive failed ticks with the same error count as one failure if they are at most this far apart."""


@frozen(eq=False)
class MergedTrace:
    """An incident whose events are all on one timeline.

    Attributes:
        incident: the incident that was merged.
        windows: the incident's windows, each with its clock correction.
        frames: all frames, by number. An event refers to a frame by this number, in its `frame` field.
        events: all events in chronological order, with causes before their effects. Events name nodes by their addresses.
            Each window begins with a "start" or "restart" event. If the node was already running, the `step` of that event is the window's
            first tick, from which a replay starts. The event for that tick comes next, with the same timestamp.
        names: a name for every address, including the addresses of clients.
        began: the wall-clock time that corresponds to 0 s.
    """

    incident: Incident
    windows: Sequence[NodeWindow]
    frames: dict[int, MatchedFrame]
    events: Sequence[Event]
    names: dict[str, str]
    began: float

    @property
    def shown_names(self) -> dict[str, str]:
        """`names`, and also the name for the id that a server has stored. Its rules have that id as the param `node`."""
        names = dict(self.names)
        for recorded in self.windows:
            add_identity(names, recorded.window.header.parameters.get("node"), recorded.name)
        return names

    def life(self, node: str, incarnation: int) -> NodeWindow | None:
        """Return the window that has this address and incarnation number. Return None if there is no such window."""
        return next((window for window in self.windows if window.incarnation == incarnation and window.address == node), None)

    @property
    def end_s(self) -> float:
        """The time of the last event."""
        return self.events[-1].time if self.events else 0.0


def merge_windows(incident: Incident) -> MergedTrace:
    """Merge an incident: match the frames of all nodes, synchronize their clocks, and put all events into one order.

    Merging does not need the nodes' programs, because it runs no rules.
    """
    nodes = node_windows_of(incident)
    matches = match_frames(nodes)
    # The clock of the longest window is trusted most.
    longest_first = sorted(nodes, key=lambda node: node.since - node.until)
    clocks = clocks_of(longest_first, trips_of(matches))
    began = min((clocks[node](_first_activity(node)) for node in nodes), default=0.0)
    for node in nodes:
        node.clock = clocks[node].from_zero(began)
    infer_down_times(nodes, matches)
    infer_fates(nodes, matches)
    # Merging also numbers the frames.
    events = _WindowMerger(nodes, matches).events()
    by_number = {match.no: match for match in sorted(matches, key=lambda match: match.no)}
    return MergedTrace(incident, nodes, by_number, events, _names_with_peers(incident, list(by_number.values())), began)


def _first_activity(node: NodeWindow) -> float:
    """Return when the first thing happened in a window, by the node's clock.

    If the node was already running, the window's first tick does not count. That tick only supplies the initial state, and on an idle node
    it may be hours old.
    """
    if not node.base:
        return node.since
    window = node.window
    times = [tick.start for tick in window.ticks[1:2]]
    times += [failure.start for failure in window.failures[:1]]
    times += [frame.time for frame in window.received[:1]]
    return min(times, default=node.until)


def _names_with_peers(incident: Incident, matches: Sequence[MatchedFrame]) -> dict[str, str]:
    """Return a name for every address. Unknown peers are numbered in the order of their first frames.

    If the incident has the full list of servers (`Incident.asked`), an unknown peer must be a client. It gets a name like "client1".
    Without that list, it gets a name like "peer1".
    """
    names = names_of(incident)
    prefix = "client" if incident.asked else "peer"
    taken = set(names.values())
    unused_names = (name for number in count(1) if (name := f"{prefix}{number}") not in taken)
    for match in matches:
        for address in (match.source, match.target):
            if address not in names:
                # Two kinds of peers keep their address as their name. An address without a port is readable as it is.
                # And a server without a recording must not be called a client.
                names[address] = next(unused_names) if ":" in address and address not in incident.missing else address
    return names


class _FrameArrival(NamedTuple):
    """Marks the arrival of a frame in a list of items. An unwrapped `MatchedFrame` marks the sending of the frame."""

    frame: MatchedFrame


type _Item = tuple[float, TickRecord | FailedTickRecord | MatchedFrame | _FrameArrival | str]
"""Something that happened in a window, as `(time, record)`. The texts "start" and "down" stand for the two ends of the window."""


def _items(node: NodeWindow, frames: list[_Item]) -> deque[_Item]:
    """Return everything that happened in a window, in order.

    The result has the incident's shared times. The times in `frames` are by the node's clock.
    """
    window = node.window
    ticks = [] if window.header.left_out else [(tick.start, tick) for tick in window.ticks]
    failures = [(failure.start, failure) for failure in _last_attempts(window.failures)]
    local_items: list[_Item] = [*ticks, *failures, *frames]
    local_items.sort(key=itemgetter(0))
    items: deque[_Item] = deque([(node.clock(node.since), "start")])
    items.extend((node.clock(time), record) for time, record in local_items)
    if node.down is not None:
        items.append((node.down, "down"))
    return items


def _last_attempts(failures: Sequence[FailedTickRecord]) -> Iterator[FailedTickRecord]:
    """Yield the failed ticks, but keep only the last of consecutive ticks that failed with the same error.

    After a tick fails, a node splits the input and retries until it finds the row to blame. The last attempt has the smallest input.
    """
    for failure, following in pairwise([*failures, None]):
        if failure is not None and (
            following is None or following.error != failure.error or following.start > failure.end + _SAME_FAILURE_S
        ):
            yield failure


class _WindowMerger:
    """Merges the items of all windows into one list of events. Call `events` once.

    This is a merge of sorted lists: it always takes the earliest next item of any window.
    The clocks are only estimates, so a frame may seem to arrive before it was sent. The receiver's window then waits for the sender.
    """

    def __init__(self, nodes: Sequence[NodeWindow], matches: Sequence[MatchedFrame]) -> None:
        frames: dict[NodeWindow, list[_Item]] = {node: [] for node in nodes}
        for match in matches:
            if match.sent is not None:
                frames[match.sent.life].append((match.sent.frame.time, match))
            if match.received is not None:
                frames[match.received.life].append((match.received.frame.time, _FrameArrival(match)))
        self._nodes = nodes
        self._items = [_items(node, frames[node]) for node in nodes]  # the items that are not merged yet, by the index of their window
        # A heap of (time of the next item, index of the window). At first it has only the first window of each server.
        self._ready = [(self._next_time(index), index) for index, node in enumerate(nodes) if node.incarnation == 1]
        self._waiting: dict[MatchedFrame, int] = {}  # for a frame that is not sent yet, the index of the window that waits for it
        self._events: list[Event] = []
        self._frame_numbers = count(1)
        self._now = 0.0  # the time of the latest event. It never goes back

    def events(self) -> list[Event]:
        """Return the merged events. This also sets `no`, `sent_at` and `arrived_at` in each frame."""
        heapq.heapify(self._ready)
        while self._ready or self._waiting:
            if not self._ready:
                # The windows wait for each other, which happens only if identical frames were matched wrongly. Break the cycle.
                self._send(next(iter(self._waiting)))
            time, index = heapq.heappop(self._ready)
            _, record = self._items[index][0]
            # A frame gets its number when it is sent.
            if isinstance(record, _FrameArrival) and record.frame.sent is not None and not record.frame.no:
                self._waiting[record.frame] = index
                continue
            self._now = max(self._now, time)
            self._items[index].popleft()
            self._add_events_for(self._nodes[index], record)
            self._schedule_next(index)
        return self._events

    def _next_time(self, index: int) -> float:
        time, _ = self._items[index][0]
        return time

    def _schedule_next(self, index: int) -> None:
        """Put a window back on the heap. If the window is finished, put the next window of the same server there instead."""
        if not self._items[index] and self._nodes[index].next is not None:
            index += 1  # the windows of one server are adjacent in the list
        if self._items[index]:
            heapq.heappush(self._ready, (self._next_time(index), index))

    def _add_events_for(self, node: NodeWindow, record: object) -> None:
        """Add the events for one item of a window."""
        match record:
            case TickRecord(batch=batch):
                tick = Tick(batch.step, batch.now, record.sent, lambda: (record.inserted, record.deleted))  # type: ignore[arg-type,return-value]
                self._add("tick", node.address, node.incarnation, step=batch.step, batch=batch, tick=tick)
            case MatchedFrame(no=0):  # a frame that has a number was already sent, to break a cycle
                self._send(record)
            case _FrameArrival(frame):
                self._arrive(frame)
            case FailedTickRecord():
                self._add("fault", node.address, node.incarnation, step=record.batch.step, batch=record.batch, text=record.error)
            case "start":
                is_restart = node.incarnation > 1 and not node.base
                self._add("restart" if is_restart else "start", node.address, node.incarnation, step=node.base)
            case "down":
                ended = node.window.ended
                _, error = ended or (None, "")
                last_step = node.window.header.step + len(node.window.ticks)
                kind: EventKind = "crash" if ended is None or error else "stop"
                self._add(kind, node.address, node.incarnation, step=last_step, stored=last_step, text=error)

    def _send(self, match: MatchedFrame) -> None:
        """Number a frame, add its "send" event, and wake the window that waits for it.

        A lost frame also gets its "drop" event here. If we cannot tell whether a frame arrived, it is shown as delivered at once.
        """
        match.no = next(self._frame_numbers)
        match.sent_at = match.arrived_at = self._now
        self._add_frame_event("send", match, match.source, match.target, match.sent)
        if match.fate == "lost":
            self._add("drop", match.source, 0, peer=match.target, frame=match.no, rows=match.rows, text=match.loss_reason)
        elif match.fate == "unknown":
            self._add_frame_event("deliver", match, match.target, match.source, None)
        if (index := self._waiting.pop(match, None)) is not None:
            heapq.heappush(self._ready, (-math.inf, index))

    def _arrive(self, match: MatchedFrame) -> None:
        """Add the "deliver" event of a frame. If no node recorded the sending, add the "send" event first, at the same time."""
        if not match.no:
            self._send(match)
        match.arrived_at = self._now
        self._add_frame_event("deliver", match, match.target, match.source, match.received)

    def _add_frame_event(self, kind: EventKind, match: MatchedFrame, node: str, peer: str, end: FrameEndpoint | None) -> None:
        """Add the event for one end of a frame.

        The event's incarnation and step are 0 if that end was not recorded, or if its window has no rows.
        """
        if end is not None and not end.life.window.header.left_out:
            incarnation = end.life.incarnation
            step = end.frame.step
        else:
            incarnation = step = 0
        self._add(kind, node, incarnation, peer=peer, step=step, frame=match.no, rows=match.rows)

    def _add(self, kind: EventKind, node: str, incarnation: int, **fields: Any) -> None:
        self._events.append(Event(len(self._events) + 1, self._now, kind, node, incarnation=incarnation, **fields))
