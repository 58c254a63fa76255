"""The recent history of each server of a cluster.

The history has the server's load and traffic, and the periods in which it was the leader or was down.

Time is divided into numbered intervals of equal length, called moments. Each change to a moment's data gets a new revision number.
So the web page can ask for only the changes since its last request.
"""

from __future__ import annotations

import math
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import takewhile
from typing import Any

from attrs import define, field
from msgspec import Struct, to_builtins

from bloompy.inspection.ui.cluster.node_answer_conversion import recorder_status_of, slow_request_of
from bloompy.inspection.ui.cluster.nodes_json import (
    ActivityColumns,
    ClusterOverview,
    CountedAsGone,
    LinkTraffic,
    MissingServer,
    Period,
    ServerStatus,
    SilentAddress,
)

type Stretch = list[float | None]
"""A period as `[since, until]`, in seconds. `until` is None while the period lasts."""

KEPT = 1_800
"""How many moments a history keeps. In a real cluster a moment is half a second, so this is a quarter of an hour."""
REMEMBERED_S = 180.0
"""How many seconds of its own activity a node remembers."""
_TRAFFIC_MOMENTS = 4
"""In a real cluster, the traffic between servers is averaged over this many moments."""
_MAX_FORMER_ADDRESSES = 8
"""How many earlier addresses of a server the history remembers."""


class ActivitySample(Struct, gc=False):
    """What a server did in one moment. A simulation fills in only `ticks` and `sent`.

    Attributes:
        revision: the revision of the history in which this sample last changed.
        sent: the number of frames sent, by the receiver's address.
        took_s: the latencies of some of the requests that `requests` counts.
        slowest: the slowest request, as the node describes it.
    """

    revision: int = 0
    ticks: int = 0
    sent: dict[str, int] | None = None
    cpu_s: float = 0.0
    disk_s: float = 0.0
    memory_bytes: int | None = None
    data_bytes: int | None = None
    requests: int = 0
    took_s: list[float] | None = None
    slowest: dict[str, Any] | None = None


