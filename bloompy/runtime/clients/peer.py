"""`ProtocolPeer`, the client side of a protocol. It sends and receives rows of channels, but runs no rules."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any, Protocol, Self

from bloompy.base.failed_checks import is_failure, note_callback_error
from bloompy.base.limits import Limits
from bloompy.base.source_span import Span
from bloompy.base.traceback_logger import traceback_logger
from bloompy.errors import NodeStopped, UsageError, WireError
from bloompy.language.ir.program import Collection, Program
from bloompy.runtime.asyncio_clock import LoopClock
from bloompy.runtime.calls.busy_notices import BusyNotice, Withdrawal
from bloompy.runtime.calls.call_notices import CallNotices, UnsentReply
from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.calls.pending_call import PendingCall
from bloompy.runtime.calls.reply_matching import IDLE_TIMERS, PendingCalls
from bloompy.runtime.calls.reply_verdicts import OwnVerdicts
from bloompy.runtime.counters import Counters
from bloompy.runtime.explainer.observer_protocol import ANSWER, IntrospectionReceiver
from bloompy.runtime.explainer.observer_protocol import PROGRAM as QUESTIONS
from bloompy.runtime.groups.call_channels import CALL_CHANNELS, UNSENT
from bloompy.runtime.machine import current_machine
from bloompy.runtime.observing.activity import client_answer
from bloompy.runtime.transports.addresses import owner_of
from bloompy.runtime.transports.frame_codec import FrameCodec
from bloompy.runtime.transports.greeting import Greeting
from bloompy.schema import parse_schema
from bloompy.schema.column_matching import column_order, keeps_positions, marked_names

if TYPE_CHECKING:
    from bloompy.runtime.interfaces import Transport
    from bloompy.schema import PlainRow

_LOG = traceback_logger("bloompy.client")


class NearbyNode(Protocol):
    """What `ProtocolPeer.connect_directly` needs from a `Node`."""

    program: Any

    @property
    def address(self) -> str:
        """The address of the node."""

    def admit(self, address: str, take: Callable[[Mapping[str, list[Any]]], None]) -> Callable[[Mapping[str, list[Any]]], None]:
        """Send the rows for an address to `take`. Return the function that gives rows to the node."""

    def dismiss(self, address: str) -> None:
        """Undo `admit`."""


class ProtocolPeer:
    """Exchanges messages with nodes, knowing only the schemas of their channels. Use it with `async with`.

        async with ProtocolPeer({"ask": "@node: str, client: str, no: int", "told": "@client: str, no: int -> x"}, transport) as peer:
            row = await peer.call("ask", ("127.0.0.1:4001", peer.address, 1), reply="told", timeout_s=5)

    You could also use a `Node` whose program declares only channels. But a peer starts faster, because it imports neither the language nor
    the evaluator.

    Args:
        messages: maps each channel to its schema, in the syntax of `bloompy.channel`. The schemas may use only Python's built-in types.
        transport: carries the frames. The peer opens and closes it.

    Attributes:
        address: where nodes can send their replies; "" until the `async with` block starts.
        counters: statistics of the frames and rows that were sent, received and rejected.
    """

    def __init__(self, messages: Mapping[str, str], transport: Transport) -> None:
        self.counters = Counters()
        self.address = ""
        self._program, self._codec = _protocol(tuple(messages.items()))
        self._transport = transport
        self._calls = PendingCalls(self._program)
        self._calls.idle_timers = IDLE_TIMERS
        self._outbox: Outbox | None = None  # None unless the peer is running
        self._flush_scheduled = False
        self._listeners: dict[str, Callable[[Any], object]] = {}  # by channel
        self._on_unsendable: Callable[[str, PlainRow, Exception], object] | None = None
        self._disconnect_from_node: Callable[[], object] = lambda: None  # undoes `connect_directly`

    async def __aenter__(self) -> Self:
        """Open the transport, and start receiving."""
        self._loop = asyncio.get_running_loop()
        self.counters.clock = current_machine().monotonic
        self.address = await self._transport.open()
        self._outbox = Outbox(
            self._program, self.address, self._transport, self._codec, self.counters, self._deliver_soon, self._report_unsendable
        )
        self._notices = CallNotices(self._program, OwnVerdicts(self._program), self._calls, self._outbox, self._loop.call_soon)
        self._calls.connect(self._outbox, LoopClock(self.counters.clock), self._notices)
        if hasattr(self._transport, "on_hang_up"):
            self._transport.on_hang_up = partial(self._hung_up, self._transport.on_hang_up)
        # An observer may send introspection questions to any address, so a client must handle them, too.
        answer = partial(client_answer, self.counters, ANSWER in self._program.by_name)
        await self._transport.start(IntrospectionReceiver(self, self._transport, lambda: FrameCodec(QUESTIONS, 1), answer))
        return self

    async def __aexit__(self, *exception: Any) -> None:
        """Send the queued rows, fail the calls that still wait, and close the transport."""
        outbox = self._running()
        self._outbox = None
        outbox.flush()
        outbox.close()
        self._disconnect_from_node()
        self._calls.close(self.not_running_error())
        await self._transport.close()

    # -- sending

    def send(self, channel: str, *rows: Any) -> None:
        """Send rows of a channel, each to its address. Rows sent in one turn of the event loop share a frame. They may be lost.

        Raises:
            UsageError: if there is no such channel.
            RowError: if a row does not fit the channel.
            NodeStopped: if the peer is used outside its `async with` block.
        """
        outbox = self._running()
        schema = self._calls.collection(channel).schema
        outbox.add(channel, [schema.check(channel, row) for row in rows])
        self._flush_soon()

    def withdraw(self, server: str, withdrawal: Withdrawal) -> None:
        """Tell a busy server at once that it needn't run some requests."""
        if not owner_of(self.address):  # A server takes no notices from a user.
            self._running().transmit({server: {UNSENT: [withdrawal.as_row(server)]}})

    def _begin_call(self, call: PendingCall) -> None:
        self._running().add_call(call)
        self._flush_soon()

    def _flush_soon(self) -> None:
        if not self._flush_scheduled:
            self._flush_scheduled = True
            self._loop.call_soon(self._flush)

    async def call(self, request: str, row: Any, *, reply: str, timeout_s: float, share_reply: bool | None = None) -> Any:
        """Send a row, and wait for its reply. The reply is the first row in the channel `reply` that has the request's key values.

        The arguments are those of `Node.call`.

        Returns:
            the reply, with named columns.

        Raises:
            CallTimeout: if no reply came in time. The request may or may not have been served.
            Exception: any error of `send`, or the error that prevented the row from being sent.
        """
        self._running()
        plain_row = self._calls.collection(request).schema.check(request, row)
        return await self._calls.reply_to(request, plain_row, reply, timeout_s, self._begin_call, share_reply)

    @property
    def is_running(self) -> bool:
        """Whether the peer is inside its `async with` block."""
        return self._outbox is not None

    def not_running_error(self, service: str = "") -> NodeStopped:
        """Return the error for a call outside the `async with` block. `service` names the servers that the call was meant for."""
        reason = "it was closed" if self.address else "it was never started"
        consequence = service and f", so it cannot ask {service}"
        return NodeStopped(f"the client is not running: {reason}{consequence}", hint="use it inside its `async with` block")

    def _running(self) -> Outbox:
        """Return the outbox. Raise NodeStopped if the peer is not running."""
        if self._outbox is None:
            raise self.not_running_error()
        return self._outbox

    def _flush(self) -> None:
        self._flush_scheduled = False
        if self._outbox is not None:
            self._outbox.flush()

    def _report_unsendable(self, channel: str, row: PlainRow, error: Exception) -> None:
        """Report a row that cannot be sent: count it, fail the call that sent it, and run the `on_unsendable` callback."""
        self.counters.set_aside(channel, error)
        self._calls.fail(channel, row, error)
        if self._on_unsendable is not None:
            self._on_unsendable(channel, row, error)

    # -- listening

    def greeting_of(self, address: str) -> Greeting | None:
        """Return the greeting of a node to which this peer is connected over TCP, or None."""
        return self._transport.greeting_of(address) if hasattr(self._transport, "greeting_of") else None

    def listen(self, channel: str, callback: Callable[[Any], object]) -> None:
        """Register a function that gets each row that arrives in a channel, with named columns. A channel can have only one listener."""
        if self._calls.collection(channel).name in self._listeners:
            raise UsageError(f"another callback already listens to {channel!r}")
        self._listeners[channel] = callback

    def on_unsendable(self, callback: Callable[[str, PlainRow, Exception], object]) -> None:
        """Register a function that gets (channel, row, error) for each row that cannot be sent, such as one too large for a frame."""
        self._on_unsendable = callback

    def on_unsent_reply(self, callback: Callable[[UnsentReply], object]) -> None:
        """Register a function that learns of each row that a server could not send to this peer. Raise NodeStopped unless it runs."""
        self._running()
        self._notices.on_unsent_reply = callback

    def on_busy(self, callback: Callable[[BusyNotice], object]) -> None:
        """Register a function that gets each notice of an overloaded server. Raise NodeStopped unless this peer runs."""
        self._running()
        self._notices.on_busy = callback

    def receive(self, peer: str, frame: bytes) -> None:
        """Decode a frame, and deliver its rows. The transport calls this."""
        self.counters.frames_received += 1
        letters = self._codec.decode(frame, lambda reason, error: self.refuse(peer, reason, error))
        if self._outbox is not None and self._outbox.routers:
            letters = self._outbox.received(peer, letters)
        for channel, rows in letters:
            self.counters.rows_received += len(rows)
            self._take(channel, rows)

    def _take(self, channel: str, rows: list[PlainRow]) -> None:
        if channel in self._program.by_name:
            self._deliver(channel, rows)
        elif channel in CALL_CHANNELS:  # The codec also accepts the routing channels.
            self._notices.take(channel, rows)

    def _hung_up(self, earlier_callback: Callable[[str], object], address: str) -> None:
        """Tell the transport's earlier callback and the outbox that the connection of a node has ended."""
        earlier_callback(address)
        if self._outbox is not None:
            self._outbox.hung_up(address)

    def connect_directly(self, node: NearbyNode) -> None:
        """Exchange messages directly, without a connection, with a node that runs in the same event loop.

        Rows then pass unchanged, without the codec. That requires the channels to have the same columns, in the same order, on both sides.
        If they do not, this method does nothing, and messages keep using the transport.
        """
        if not _positions_agree(self._program, node.program.program_ir):
            return
        self._running().local_receivers[node.address] = node.admit(self.address, self._receive_directly)
        self._disconnect_from_node = lambda: node.dismiss(self.address)

    def refuse(self, peer: str, reason: str, error: Exception) -> None:
        """Count and log a frame or message that was rejected. The transport calls this."""
        self.counters.refuse(peer, reason, error)
        self._calls.note_refusal(peer, reason, error)

    def _receive_directly(self, rows_by_channel: Mapping[str, list[PlainRow]]) -> None:
        """Deliver rows, given by channel, from the node that `connect_directly` has connected."""
        for channel, rows in rows_by_channel.items():
            self._take(channel, rows)

    def _deliver_soon(self, channel: str, rows: list[PlainRow]) -> None:
        """Deliver rows that this peer has sent to its own address, in the next turn of the event loop."""
        self._loop.call_soon(self._deliver, channel, rows)

    def _deliver(self, channel: str, rows: list[PlainRow]) -> None:
        """Pass received rows to the calls that wait for them, and then to the channel's listener."""
        self._calls.resolve(_ReceivedRows({channel: rows}))
        if (callback := self._listeners.get(channel)) is not None:
            make_row = self._program.by_name[channel].schema.row.make
            for row in rows:
                try:
                    callback(make_row(row))
                except BaseException as error:  # The other rows must still be delivered.
                    if not is_failure(error):
                        raise
                    note_callback_error(error)
                    self.counters.callback_errors += 1
                    _LOG.exception("what listens to %r raised", channel)


