"""`CallNotices`, which sends and takes the rows of `groups/call_channels.py`: probes for overdue replies, and news of unsendable ones."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import cached_property, lru_cache, partial
from typing import Any, NamedTuple

from bloompy.base.human_readable_text import printable
from bloompy.errors import RequestFailed, UsageError
from bloompy.groups.call_channels import PROBE, PROBED, UNSENT
from bloompy.ir.program import Program
from bloompy.runtime.call_lines import EndedRequest
from bloompy.runtime.outbox import Outbox
from bloompy.runtime.pending_call import PendingCall
from bloompy.runtime.reply_matching import PendingCalls
from bloompy.schema import PlainRow

_MAX_HASHED_LENGTH = 10_000
"""A longer value is not an id, so we do not hash it to find a call."""


class UnsentReply(NamedTuple):
    """A row that a server could not send to us. `digests` has the hashes of its small columns, by name."""

    channel: str
    digests: dict[str, int]
    reason: str

    def has(self, column: str, value: Any) -> bool:
        """Return whether the row has this value in a column."""
        return column in self.digests and self.digests[column] == _digest_of(value)

    def error(self) -> RequestFailed:
        """Return the error for the caller who waits for the row."""
        message = f"the request has run, but its reply cannot be sent: {printable(self.reason):.2000}"
        return RequestFailed(message, hint="the table dead_letter of the receiver has the reply")


class CallNotices:
    """Serves the calls of one node or client, and the calls of others to it. It is the `Prober` of its `CallLines`.

    Args:
        program, calls, outbox: those of the node or client.
        after_input: calls a function as soon as the results of all input so far have left.

    Attributes:
        on_unsent_reply: gets each row that a server could not send, for a client that matches replies by itself.
    """

    def __init__(self, program: Program, calls: PendingCalls, outbox: Outbox, after_input: Callable[[Callable[[], None]], object]) -> None:
        self.on_unsent_reply: Callable[[UnsentReply], object] = lambda unsent: None
        self._program = program
        self._calls = calls
        self._outbox = outbox
        self._after_input = after_input

    @cached_property
    def _is_prompt(self) -> Callable[[str, str, tuple[str, ...]], bool]:
        """`_analyse` with a cache. Most nodes never need it."""
        return lru_cache(maxsize=100)(self._analyse)

    def _analyse(self, request: str, reply: str, matched: tuple[str, ...]) -> bool:
        if not self._program.rules:
            return False
        from bloompy.analysis.prompt_replies import replies_are_prompt  # imported late, because a client has no rules

        return replies_are_prompt(self._program, request, reply, matched)

    def partition_of(self, call: PendingCall) -> int:
        """Return the index of the partition that gets a request, or 0 if it goes to no group."""
        return self._outbox.partition_of(call)

    def _matched_names(self, request: EndedRequest) -> tuple[str, ...]:
        reply, positions = request.columns
        return tuple(self._program.schemas[reply].names[position] for position in positions)

    def is_prompt_here(self, request: EndedRequest) -> bool:
        """Return whether this node's own rules answer a request in the tick that reads it, or never."""
        return self._is_prompt(request.collection, request.columns[0], self._matched_names(request))

    def probe(self, request: EndedRequest, number: int) -> bool:
        """Ask the receiver of a request whether its reply can still come. Return False if it runs a release that cannot answer."""
        server = self._outbox.member_at(request.address, request.partition)
        if server is None:
            self._after_input(partial(self._calls.lines.take_probe_answer, number, self.is_prompt_here(request)))
        elif self._outbox.runs_earlier_release(server):
            return False
        else:
            self._send(PROBE, (server, self._outbox.me, number, request.collection, request.columns[0], self._matched_names(request)))
        return True

    def report_unsendable(self, channel: str, row: PlainRow, error: Exception) -> None:
        """Tell the receiver of a row that it cannot be sent. The row may be the reply to a call there."""
        declared = self._program.by_name.get(channel)
        if declared is None or declared.kind != "channel" or not self._program.rules:
            return
        client = row[declared.schema.address or 0]
        if self._outbox.may_notify(client):
            # Recordings keep this row, so it must not show private values.
            values = [(column.name, value) for column, value in zip(declared.schema.columns, row, strict=True) if not column.private]
            digests = tuple((name, digest) for name, value in values if (digest := _digest_of(value)) is not None)
            self._outbox.forward(client, UNSENT, [(client, channel, digests, printable(f"{error!s:.2000}"))])

    def take(self, channel: str, rows: list[PlainRow]) -> None:
        """Take rows of one of `CALL_CHANNELS`."""
        for row in rows:
            if channel == PROBE:
                _, client, number, request, reply, matched = row
                self._after_input(partial(self._send, PROBED, (client, number, self._is_prompt(request, reply, matched))))
            elif channel == PROBED:
                _, number, is_prompt = row
                self._after_input(partial(self._calls.lines.take_probe_answer, number, is_prompt))
            else:
                _, reply, digests, reason = row
                self._fail_calls(UnsentReply(reply, dict(digests), reason))

    def _fail_calls(self, unsent: UnsentReply) -> None:
        for call in self._calls.in_flight():
            reply, positions = call.columns
            names = [self._program.schemas[reply].names[position] for position in positions]
            if reply == unsent.channel and all(map(unsent.has, names, call.values)):
                call.fail(unsent.error())
        self.on_unsent_reply(unsent)

    def _send(self, channel: str, row: PlainRow) -> None:
        if not self._outbox.is_closed:
            self._outbox.transmit({row[0]: {channel: [row]}})


def _digest_of(value: Any) -> int | None:
    """Return a hash that is the same in all processes, or None if the value is too long, or has none."""
    from bloompy.values.partition_hash import partition_of  # imported late, because few processes ever need it

    if not isinstance(value, str | bytes | tuple | frozenset) or len(value) <= _MAX_HASHED_LENGTH:
        with suppress(UsageError, RecursionError, ValueError):
            return partition_of(value, 2**62)
    return None