@define(eq=False)
class ServerHistory:
    """The state and history of one server.

    The page shows each server as one column. A server keeps this object when it restarts, even at another address.

    Attributes:
        id: a key that never changes. It is the server's first address, with a suffix if another server already uses that address as its id.
        address, former: the latest address, and earlier ones.
        name: the name on the page. It equals `own_name`, unless another server has the same name.
        own_name: the configured name, or else the default name. It is "" if the server's kind is unknown.
        configured_name: the configured name that the server reports, or "".
        identity: the identity of its store or data directory, or "".
        kind: the kind of its program, or "" if that is unknown. The page groups servers by kind.
        views: the names of the views that its program declares.
        has_leader: whether its program elects a leader.
        measures: whether it reports its CPU time. Every real node does once it has answered, whereas simulated nodes do not.
        recording: the state of its recorder, with times converted to the page's clock. None if it reports no state.
        version: the version of bloompy that it runs, or "" if it has never answered.
        healthy, why: the result of its /health check at its last answer.
        trouble: the reason why it cannot be reached, or "".
        gone: None, unless another server has declared this server dead. Then it is a pair: the other server's name, and the time when this
            server disappeared. The time is None if this server disappeared before polling began.
        downs, leads: the periods in which it was down, and in which it was the leader.
        is_unresponsive: whether it counts as down only because it does not answer. There is no evidence that its process has ended.
        silences: the periods in which it did not answer though its process was alive. Such a period starts in `downs`, and moves here when
            the server answers again.
        logged_downs, logged_stalls: the periods in which it was down or stood still according to the event log. The page shows them
            together with `downs` and `silences`, which have only what the polls have observed.
        until: the number of the last moment that it has reported, or 0 if it has never answered.
        moments: its activity by moment number, with the most recently changed sample last.
    """

    id: str
    address: str
    name: str
    former: tuple[str, ...] = ()
    own_name: str = ""
    configured_name: str = ""
    identity: str = ""
    kind: str = ""
    views: tuple[str, ...] = ()
    has_leader: bool = False
    measures: bool = False
    recording: Mapping[str, Any] | None = None
    version: str = ""
    healthy: bool = True
    why: str = ""
    trouble: str = ""
    gone: tuple[str, float | None] | None = None
    downs: list[Stretch] = field(factory=list)
    leads: list[Stretch] = field(factory=list)
    is_unresponsive: bool = False
    silences: list[Stretch] = field(factory=list)
    logged_downs: list[Stretch] = field(factory=list)
    logged_stalls: list[Stretch] = field(factory=list)
    until: int = 0
    moments: dict[int, ActivitySample] = field(factory=dict, repr=False)

    @property
    def up(self) -> bool:
        """Whether the server is running, as far as is known."""
        return not _is_open(self.downs)

    @property
    def leading(self) -> bool:
        """Whether the server claims to be the leader."""
        return _is_open(self.leads)

    @property
    def known_downs(self) -> list[Stretch]:
        """All periods in which its process is known to have been down. Only the polls decide whether it still is."""
        # A server that does not answer may still be running, so its open period in `downs` is a silence.
        observed = self.downs[:-1] if self.is_unresponsive and not self.up else self.downs
        return _united([*observed, *(stretch for stretch in self.logged_downs if stretch[1] is not None or not self.up)])

    @property
    def known_silences(self) -> list[Stretch]:
        """All periods in which it did not answer, although nobody saw its process end."""
        return _united([*self.silences, *self.logged_stalls, *(self.downs[-1:] if self.is_unresponsive and not self.up else [])])

    def goes_down(self, time: float) -> None:
        """Record that the server went down at `time`, which also ends its leadership. Do nothing if it is down already."""
        if self.up:
            self.downs.append([time, None])
            self.is_unresponsive = False
            self.record_leader_claim(False, time)

    def comes_up(self, time: float) -> None:
        """Record that the server came back up at `time`."""
        if not self.up:
            self.downs[-1][1] = time

    def record_leader_claim(self, leads: bool, time: float) -> None:
        """Record whether the server claims to be the leader at `time`."""
        # Reported times may be out of order. `max` prevents periods that overlap, or that end before they begin.
        if leads and not self.leading:
            self.leads.append([max(time, self.leads[-1][1] or 0.0) if self.leads else time, None])
        elif not leads and self.leading:
            self.leads[-1][1] = max(time, self.leads[-1][0] or 0.0)

    def forget(self, first: int, time: float) -> None:
        """Drop the history before the moment number `first`, which begins at `time`."""
        for number in list(takewhile(first.__gt__, self.moments)):
            del self.moments[number]
        for stretches in (self.downs, self.leads, self.silences):
            _drop_older(stretches, time)


def _covers(stretches: list[Stretch], time: float) -> bool:
    """Return whether one of the periods includes `time`."""
    return any((since or 0.0) <= time and (until is None or time < until) for since, until in stretches)


def _united(stretches: list[Stretch]) -> list[Stretch]:
    """Return some periods in order, with one period in place of those that overlap or touch."""
    united: list[Stretch] = []
    for since, until in sorted(stretches, key=lambda stretch: stretch[0] or 0.0):
        last_until = united[-1][1] if united else -math.inf
        if last_until is not None and last_until < (since or 0.0):
            united.append([since, until])
        else:
            united[-1][1] = None if until is None or last_until is None else max(until, last_until)
    return united


def _is_open(stretches: list[Stretch]) -> bool:
    """Return whether the last period is still open."""
    return bool(stretches) and stretches[-1][1] is None


def _drop_older(stretches: list[Stretch], time: float) -> None:
    """Remove the periods that ended before `time`, in place."""
    stretches[:] = [stretch for stretch in stretches if stretch[1] is None or stretch[1] >= time]


