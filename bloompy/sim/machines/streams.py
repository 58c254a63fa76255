"""`StreamEnd`: the kernel's side of a simulated TCP connection. It delivers bytes reliably and in order.

A stream has the latency and bandwidth of its link. A partition, a hold or a computer without power stalls it. Faults of single frames do
not hit it, because TCP hides them. Its bytes are not in the trace.
"""

from __future__ import annotations

from collections import deque
from enum import Enum
from random import Random

from bloompy.sim.machines.host import MachineHost
from bloompy.sim.machines.threads import Signal

WINDOW_BYTES = 256 * 1024
"""A sender blocks while this many of its bytes are in flight or unread."""
RETRY_S = 0.1
"""How often a stalled stream tries again."""
_LOCAL_LATENCY_S = 0.000_05


class _Ending(Enum):
    FINISHED = "the sender has no more bytes"
    RESET = "the sender does not know this connection any more"


def latency_s(source: MachineHost, destination: MachineHost) -> float:
    """Return the shortest time that bytes take from one computer to another."""
    usual_s = _LOCAL_LATENCY_S if source is destination else source.sim.network.latency_s(source.address, destination.address)
    return usual_s * max(source.slowness, destination.slowness)


class StreamEnd:
    """One end of a connection.

    Args:
        host: its computer.
        changed: is notified when there is input or room.
        jitter: varies the latency.

    Attributes:
        peer: the other end. The creator sets it.
        unread: the bytes that have arrived.
        bytes_in_flight: how many bytes of this end have not arrived yet.
        input_has_ended, output_has_ended: whether no more bytes can arrive, and leave.
        has_unseen_reset: whether the next read after `unread` must fail.
    """

    peer: StreamEnd

    def __init__(self, host: MachineHost, changed: Signal, jitter: Random) -> None:
        self.unread = bytearray()
        self.bytes_in_flight = 0
        self.input_has_ended = False
        self.output_has_ended = False
        self.has_unseen_reset = False
        self._host = host
        self._changed = changed
        self._jitter = jitter
        self._agenda = host.sim.agenda
        self._in_flight: deque[tuple[float, bytes | _Ending]] = deque()  # each with the earliest time of its arrival
        self._is_closed = False

    @property
    def room(self) -> int:
        """How many bytes this end can send without blocking."""
        return WINDOW_BYTES - self.bytes_in_flight - len(self.peer.unread)

    def send(self, data: bytes) -> None:
        """Send bytes for which there is room."""
        self.bytes_in_flight += len(data)
        self._post(data)

    def take(self, count: int) -> bytes:
        """Remove and return up to `count` unread bytes."""
        was_full = not self.peer.room
        data = bytes(self.unread[:count])
        del self.unread[:count]
        if was_full:
            self.peer._changed.notify()
        return data

    def end_output(self) -> None:
        """Tell the peer that no more bytes will follow."""
        if not self.output_has_ended:
            self.output_has_ended = True
            self._post(_Ending.FINISHED)

    def close(self) -> None:
        """Close this end. As in TCP, unread bytes cause a reset. So does a power cut, but that reset waits until the power is back."""
        self._is_closed = True
        if not self._host.has_power:
            self._in_flight = deque((due, _Ending.RESET) for due, _ in self._in_flight)
        if self.unread or not self._host.has_power:
            self._post(_Ending.RESET)
        else:
            self.end_output()

    def _post(self, segment: bytes | _Ending) -> None:
        leaves = self._agenda.now
        link = self._host.sim.network.existing_link(self._host.address, self.peer._host.address)
        if link is not None and isinstance(segment, bytes):
            leaves = link.enqueue(len(segment), leaves)
        due = leaves + latency_s(self._host, self.peer._host) * (1 + self._jitter.random())
        self._in_flight.append((due, segment))
        if len(self._in_flight) == 1:
            self._agenda.at(due, self._deliver)

    def _deliver(self) -> None:
        """Give the peer what is due. Exactly one call of this method is on the agenda while something is in flight."""
        peer = self.peer
        if self._is_closed and peer._is_closed:
            self._in_flight.clear()
            return
        if not self._host.reaches(peer._host):
            self._agenda.at(self._agenda.now + RETRY_S, self._deliver, idle=True)
            return
        if peer._host is not self._host:
            peer._host.note_io()
        while self._in_flight:
            due, segment = self._in_flight[0]
            if due > self._agenda.now:
                self._agenda.at(due, self._deliver)
                break
            self._in_flight.popleft()
            peer._receive(segment)
        peer._changed.notify()

    def _receive(self, segment: bytes | _Ending) -> None:
        if not isinstance(segment, bytes):
            if segment is _Ending.RESET:
                self.has_unseen_reset |= not self.input_has_ended
                self.output_has_ended = True
            self.input_has_ended = True
        elif self._is_closed:
            self._post(_Ending.RESET)
        else:
            self.peer.bytes_in_flight -= len(segment)
            self.unread += segment
