"""Lets calls take turns if their replies would look the same, so that no call ends with the reply to another one.

The calls that wait for the same values in the same correlation columns form a *line*. Only one request of a line is in flight at a time,
perhaps in several equal copies. Other requests wait unsent. Most lines have a single call, because most requests have an id.

A call that ends without its reply leaves an *overdue* reply behind. A retry may take that reply, but another request must not. So another
request waits until one of these happens:

- The overdue reply arrives.
- The receiver answers a *probe*: it has read all earlier input, and its rules answer at once or never.
- The reply is `LATE_S` overdue, and the receiver has read all earlier input. The reply is then probably lost, and we log a warning.

A request with the same key as the ended one, but other values in its further columns, may be a retry or a new request. A retry must not
time out unsent. So it waits for at most half of its timeout, and then leaves as a retry, with a warning.
If it is inserted into a program that answers later, it leaves at once: a further column may name the server to ask.
"""

from __future__ import annotations

import logging
import math
from functools import partial
from itertools import count
from typing import Any, NamedTuple, Protocol

from attrs import Factory, define

from bloompy.interfaces import Clock, Timer
from bloompy.ir.program import Program
from bloompy.runtime.pending_call import PendingCall, ReplyColumns, ReplyKey, short_repr
from bloompy.schema import PlainRow

LATE_S = 8.0
"""Rules may keep a request for this long after its call has ended. It is less than the default timeout, so the next call still has time."""
FORGET_S = 120.0
"""After this long, we stop waiting even for a receiver that answers no probe."""
PROBE_S = 0.1
"""The first pause between two probes. Later ones double, up to `_LONGEST_PROBE_S`."""
_LONGEST_PROBE_S = 1.0
_ROUNDING_S = 0.001
"""Rounding can make a timer fire this much too early."""
MAX_IDLE_LINES = 10_000
"""We remember the overdue replies of this many lines in which no call waits."""

REMEDY = (
    "give the request and the reply a key column such as `no`, with another value in each call; "
    "if one reply answers several requests, `send` all but one of them"
)
_MAY_STILL_COME = f"if that reply still comes, the next call takes it for its own: {REMEDY}"
_TAKEN_FOR_RETRY = f"the next call has the same key but other values, and counts as its retry. If it is a new request, {REMEDY}"

_LOG = logging.getLogger("bloompy.client")


class EndedRequest(NamedTuple):
    """What we keep of the request of a call that has ended. The row itself may be large.

    Attributes:
        collection, columns: the name of the request's collection, and the correlation columns of its reply.
        address, partition: where it went. The address is None for an inserted row.
        key, content: the hash and the beginning of its key, and of all its values. Both leave out the address.
        text: the request, for people.
    """

    collection: str
    columns: ReplyColumns
    address: Any
    partition: int
    key: tuple[int, str]
    content: tuple[int, str]
    text: str


class Prober(Protocol):
    """Asks the receiver of a request whether a reply can still come."""

    def partition_of(self, call: PendingCall) -> int:
        """Return the index of the partition that gets a request, or 0 if it goes to no group."""

    def is_prompt_here(self, request: EndedRequest) -> bool:
        """Return whether this node's own rules answer a request in the tick that reads it, or never."""

    def probe(self, request: EndedRequest, number: int) -> bool:
        """Send a probe, whose answer goes to `CallLines.take_probe_answer`. Return False if the receiver cannot answer probes."""


@define(eq=False)
class _Overdue:
    """The replies that the copies of one request may still get, although no call waits for them.

    Attributes:
        request: the last of these copies.
        first_call: the `PendingCall.number` of the first.
        replies: how many replies are missing.
        since: when the last call ended.
        number: identifies the probes that were sent since then.
        is_read: whether the receiver has read all copies that have reached it.
        is_prompt: whether it has also said that no reply will come any more.
        pause_s: how long to wait for the answer to the next probe.
    """

    request: EndedRequest
    first_call: int
    replies: int
    since: float
    number: int
    is_read: bool = False
    is_prompt: bool = False
    pause_s: float = PROBE_S


