"""The leader's side of a call: it runs each request once, and answers a repeated one from its record. `group_calls.py` is the client's.

The table `CALLS` has one record for each caller: (caller, number of its last call, tick of that call, kind, data). It is committed with
the ticks, so it survives whatever they survive. The kind is one of these:

- `_WAITING`: no reply has been sent yet. The data say which message will be the reply.
- `_FAILED`: no reply will come. The data are the reason.
- Any other number: the checksum of a channel and its columns. The data are the reply.

The group forgets idle callers. It then cannot tell whether a call that began before has run, so it refuses such a call.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from operator import itemgetter
from typing import Any, NamedTuple
from zlib import crc32

import msgspec

from bloompy.errors import WireError
from bloompy.groups.routing_channels import FAILED, CallForm, Ticket
from bloompy.ir.nodes import Program
from bloompy.schema import Key, PlainRow
from bloompy.schema.column_matching import column_order, marked_names
from bloompy.transports.addresses import owner_of
from bloompy_paxos.replication.leading.inputs import Arrival
from bloompy_paxos.replication.leading.ticks import text_of
from bloompy_paxos.replication.state.catalog import CALLS
from bloompy_paxos.replication.state.committed import CommittedState
from bloompy_paxos.replication.state.entries import Forgetting, encode
from bloompy_paxos.replication.state.row_codecs import RowCodecs, Rows

IDLE_S = 3_600.0
"""A group forgets a caller that has been idle for between one and two times this long."""
MAX_CALLERS = 100_000
MAX_RECORD_BYTES = 64_000_000
"""If the records exceed this size or `MAX_CALLERS`, the group forgets the older half."""

_WAITING = -1
_FAILED = -2
_NUMBER, _STEP, _KIND, _DATA = range(1, 5)

UNSENDABLE_REPLY = "the request has taken effect, but its reply cannot be sent"
_FORGOTTEN = "the group has forgotten this client, or was restored, so it cannot tell whether the request has taken effect"
_OUTDATED = "the request has taken effect, but the version that leads the group now has other columns for its reply"

_decode_waiting = msgspec.msgpack.Decoder(tuple[str, CallForm, Rows]).decode


class Outcomes:
    """What clients must be told about their calls.

    Attributes:
        replies: the reply to each call, by (client, channel) and the number of the call.
        refusals: the numbers of the calls that get no reply, by (client, outcome, reason).
        reply_bytes: the encoded size of all replies.
    """

    def __init__(self) -> None:
        self.replies: dict[tuple[str, str], dict[int, PlainRow]] = {}
        self.refusals: dict[tuple[str, str, str], list[int]] = {}
        self.reply_bytes = 0

    def answer(self, client: str, channel: str, number: int, reply: PlainRow, size_bytes: int) -> None:
        """Give a client the reply to one call."""
        self.replies.setdefault((client, channel), {})[number] = reply
        self.reply_bytes += size_bytes

    def refuse(self, client: str, outcome: str, reason: str, numbers: Sequence[int]) -> None:
        """Tell a client that some calls get no reply."""
        if numbers:
            self.refusals.setdefault((client, outcome, reason), []).extend(numbers)


class _Matcher(NamedTuple):
    """Finds the calls of one form to which a message is the reply.

    Attributes:
        of_request, of_reply: return the values that must be equal.
        calls: the waiting calls, by their client and these values.
    """

    of_request: Callable[[PlainRow], Any]
    of_reply: Callable[[PlainRow], Any]
    calls: dict[tuple[str, Any], list[_Call]]


class _Call(msgspec.Struct, eq=False):
    """A call that waits for its reply. `matcher` is None if this program sends no message that could be that reply."""

    caller: int
    number: int
    step: int
    client: str
    form: CallForm
    row: PlainRow
    matcher: _Matcher | None


class CallRecords:
    """The calls of a partition, during one term. For each entry, call `admit`, `take_replies` and `fail` as needed, and then `finish`."""

    def __init__(self, state: CommittedState, program: Program, codecs: RowCodecs) -> None:
        self._state = state
        self._records = state.tables.read(CALLS)
        self._codecs = codecs
        self._channels = {collection.name: collection.schema for collection in program.collections if collection.kind == "channel"}
        self._kinds = {name: crc32(repr((name, marked_names(schema))).encode()) for name, schema in self._channels.items()}
        self._matchers: dict[str, dict[tuple[tuple[int, int], ...], _Matcher]] = {}  # by the reply's channel, and the matched columns
        self._matcher_for = lru_cache(maxsize=1_000)(self._find_matcher)
        self._waiting: dict[int, _Call] = {}  # by caller
        self._admitted: dict[int, _Call] = {}  # the calls of the current entry, by caller
        self._changed: dict[Key, PlainRow | None] = {}  # the records that the current entry writes
        self._size_bytes = 0  # at least the size of all records
        for caller, number, step, kind, data in self._records.values():
            self._size_bytes += len(data)
            if kind == _WAITING:
                client, form, request = _decode_waiting(data)
                with suppress(WireError):  # This version lacks the request's channel, so it sends no reply either.
                    self._wait(_Call(caller, number, step, client, form, codecs.decode(request)[0], self._matcher_for(form)))

    def _find_matcher(self, form: CallForm) -> _Matcher | None:
        try:
            request_order = column_order(form.request_columns, marked_names(self._channels[form.request]))
            reply_order = column_order(form.reply_columns, marked_names(self._channels[form.reply]))
            matched = tuple((request_order.index(in_request), reply_order.index(in_reply)) for in_request, in_reply in form.matched)
            request_positions, reply_positions = zip(*matched, strict=True)
        except (LookupError, ValueError, WireError):  # For example, the client derives the reply itself, or gets it from another node.
            return None
        matcher = _Matcher(itemgetter(*request_positions), itemgetter(*reply_positions), {})
        return self._matchers.setdefault(form.reply, {}).setdefault(matched, matcher)

    # -- requests

    def unknown(self, arrival: Arrival, outcomes: Outcomes) -> Arrival:
        """Return those of some calls that no committed entry has run. Answer the others from their records."""
        assert arrival.ticket is not None
        positions = self.unknown_positions(arrival.client, arrival.ticket, outcomes)
        return arrival if len(positions) == len(arrival.rows) else arrival.only(positions)

    def unknown_positions(self, client: str, ticket: Ticket, outcomes: Outcomes) -> list[int]:
        """Do the work of `unknown`, and return the positions of those calls in their ticket."""
        records = self._records
        may_be_forgotten = ticket.since < self._state.progress.forgetting.horizon
        positions = []
        for position, (caller, number) in enumerate(zip(ticket.callers, ticket.numbers, strict=True)):
            record = records.get(caller)
            if record is None and may_be_forgotten:
                outcomes.refuse(client, FAILED, _FORGOTTEN, [number])
            elif record is None or record[_NUMBER] < number:
                positions.append(position)
            elif record[_NUMBER] == number and record[_KIND] != _WAITING:
                self._answer_again(record, client, ticket.form.reply, outcomes)
        return positions

    def _answer_again(self, record: PlainRow, client: str, channel: str, outcomes: Outcomes) -> None:
        _, number, _, kind, data = record
        if kind == self._kinds.get(channel):
            with suppress(WireError):
                [reply] = self._codecs.of_rows(channel).decode_typed(data)
                if reply[self._channels[channel].address or 0] == client:
                    outcomes.answer(client, channel, number, reply, len(data))
                return
        outcomes.refuse(client, FAILED, data.decode() if kind == _FAILED else _OUTDATED, [number])

    def admit(self, arrival: Arrival, step: int, outcomes: Outcomes) -> list[PlainRow]:
        """Return the requests that must run, from the tick `step` on, and wait for their replies."""
        _, rows, client, ticket = self.unknown(arrival, outcomes)
        assert ticket is not None
        form = ticket.form
        matcher = self._matcher_for(form)
        admitted = self._admitted
        requests = []
        for caller, number, row in zip(ticket.callers, ticket.numbers, rows, strict=True):
            if caller not in admitted or admitted[caller].number < number:
                call = admitted[caller] = _Call(caller, number, step, client, form, row, matcher)
                self._wait(call)
                requests.append(row)
        return requests

    def _wait(self, call: _Call) -> None:
        if call.caller in self._waiting:
            self._stop_waiting(call.caller)  # The client has given up its previous call.
        self._waiting[call.caller] = call
        if (matcher := call.matcher) is not None:
            matcher.calls.setdefault((call.client, matcher.of_request(call.row)), []).append(call)

    def _stop_waiting(self, caller: int) -> None:
        call = self._waiting.pop(caller, None)
        if call is not None and (matcher := call.matcher) is not None:
            key = call.client, matcher.of_request(call.row)
            matcher.calls[key].remove(call)
            if not matcher.calls[key]:
                del matcher.calls[key]

    # -- replies

    def take_replies(self, messages: Mapping[str, list[PlainRow]], outcomes: Outcomes) -> Mapping[str, list[PlainRow]]:
        """Record the messages that are the first reply to a waiting call, and move them to `outcomes`. Return all other messages."""
        if not self._waiting:
            return messages
        return {channel: self._take(channel, rows, outcomes) if channel in self._matchers else rows for channel, rows in messages.items()}

    def _take(self, channel: str, rows: list[PlainRow], outcomes: Outcomes) -> list[PlainRow]:
        address = self._channels[channel].address or 0
        kind = self._kinds[channel]
        encode_rows = self._codecs.of_rows(channel).typed.encode
        others = dict(enumerate(rows))
        for _, of_reply, calls in self._matchers[channel].values():
            for position, row in enumerate(rows) if calls else ():
                for call in calls.pop((row[address], of_reply(row)), ()):
                    del self._waiting[call.caller]
                    try:
                        data = encode_rows((row,))
                    except WireError as error:
                        self._record_failure(call, UNSENDABLE_REPLY, error, outcomes)
                    else:
                        self._changed[call.caller] = (call.caller, call.number, call.step, kind, data)
                        outcomes.answer(call.client, channel, call.number, row, len(data))
                        others.pop(position, None)
        return list(others.values())

    def fail(self, channel: str, row: PlainRow, error: Exception, outcomes: Outcomes) -> None:
        """End the calls whose request has become a dead letter."""
        for call in [call for call in self._admitted.values() if call.row is row and call.form.request == channel]:
            if self._waiting.get(call.caller) is call:
                self._stop_waiting(call.caller)
                self._record_failure(call, "the request is a dead letter", error, outcomes)

    def _record_failure(self, call: _Call, what: str, error: Exception, outcomes: Outcomes) -> None:
        reason = f"{what}: {type(error).__name__}"
        if not owner_of(call.client):  # The text of an error can show rows, and a user may not read the group's tables.
            reason += f": {text_of(error)[:2_000]}"
        self._changed[call.caller] = (call.caller, call.number, call.step, _FAILED, reason.encode())
        outcomes.refuse(call.client, FAILED, reason, [call.number])

    # -- the entry

    def finish(self, now: float) -> tuple[dict[Key, PlainRow | None], Forgetting | None]:
        """Return how the current entry changes the records, and the new `Forgetting` if there is one."""
        changed, self._changed = self._changed, {}
        admitted, self._admitted = self._admitted, {}
        for call in admitted.values() if self._waiting else ():
            if call.caller in self._waiting:
                data = encode((call.client, call.form, self._codecs.encode(call.form.request, (call.row,))))
                changed[call.caller] = (call.caller, call.number, call.step, _WAITING, data)
        self._size_bytes += sum([len(record[_DATA]) for record in changed.values() if record])
        progress = self._state.progress
        forgetting = progress.forgetting
        last_step = self._last_step_of_surplus()
        # A sweep forgets the callers that were idle since the sweep before. So a jump of the clock cannot hit the calls in flight.
        if self._records and now - forgetting.swept_at >= IDLE_S:
            last_step = max(last_step, forgetting.swept_step)
            forgetting = forgetting._replace(swept_step=progress.ticks.step, swept_at=now)
        for caller, _, step, _, _ in self._records.values() if last_step else ():
            if step <= last_step and caller not in changed:
                changed[caller] = None
                self._stop_waiting(caller)
                if step > forgetting.horizon:
                    forgetting = forgetting._replace(horizon=step)
        return changed, None if forgetting is progress.forgetting else forgetting

    def _last_step_of_surplus(self) -> int:
        """Return the tick up to which calls must be forgotten to keep the limits, or 0."""
        records = self._records
        if len(records) <= MAX_CALLERS and self._size_bytes <= MAX_RECORD_BYTES:
            return 0
        self._size_bytes = 0
        for count, record in enumerate(sorted(records.values(), key=itemgetter(_STEP), reverse=True)):
            if 2 * count >= MAX_CALLERS or 2 * self._size_bytes >= MAX_RECORD_BYTES:
                return int(record[_STEP])
            self._size_bytes += len(record[_DATA])
        return 0