@define
class ClusterHistory:
    """The histories of all servers of a cluster.

    Attributes:
        moment_s: the length of a moment in seconds. Moment n begins at n times this length.
        live: whether the cluster is real. If so, times are Unix times.
        first, last: the numbers of the oldest and the newest moment that are kept.
        members: the servers by id.
        unseen: the periods without data. The servers were not polled during these periods, and no longer have the data.
        revision: a counter that grows with every change to a moment. It starts at the current time in microseconds.
            So after this process restarts, a page's old revision is lower than `_born`, and we can tell that it is stale.
        _born: the first revision.
        _earliest: the lowest moment number of which anything is known.
        _by_address: the servers by their current and former addresses.
    """

    moment_s: float
    live: bool
    first: int = 0
    last: int = 0
    members: dict[str, ServerHistory] = field(factory=dict)
    unseen: list[Stretch] = field(factory=list)
    revision: int = field(factory=lambda: time.time_ns() // 1000)
    _born: int = field(init=False)
    _earliest: float = math.inf
    _by_address: dict[str, ServerHistory] = field(factory=dict)

    def __attrs_post_init__(self) -> None:
        self._born = self.revision

    # -- members

    def at(self, address: str) -> ServerHistory | None:
        """Return the current or most recent owner of this address, or None."""
        return self._by_address.get(address)

    def add(self, address: str) -> ServerHistory:
        """Add a new server and return it. An earlier server with the same address keeps its separate history."""
        key = address if address not in self.members else f"{address}#{self.revision}"
        self.revision += 1
        server = self.members[key] = self._by_address[address] = ServerHistory(key, address, address)
        return server

    def move(self, server: ServerHistory, address: str) -> None:
        """Record that a server has restarted at another address."""
        former = [other for other in (server.address, *server.former) if other != address]
        self._release(server, former[_MAX_FORMER_ADDRESSES:])
        server.address = address
        server.former = tuple(former[:_MAX_FORMER_ADDRESSES])
        self._by_address[address] = server

    def forget(self, server: ServerHistory) -> None:
        """Remove a server and its history."""
        del self.members[server.id]
        self._release(server, [server.address, *server.former])

    def _release(self, server: ServerHistory, addresses: list[str]) -> None:
        """Remove a server's addresses from `_by_address`. Keep an address if another server has taken it over."""
        for address in addresses:
            if self._by_address.get(address) is server:
                del self._by_address[address]

    # -- moments

    def moment(self, server: ServerHistory, number: int) -> ActivitySample:
        """Return a server's sample for a moment, for the caller to fill in. The sample gets a new revision, so pages will fetch it."""
        # Removing and reinserting the sample keeps `moments` sorted by revision, which `_server_status` relies on.
        sample = server.moments[number] = server.moments.pop(number) if number in server.moments else ActivitySample()
        sample.revision = self.revision = self.revision + 1
        self._earliest = min(self._earliest, number)
        return sample

    def advance_to(self, last: int) -> None:
        """Advance the window of kept moments so that it ends at `last`."""
        self.last = last
        self.first = last - KEPT + 1

    def trim(self) -> None:
        """Drop everything that is older than the first kept moment."""
        for member in self.members.values():
            member.forget(self.first, self.first * self.moment_s)
        _drop_older(self.unseen, self.first * self.moment_s)

    # -- for the page

    def overview_json(
        self, after: int, now: float, silent: Sequence[tuple[str, str]] = (), missing: Sequence[tuple[str, str, float]] = ()
    ) -> dict[str, Any]:
        """Return a `ClusterOverview` as JSON. It has only the moments that changed since the page last asked.

        Args:
            after: the `revision` of the last answer that the page got, or 0.
            now: the present time, in seconds.
            silent: each address that has never answered, with the reason.
            missing: (name, kind, seconds of downtime) for each server that has lost its address to another server.
        """
        # If this history did not issue the page's revision, the page needs all moments.
        whole = not self._born <= after <= self.revision
        # A restarted server has no samples from before its start, but the chart must reach back to the outage that it has ended.
        for since, until in (stretch for server in self.members.values() for stretch in server.logged_downs):
            if since is not None and until is not None and now - until < REMEMBERED_S:
                self._earliest = min(self._earliest, int(since / self.moment_s))
        overview = ClusterOverview(
            first=max(self.first, min(self._earliest, self.last)),  # type: ignore[arg-type]  # the minimum is never infinite
            last=self.last,
            moment_s=self.moment_s,
            now=now,
            live=self.live,
            revision=self.revision,
            whole=whole,
            unseen=_periods(self.unseen),
            nodes=[_server_status(server, 0 if whole else after) for server in self.members.values()],
            silent=[SilentAddress(address, why) for address, why in silent],
            missing=[MissingServer(name, kind, down_s) for name, kind, down_s in missing],
        )
        answer: dict[str, Any] = to_builtins(overview)
        return answer

    def links(self, number: int) -> list[LinkTraffic]:
        """Return the frames per second on each link, averaged over a few moments that end with moment `number`.

        A server appears under its id. All clients together appear as "".
        """
        frames = Counter[tuple[str, str]]()
        length = _TRAFFIC_MOMENTS if self.live else 1
        for server in self.members.values():
            # In a large cluster the servers are polled in turns, so this one may not have reported the newest moments yet.
            last = min(number, server.until) if server.up else number
            for moment in filter(None, map(server.moments.get, range(last - length + 1, last + 1))):
                for address, sent in (moment.sent or {}).items():
                    other = self._by_address.get(address)
                    frames[server.id, other.id if other else ""] += sent
        return [LinkTraffic(sender, receiver, sent / (length * self.moment_s)) for (sender, receiver), sent in frames.items()]

    def down(self, time: float = math.inf) -> list[str]:
        """Return the addresses of the servers that are down at `time`, by default now."""
        return [server.address for server in self.members.values() if _covers(server.downs, time) and self.at(server.address) is server]

    def servers(self, now: float) -> dict[str, dict[str, Any]]:
        """Return the facts that all views show about each server, by address.

        They are the `name`, the seconds of downtime (`down_s`, or None), and `mute`.
        """
        return {
            address: {"name": server.name, "down_s": _down_s(server, now), "mute": server.is_unresponsive}
            for address, server in self._by_address.items()
        }

    def viewed(self, view: str, time: float = math.inf) -> list[str]:
        """Return the addresses of the servers that provide a view and are up at `time`.

        If a program elects a leader, only the leader is returned.
        """
        providers = [server for server in self.members.values() if view in server.views and not _covers(server.downs, time)]
        return [server.address for server in providers if _covers(server.leads, time) or not server.has_leader]


def _down_s(server: ServerHistory, now: float) -> float | None:
    """Return for how many seconds a server has been down at `now`, or None if it is up then."""
    return next((now - (stretch[0] or 0.0) for stretch in (*server.known_downs, *server.downs) if _covers([stretch], now)), None)


def _periods(stretches: list[Stretch]) -> list[Period]:
    return [Period(since, until) for since, until in stretches]


def _server_status(server: ServerHistory, after: int) -> ServerStatus:
    """Describe a server for the page, with the moments that changed after the revision `after`."""
    changed = dict(takewhile(lambda item: item[1].revision > after, reversed(server.moments.items())))
    return ServerStatus(
        id=server.id,
        name=server.name,
        address=server.address,
        identity=server.identity,
        kind=server.kind,
        elects=server.has_leader,
        measures=server.measures,
        trouble=server.trouble,
        gone=None if server.gone is None else CountedAsGone(*server.gone),
        recording=None if server.recording is None else recorder_status_of(server.recording),
        until=server.until,
        version=server.version,
        healthy=server.healthy,
        why=server.why,
        downs=_periods(server.known_downs),
        silences=_periods(server.known_silences),
        leads=_periods(server.leads),
        moments=_activity_columns(changed),
    )


def _activity_columns(moments: Mapping[int, ActivitySample]) -> ActivityColumns:
    """Convert samples by moment number into one list per field."""
    samples = moments.values()
    return ActivityColumns(
        number=list(moments),
        ticks=[sample.ticks for sample in samples],
        frames=[sum(sample.sent.values()) if sample.sent else 0 for sample in samples],
        requests=[sample.requests for sample in samples],
        cpu_s=[sample.cpu_s for sample in samples],
        disk_s=[sample.disk_s for sample in samples],
        memory_bytes=[sample.memory_bytes for sample in samples],
        data_bytes=[sample.data_bytes for sample in samples],
        took_s=[sample.took_s if sample.requests else None for sample in samples],
        slowest=[slow_request_of(sample.slowest) if sample.requests and sample.slowest else None for sample in samples],
    )