@define(eq=False)
class CallLine:
    """The calls that wait for the same values in the same columns.

    Attributes:
        sent: the calls in flight.
        queued: the calls whose turn has not come, in order. Each has the time at which it leaves as a retry, or infinity.
        overdue: the replies that ended calls may still get.
        foreign: the rows that a group has named as the replies to ended calls, each with the number of its call.
            They stay until the client's tick has read them.
        timer: looks again whether the first queued call may leave.
    """

    sent: list[PendingCall] = Factory(list)
    queued: dict[PendingCall, float] | None = None
    overdue: _Overdue | None = None
    foreign: tuple[tuple[PlainRow, int], ...] = ()
    timer: Timer | None = None


class CallLines:
    """All lines of a node or client. Each call must `join`, and later `leave`.

    Attributes:
        by_columns: the lines, by their correlation columns and then by the values in these columns.
        clock, prober: must be set before the first call.
    """

    clock: Clock
    prober: Prober

    def __init__(self, program: Program) -> None:
        self.by_columns: dict[ReplyColumns, dict[tuple[Any, ...], CallLine]] = {}
        self._program = program
        self._idle: dict[CallLine, tuple[ReplyKey, float]] = {}  # the lines without calls, and since when; oldest first
        self._probed: dict[int, CallLine] = {}  # by the number of their probes
        self._numbers = count(1)
        self._warned: set[tuple[str, str]] = set()  # (request, reply)

    def all(self) -> list[CallLine]:
        """Return all lines."""
        return [line for lines in self.by_columns.values() for line in lines.values()]

    def obstacle(self, call: PendingCall) -> str:
        """Describe the request for whose reply a queued call waits. Return "" if the call is not queued."""
        line = self.by_columns.get(call.columns, {}).get(call.values)
        if line is None or call not in (line.queued or ()):
            return ""
        if line.sent:
            return self._summary_of(line.sent[0]).text
        return "an earlier request" if line.overdue is None else line.overdue.request.text

    def _summary_of(self, call: PendingCall) -> EndedRequest:
        declared = self._program.by_name[call.request]
        position = declared.schema.address if declared.kind == "channel" else None
        address = None if position is None else call.row[position]
        key = _fingerprint([call.row[at] for at in declared.schema.key_indexes if at != position])
        content = _fingerprint([value for at, value in enumerate(call.row) if at != position])
        text = f"{call.request!r} {short_repr(call.row)}"
        return EndedRequest(call.request, call.columns, address, self.prober.partition_of(call), key, content, text)

    # -- calls

    def join(self, call: PendingCall, timeout_s: float) -> bool:
        """Add a call to its line. Return whether it may be sent now. Otherwise we send it when its turn has come."""
        lines = self.by_columns.setdefault(call.columns, {})
        line = lines.get(call.values)
        if line is None:
            lines[call.values] = CallLine([call])
            return True
        self._idle.pop(line, None)
        if self._may_share_reply(line, call):
            line.sent.append(call)
            return True
        if line.queued:
            line.queued[call] = math.inf
        else:
            is_retry = not line.sent and line.overdue is not None and _has_same_key(line.overdue.request, self._summary_of(call))
            line.queued = {call: self.clock.now() + timeout_s / 2 if is_retry else math.inf}
            self._look_soon(line)
        return False

    def _may_share_reply(self, line: CallLine, call: PendingCall) -> bool:
        # A row of a table is a fact about its key, whichever request has caused it. And it appears only once.
        if self._program.by_name[call.columns[0]].kind == "table":
            return True
        if line.queued:
            return False
        if line.sent:
            return _is_same_request(line.sent[0], call) or self._is_inserted_retry(self._summary_of(line.sent[0]), self._summary_of(call))
        if line.overdue is None:
            return True
        # A retry may go to another server.
        request = self._summary_of(call)
        return _has_same_content(line.overdue.request, request) or self._is_inserted_retry(line.overdue.request, request)

    def _is_inserted_retry(self, earlier: EndedRequest, request: EndedRequest) -> bool:
        is_retry = request.address is None and _has_same_key(earlier, request) and not self.prober.is_prompt_here(request)
        if is_retry:
            self._warn(request, _TAKEN_FOR_RETRY)
        return is_retry

    def leave(self, call: PendingCall) -> None:
        """Remove a call that has ended, with or without its reply."""
        lines = self.by_columns.get(call.columns, {})
        line = lines.get(call.values)
        if line is None:
            return
        if call.is_settled and line.sent == [call] and not (line.queued or line.overdue or line.foreign or call.own_reply):
            del lines[call.values]  # This is the usual case, and only saves time.
            return
        if call in line.sent:
            line.sent.remove(call)
            if call.own_reply is not None:
                line.foreign += ((call.own_reply, call.number),)
            elif not call.is_settled:
                self._add_overdue(line, call)
            if line.queued and not line.sent:
                self._look_soon(line)
        elif line.queued and call in line.queued:
            del line.queued[call]
        else:
            return
        if line.sent or line.queued:
            return
        if line.overdue is None and not line.foreign:
            del lines[call.values]
        else:
            self._put_aside(line, (call.columns, call.values))

    def _put_aside(self, line: CallLine, key: ReplyKey) -> None:
        """Keep a line without calls for a while, and drop the oldest such lines. No timer does that, since a simulation would await it."""
        self._stop_looking(line)
        now = self.clock.now()
        self._idle.pop(line, None)
        self._idle[line] = key, now
        while self._idle:
            oldest, ((columns, values), since) = next(iter(self._idle.items()))
            if len(self._idle) <= MAX_IDLE_LINES and now - since < FORGET_S:
                break
            del self._idle[oldest]
            del self.by_columns[columns][values]

    def close(self) -> None:
        """Drop all lines, and send nothing more."""
        for line in self.all():
            self._stop_looking(line)
            line.queued = None
        self.by_columns.clear()
        self._idle.clear()

    # -- replies

    def take_reply(self, line: CallLine, row: PlainRow) -> list[PendingCall]:
        """Return the calls of a line that a matching row answers."""
        if len(line.sent) == 1 and not line.foreign:  # This is the usual case, and only saves time.
            [call] = line.sent
            if not (call.is_settled or call.is_held or call.answer.done()) and call.own_reply in (None, row):
                call.own_reply = None
                call.is_settled = True
                return [call]
        takers = [call for call in line.sent if call.own_reply == row]
        if line.foreign and (numbers := [number for other, number in line.foreign if other == row]):
            line.foreign = tuple((other, number) for other, number in line.foreign if other != row)
            if not takers and line.overdue is not None and 0 < line.overdue.first_call <= max(numbers):
                self._count_overdue_reply(line)
        elif not takers:
            takers = [call for call in line.sent if not (call.is_settled or call.is_held or call.own_reply or call.answer.done())]
            if not takers:
                self._count_overdue_reply(line)
        for call in takers:
            call.own_reply = None
            call.is_settled = True
        # Equal requests share a reply, but each of them may get one.
        for call in takers[1:]:
            self._add_overdue(line, call)
        return takers

    def name_reply(self, key: ReplyKey, number: int, row: PlainRow) -> None:
        """Take note that a group has named a row as the reply to the call with this number. No other call will get that row."""
        columns, values = key
        line = self.by_columns.setdefault(columns, {}).setdefault(values, CallLine())
        for call in line.sent:
            if call.number == number:
                call.own_reply = row
                return
        line.foreign += ((row, number),)
        if not (line.sent or line.queued):
            self._put_aside(line, key)

    def _add_overdue(self, line: CallLine, call: PendingCall) -> None:
        self._stop_looking(line)
        first_call, replies = (call.number, 0) if line.overdue is None else (line.overdue.first_call, line.overdue.replies)
        line.overdue = _Overdue(self._summary_of(call), min(first_call, call.number), replies + 1, self.clock.now(), next(self._numbers))

    def _count_overdue_reply(self, line: CallLine) -> None:
        if line.overdue is not None:
            line.overdue.replies -= 1
            if not line.overdue.replies:
                self._stop_looking(line)
                line.overdue = None
                self._look_soon(line)

    def take_probe_answer(self, number: int, is_prompt: bool) -> None:
        """Take the answer to a probe. Call this only after `take_reply` has had all rows that arrived before the answer."""
        line = self._probed.get(number)
        if line is not None and line.overdue is not None:
            line.overdue.is_read = True
            line.overdue.is_prompt = is_prompt
            self._look_soon(line)

    # -- turns

    def _look_soon(self, line: CallLine) -> None:
        # Not at once: the rows that have arrived together with this one are older than the next request.
        if line.queued:
            self.clock.call_soon(partial(self._look, line))

    def _stop_looking(self, line: CallLine) -> None:
        if line.timer is not None:
            line.timer.cancel()
            line.timer = None
        if line.overdue is not None:
            self._probed.pop(line.overdue.number, None)

    def _look(self, line: CallLine) -> None:
        """Send the first queued request of a line if its turn has come. Otherwise set a timer, unless a call is in flight."""
        self._stop_looking(line)
        first = next((call for call in line.queued or () if not call.answer.done()), None)
        if first is None or line.queued is None or line.sent:
            return
        overdue = line.overdue
        if overdue is not None and (request := self._summary_of(first)) != overdue.request:
            now = self.clock.now()
            if (wait_s := self._wait_for(line, overdue, request.address)) <= 0:
                line.overdue = None
            elif now < line.queued[first] - _ROUNDING_S:
                line.timer = self.clock.call_at(min(now + wait_s, line.queued[first]), partial(self._look, line))
                return
            else:
                self._warn(request, _TAKEN_FOR_RETRY)
        self._send(line, first)

    def _wait_for(self, line: CallLine, overdue: _Overdue, address: Any) -> float:
        """Return how long a request to this address must wait for an overdue reply before we look again. Probe if that can help."""
        age_s = self.clock.now() - overdue.since
        if overdue.is_prompt:
            return 0.0
        if age_s < 0:  # The clock was set back.
            overdue.since += age_s
            age_s = 0.0
        if age_s < FORGET_S and not overdue.is_read:
            self._probed[overdue.number] = line
            overdue.is_read = not self.prober.probe(overdue.request, overdue.number)
            # A receiver that is gone must not hold up the calls to another one for long.
            if not overdue.is_read and (age_s < LATE_S or address == overdue.request.address):
                pause_s, overdue.pause_s = overdue.pause_s, min(2 * overdue.pause_s, _LONGEST_PROBE_S)
                return pause_s
        if age_s < LATE_S - _ROUNDING_S:
            return LATE_S - age_s
        self._warn(overdue.request, _MAY_STILL_COME)
        return 0.0

    def _warn(self, request: EndedRequest, consequence: str) -> None:
        reply, _ = request.columns
        if (request.collection, reply) not in self._warned:
            self._warned.add((request.collection, reply))
            _LOG.warning("a call of %r has got no reply in %r; %s", request.collection, reply, consequence)

    def _send(self, line: CallLine, first: PendingCall) -> None:
        """Send the first queued call, and the equal ones right behind it."""
        assert line.queued is not None
        for call in line.queued:
            if not call.answer.done():
                if not _is_same_request(call, first):
                    break
                line.sent.append(call)
        for call in line.sent:
            del line.queued[call]
        for call in list(line.sent):
            try:
                call.send(call)
            except Exception as error:  # The caller would have got this error if its request had left at once.
                call.fail(error)


def _is_same_request(one: PendingCall, other: PendingCall) -> bool:
    return one.request == other.request and one.row == other.row


def _fingerprint(values: list[Any]) -> tuple[int, str]:
    # The hash alone would not do: that of -1 equals that of -2.
    return hash(tuple(values)), short_repr(values)


def _has_same_key(one: EndedRequest, other: EndedRequest) -> bool:
    return one.collection == other.collection and one.key == other.key


def _has_same_content(one: EndedRequest, other: EndedRequest) -> bool:
    return one.collection == other.collection and one.content == other.content
