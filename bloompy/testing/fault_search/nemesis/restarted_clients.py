"""Lets the frames of a client's earlier start arrive after its restart, at the moments when they can be mistaken for new ones.

A client that numbers its requests from 0 at each start takes an old reply for the answer to a new request. But the reply must arrive while
that number is awaited, which takes a millisecond or two. A delay of a random length hardly ever does that. So we wait for the request, and
only then choose an old frame that fits it. Such a frame is an *echo*. It may also be an old request, such as the release of a lock.

An echo is an ordinary decision in the schedule, in one of two ways:

- We note afterwards that a frame was duplicated. A replay has the copy in flight all the time. So the frame must be one that the network
  could have duplicated, and the test must not have seen an empty network since.
- We have delayed the frame for long, in case we need it, and now cut the delay short.

A *client* is a node with a `main`, or one that sends before it has received anything, and only to nodes of other classes.
Only a *fragile* client gets echoes: it has a `main`, or a run of the campaign has seen it use an id again after a restart.
This module has its own random numbers, so it does not change the runs of a test without such a client.
"""

from __future__ import annotations

from collections import deque
from functools import cached_property
from math import inf
from random import Random
from typing import NamedTuple

from attrs import Factory, define

from bloompy.sim.clock import just_after
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.network import Link, SimFrame
from bloompy.sim.node_host import SimHost
from bloompy.sim.schedule import DecisionLog
from bloompy.testing.fault_search.nemesis.campaign_statistics import RunStatistics
from bloompy.testing.fault_search.nemesis.fault_durations import FaultDurations
from bloompy.testing.fault_search.nemesis.fault_plan import FaultPlan
from bloompy.testing.fault_search.nemesis.frame_delivery_faults import FrameFaults, LateFrame
from bloompy.testing.fault_search.nemesis.random_draws import pick
from bloompy.testing.fault_search.nemesis.request_ids import Fit, Message, counts_anew, fit_of, messages_in

_FIT_CHANCES: dict[Fit, float] = {"same id": 1.0, "same number": 0.8, "none": 0.25}
"""The factor for the chance of an echo. Rules can match a reply in any way, so some runs also try frames that fit badly."""

_OUT_OF_TURN_FACTOR = 0.2
"""The same factor for a reply that has followed a request on another channel. It can echo only once, and its own request may still come."""

_LAST_FRAME_DELAY_CHANCE = 0.45
"""The chance that we delay a frame just before its client's planned crash. No retry follows, so nobody sees such a message in time."""

_DELAYED_FRAME_CHANCE = 0.7
"""The chance of an echo for a request that we have delayed, and for such a reply with the same id. They are few, so no style skips them."""

_KEPT_FRAMES = 100
"""We keep so many of the first frames of each start, since numbers begin again, and so many of the last."""

_WATCHED_REQUESTS = 50
"""Only so many frames of a restarted client can cause echoes. That bounds the time for the comparisons."""

_FEW_FRAMES = 4
"""A run may duplicate, delay and lose so many frames, even if it is too short for that by the shares of the mix."""


class _Style(NamedTuple):
    """How one run uses echoes. A bug needs one kind, and the other kinds only use up the old frames.

    Attributes:
        reply_chance, request_chance: the chances that a new request gets an old reply, and that an old request arrives beside it.
        needs_same_id: whether only frames with the id of the request echo.
        loss_chance: the chance that a request with an old reply is lost or late. An old acknowledgement is wrong only then.
        delays: whether the run also delays earlier frames of a client that it will restart.
    """

    reply_chance: float
    request_chance: float
    needs_same_id: bool
    loss_chance: float
    delays: bool


@define(eq=False)
class _KeptFrame:
    """A frame from or to a client.

    Attributes:
        frame, link: the frame and its link.
        place: the place on the agenda that a replay gives to a copy of the frame.
        asked: the channels of the client's latest request when this frame was sent.
        arrived_s: when the frame arrived, or None. A frame that was lost, corrupted or stopped by a partition never arrives.
        delay: the fault with which we keep the frame in flight, or None.
        messages: the content. We decode it only after a restart.
    """

    frame: SimFrame
    link: Link
    place: int
    asked: tuple[str, ...]
    arrived_s: float | None = None
    delay: LateFrame | None = None
    messages: list[Message] = Factory(list)


