"""Keeps a node from resending rows that are still on their way, and tells its rules that a slow link is working.

Rules resend a message when its answer is late. On a slow link, the copies queue up behind the original, and delay the answer further.
Heartbeats wait in the same queue, so the peer seems dead. Only the transport knows better, and two class attributes ask for its help:

- `__resent__` names the channels whose rows the rules resend. The node leaves out a row while one with its key is in flight.
- `__transfers__` names an input with one column. It gets the address of a peer each time a slow transfer with that peer makes progress.

Leaving out a row is safe, because any message may be lost. If the first copy does get lost, a later resend goes through.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence

from attrs import define

from bloompy.engine.machine import Machine
from bloompy.runtime.interfaces import Clock, FlowTransport
from bloompy.schema import Key, PlainRow

LONGEST_GRACE_S = 2.0
"""After a row has arrived, its receiver gets as long to answer as the row has travelled, but no more than this."""

type RowsByChannel = Mapping[str, Sequence[PlainRow]]


@define
class _Flight:
    """Rows that have left for one peer at the same time.

    Attributes:
        keys: the channel and the key of each row. A key includes the address.
        is_in_flight: returns whether the last of the rows has yet to arrive.
        sent_s: when the rows left.
        grace_s: how long to wait for an answer, once they have arrived.
        seen_s: when they were last known to be in flight.
    """

    keys: list[tuple[str, Key]]
    is_in_flight: Callable[[], bool]
    sent_s: float
    seen_s: float
    grace_s: float = 0.0

    def has_ended(self, now: float) -> bool:
        """Return whether the rows may be sent again. A clock that was set back ends the grace."""
        if not self.is_in_flight():
            return not self.seen_s <= now < self.seen_s + self.grace_s
        self.seen_s = now
        self.grace_s = min(now - self.sent_s, LONGEST_GRACE_S)
        return False


class FlowControl:
    """The flow control of one driver. Pass the messages of each tick through `admit`, and call `note_sent` after they have left.

    Args:
        machine: the running program, with the names that its class has declared.
        transport: knows what is in flight.
        clock: tells the time.
        wake: asks the driver for a turn.

    Attributes:
        channels: those of `__resent__`. A tick that sends on none of them need not call `admit`.
        leaving: the admitted rows that `note_sent` has not seen yet, with their channels.
    """

    def __init__(self, machine: Machine, transport: FlowTransport, clock: Clock, wake: Callable[[], None]) -> None:
        self._machine = machine
        self._transport = transport
        self._clock = clock
        self._wake = wake
        self._schemas = {channel: machine.program.schemas[channel] for channel in machine.resent_channels}
        self._address_columns = {channel: schema.address or 0 for channel, schema in self._schemas.items()}
        self.channels = frozenset(self._schemas)
        self.leaving: list[tuple[str, Sequence[PlainRow]]] = []
        self._flights: dict[str, deque[_Flight]] = {}  # by address, oldest first
        self._keys: set[tuple[str, Key]] = set()  # those of all flights
        transport.watch_transfers(self._note_progress)

    def admit(self, sent: RowsByChannel) -> RowsByChannel:
        """Return the messages of a tick, without the copies of rows that are in flight."""
        if self._flights:
            self._end_flights()
        for channel, rows in sent.items():
            if channel not in self._schemas:
                continue
            if self._keys:
                key_of = self._schemas[channel].key_of
                rows = [row for row in rows if (channel, key_of(row)) not in self._keys]
                sent = {**sent, channel: rows}
            self.leaving.append((channel, rows))
        return sent

    def note_sent(self) -> None:
        """Remember those of the admitted rows that the transport has yet to deliver."""
        leaving, self.leaving = self.leaving, []
        begun: dict[str, _Flight] = {}
        for channel, rows in leaving:
            address_column = self._address_columns[channel]
            for row in rows:
                address = row[address_column]
                if address not in begun:
                    if (is_in_flight := self._transport.track_last_frame(address)) is None:
                        continue
                    now = self._clock.now()
                    begun[address] = _Flight([], is_in_flight, now, now)
                    self._flights.setdefault(address, deque()).append(begun[address])
                key = (channel, self._schemas[channel].key_of(row))
                begun[address].keys.append(key)
                self._keys.add(key)

    def _end_flights(self) -> None:
        """Forget the rows that have arrived or are lost. A link keeps the order, so only the oldest flights of a peer can have ended."""
        now = self._clock.now()
        for address, flights in list(self._flights.items()):
            while flights and flights[0].has_ended(now):
                self._keys.difference_update(flights.popleft().keys)
            if not flights:
                del self._flights[address]

    def _note_progress(self, address: str) -> None:
        self._end_flights()  # This also notes which rows are still in flight, and so extends their grace.
        for name in self._machine.transfer_inputs:
            self._machine.deliver(name, (address,))
        self._wake()