class _ReceivedRows:
    """Received rows by channel, in the form that `PendingCalls.resolve` expects from a tick."""

    def __init__(self, inserted: Mapping[str, list[PlainRow]]) -> None:
        self._inserted = inserted

    def inserted_into(self, collection: str) -> list[PlainRow]:
        """Return the rows of a channel."""
        return self._inserted.get(collection, [])


@lru_cache
def _protocol(messages: tuple[tuple[str, str], ...]) -> tuple[Program, FrameCodec]:
    """Build a program and a codec from (channel, schema) pairs.

    The result is cached, because building it takes longer than connecting to a node.
    """
    # The span marks the channels as ours. Our servers recognize a copy of a request, so a retry need not wait for a verdict on their rules.
    span = Span(0, 0, 0, 0, __file__)
    channels = tuple(Collection(name, "channel", parse_schema(text, _parse_type), span=span) for name, text in messages)
    program = Program("the client", channels, ())
    return program, FrameCodec(program, int(Limits().frame_rows))


def _positions_agree(ours: Program, theirs: Program) -> bool:
    """Return whether every channel that both programs declare has its columns in the same positions."""
    shared = [(channel.schema, theirs.by_name[channel.name].schema) for channel in ours.collections if channel.name in theirs.by_name]
    try:
        return all(
            keeps_positions(column_order(marked_names(our_schema), marked_names(their_schema))) for our_schema, their_schema in shared
        )
    except WireError:
        return False


def _parse_type(text: str) -> Any:
    """Evaluate the name of a type in a schema. `eval` is safe here: the text is from bloompy's own source, never from a user or peer."""
    return eval(text, {})
