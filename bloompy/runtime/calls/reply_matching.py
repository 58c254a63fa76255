"""Matches replies to the requests that are in flight, for `Node.call` and `ProtocolPeer.call`.

Requests have no separate ids. A *correlation column* is a key column of the request whose name also occurs in the reply collection.
A row is the reply to a request if both have the same values in all correlation columns.
If that holds for several requests, `call_lines.py` lets them take turns, unless their calls pass `share_reply=True`.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Hashable, Iterable
from contextlib import suppress
from typing import Any, Protocol

from attrs import define

from bloompy.base.human_readable_text import printable, short_repr
from bloompy.errors import AmbiguousReply, CallTimeout, IncompatibleVersion, NoMajority, UsageError
from bloompy.language.ir.program import Collection, Program
from bloompy.runtime.calls.call_index import CallIndex
from bloompy.runtime.calls.call_lines import CallLines, Prober
from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.calls.overload_policy import overload_text
from bloompy.runtime.calls.pending_call import AMBIGUITY_HINT, PendingCall, ReplyColumns, ReplyFuture
from bloompy.runtime.interfaces import Clock
from bloompy.runtime.transports.connections.refusals import CONNECTIONS_HINT
from bloompy.runtime.transports.own_account import OtherAccount
from bloompy.schema import PlainRow

_RETRY_ADVICE = "call again only if its rules ignore a repeated request, and give the same key"
NO_MAJORITY_HINT = "`bloompy group status` shows which members run; a request that was sent may still take effect"

IDLE_TIMERS = 8
"""The value of `PendingCalls.idle_timers` on a real network."""
_EARLY_S = 1e-9
"""Rounding can make a timer fire this much too early."""
_MAX_UNMATCHED_ROWS = 3
"""How many of the latest unmatched reply rows are kept. A timeout error shows them, to help find a wrong key."""


class HasInsertedRows(Protocol):
    """A source of possible replies: a tick of a node, or the rows that a client has received."""

    def inserted_into(self, collection: str) -> Iterable[PlainRow]:
        """Return the new rows of a collection."""


@define
class _Deadlines:
    """The deadlines of all calls with one timeout, earliest first, and a timer that fires no later than the first.

    A call usually ends long before its deadline, and leaves the timer to the next call. That is much cheaper than a timer for each call.
    """

    by_call: dict[PendingCall, float]
    timer: asyncio.TimerHandle


class PendingCalls:
    """All requests of a node or client that are in flight.

    Call `connect` first. In asyncio, use `reply_to`. Elsewhere, call `expect` and `begin`, and `forget` when the wait is over.
    The node or client passes all new rows to `resolve`.

    Attributes:
        lines: the calls, by the replies for which they wait.
        idle_timers: how many timers may outlast their calls. A simulation allows none, because it would wait for them.
        is_lone: whether the latest calls of `reply_to` came one at a time.
    """

    def __init__(self, program: Program) -> None:
        self._program = program
        self.idle_timers = 0
        self.is_lone = False
        self.lines = CallLines(program)
        self._open_calls = 0
        self._lone_calls = 0  # how many calls in a row have begun while no other was open
        self._unanswered: dict[PendingCall, None] = {}  # an ordered set
        self._indexes: dict[Callable[[PendingCall], Hashable], CallIndex] = {}  # by their key functions; empty until a call fails
        # The latest reply rows that matched no call. Each has a serial number, taken from `_unmatched_count`.
        self._unmatched_rows: dict[ReplyColumns, deque[tuple[int, PlainRow]]] = {}
        self._unmatched_count = 0
        self._last_refusal = 0, ""  # the serial number of the last message that was rejected, and a description
        self._deadlines: dict[float, _Deadlines] = {}  # by timeout
        # The cache of `correlation`, by (request, reply).
        self._correlations: dict[tuple[str, str], tuple[ReplyColumns, tuple[int, ...]]] = {}

    def connect(self, outbox: Outbox, clock: Clock, prober: Prober) -> None:
        """Connect the calls to the parts of their node or client."""
        self._outbox = outbox
        self.lines.clock = clock
        self.lines.prober = prober
        outbox.name_reply = self.lines.name_reply

    def __bool__(self) -> bool:
        """Return whether any call is waiting."""
        return bool(self._unanswered)

    async def reply_to(
        self,
        request: str,
        row: PlainRow,
        reply: str,
        timeout_s: float,
        send: Callable[[PendingCall], object],
        share_reply: bool | None = None,
    ) -> Any:
        """Register a call, send its request by calling `send` when its turn has come, and return the reply.

        Raises:
            CallTimeout: if no reply came within `timeout_s` seconds.
            IncompatibleVersion: if the receiver's version does not work with ours.
            Exception: any error of `expect` or `send`, or the error that made the request fail.
        """
        loop = asyncio.get_running_loop()
        call = self.expect(request, row, reply, loop.create_future(), send, timeout_s, share_reply)
        deadline = loop.time() + timeout_s
        deadlines = self._deadlines.get(timeout_s)
        if deadlines is None:
            deadlines = self._deadlines[timeout_s] = _Deadlines({}, loop.call_later(timeout_s, self._expire, timeout_s))
        deadlines.by_call[call] = deadline
        self._lone_calls = 0 if self._open_calls else self._lone_calls + 1
        self._open_calls += 1
        self.is_lone = self._lone_calls > 2
        try:
            self.begin(call)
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

    def expect(
        self,
        request: str,
        row: PlainRow,
        reply: str,
        answer: ReplyFuture,
        send: Callable[[PendingCall], object],
        timeout_s: float,
        share_reply: bool | None = None,
    ) -> PendingCall:
        """Make a call. The future `answer` will get the row of `reply` that has the key values of the request `row`.

        Raises:
            UsageError: if a collection does not exist, `reply` has none of the key columns of `request`, or `share_reply` is not a bool.
        """
        if share_reply is not None and type(share_reply) is not bool:
            hint = "pass True if one reply answers several calls, False if each call gets its own, or leave the argument out"
            raise UsageError(f"a call of {request!r} has share_reply={short_repr(share_reply)}", hint=hint)
        columns, positions = self.correlation(request, reply)
        values = tuple([row[i] for i in positions])
        return PendingCall(request, row, columns, values, answer, positions, self._unmatched_count, send, timeout_s, share_reply)

    def begin(self, call: PendingCall) -> None:
        """Send the request of a call, now or when no other request can get the same reply. Raise any error of sending it now."""
        try:
            is_its_turn = self.lines.join(call)
            self._unanswered[call] = None
            if self._indexes:
                for index in self._indexes.values():
                    index.add(call)
            if is_its_turn:
                call.send(call)
        except Exception:  # Nothing was sent, so the next call must not wait for a reply.
            call.is_settled = call.is_unsent = True
            self.forget(call)
            raise

    def forget(self, call: PendingCall) -> None:
        """Remove a call, whether or not it was answered."""
        carrier, call.carrier = call.carrier, None
        if carrier is not None:
            carrier.end()
        if self._outbox.node_calls is not None:
            self._outbox.node_calls.leave(call)
        if self._indexes:
            for index in self._indexes.values():
                index.discard(call)
        self._unanswered.pop(call, None)
        self.lines.leave(call)

    def resolve(self, tick: HasInsertedRows) -> None:
        """Complete the calls whose replies are among the new rows."""
        answered = []
        for columns, lines in self.lines.index.by_columns.items():
            if lines:
                reply, indexes = columns
                make_row = self._program.by_name[reply].schema.row.make
                for row in tick.inserted_into(reply):
                    line = lines.get(tuple([row[i] for i in indexes]))
                    if line is None:
                        self._unmatched_count += 1
                        self._unmatched_rows.setdefault(columns, deque(maxlen=_MAX_UNMATCHED_ROWS)).append((self._unmatched_count, row))
                        continue
                    for call in self.lines.take_reply(line, row):
                        answered.append((call, make_row(row)))
        # In a simulation, a result may start the next call at once. That call must not see the other rows of this tick.
        for call, row in answered:
            self._unanswered.pop(call, None)
            if not call.answer.done():
                call.answer.set_result(row)

    def note_busy(self, address: str) -> None:
        """Take note that a node has said that it is busy."""
        if self._unanswered:
            self._outbox.note_busy(address, (call for call in self._unanswered if self._is_in_flight(call)), self.lines.clock)

    def note_refusal(self, peer: str, reason: str, error: Exception) -> None:
        """Take note of a rejected connection, or of a rejected message, which may have been a reply.

        The calls to an incompatible peer, or to that of another account, fail at once. The calls that wait while a message is rejected
        will mention it if they time out.
        """
        if isinstance(error, IncompatibleVersion | OtherAccount):
            for call in [call for call in self._unanswered if self._outbox.is_locked_out(call, peer)]:
                call.fail(type(error)(f"{peer}: {error.message}", hint=error.hint))
        if self._unanswered and reason in ("oversized", "malformed", "unfit"):
            self._unmatched_count += 1
            self._last_refusal = self._unmatched_count, printable(f"a message from {peer} was rejected here: {error!s:.500}")

    def late(self, call: PendingCall, timeout_s: float) -> CallTimeout:
        """Return the error for a call that timed out.

        The error lists the unmatched rows that arrived during the call, and says how they differ from the expected reply.
        """
        if obstacle := self.lines.obstacle(call):
            return self._ambiguity(call, obstacle, timeout_s)
        reply, indexes = call.columns
        names = [self._program.by_name[reply].schema.names[i] for i in indexes]
        near_misses = []
        for number, row in self._unmatched_rows.get(call.columns, ()):
            if number > call.begun:
                differing = [
                    f"{name} is {short_repr(row[i])}, not {short_repr(value)}"
                    for name, i, value in zip(names, indexes, call.values, strict=True)
                    if row[i] != value
                ]
                near_misses.append(f"{short_repr(row)}, whose {' and '.join(differing)}")
        message = f"no answer to {call.request!r} {short_repr(call.row)} came in {reply!r} within {timeout_s:g} s"
        error = self._timeout_error(call, message, near_misses, names)
        error.reason = "" if near_misses and "; instead came" in error.message else error.message.removeprefix(message).lstrip(":; ")
        return error

    def _timeout_error(self, call: PendingCall, message: str, near_misses: list[str], names: list[str]) -> CallTimeout:
        """Add the likely cause to the message of a timeout. `names` has the columns in which the `near_misses` should have matched."""
        if (rejection := self._outbox.find_rejection(call)) is not None:
            address, cause = rejection
            error = CallTimeout(f"{message}: the handshake with {address} fails: {cause.message}", hint=cause.hint)
            error.__cause__ = cause
            return error
        if refusal_of_connection := self._outbox.find_full_server(call):
            return CallTimeout(f"{message}: {refusal_of_connection}", hint=CONNECTIONS_HINT)
        if (refusal := self._last_refusal)[0] > call.begun:
            message += f"; meanwhile {refusal[1]}"
        if call.carrier is not None and (lack := call.carrier.lack_of_majority()):
            return NoMajority(f"{message}: {lack}", hint=f"{NO_MAJORITY_HINT}, so {_RETRY_ADVICE}")
        if overload := self._overload_of(call):
            return CallTimeout(f"{message}: {overload}", hint=f"call less often, or pass a longer timeout_s; {_RETRY_ADVICE}")
        if near_misses:
            return CallTimeout(
                f"{message}; instead came {'; '.join(near_misses)}",
                hint=f"copy {', '.join(names)} unchanged from the request to the reply; the other node may have done the work",
            )
        return CallTimeout(message, hint=f"check that the other node runs; it may have done the work, so {_RETRY_ADVICE}")

    def _overload_of(self, call: PendingCall) -> str:
        """Return what to tell a caller if the receiver of its request is overloaded, and otherwise ""."""
        if call.carrier is not None:
            return call.carrier.overload()
        if self._outbox.node_calls is not None and (address := self._outbox.node_calls.busy_receiver_of(call)):
            return overload_text(address, was_sent=not call.is_held)
        return ""

    def _ambiguity(self, call: PendingCall, obstacle: str, timeout_s: float) -> AmbiguousReply:
        reply, indexes = call.columns
        names = ", ".join(self._program.by_name[reply].schema.names[i] for i in indexes)
        return AmbiguousReply(
            f"{call.request!r} {short_repr(call.row)} was not sent within {timeout_s:g} s: it has waited for the reply to "
            f"{obstacle}, because both replies in {reply!r} would have the same {names}",
            hint=AMBIGUITY_HINT,
        )

    def fail(self, request: str, row: PlainRow, error: Exception) -> None:
        """Raise the error in all callers whose request is this row of `request`, which this node has set aside."""
        for call in self._calls_of(request, row):
            call.is_unsent = True
            call.fail(error)

    def has_sent(self, request: str, row: PlainRow) -> bool:
        """Return whether a row is the request of a call in flight."""
        return bool(self._calls_of(request, row))

    def _calls_of(self, request: str, row: PlainRow) -> list[PendingCall]:
        """Return the calls in flight whose request is this row."""
        calls = []
        for (name, _), (columns, positions) in self._correlations.items():
            if name == request and len(row) > max(positions):  # A dead letter needn't fit its collection.
                with suppress(TypeError):  # Nor need it be hashable.
                    line = self.lines.index.get((columns, tuple([row[i] for i in positions])))
                    calls += [call for call in (line.sent if line else ()) if call.request == request and call.row == row]
        return [call for call in calls if not call.is_held]

    def in_flight(self) -> list[PendingCall]:
        """Return the calls whose requests may have run."""
        return [call for line in self.lines.all() for call in line.sent if not call.is_held]

    def _is_in_flight(self, call: PendingCall) -> bool:
        line = self.lines.index.get((call.columns, call.values))
        return line is not None and call in line.sent and not call.is_held

    def find_in_flight(self, key_of: Callable[[PendingCall], Hashable], key: Hashable) -> list[PendingCall]:
        """Return the calls whose requests may have run, and for which `key_of` returns `key`."""
        if key_of not in self._indexes:
            self._indexes[key_of] = CallIndex(key_of, self._unanswered)
        return list(filter(self._is_in_flight, self._indexes[key_of].find(key)))

    def close(self, error: Exception) -> None:
        """Raise the error in all callers that still wait."""
        calls = list(self._unanswered)
        self.lines.close()
        self._unanswered.clear()
        for call in calls:
            call.fail(error)
        while self._deadlines:
            self._deadlines.popitem()[1].timer.cancel()

    def correlation(self, request: str, reply: str) -> tuple[ReplyColumns, tuple[int, ...]]:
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
            # In the order of the reply, so that requests with another order of their columns get into the same line.
            positions = tuple(sorted(positions, key=lambda i: reply_schema.index[request_schema.columns[i].name]))
            columns = (reply, tuple(reply_schema.index[request_schema.columns[i].name] for i in positions))
            correlation = self._correlations[request, reply] = (columns, positions)
        return correlation

    def collection(self, name: str) -> Collection:
        """Return the program's collection with this name.

        Raises:
            UsageError: if there is no such collection.
        """
        if name not in self._program.by_name:
            hint = f"it has {', '.join(self._program.suggestible_names)}"
            raise UsageError(f"{self._program.name} has no collection {name!r}", hint=hint)
        return self._program.by_name[name]