@define(eq=False)
class _Client:
    """What we know about one client.

    Attributes:
        host: its node.
        forgets: whether a restart loses rows.
        first, last: the first frames of its current start, and the last of the others.
        old: the frames of its earlier starts that have not echoed.
        asked: the channels of its latest request.
        request_count: how many frames it has sent since its start.
        used_channels: the channels on which it has sent since a restart.
        answered_at_s: the time of the latest request that got an old reply.
    """

    host: SimHost
    forgets: bool
    first: list[_KeptFrame] = Factory(list)
    last: deque[_KeptFrame] = Factory(lambda: deque(maxlen=_KEPT_FRAMES))
    old: list[_KeptFrame] = Factory(list)
    asked: tuple[str, ...] = ()
    request_count: int = 0
    used_channels: set[str] = Factory(set)
    answered_at_s: float = -inf

    def decoded_old(self) -> list[_KeptFrame]:
        """Return the frames of the earlier starts, with their messages."""
        for kept in self.old:
            kept.messages = kept.messages or messages_in(kept.frame, self.host)
        return self.old

    def take_frames(self) -> list[_KeptFrame]:
        """Remove and return all frames."""
        frames = [*self.old, *self.first, *self.last]
        self.old.clear()
        self.first.clear()
        self.last.clear()
        return frames


