"""The outbox of a client in virtual time, for tests that play the members of its group."""

from __future__ import annotations

from concurrent.futures import Future
from typing import Any

import msgspec

from bloompy.language.ir.program import Collection, Program
from bloompy.runtime.calls.outbox import Outbox
from bloompy.runtime.calls.pending_call import PendingCall
from bloompy.runtime.calls.reply_matching import PendingCalls
from bloompy.runtime.counters import Counters
from bloompy.runtime.groups.addresses import Layout, group_address
from bloompy.runtime.groups.routing_channels import RECEIPT, ROUTE, TICKET, Receipt, Route
from bloompy.runtime.transports.frame_codec import FrameCodec
from bloompy.schema import parse_schema
from bloompy.sim.clock import CallQueue, NodeClock
from tests.runtime.rig import Wires

A, B, C = "a:1", "b:1", "c:1"
_CHANNELS = tuple(
    Collection(name, "channel", parse_schema(text, {}.__getitem__)) for name, text in [("ask", "@server, client, no"), ("told", "@client, no")]
)
_PROGRAM = Program("the client", _CHANNELS, ())
_CODEC = FrameCodec(_PROGRAM, 1000)


def _fail(*reasons: object) -> None:
    raise AssertionError(reasons)


class GroupClient:
    """A client at the address "me". By default, its group is one partition with the replicas `A`, `B` and `C`.

    With `is_simulated`, the transport knows all members of the group, as that of a simulation does.
    """

    def __init__(self, layout: Layout = ((A, B, C),), is_simulated: bool = False) -> None:
        self.agenda = CallQueue(1000.0)
        self._layout = layout
        self._group = "group" if is_simulated else group_address(layout)
        self._wires: Any = Wires()
        if is_simulated:
            self._wires.layout_of = {self._group: layout}.get
        self._calls = PendingCalls(_PROGRAM)
        self.outbox = Outbox(_PROGRAM, "me", self._wires, _CODEC, Counters(), _fail, _fail, clock=NodeClock(self.agenda, None))

    def send(self, no: int) -> None:
        """Send a request without waiting for its reply."""
        self.outbox.add("ask", [(self._group, "me", no)])
        self.outbox.flush()

    def call(self, no: int) -> PendingCall:
        """Begin a call."""
        call = self._calls.expect("ask", (self._group, "me", no), "told", Future(), self.outbox.add_call, timeout_s=10)
        call.send(call)
        self.outbox.flush()
        return call

    def run(self, for_s: float) -> None:
        """Let time pass."""
        until = self.agenda.now + for_s
        while (call := self.agenda.pop(until)) is not None:
            call.callback()
        self.agenda.now = until

    def receive_route(self, member: str, leader: str, is_replica: bool = True) -> None:
        """Let a member of the first partition say who leads it."""
        keys = ((TICKET, (), 1, ()),) if is_replica else ()
        route = Route("me", self._group, member, 0, len(self._layout), leader, self._layout[0], keys, is_replica, (), ())
        self.outbox.received(member, [(ROUTE, [tuple(route)])])

    def receive_receipt(self, receipt: Receipt, **rows: list[Any]) -> dict[str, list[Any]]:
        """Let `A` send a receipt together with these rows. Return the rows that the client passes on, by channel."""
        return dict(self.outbox.received(A, [(RECEIPT, [("me", msgspec.msgpack.encode(receipt))]), *rows.items()]))

    def sent(self) -> list[tuple[str, dict[str, list[Any]]]]:
        """Return the receiver and the rows of each frame that has left since the last look."""
        frames, self._wires.sent = self._wires.sent, []
        return [(address, dict(_CODEC.decode(frame, _fail))) for address, frame in frames]

    def sent_requests(self) -> list[tuple[str, int, bool]]:
        """Like `sent`, but return only the requests: the receiver and `no` of each, and whether it has a ticket."""
        return [(address, no, TICKET in rows) for address, rows in self.sent() for _, _, no in rows.get("ask", ())]
