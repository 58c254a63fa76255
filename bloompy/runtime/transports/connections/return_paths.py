"""How a server answers clients that have no port: over the connections that they have opened.

Such a client has a return address, and proves in each handshake that it has the key of that address. So no other peer gets its answers.

The server that answers may not be the one that the client has asked, as when a follower has passed a request on to its leader.
The leader then holds the answer, and sends an `Invitation` back to the servers that send to it. The follower hands it to the client,
which connects to the leader.

Each frame on the way back begins with its number, by which recordings match its two ends. An invitation has the number 0.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable
from typing import NamedTuple, Protocol

import msgspec

from bloompy.base.limits import Limits
from bloompy.errors import WireError
from bloompy.runtime.transports.connections.authentication_handshake import LINE_BYTES
from bloompy.runtime.transports.connections.send_budget import SendBudget

NUMBER_BYTES = 8
MAX_HOPS = 8
"""An invitation passes through at most this many servers."""
_REPEAT_S = 0.2
"""A server passes on the same invitation at most once in this time."""
_REMEMBERED_S = 10.0
"""A server recognizes the echoes of an invitation for this long."""


class Invitation(NamedTuple):
    """Asks a client to connect to a server. It may pass through `hops` further servers."""

    client: str
    server: str
    hops: int

    @classmethod
    def decode(cls, data: bytes) -> Invitation:
        """Read an invitation. Raise WireError if it is malformed."""
        try:
            return cls(*msgspec.msgpack.decode(data, type=tuple[str, str, int]))
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            raise WireError(f"malformed invitation: {error}") from None


class WayBack(Protocol):
    """A connection that a peer has opened, and on which it reads."""

    @property
    def takes_batches(self) -> bool:
        """Whether the peer reads batch frames."""

    def send_back(self, number: int, frame: bytes) -> None:
        """Send a frame to the peer."""


class _Held(NamedTuple):
    """The frames that wait for one client, each with its number, and the timer that drops them."""

    frames: list[tuple[int, bytes]]
    timer: asyncio.TimerHandle


class _Passed(NamedTuple):
    """When a server last passed on an invitation, and how many hops that had left."""

    time: float
    hops: int


class ReturnPaths:
    """The ways back of one transport, and the frames that wait for one.

    Args:
        limits: frames wait for `reach_s`. Together they may take `outgoing_bytes`, for at most `connections` clients.
        drop: gets the address, the number of dropped frames, and the reason.
        budget: counts all waiting frames as one queue.

    Attributes:
        clients: the newest connection of each client, by its return address.
        servers: the connections of peers that may have passed on a request, as an ordered set.
        queued_bytes: the size of the frames that wait.
    """

    def __init__(self, limits: Limits, drop: Callable[[str, int, str], None], budget: SendBudget) -> None:
        self.clients: dict[str, WayBack] = {}
        self.servers: dict[WayBack, None] = {}
        self.queued_bytes = 0
        self._limits = limits
        self._budget = budget
        self._drop = drop
        self._number = int.from_bytes(os.urandom(LINE_BYTES))
        self._held: dict[str, _Held] = {}
        self._passed: dict[tuple[str, str], _Passed] = {}  # the recent invitations, by client and server, oldest first

    def next_number(self) -> int:
        """Return the number for a new frame."""
        self._number += 1
        return self._number

    def add_client(self, address: str, way: WayBack) -> None:
        """Take a client's new connection, and send the frames that have waited for it."""
        self.clients[address] = way
        for number, frame in self._release(address):
            way.send_back(number, frame)

    def remove(self, address: str, way: WayBack) -> None:
        """Forget a connection that has ended."""
        self.servers.pop(way, None)
        if self.clients.get(address) is way:
            del self.clients[address]

    def hold(self, address: str, number: int, frame: bytes) -> None:
        """Keep a frame for a client that is not connected."""
        # The oldest clients have probably gone, so their frames make room.
        while self._held and (self.queued_bytes + len(frame) > self._limits.outgoing_bytes or len(self._held) > self._limits.connections):
            self._give_up(next(iter(self._held)))
        if not self._budget.admits(self, len(frame)):
            self._drop(address, 1, "the queues of this node are full")
            return
        if address not in self._held:
            self._held[address] = _Held([], asyncio.get_running_loop().call_later(self._limits.reach_s, self._give_up, address))
        self._held[address].frames.append((number, frame))
        self.queued_bytes += len(frame)

    def pass_on(self, invitation: Invitation) -> None:
        """Hand an invitation to its client, or else to the servers from which that client's request may have come."""
        client, server, hops = invitation
        now = time.monotonic()
        while self._passed and self._passed[oldest := next(iter(self._passed))].time < now - _REMEMBERED_S:
            del self._passed[oldest]
        if (earlier := self._passed.get((client, server))) is not None:
            # A copy with fewer hops has only taken a detour. If a slow server passed such echoes on, they would multiply with each hop.
            is_echo = hops < earlier.hops and client not in self.clients
            if is_echo or now - earlier.time < _REPEAT_S:
                return
            del self._passed[client, server]
        self._passed[client, server] = _Passed(now, hops)
        frame = msgspec.msgpack.encode((client, server, min(hops, MAX_HOPS) - 1))
        if client in self.clients:
            self.clients[client].send_back(0, frame)
        elif hops > 0:
            for way in self.servers:
                way.send_back(0, frame)

    def discard_queue(self, why: str) -> None:
        """Drop the frames that still wait."""
        for address in list(self._held):
            self._drop(address, len(self._release(address)), why)

    def _release(self, address: str) -> list[tuple[int, bytes]]:
        held = self._held.pop(address, None)
        if held is None:
            return []
        held.timer.cancel()
        self.queued_bytes -= sum(len(frame) for _, frame in held.frames)
        return held.frames

    def _give_up(self, address: str) -> None:
        self._drop(address, len(self._release(address)), "this client is not connected")
