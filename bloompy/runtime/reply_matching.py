"""Matches replies to the requests that are in flight, for `Node.call` and `ProtocolPeer.call`.

Requests have no separate ids. A *correlation column* is a key column of the request whose name also occurs in the reply collection.
A row is the reply to a request if both have the same values in all correlation columns.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from typing import Any, Protocol, TypeAlias

from attrs import define

from bloompy.errors import BloomError, CallTimeout, NoMajority, UsageError
from bloompy.ir.program import Collection, Program
from bloompy.schema import PlainRow

_Columns: TypeAlias = tuple[str, tuple[int, ...]]
"""The name of a reply collection, and the positions of the correlation columns in it."""

NO_MAJORITY_HINT = "`bloompy group status` shows which members run; a request that was sent may still take effect"

IDLE_TIMERS = 8
"""The value of `PendingCalls.idle_timers` on a real network."""
_EARLY_S = 1e-9
"""Rounding can make a timer fire this much too early."""
_MAX_UNMATCHED_ROWS = 3
"""How many of the latest unmatched reply rows are kept. A timeout error shows them, to help find a wrong key."""


class ReplyFuture(Protocol):
    """The part of a future that a call needs. Both asyncio and the simulator provide it."""

    def done(self) -> bool:
        """Return whether the future has a result or an error."""

    def set_result(self, result: Any, /) -> None:
        """Complete the future with a reply."""

    def set_exception(self, exception: BaseException, /) -> None:
        """Complete the future with an error."""


class HasInsertedRows(Protocol):
    """A source of possible replies: a tick of a node, or the rows that a client has received."""

    def inserted_into(self, collection: str) -> Iterable[PlainRow]:
        """Return the new rows of a collection."""


class CallCarrier(Protocol):
    """Takes care of one call to a replicated group."""

    def lack_of_majority(self) -> str:
        """Return why the group seems to have no majority, or "" if nothing points to that."""

    def end(self) -> None:
        """Take note that the caller no longer waits."""


@define(eq=False)
class PendingCall:
    """One request that is in flight.

    Attributes:
        request: the name of the collection to which the request went.
        row: the request itself.
        columns: the reply collection, and the positions of the correlation columns in it.
        values: the values that the reply must have in these columns.
        answer: the future that gets the first matching reply.
        positions: the positions of the correlation columns in the request.
        begun: how many unmatched rows had arrived before this call began.
        is_held: whether the request cannot have run yet, so that no row is its reply.
        carrier: takes care of the call, if it goes to a replicated group.
    """

    request: str
    row: PlainRow
    columns: _Columns
    values: tuple[Any, ...]
    answer: ReplyFuture
    positions: tuple[int, ...]
    begun: int
    is_held: bool = False
    carrier: CallCarrier | None = None


@define
class _Deadlines:
    """The deadlines of all calls with one timeout, earliest first, and a timer that fires no later than the first.

    A call usually ends long before its deadline, and leaves the timer to the next call. That is much cheaper than a timer for each call.
    """

    by_call: dict[PendingCall, float]
    timer: asyncio.TimerHandle


class PendingCalls:
    """All requests of a node or client that are in flight.

    In asyncio, use `reply_to`. Elsewhere, call `expect` before sending the request, and `forget` when the wait is over.
    The node or client passes all new rows to `resolve`.

    Attributes:
        idle_timers: how many timers may outlast their calls. A simulation allows none, because it would wait for them.
        is_lone: whether the latest calls of `reply_to` came one at a time.
        find_rejection: returns the address and the error of a failed handshake that keeps a call from its receiver, or None.
    """

    def __init__(self, program: Program) -> None:
        self._program = program
        self.idle_timers = 0
        self.is_lone = False
        self.find_rejection: Callable[[PendingCall], tuple[str, BloomError] | None] = lambda call: None
        self._open_calls = 0
        self._lone_calls = 0  # how many calls in a row have begun while no other was open
        # The calls in flight, by their correlation columns and then by the values in these columns.
        self._waiting: dict[_Columns, dict[tuple[Any, ...], list[PendingCall]]] = {}
        # The latest reply rows that matched no call. Each has a serial number, taken from `_unmatched_count`.
        self._unmatched_rows: dict[_Columns, deque[tuple[int, PlainRow]]] = {}
        self._unmatched_count = 0
        self._deadlines: dict[float, _Deadlines] = {}  # by timeout
        # The cache of `correlation`, by (request, reply).
        self._correlations: dict[tuple[str, str], tuple[_Columns, tuple[int, ...]]] = {}

    def __bool__(self) -> bool:
        """Return whether any call is waiting."""
        return any(self._waiting.values())

    async def reply_to(self, request: str, row: PlainRow, reply: str, timeout_s: float, send: Callable[[PendingCall], object]) -> Any:
        """Register a call, send its request by calling `send`, and return the reply.

        Raises:
            CallTimeout: if no reply came within `timeout_s` seconds.
            Exception: any error of `expect` or `send`, or the error that made the request fail.
        """
        loop = asyncio.get_running_loop()
        call = self.expect(request, row, reply, loop.create_future())
        deadline = loop.time() + timeout_s
        deadlines = self._deadlines.get(timeout_s)
        if deadlines is None:
            deadlines = self._deadlines[timeout_s] = _Deadlines({}, loop.call_later(timeout_s, self._expire, timeout_s))
        deadlines.by_call[call] = deadline
        self._lone_calls = 0 if self._open_calls else self._lone_calls + 1
        self._open_calls += 1
        self.is_lone = self._lone_calls > 2
        try:
            send(call)
            return await call.answer  # type: ignore[misc]  # this is the asyncio future created above
        finally:
            self._open_calls -= 1
            del deadlines.by_call[call]
            if len(self._deadlines) > self.idle_timers and not deadlines.by_call and self._deadlines.get(timeout_s) is deadlines:
                self._deadlines.pop(timeout_s).timer.cancel()
            self.forget(call)

    def _expire(self, timeout_s: float) -> None:
        """Fail the overdue calls with this timeout, and set the timer for the next one."""
        loop = asyncio.get_running_loop()
        deadlines = self._deadlines[timeout_s]
        for call, deadline in deadlines.by_call.items():
            if deadline > loop.time() + _EARLY_S:
                deadlines.timer = loop.call_at(deadline, self._expire, timeout_s)
                return
            if not call.answer.done():
                call.answer.set_exception(self.late(call, timeout_s))
        del self._deadlines[timeout_s]

    def expect(self, request: str, row: PlainRow, reply: str, answer: ReplyFuture) -> PendingCall:
        """Register a call. The future `answer` will get the first row of `reply` that has the key values of the request `row`.

        Raises:
            UsageError: if a collection does not exist, or `reply` has none of the key columns of `request`.
        """
        columns, positions = self.correlation(request, reply)
        values = tuple([row[i] for i in positions])
        call = PendingCall(request, row, columns, values, answer, positions, self._unmatched_count)
        self._waiting.setdefault(columns, {}).setdefault(values, []).append(call)
        return call

    def forget(self, call: PendingCall) -> None:
        """Remove a call, whether or not it was answered."""
        carrier, call.carrier = call.carrier, None
        if carrier is not None:
            carrier.end()
        waiting = self._waiting.get(call.columns, {})
        calls = waiting.get(call.values, [])
        if call in calls:
            calls.remove(call)
        if not calls:
            waiting.pop(call.values, None)

    def resolve(self, tick: HasInsertedRows) -> None:
        """Complete the calls whose replies are among the new rows."""
        for columns, waiting in self._waiting.items():
            if waiting:
                reply, indexes = columns
                make_row = self._program.by_name[reply].schema.row.make
                for row in tick.inserted_into(reply):
                    calls = waiting.pop(tuple([row[i] for i in indexes]), None)
                    if calls is None:
                        self._unmatched_count += 1
                        self._unmatched_rows.setdefault(columns, deque(maxlen=_MAX_UNMATCHED_ROWS)).append((self._unmatched_count, row))
                        continue
                    for call in calls:
                        if call.is_held:
                            waiting.setdefault(call.values, []).append(call)
                        elif not call.answer.done():
                            call.answer.set_result(make_row(row))

    def late(self, call: PendingCall, timeout_s: float) -> CallTimeout:
        """Return the error for a call that timed out.

        The error lists the unmatched rows that arrived during the call, and says how they differ from the expected reply.
        """
        reply, indexes = call.columns
        names = [self._program.by_name[reply].schema.names[i] for i in indexes]
        near_misses = []
        for number, row in self._unmatched_rows.get(call.columns, ()):
            if number > call.begun:
                differing = [
                    f"{name} is {_short_repr(row[i])}, not {_short_repr(value)}"
                    for name, i, value in zip(names, indexes, call.values, strict=True)
                    if row[i] != value
                ]
                near_misses.append(f"{_short_repr(row)}, whose {' and '.join(differing)}")
        message = f"no answer to {call.request!r} {_short_repr(call.row)} came in {reply!r} within {timeout_s:g} s"
        if (rejection := self.find_rejection(call)) is not None:
            address, cause = rejection
            error = CallTimeout(f"{message}: the handshake with {address} fails: {cause.message}", hint=cause.hint)
            error.__cause__ = cause
            return error
        if call.carrier is not None and (lack := call.carrier.lack_of_majority()):
            return NoMajority(f"{message}: {lack}", hint=NO_MAJORITY_HINT)
        if near_misses:
            return CallTimeout(
                f"{message}; instead came {'; '.join(near_misses)}",
                hint=f"copy {', '.join(names)} unchanged from the request to the reply; the other node may have done the work",
            )
        return CallTimeout(message, hint="check that the other node runs; it may have done the work, so retry with the same key")

    def fail(self, request: str, row: PlainRow, error: Exception) -> None:
        """Raise the error in all callers that have sent this row to the collection `request`."""
        for call in self._all():
            if call.request == request and call.row == row and not (call.is_held or call.answer.done()):
                call.answer.set_exception(error)

    def close(self, error: Exception) -> None:
        """Raise the error in all callers that still wait."""
        for call in self._all():
            if not call.answer.done():
                call.answer.set_exception(error)
        self._waiting.clear()
        while self._deadlines:
            self._deadlines.popitem()[1].timer.cancel()

    def _all(self) -> list[PendingCall]:
        return [call for waiting in self._waiting.values() for calls in waiting.values() for call in calls]

    def correlation(self, request: str, reply: str) -> tuple[_Columns, tuple[int, ...]]:
        """Return the positions of the correlation columns, as ((reply collection, positions in the reply), positions in the request)."""
        correlation = self._correlations.get((request, reply))
        if correlation is None:
            request_schema = self.collection(request).schema
            reply_schema = self.collection(reply).schema
            positions = tuple(i for i in request_schema.key_indexes if request_schema.columns[i].name in reply_schema.index)
            if not positions:
                raise UsageError(
                    f"{reply!r} ({reply_schema}) has no key column of {request!r} ({request_schema})",
                    hint="give the reply the key columns of the request, with the same names",
                )
            columns = (reply, tuple(reply_schema.index[request_schema.columns[i].name] for i in positions))
            correlation = self._correlations[request, reply] = (columns, positions)
        return correlation

    def collection(self, name: str) -> Collection:
        """Return the program's collection with this name.

        Raises:
            UsageError: if there is no such collection.
        """
        if name not in self._program.by_name:
            raise UsageError(f"{self._program.name} has no collection {name!r}", hint=f"it has {', '.join(self._program.by_name)}")
        return self._program.by_name[name]


def _short_repr(value: Any) -> str:
    """Return the `repr` of a value for an error message, cut to 200 characters."""
    try:
        return f"{value!r:.200}"
    except ValueError:  # Python refuses to print an integer of more than 4,300 digits
        return "(a row that cannot be printed)" if isinstance(value, tuple) else "(a number that cannot be printed)"
