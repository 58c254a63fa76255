"""Lists what may have caused the failure of a cluster: its *suspects*.

Some suspects are faults of the failing run. Others are single faults with the same effect as many of these: a change of leader, a node
that nobody hears, or a slow call. The likelihoods only order the attempts. `python -m tests.stack.cluster_bugs` measures that order.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Callable, Hashable, Iterator, Sequence
from itertools import groupby, pairwise
from typing import NamedTuple

from bloompy.sim.schedule import TIMED_KINDS, Decision
from bloompy.sim.traces.sent_frames import FRAME_FAULTS
from bloompy.testing.fault_search.shrink_drafts import Aim, Fault
from bloompy.testing.fault_search.shrink_timeline import Event, RunTimeline

_FRAME_LIKELIHOODS = {"duplicate": 0.9, "drop": 0.8, "delay": 0.4, "busy": 0.2, "split": 0.1}
"""The likelihood of each kind of fault, if it hits a message that a rule of the user has sent."""

_NOTICED_S = 0.1
"""A shorter pause, partition or delay hardly ever makes a timeout expire."""

_ELECTION_S = 1.0
"""If a leader is away for so long, the other replicas elect another one."""

_MIN_STREAK = 3
"""So many lost frames in a row count as a partition."""

_DUPLICATES_AT_ONCE = 3
"""A duplicate holds nothing up, so one attempt can try several."""


class Suspect(NamedTuple):
    """A fault, or a few that belong together.

    Attributes:
        likelihood: how promising an attempt with this suspect is, from 0 to 1.
        faults: each fault, with the event of the failing run at which it begins.
        sequel_of: a fault without which this suspect is pointless, or None.
        is_outage: whether the failing run had this very crash, pause or the like.
    """

    likelihood: float
    faults: Sequence[tuple[Fault, Event]]
    sequel_of: Fault | None = None
    is_outage: bool = False

    @property
    def start_s(self) -> float:
        """When the first fault begins."""
        return min(event.time_s for _, event in self.faults)

    @property
    def end_s(self) -> float:
        """When the last fault ends."""
        return max(math.inf if fault.length_s is None else event.time_s + fault.length_s for fault, event in self.faults)


def suspects_of(timeline: RunTimeline, faults: Sequence[Fault], is_allowed: Callable[[Fault], bool]) -> list[Suspect]:
    """Return the suspects of a failing run that had these faults, the likeliest first."""
    run = _FailingRun(timeline, faults, is_allowed)
    suspects = [*run.outages(), *run.takeovers(), *run.comebacks(), *run.frame_faults(), *run.silences(), *run.slow_calls()]
    # Until a rule of the user has fired, there are no rows of the user to lose or to double.
    first_rule_s = min((timeline.events[position].time_s for position in timeline.positions_of("user")), default=0.0)
    for index, suspect in enumerate(suspects):
        if suspect.end_s + _NOTICED_S < first_rule_s:
            suspects[index] = suspect._replace(likelihood=0.6 * suspect.likelihood)
    return sorted([*suspects, *run.lasting_faults()], key=lambda suspect: -suspect.likelihood)


class _FailingRun:
    """Each public method yields one kind of suspects."""

    def __init__(self, timeline: RunTimeline, faults: Sequence[Fault], is_allowed: Callable[[Fault], bool]) -> None:
        self._timeline = timeline
        self._faults = faults
        self._is_allowed = is_allowed
        self._points = {(event.kind, event.point): event for event in timeline.events}
        self._sends = {event.point: event for event in timeline.events if event.kind == "send" and event.is_exposed}
        self._calls = timeline.positions_of("call")
        self._calls_with_users_rules = {bisect_right(self._calls, position) for position in timeline.positions_of("user")}

    def outages(self) -> Iterator[Suspect]:
        """Yield each crash, disk error and fault of the `TIMED_KINDS`. If several peers crash, also yield a restart of all."""
        timeline = self._timeline
        crashes: dict[Hashable, list[tuple[Fault, Event]]] = {}
        for fault in self._faults:
            node = str(fault.decision.at[0])
            if fault.kind in ("crash", "disk"):
                event = self._points[fault.kind, fault.decision.at]
                yield Suspect(0.9 if node in timeline.extended else 0.7, [(fault, event)], is_outage=True)
                if fault.kind == "crash":
                    crashes.setdefault(timeline.roles[node], []).append((fault, event))
            elif fault.kind in TIMED_KINDS:
                is_noticed = not fault.length_s or fault.length_s >= _NOTICED_S
                yield Suspect(0.55 if is_noticed else 0.2, [(fault, timeline.event_before(fault.start_s or 0.0))], is_outage=True)
        for *earlier, (last, event) in crashes.values():
            peers = timeline.peers_of(str(last.decision.at[0]))
            if earlier and len(peers) > 1:
                have_all_crashed = len({crash.decision.at[0] for crash in (last, *(crash for crash, _ in earlier))}) == len(peers)
                likelihood = 0.95 if have_all_crashed else 0.7
                yield Suspect(likelihood, [(_crash(peer, event, _NOTICED_S, last.decision.value[-1]), event) for peer in peers])

    def takeovers(self) -> Iterator[Suspect]:
        """Yield an absence of the old leader for each change of leader."""
        for rank, (event, leader, _) in enumerate(self._timeline.takeovers):
            yield from self._first_allowed(0.75 * 0.9**rank, self._absences(leader, event), event)

    def comebacks(self) -> Iterator[Suspect]:
        """Yield ways to let a restarted replica lead, for the last time that one took over.

        No fault can choose the winner of an election. So each sequel of the crash brings another election, and a peer may crash instead.
        """
        timeline = self._timeline
        comebacks = [
            (crash, event, leader)
            for event, leader, successor in timeline.takeovers
            for crash in self._faults
            if crash.kind in ("crash", "disk") and crash.decision.at[0] == successor and (crash.start_s or 0.0) <= event.time_s
        ]
        for crash, event, leader in comebacks[-1:]:
            victim = str(crash.decision.at[0])
            origin = self._points[crash.kind, crash.decision.at]
            followers = [peer for peer in timeline.peers_of(victim) if peer != victim and peer not in origin.leaders.values()]
            substitutes = [_crash(follower, origin, 0.0, "crash") for follower in followers[:2]]
            yield from (Suspect(0.62, [(substitute, origin)]) for substitute in substitutes)
            for first in (crash, *substitutes):
                for previous, sequel in pairwise([first, *self._absences(leader, event)[:2]]):
                    yield Suspect(0.9, [(sequel, event)], sequel_of=previous)

    def _absences(self, leader: str, event: Event) -> list[Fault]:
        """Return the allowed faults that take a leader away until another one is elected, the mildest first."""
        pause = Fault(Decision("pause", (leader, 0), [event.time_s, _ELECTION_S]))
        ways = [pause, self._isolation(leader, event, _ELECTION_S), _crash(leader, event, _ELECTION_S, "crash")]
        return list(filter(self._is_allowed, ways))

    def frame_faults(self) -> Iterator[Suspect]:
        """Yield the faults of single frames. The more of them are alike, the less likely is each."""
        alike: dict[tuple[str, float], list[tuple[Fault, Event]]] = {}
        for fault in self._faults:
            if fault.kind in FRAME_FAULTS and (event := self._sends.get(fault.decision.at)) is not None:
                kind = "drop" if _is_loss(fault) else fault.kind
                alike.setdefault((kind, self._importance(kind, event)), []).append((fault, event))
        for (kind, importance), faults in alike.items():
            size = _DUPLICATES_AT_ONCE if kind == "duplicate" else 1
            for rank, first in enumerate(range(0, len(faults), size), 1):
                yield Suspect(_FRAME_LIKELIHOODS[kind] * importance / rank**0.3, faults[first : first + size])

    def _importance(self, kind: str, send: Event) -> float:
        """Return how likely the fault of a frame matters to the user's code, from 0 to 1. Our own protocols cope with such faults."""
        timeline = self._timeline
        source, destination, _ = map(str, send.point)
        if not timeline.users_channels.isdisjoint(send.channels):
            return 1.0
        if source in timeline.clients or destination in timeline.clients:
            fires_users_rule = bisect_right(self._calls, send.position) in self._calls_with_users_rules
            repeats_call = kind == ("duplicate" if source in timeline.clients else "drop")
            return (0.85 if fires_users_rule else 0.4) * (1.0 if repeats_call else 0.45)
        rarity = 1 / math.sqrt(timeline.traffic[timeline.main_channel(send)] or 1)
        return rarity * (0.2 if destination in timeline.peers_of(source) else 0.5)

    def silences(self) -> Iterator[Suspect]:
        """Yield a partition for each streak of lost or very late frames of a node, a link or a channel."""
        missing = {fault.decision.at for fault in self._faults if _is_loss(fault)}
        streams: dict[tuple[Hashable, ...], list[Event]] = {}
        for (source, destination, _), event in self._sends.items():
            for key in ((source,), (destination,), (source, destination), (source, event.channels)):
                streams.setdefault(key, []).append(event)
        streaks = [
            (stream, list(streak))
            for stream, events in streams.items()
            for is_missing, streak in groupby(events, lambda event: event.point in missing)
            if is_missing
        ]
        likelihood = 0.4
        for stream, streak in sorted(streaks, key=lambda entry: -len(entry[1])):
            points = {event.point for event in streak}
            if len(points & missing) >= _MIN_STREAK:
                missing -= points  # A part of this streak is no further suspect.
                first = streak[0]
                length_s = streak[-1].time_s - first.time_s + _NOTICED_S
                node = str(stream[0])
                isolation = self._isolation(node, first, length_s)
                one_way = _partition([node], sorted({str(point[1]) for point in points}), first, length_s, one_way=True)
                yield from self._first_allowed(likelihood, [isolation] if len(stream) == 1 else [one_way, isolation], first)
                likelihood *= 0.8

    def slow_calls(self) -> Iterator[Suspect]:
        """Yield faults that hold a client up, for each call that took long. The failure may need that time to pass, or the retries."""
        events = self._timeline.events
        waits = []
        for start, end in pairwise([*self._calls, len(events)]):
            call = events[start]
            replies = (event.time_s for event in events[start:end] if event.kind == "arrival" and event.point[1] == call.point[0])
            waits.append((max(replies, default=events[end - 1].time_s) - call.time_s, call))
        for rank, (wait_s, call) in enumerate(sorted(waits, key=lambda wait: -wait[0]), 1):
            if wait_s >= _NOTICED_S:
                client, server, _ = map(str, call.point)
                length_s = 2 * wait_s  # This makes up for the time that the other faults took.
                pause = Fault(Decision("pause", (server, 0), [call.time_s, length_s]))
                lost_replies = _partition(self._others(client), [client], call, length_s, one_way=True)
                yield from self._first_allowed(0.45 / rank, [self._isolation(client, call, length_s), pause], call)
                yield from self._first_allowed(0.4 / rank**2, [lost_replies], call)

    def lasting_faults(self) -> Iterator[Suspect]:
        """Yield all wrong clocks as one suspect, and all slow links as another."""
        for likelihood, kinds in ((0.8, ("skew", "drift")), (0.15, ("link",))):
            if faults := [(fault, self._timeline.events[0]) for fault in self._faults if fault.kind in kinds]:
                yield Suspect(likelihood, faults)

    def _isolation(self, node: str, event: Event, length_s: float) -> Fault:
        return _partition([node], self._others(node), event, length_s, one_way=False)

    def _others(self, node: str) -> list[str]:
        return [other for other in self._timeline.roles if other != node]

    def _first_allowed(self, likelihood: float, ways: Sequence[Fault], event: Event) -> list[Suspect]:
        """Return a suspect for the first of some faults that the test allows, if there is one."""
        return [Suspect(likelihood, [(fault, event)]) for fault in ways if self._is_allowed(fault)][:1]


def _is_loss(fault: Fault) -> bool:
    """Return whether a fault loses a frame, or delays it for so long that it seems lost."""
    return fault.kind in ("drop", "corrupt") or (fault.kind == "delay" and fault.decision.value >= _NOTICED_S)


def _partition(side: list[str], other_side: list[str], event: Event, length_s: float, *, one_way: bool) -> Fault:
    return Fault(Decision("partition", (0,), [event.time_s, event.time_s + length_s, side, other_side, one_way]))


def _crash(node: str, event: Event, down_s: float, mode: str) -> Fault:
    return Fault(Decision("crash", (node, "tick", 0), [down_s, mode]), Aim(event.time_s, 0.0, (), 0))
