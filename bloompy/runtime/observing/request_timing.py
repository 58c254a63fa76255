"""Counts and times the requests that a node answers.

A program declares in `__requests__` which channels carry requests, and which carry their replies. It can add a format string, which the
cluster's web page uses to display a request:

    ```
    __requests__ = {"request": "response"}                      # the page shows each request as "request"
    __requests__ = {"request": ("response", "{op} {path}")}     # the page shows "stat /bob/0112.log"
    ```

The operations and reads of a service count without such a declaration.

All replies are counted. Timing a request costs a few microseconds, so a busy node times only a sample.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import islice
from operator import itemgetter
from string import Formatter
from typing import Any, NamedTuple

from attrs import frozen

from bloompy.base.human_readable_text import printable
from bloompy.base.throttled_failure_log import only_watches
from bloompy.engine.rows.tick_types import PlainRow, TickBatch
from bloompy.errors import UsageError
from bloompy.language.ir.program import Program, Wording
from bloompy.program.services import service_requests
from bloompy.schema import Schema

MAX_FULLY_TIMED = 40
"""A node times all requests as long as it gets no more than this many in a half second."""
APART_S = 0.02
"""The seconds between two sampled ticks. A node samples when it gets more than `MAX_FULLY_TIMED` requests in a half second."""

_SAMPLES_PER_TICK = 4
"""How many requests of a sampled tick are timed, for each channel."""
_MAX_WAITING = 1_000
"""When a channel has twice this many unanswered requests, we keep this many and forget the older ones."""
_FORGET_AFTER_S = 60.0
"""A request that is unanswered for this many seconds is forgotten."""
_MAX_TEXT_CHARS = 80
_MAX_KEY_CHARS = 2_000
_FORMAT_ERRORS = (LookupError, AttributeError, TypeError, ValueError, OverflowError, RecursionError)
"""The errors that unexpected values in a request can cause when it is formatted."""
_HINT = 'write __requests__ = {"request": "response"}, or {"request": ("response", "{op} {path}")} with columns of the request'

type Key = Callable[[PlainRow], Any]
type Waiting = dict[Any, tuple[PlainRow, float, int]]
"""Unanswered requests, by the values that match them with their replies. Each entry is (row, time of its tick, number of its tick)."""


@frozen
class RequestChannel:
    """One entry of `__requests__`: a channel of requests, and how they are matched with replies.

    Attributes:
        request, reply: the names of the two channels.
        schema: the schema of the request channel.
        text: a format string that can use the columns of the request.
        of_request, of_reply: functions that return the values of the `common` columns, for a request and for a reply.
        common: the names of the columns in which a request and its reply agree.
        wording: that of the request channel, which takes the place of `text`.
    """

    request: str
    reply: str
    schema: Schema
    text: str
    of_request: Key
    of_reply: Key
    common: tuple[str, ...]
    wording: Wording | None = None

    def describe(self, row: PlainRow) -> str:
        """Return a short description of a request. If its values do not fit the format, return the name of the channel."""
        try:
            text = self.wording(row) if self.wording else self.text.format_map(dict(zip(self.schema.names, row, strict=True)))
        except _FORMAT_ERRORS:
            text = self.request
        return printable(text if len(text) <= _MAX_TEXT_CHARS else f"{text[: _MAX_TEXT_CHARS - 1]}…")

    def key(self, row: PlainRow) -> str | None:
        """Return the key columns of a request as a JSON list. Return None if JSON cannot hold them, or if they are very long."""
        try:
            key = json.dumps([row[i] for i in self.schema.key_indexes])
        except _FORMAT_ERRORS:
            return None
        return key if len(key) <= _MAX_KEY_CHARS else None


class TimedRequest(NamedTuple):
    """A request that was answered, with its duration.

    Attributes:
        kind: the channel of the request.
        row: the request itself.
        at, step: the time and the number of the tick that received it.
        s: the seconds from that tick until the reply was sent.
        answered: the number of the tick that answered it.
    """

    kind: RequestChannel
    row: PlainRow
    at: float
    step: int
    s: float
    answered: int

    def as_json(self) -> dict[str, Any]:
        """Return the request as a dict for observers. Its `kind` is the first word of its `text`, such as "stat", or its operation."""
        text = self.kind.describe(self.row)
        kind = self.kind.text if self.kind.wording else text.partition(" ")[0]
        description = {"text": text, "kind": kind, "request": self.kind.request, "key": self.kind.key(self.row)}
        return {"s": round(self.s, 6), **description, "step": self.step, "answered": self.answered, "at": self.at}


def request_channels_of(declaring: type, program: Program) -> list[RequestChannel]:
    """Parse the `__requests__` of the class `declaring`.

    Raises:
        UsageError: if a name is not a channel, a reply has no key column of its request, or a format names an unknown column.
    """
    place = f"{declaring.__qualname__}.__requests__"
    declared = parse_request_channels(place, getattr(declaring, "__requests__", {}), program)
    return declared + parse_request_channels(place, service_requests(program), program)


def parse_request_channels(place: str, declared: Any, program: Program) -> list[RequestChannel]:
    """Parse `declared`, a value of `__requests__`. If it is invalid, raise a UsageError whose message begins with `place`."""
    if not isinstance(declared, Mapping):
        raise UsageError(f"{place} is {declared!r:.80}, not a dict", hint=_HINT)
    return [_parse_entry(place, program, request, declaration) for request, declaration in declared.items()]


def _parse_entry(place: str, program: Program, request: str, declaration: Any) -> RequestChannel:
    """Parse one entry of `__requests__`. The `declaration` is the name of the reply channel, or a pair of that name and a format."""
    parts = (declaration, request) if isinstance(declaration, str) else declaration
    if not (isinstance(parts, tuple) and len(parts) == 2 and all(isinstance(name, str) for name in (request, *parts))):
        raise UsageError(f"{place}: {declaration!r:.80} is neither the name of a channel, nor that name and a text", hint=_HINT)
    reply, text = parts
    request_schema = _channel_schema(place, program, request)
    reply_schema = _channel_schema(place, program, reply)
    common = [name for name in request_schema.key_names if name in reply_schema.index]
    if not common:
        hint = "give the reply the key columns of the request, with the same names"
        raise UsageError(f"{place}: {reply!r} ({reply_schema}) has no key column of {request!r} ({request_schema})", hint=hint)
    for column in _columns_in(place, text):
        if column not in request_schema.index:
            raise UsageError(
                f"{place}: the text {text!r} names {column!r}, which is not a column of {request!r} ({request_schema})", hint=_HINT
            )
    of_request = itemgetter(*(request_schema.index[name] for name in common))
    of_reply = itemgetter(*(reply_schema.index[name] for name in common))
    return RequestChannel(request, reply, request_schema, text, of_request, of_reply, tuple(common), program.by_name[request].wording)


def _channel_schema(place: str, program: Program, name: str) -> Schema:
    """Return the schema of a channel. Raise UsageError, beginning with `place`, if the program has no such channel."""
    declared = program.by_name.get(name)
    if declared is None or declared.kind != "channel":
        channels = ", ".join(other for other in program.suggestible_names if program.by_name[other].kind == "channel") or "none"
        raise UsageError(f"{place}: {name!r} is not one of its channels", hint=f"its channels are: {channels}")
    return declared.schema


def _columns_in(place: str, text: str) -> Iterator[str]:
    """Yield the column names that a format string uses: "a" for "{a}", "{a.b}" and "{a[0]}". Raise UsageError if it is malformed."""
    try:
        fields = [name for _, name, _, _ in Formatter().parse(text) if name is not None]
    except ValueError as error:
        raise UsageError(f"{place}: the text {text!r} is not a format: {error}", hint=_HINT) from None
    return (re.split(r"[.\[]", name)[0] for name in fields)


class RequestTracker:
    """Times requests from the tick that receives them until their replies are sent.

    Call `took` after each tick, and `renew` every half second. When the node sends replies, call the matching function in `replies`.

    A retried request is timed from its first arrival. Some requests get no reply from this node, for example because the node forwards them
    to the leader. Such a request is forgotten after a minute, or once at least a thousand newer ones are waiting.

    Args:
        kinds: the request channels that the program declares.
        clock: the clock that gives ticks their time.
        timed: called with each request that was timed.

    Attributes:
        declared: whether the program declares any requests.
        replies: maps each reply channel to a function. When replies are sent, call the function with the rows and the number of their tick.
        count: how many replies have been sent.
        room: how many more requests to time in this half second before sampling begins.
    """

    def __init__(self, kinds: list[RequestChannel], clock: Callable[[], float], timed: Callable[[TimedRequest], None]) -> None:
        self._clock = clock
        self._on_timed = timed
        self._kinds: list[tuple[RequestChannel, Waiting]] = [(kind, {}) for kind in kinds]
        self.replies: dict[str, Callable[[list[PlainRow], int], None]] = {}
        for kind in kinds:
            # Several request channels can share one reply channel.
            sharing = [(other, waiting) for other, waiting in self._kinds if other.reply == kind.reply]
            self.replies[kind.reply] = partial(self._on_replies_sent, sharing)
        self.declared = bool(kinds)
        self.count = 0
        self.room = MAX_FULLY_TIMED
        self._count_at_start = 0  # the value of `count` when this half second began

    @property
    def waiting(self) -> int:
        """How many requests are being timed and have no reply yet."""
        return sum(len(waiting) for _, waiting in self._kinds)

    def took(self, batch: TickBatch) -> bool:
        """Start timing the requests in a tick's input, or a sample of them. Return whether the tick had any requests."""
        has_requests = False
        for kind, waiting in self._kinds:
            if rows := batch.events.get(kind.request):
                has_requests = True
                for row in rows[: max(self.room, _SAMPLES_PER_TICK)]:
                    waiting.setdefault(kind.of_request(row), (row, batch.now, batch.step))
                self.room -= len(rows)
                if len(waiting) > 2 * _MAX_WAITING:
                    _drop_oldest(waiting, len(waiting) - _MAX_WAITING)
        return has_requests

    @only_watches
    def _on_replies_sent(self, kinds: list[tuple[RequestChannel, Waiting]], rows: list[PlainRow], reply_step: int) -> None:
        """Count the reply rows that the tick `reply_step` is sending, and report the duration of each timed request that they answer."""
        for kind, waiting in kinds:
            if waiting:
                for key in filter(waiting.__contains__, map(kind.of_reply, rows)):
                    row, at, step = waiting.pop(key)
                    self._on_timed(TimedRequest(kind, row, at, step, max(0.0, self._clock() - at), reply_step))
        # Update the count last. Reporting a request may begin a new half second, and these replies belong to the new one.
        self.count += len(rows)

    def renew(self, now: float) -> None:
        """Begin a new half second, and forget requests that have waited too long.

        If the last half second was busy, the new one times only a sample of the requests, right from its start.
        """
        was_busy = self.count - self._count_at_start > MAX_FULLY_TIMED
        self.room = 0 if was_busy else MAX_FULLY_TIMED
        self._count_at_start = self.count
        for _, waiting in self._kinds:
            while waiting and now - _oldest_time(waiting) > _FORGET_AFTER_S:
                _drop_oldest(waiting, 1)


def _oldest_time(waiting: Waiting) -> float:
    """Return when the oldest waiting request was received."""
    _, received_at, _ = next(iter(waiting.values()))
    return received_at


def _drop_oldest(waiting: Waiting, count: int) -> None:
    """Remove the `count` oldest requests."""
    for key in list(islice(waiting, count)):
        del waiting[key]