class RestartedClients:
    """Finds the clients of one run, and causes its echoes.

    Args:
        sim, decisions, plan: the simulation, with its decision log and its plan.
        durations: knows how late a frame may be.
        frame_faults: loses and delays frames.
        statistics: gets the clients that later runs should restart.
    """

    def __init__(
        self,
        sim: SimulationCore,
        decisions: DecisionLog,
        plan: FaultPlan,
        durations: FaultDurations,
        frame_faults: FrameFaults,
        statistics: RunStatistics,
    ) -> None:
        self._sim = sim
        self._decisions = decisions
        self._plan = plan
        self._durations = durations
        self._frame_faults = frame_faults
        self._statistics = statistics
        self._victims = {fault.victim for fault in plan.faults}
        self._clients: dict[str, _Client] = {}  # by address, the nodes that have behaved as clients so far
        self._in_flight: dict[int, list[_KeptFrame]] = {}  # by the number of the frame; both of its ends may be clients

    @cached_property
    def _random(self) -> Random:
        return Random(f"{self._sim.seed} echoes")

    @cached_property
    def _style(self) -> _Style:
        random = self._random
        reply_chance, request_chance = pick(random, {(0.9, 0.0): 3, (0.4, 0.0): 2, (0.0, 0.8): 2, (0.9, 0.9): 1.5, (0.4, 0.4): 1.5})
        return _Style(
            reply_chance=reply_chance,
            request_chance=request_chance,
            needs_same_id=random.random() < 0.5,
            loss_chance=pick(random, {0.0: 2, 0.5: 1, 1.0: 2}),
            delays=random.random() < (0.2 if self._sim.faults.duplicate else 0.9),
        )

    # -- events of the simulation

    def on_start(self, host: SimHost, forgets_rows: bool) -> None:
        """Take note that a node has started or restarted."""
        # The members of groups and the machines of a `LocalCluster` have other classes. The clients of such a machine get new addresses.
        if host.incarnation == 1 and type(host) is SimHost and not host.stand_in:
            self._clients[host.address] = _Client(host, forgets_rows)
        elif (client := self._clients.get(host.address)) is not None:
            client.old = client.take_frames()[-2 * _KEPT_FRAMES :]
            client.request_count = 0
            client.used_channels.clear()

    def on_silence(self) -> None:
        """Forget all frames, because the test has seen that none is in flight."""
        for client in self._clients.values():
            client.take_frames()

    def on_arrival(self, frame: SimFrame) -> None:
        """Take note that a frame has reached its destination, which may be down."""
        for kept in self._in_flight.pop(frame.number, ()):
            if frame.whole:
                kept.arrived_s = self._sim.now
        client = self._clients.get(frame.destination)
        if client is not None and client.host.main is None and not client.host.send_count:
            del self._clients[frame.destination]

    def on_send(self, frame: SimFrame, link: Link) -> bool:
        """Keep a frame of a client, and let old frames echo if it is a request. Return whether we have given this frame a fault."""
        if not self._clients:
            return False
        sender = self._sending_client(frame)
        receiver = self._clients.get(frame.destination)
        if (sender is None and receiver is None) or frame.envelope is not None:
            return False
        if sender is not None:
            self._on_request(sender, frame, link)
        if not _is_left_to_chance(link):
            return False
        if sender is not None and sender.answered_at_s == frame.sent_s and self._hinder(frame, link):
            return True
        clients = [client for client in (sender, receiver) if client is not None]
        delay = self._delay(frame, link) if any(map(self._wants_delay, clients)) else None
        for client in clients:
            kept = _KeptFrame(frame, link, self._sim.agenda.reserve(), client.asked, delay=delay)
            (client.first if len(client.first) < _KEPT_FRAMES else client.last).append(kept)
            self._in_flight.setdefault(frame.number, []).append(kept)
        return delay is not None

    def _sending_client(self, frame: SimFrame) -> _Client | None:
        """Return the client that sends a frame. Return None if the sender is not a client, or this frame shows that it is not."""
        client = self._clients.get(frame.source)
        if client is None or client.host.main is not None:
            return client
        peer = self._sim.hosts.get(frame.destination)
        if peer is not None and type(peer.program) is type(client.host.program):
            del self._clients[frame.source]
            self._statistics.client_steps.pop(frame.source, None)
            return None
        return client

    def _on_request(self, client: _Client, frame: SimFrame, link: Link) -> None:
        """Count a frame that a client sends, and let old frames echo."""
        host = client.host
        client.asked = tuple(frame.channels)
        client.request_count += 1
        self._statistics.client_steps[host.address] = host.tick_count + host.send_count
        if host.main is not None:
            self._statistics.fragile_clients.add(host.address)
        if not client.old or client.request_count > _WATCHED_REQUESTS:
            return
        is_fragile = host.address in self._statistics.fragile_clients or host.address in self._plan.fragile_clients
        if is_fragile or self._reuses_id(client, frame):
            self._statistics.fragile_clients.add(host.address)
            self._echo_for(client, frame, link)

    def _reuses_id(self, client: _Client, frame: SimFrame) -> bool:
        """Return whether a frame shows that a restarted client begins its ids again. Only the first request on a channel can."""
        host = client.host
        if client.used_channels.issuperset(frame.channels) or not (client.forgets or host.front.calls):
            return False
        client.used_channels.update(frame.channels)
        old_requests = [message for kept in client.decoded_old() if kept.frame.source == host.address for message in kept.messages]
        requests = messages_in(frame, host)
        if client.forgets:
            return any(counts_anew(old_requests, request, host) for request in requests)
        # The test itself calls through this node.
        return any(fit_of(old, request) == "same id" for old in old_requests for request in requests)

    # -- echoes

    def _echo_for(self, client: _Client, request: SimFrame, link: Link) -> None:
        """Let some old frames arrive while a new request is on its way, or just after it."""
        random = self._random
        chances = self._echo_chances(client, request)
        # All peers share one draw for a channel, so that a whole quorum can answer with old replies.
        draws = {channels: random.random() for channels in dict.fromkeys(tuple(kept.frame.channels) for kept in chances)}
        chosen = [kept for kept, chance in chances.items() if draws[tuple(kept.frame.channels)] < chance]
        chosen.sort(key=lambda kept: -chances[kept] * random.random())
        used_streams = set()
        for kept in chosen:
            is_reply = kept.frame.destination == request.source
            # The new request arrives after one latency, and its reply after about two.
            latencies = pick(random, {0.5: 7, 3.0: 1} if is_reply else {0.5: 1, 1.5: 2, 4.0: 1})
            stream = kept.link, *kept.frame.channels
            if stream not in used_streams and self._echo(kept, just_after(request.sent_s + latencies * link.latency_s)):
                used_streams.add(stream)
                client.old.remove(kept)
                if is_reply:
                    client.answered_at_s = request.sent_s

    def _echo_chances(self, client: _Client, request: SimFrame) -> dict[_KeptFrame, float]:
        """Return the old frames that may echo for a request, each with its chance."""
        style = self._style
        new_messages = messages_in(request, client.host)
        chances = {}
        for kept in client.decoded_old():
            fits: list[Fit] = [fit_of(old, new) for old in kept.messages for new in new_messages]
            if not fits:
                continue
            fit = max(fits, key=_FIT_CHANCES.__getitem__)
            is_reply = kept.frame.destination == request.source
            is_in_turn = not set(kept.asked).isdisjoint(client.asked)
            if kept.delay is not None and (fit == "same id" or not is_reply):
                chances[kept] = _DELAYED_FRAME_CHANCE
            elif fit == "same id" or not style.needs_same_id:
                reply_chance = style.reply_chance * (1.0 if is_in_turn else _OUT_OF_TURN_FACTOR)
                chances[kept] = _FIT_CHANCES[fit] * (reply_chance if is_reply else style.request_chance)
        return chances

    def _echo(self, kept: _KeptFrame, when: float) -> bool:
        """Let an old frame arrive at the time `when`, if the test's faults allow that. Return whether they do."""
        frame = kept.frame
        sim = self._sim
        shortest_s, longest_s = self._durations.range_of("duplicate")
        if not _is_left_to_chance(kept.link) or sim.network.is_cut(frame.source, frame.destination, when):
            return False
        if kept.delay is not None and kept.delay.start_s + shortest_s <= when < kept.delay.end_s:
            kept.delay.end_by(when)
            return True
        point = frame.source, frame.destination, frame.ordinal
        if kept.arrived_s is None or not self._has_room("duplicate") or self._decisions.taken_at("duplicate", point) is not None:
            return False
        gap_s = round(when - kept.arrived_s, 6)
        if gap_s < shortest_s or (gap_s > longest_s and not self._durations.has_tail("duplicate")):
            return False
        self._decisions.note("duplicate", point, gap_s)
        sim.counts["duplicate"] += 1
        sim.network.arrive_at(kept.arrived_s + gap_s, frame, kept.place)
        return True

    # -- faults of new frames

    def _hinder(self, request: SimFrame, link: Link) -> bool:
        """Perhaps lose or delay a request that gets an old reply. Return whether we have."""
        if self._random.random() >= self._style.loss_chance:
            return False
        if self._has_room("drop"):
            self._frame_faults.prescribe("drop", request, link, 0.0)
            return True
        return self._delay(request, link) is not None

    def _wants_delay(self, client: _Client) -> bool:
        """Draw whether to keep a frame of a client in flight until after its planned restart."""
        host = client.host
        if host.address not in self._victims or host.incarnation > 1:
            return False
        if self._sim.mishaps.is_armed(host.address):
            return self._random.random() < _LAST_FRAME_DELAY_CHANCE
        return self._style.delays and self._random.random() < self._sim.faults.delay

    def _delay(self, frame: SimFrame, link: Link) -> LateFrame | None:
        """Delay a frame for as long as the test allows. Return None if it allows no further delay."""
        # A `LateFrame` does not know how long a frame waits for a slow link or a busy sender.
        if not self._has_room("delay") or link.bytes_per_s != inf or self._sim.row_cost_s:
            return None
        [delay] = self._frame_faults.prescribe("delay", frame, link, self._durations.longest_delay(frame.sent_s))
        return delay

    def _has_room(self, kind: str) -> bool:
        """Return whether the run may have another "drop", "delay" or "duplicate". Random faults hit up to three times the test's rate."""
        rate: float = getattr(self._sim.faults, kind)
        return rate > 0 and self._sim.counts[kind] + 1 <= max(_FEW_FRAMES, 3 * rate * self._plan.frames)


def _is_left_to_chance(link: Link) -> bool:
    """Return whether the test neither orders, holds nor loses the frames of a link. Otherwise it may rely on what arrives."""
    return not (link.fifo or link.holds or link.drop)
