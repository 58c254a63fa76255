"""Admission control: the rules of a server get only as many requests as they can finish soon. The others wait here.

So a burst makes no tick longer, and heartbeats and votes pass the waiting requests. The sessions take turns, so a quiet client
does not wait for the burst of another. A copy of a waiting request costs one lookup. The queue has limits for its length, its size and
the age of a request, so an overload ends soon after its cause.

To the rules, all this looks like a network that delays, reorders and loses messages. So no safety depends on this file.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Collection, Iterable
from itertools import starmap
from math import inf
from operator import itemgetter
from typing import NamedTuple

from bloompy.base.admission import Admission
from bloompy.base.limits import Limits
from bloompy.engine.machine import Machine
from bloompy.errors import StoreError
from bloompy.runtime.calls.busy_notices import BUSY_S, BusyNotice, Withdrawal
from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.calls.overload_policy import FEW_REQUESTS
from bloompy.runtime.counters import Counters
from bloompy.runtime.groups.call_channels import UNSENT
from bloompy.runtime.interfaces import Clock
from bloompy.runtime.ticks.mailbox import Mailbox
from bloompy.schema import PlainRow

LONGEST_WAIT_S = 10.0
"""The queue drops a request after this time, because its client may have given up."""
_QUEUE_BYTES = 16_000_000
"""The queue is full at this size, or with a third of `Limits.mailbox_rows`."""
_OPEN_BYTES = 4_000_000
"""The rules get fewer large requests, so that those have about this size together. A log makes many copies of each."""
_STUCK_S = 1.0
"""If the open requests leave no room for this long, they may be waiting for a lock. They then no longer count."""
_MAX_STUCK = 5_000
"""At most this many open requests do not count."""

type Sender = tuple[str, str]
"""The address of a client, and its session."""


class _Waiting(NamedTuple):
    channel: str
    row: PlainRow
    size_bytes: int
    weight: int
    since: float


class RequestQueue:
    """Stands between the transport and the mailbox. Call `put` for each row of `channels`, and `feed` after each turn if `size` is not 0.

    Attributes:
        channels: the channels of requests. There are none if `admission` is None.
        size: the number of waiting requests.
    """

    def __init__(
        self,
        admission: Admission | None,
        machine: Machine,
        mailbox: Mailbox,
        outbox: Outbox,
        clock: Clock,
        limits: Limits,
        counters: Counters,
    ) -> None:
        self.channels = frozenset(admission.channels if admission else ())
        self.size = 0
        if admission is None:
            return
        self._machine = machine
        self._mailbox = mailbox
        self._outbox = outbox
        self._clock = clock
        self._counters = counters
        schemas = machine.program.schemas
        columns = ("client", admission.session, admission.number)
        self._identity_of = {channel: itemgetter(*(schemas[channel].index[name] for name in columns)) for channel in self.channels}
        self._acked_in = {channel: schemas[channel].index.get("acked") for channel in self.channels}
        self._open_in = [table for table in admission.open_in if table in schemas]  # A subclass may have another log.
        self._weight = admission.weight
        self._shorten = admission.shorten
        self._weighed_in = admission.weighed_in
        weighed = (*self.channels, *self._weighed_in) if self._weight else ()
        self._operation_in = {name: itemgetter(schemas[name].index["op"], schemas[name].index["args"]) for name in weighed}
        self._limit = admission.limit if isinstance(admission.limit, int) else admission.limit(machine.environment.parameters)
        self._small_bytes = _OPEN_BYTES // self._limit
        self._max_size = max(1, limits.mailbox_rows // 3)
        self._size_bytes = 0
        self._lanes: OrderedDict[Sender, OrderedDict[int, _Waiting]] = OrderedDict()  # in the order of their turns; requests by number
        self._credit = 0  # so many small requests may pass before the open ones are counted again
        self._fed_until = 0  # the value of `Mailbox.taken` when ticks have read all requests that have passed
        self._just_fed = 0  # the weight of the requests that passed last time
        self._had_room_at = 0.0
        self._stuck_count = 0
        self._swept_at = -inf
        self._notified: set[Sender] = set()  # since `_swept_at`

    def put(self, channel: str, rows: list[PlainRow], frame_bytes: int) -> None:
        """Pass the requests of a frame to the mailbox, or let them wait."""
        weight = self._weight_of(channel, rows) if self._weight else len(rows)
        if weight > self._credit or frame_bytes > self._small_bytes:
            if self._shorten is not None and frame_bytes > self._small_bytes:
                shortened = list(map(self._shorten, rows))
                rows = [row for row, _ in shortened]
                frame_bytes -= sum(saved_bytes for _, saved_bytes in shortened)
            size_bytes = frame_bytes // len(rows)
            self._credit = 0 if self.size else max(0, self._limit_for(size_bytes) - self._open_count() - self._unread_count())
            if weight > self._credit:
                self._enqueue(channel, rows, size_bytes)
                return
        self._credit -= weight
        self._mailbox.put(channel, rows)

    def feed(self) -> None:
        """Move as many requests to the mailbox as the rules have room for."""
        now = self._clock.now()
        if not 0 <= now - self._swept_at < BUSY_S / 2:
            self._sweep(now)
        if self._mailbox.taken < self._fed_until:
            return
        # The tables show the requests of the last tick only after its pending changes. Those cause another turn.
        open_count = self._open_count() + (self._just_fed if self._machine.pending() else 0)
        admitted: dict[str, list[PlainRow]] = {}
        self._just_fed = 0
        while self._lanes:
            sender, lane = next(iter(self._lanes.items()))
            request = next(iter(lane.values()))
            if open_count + self._just_fed >= self._limit_for(request.size_bytes):
                break
            self._just_fed += request.weight
            admitted.setdefault(request.channel, []).append(request.row)
            self._lanes.move_to_end(sender)
            self._remove_oldest(sender)
        for channel, rows in admitted.items():
            self._mailbox.put(channel, rows)
            self._fed_until = self._mailbox.taken + self._mailbox.size
        if admitted:
            self._had_room_at = now
        elif not 0 <= now - self._had_room_at < _STUCK_S:
            self._had_room_at = now
            self._stuck_count = min(self._stuck_count + self._open_count(), _MAX_STUCK)

    def _limit_for(self, size_bytes: int) -> int:
        """Return how many requests of this size may be open."""
        return self._limit if size_bytes <= self._small_bytes else 1 + _OPEN_BYTES // size_bytes

    def _weight_of(self, collection: str, rows: Collection[PlainRow]) -> int:
        """Return for how many requests some rows count."""
        if self._weight is None or collection not in self._operation_in:
            return len(rows)
        return sum(starmap(self._weight, map(self._operation_in[collection], rows)))

    def _unread_count(self) -> int:
        """Return for how many requests the rows in the mailbox count."""
        if self._weight is None:
            return self._mailbox.size
        return sum(self._weight_of(channel, rows) for channel, rows in self._mailbox)

    def _open_count(self) -> int:
        """Return on how many requests the rules are working. The tables lag by a tick."""
        try:
            count = sum(map(self._machine.count, self._open_in))
            for table in self._weighed_in:
                rows = self._machine.evaluator.read(table).values()
                count += self._weight_of(table, rows) - len(rows)
        except StoreError:  # The node is stalled by a full disk.
            return self._limit
        self._stuck_count = min(self._stuck_count, count)
        return count - self._stuck_count

    def _enqueue(self, channel: str, rows: list[PlainRow], size_bytes: int) -> None:
        """Add the requests that are no copies, as far as there is room. Tell their clients to wait."""
        now = self._clock.now()
        if not self.size:
            self._credit = 0
            self._had_room_at = now
            self._fed_until = self._mailbox.taken + self._mailbox.size
        identity_of = self._identity_of[channel]
        acked_in = self._acked_in[channel]
        refused_by_sender: dict[Sender, list[int]] = {}
        for row in rows:
            client, session, number = identity_of(row)
            sender = (client, session)
            refused = refused_by_sender.setdefault(sender, [])
            if acked_in is not None:
                self._drop_abandoned(sender, row[acked_in])
            lane = self._lanes.get(sender) or OrderedDict()
            if number in lane:
                continue
            # A modest session gets in even if the queue is full.
            factor = 2 if len(lane) < FEW_REQUESTS and size_bytes <= self._small_bytes else 1
            if self.size >= factor * self._max_size or self._size_bytes >= factor * _QUEUE_BYTES:
                refused.append(number)
                continue
            self._lanes[sender] = lane
            lane[number] = _Waiting(channel, row, size_bytes, self._weight_of(channel, (row,)), now)
            self.size += 1
            self._size_bytes += size_bytes
        for sender, refused in refused_by_sender.items():
            if refused or sender not in self._notified:
                self._notify(sender, refused)

    def take_withdrawals(self, withdrawals: Iterable[Withdrawal]) -> None:
        """Drop the requests that a client has given up. Nobody else knows the random name of its session."""
        for withdrawal in withdrawals:
            for sender in [(client, session) for client, session in self._lanes if session == withdrawal.session]:
                self._drop_abandoned(sender, withdrawal.acked)

    def _drop_abandoned(self, sender: Sender, acked: int) -> None:
        """Drop the oldest requests of a session if its client no longer waits for any number below `acked`."""
        while sender in self._lanes and next(iter(self._lanes[sender])) < acked:
            self._remove_oldest(sender)

    def _remove_oldest(self, sender: Sender) -> int:
        """Remove the oldest request of a session, and return its number."""
        lane = self._lanes[sender]
        number, request = lane.popitem(last=False)
        self.size -= 1
        self._size_bytes -= request.size_bytes
        if not lane:
            del self._lanes[sender]
        return number

    def _sweep(self, now: float) -> None:
        """Drop the requests that are too old, and renew the notices. A node that takes no turns renews none, so its clients leave."""
        self._swept_at = now
        self._notified.clear()
        for sender, lane in list(self._lanes.items()):
            expired = []
            while lane and now - next(iter(lane.values())).since >= LONGEST_WAIT_S:
                expired.append(self._remove_oldest(sender))
            self._notify(sender, expired)

    def _notify(self, sender: Sender, refused: list[int]) -> None:
        """Send a notice at once. It promises nothing, so it need not wait for an fsync."""
        client, session = sender
        if sender in self._lanes:
            self._notified.add(sender)
        if refused:
            self._counters.refuse(client, "busy", OverflowError(f"{self.size:,} requests are waiting; the client must try again later"))
        if self._outbox.may_notify(client):
            notice = BusyNotice(self._outbox.me, session, min(self._lanes.get(sender, ()), default=None), tuple(refused))
            self._outbox.transmit({client: {UNSENT: [notice.as_row(client)]}})
