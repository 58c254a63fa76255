"""The client's side of `overload_policy.py` for calls to a single node, or to a partition without replicas.

Such a request is an ordinary message, which leaves at once. That changes only when its receiver says that it is busy. From then on,
calls wait here for room, and the client withdraws the request of a call that has timed out.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from math import inf
from typing import Protocol

from attrs import Factory, define

from bloompy.runtime.calls.busy_notices import Withdrawal
from bloompy.runtime.calls.overload_policy import CALM_S, SendLimit, WaitingRequests
from bloompy.runtime.calls.pending_call import PendingCall
from bloompy.runtime.calls.row_digests import digests_of
from bloompy.runtime.groups.call_channels import UNSENT
from bloompy.runtime.interfaces import Clock
from bloompy.schema import PlainRow, Schema


class Sender(Protocol):
    """What the calls need from their `Outbox`."""

    is_closed: bool

    @property
    def me(self) -> str:
        """The address at which others can answer this node."""

    def receiver_of(self, call: PendingCall) -> str | None:
        """Return the node that gets the request of a call, or None if that is this node."""

    def transmit(self, rows_by_address: dict[str, dict[str, list[PlainRow]]]) -> None:
        """Send rows to nodes at once."""


@define(eq=False)
class _BusyNode:
    """A node that has said that it is busy.

    Attributes:
        in_flight, waiting: the calls that have been sent there, and those that wait for room.
        withdrawals: the rows of `UNSENT` for the requests that it needn't run any more.
        is_due: whether `NodeCalls._send` is scheduled.
    """

    address: str
    limit: SendLimit = Factory(SendLimit)
    in_flight: set[PendingCall] = Factory(set)
    waiting: WaitingRequests[PendingCall] = Factory(WaitingRequests)
    withdrawals: list[PlainRow] = Factory(list)
    is_due: bool = False


class NodeCalls:
    """The calls of one node or client to busy nodes.

    Args:
        outbox: sends the rows.
        schemas: the client's collections.
        clock: runs the timers.
    """

    def __init__(self, outbox: Sender, schemas: Mapping[str, Schema], clock: Clock) -> None:
        self._outbox = outbox
        self._schemas = schemas
        self._clock = clock
        self._nodes: dict[str, _BusyNode] = {}
        self._node_of: dict[PendingCall, _BusyNode] = {}

    def note_busy(self, address: str, in_flight: Iterable[PendingCall]) -> None:
        """Take note that a node has said that it is busy. `in_flight` has the calls to all nodes, and is read only at the first notice."""
        if (node := self._nodes.get(address)) is None:
            node = self._nodes[address] = _BusyNode(address)
            for call in in_flight:
                if call.carrier is None and self._outbox.receiver_of(call) == address:
                    node.in_flight.add(call)
                    self._node_of[call] = node
            self._look_later(node)
        node.limit.note_busy(self._clock.now())

    def holds_back(self, call: PendingCall) -> bool:
        """Return whether a new call must wait for room. If so, we send it later."""
        if not self._nodes or call in self._node_of:
            return False
        if (node := self._nodes.get(self._outbox.receiver_of(call) or "")) is None:
            return False
        now = self._clock.now()
        self._node_of[call] = node
        if not node.waiting and len(node.in_flight) < node.limit.allowed(now, call.timeout_s):
            node.in_flight.add(call)
            return False
        call.is_held = True
        node.waiting.add(call, now, call.timeout_s)
        return True

    def busy_receiver_of(self, call: PendingCall) -> str:
        """Return the address of the call's receiver if that is busy, and otherwise ""."""
        node = self._node_of.get(call)
        return "" if node is None else node.address

    def leave(self, call: PendingCall) -> None:
        """Remove a call that has ended, with or without its reply."""
        if (node := self._node_of.pop(call, None)) is None:
            return
        if call not in node.in_flight:
            node.waiting.discard(call)
            call.is_settled = call.is_unsent = True  # The next call need not wait for its reply.
            return
        node.in_flight.remove(call)
        if call.is_settled:
            node.limit.note_answer(self._clock.now())
        else:
            self._withdraw(node, call)
        # The calls that end together share a frame, and those whose deadlines pass together are all gone by then.
        if (node.waiting or node.withdrawals) and not node.is_due:
            node.is_due = True
            self._clock.call_soon(lambda: self._send(node, node.limit.allowed(self._clock.now(), node.waiting.timeout_s)))

    def _withdraw(self, node: _BusyNode, call: PendingCall) -> None:
        digests = digests_of(self._schemas[call.request], call.row, max_length=inf)
        # Without all columns, the node could drop another message that differs only in a private value.
        if len(digests) == len(call.row):
            node.withdrawals.append(Withdrawal(call.request, digests).as_row(node.address))

    def _send(self, node: _BusyNode, most_in_flight: float) -> None:
        """Send the withdrawals, and as many waiting calls as there is room for."""
        node.is_due = False
        if self._outbox.is_closed:
            return
        if node.withdrawals:
            withdrawals, node.withdrawals = node.withdrawals, []
            self._outbox.transmit({node.address: {UNSENT: withdrawals}})
        now = self._clock.now()
        while node.waiting and len(node.in_flight) < most_in_flight:
            call = node.waiting.pop(now)
            if not call.answer.done():  # Otherwise its caller has given up, and is about to `leave`.
                call.is_held = False
                node.in_flight.add(call)
                call.send(call)  # This takes the usual way, so that the request overtakes no earlier message.

    def _look_later(self, node: _BusyNode) -> None:
        self._clock.call_at(self._clock.now() + CALM_S / 3, lambda: self._look(node))

    def _look(self, node: _BusyNode) -> None:
        """Stop limiting the calls to a node once its overload is over."""
        if self._outbox.is_closed:
            return
        now = self._clock.now()
        # If a calm node answers nothing, the calls in flight may be waiting for those that we hold back, as at a barrier.
        if not node.limit.is_calm(now) or (node.waiting and node.limit.has_answered_lately(now)):
            self._look_later(node)
            return
        self._send(node, inf)
        del self._nodes[node.address]
        for call in node.in_flight:
            del self._node_of[call]
