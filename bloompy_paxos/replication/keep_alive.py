"""Tells the other replicas to wait while this one is busy with a long tick, a large entry or a snapshot.

Such work blocks the event loop, and with it the heartbeats. The leader would be deposed before its commit, and the next leader would meet
the same input. So a thread watches the work, and sends `busy` over connections of its own. It asks for a long wait, because the work may
hold the GIL from then on. A connection that closes still starts an election at once.

Work that holds the GIL from its start leaves the thread no chance. So a replica also announces work that it has reason to distrust.
"""

from __future__ import annotations

import asyncio
import math
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from bloompy.interfaces import Transport
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.driver import Driver
from bloompy.schema import PlainRow
from bloompy.transports.tcp import TcpTransport
from bloompy_paxos.rules.sequencer import LOG, ReplicaLog

WAIT_S = 15.0
"""The other replicas wait this long after each `busy`."""
_CONNECT_S = 2.0
"""A leader's thread uses its connections this often, so that they are open when it needs them."""

BUSY = f"{LOG}.busy"


class KeepAlive:
    """Watches the work of one real replica. Simulated work takes no time, and needs none of this.

    Args:
        log_driver: the driver of the replica's log.
        transport: the replica's transport. Only TCP gets a thread.
        pulse_s: the time between two heartbeats.
        members: returns the members of the partition. Any thread may call it, and `leads`.
        leads: returns whether the replica leads.
    """

    def __init__(
        self, log_driver: Driver, transport: Transport, pulse_s: float, members: Callable[[], Sequence[str]], leads: Callable[[], bool]
    ) -> None:
        self._log_driver = log_driver
        self._me = log_driver.machine.me
        self._long_s = pulse_s / 2
        self._members = members
        self._leads = leads
        self._busy_since = math.inf  # by the monotonic clock
        self._is_stopped = False
        if isinstance(transport, TcpTransport):
            threading.Thread(target=lambda: asyncio.run(self._watch(transport)), name=f"bloompy keep-alive {self._me}", daemon=True).start()

    @contextmanager
    def working(self, announce: bool) -> Iterator[None]:
        """Wrap work that may take long. With `announce`, tell the others before it begins."""
        if announce:
            self._tell(WAIT_S)
        began = self._busy_since = time.monotonic()
        try:
            yield
        finally:
            self._busy_since = math.inf
        took_s = time.monotonic() - began
        if announce or took_s > self._long_s:
            # Frames have piled up meanwhile, in both directions. So nobody may be suspected yet, and that includes the other members.
            wait_s = min(took_s + 2 * self._long_s, WAIT_S)
            self._tell(wait_s)
            self._log_driver.take_in([(BUSY, [(self._me, self._me, time.monotonic(), wait_s)])], self._me)

    def _rows(self, sent: float, wait_s: float) -> list[PlainRow]:
        return [(member, self._me, sent, wait_s) for member in self._members() if member != self._me]

    def _tell(self, wait_s: float) -> None:
        self._log_driver.outbox.transmit({row[0]: {BUSY: [row]} for row in self._rows(time.monotonic(), wait_s)})

    def stop(self) -> None:
        """Let the thread end."""
        self._is_stopped = True

    async def _watch(self, node_transport: TcpTransport) -> None:
        channels = {BUSY: str(ReplicaLog.program_ir.schemas[BUSY])}
        connect_at = 0.0
        async with ProtocolPeer(channels, TcpTransport(secret=node_transport.credentials, limits=node_transport.limits)) as peer:
            while not self._is_stopped:
                # We read the clock first. If the work ends right now, its own `busy` has a later time, and counts instead of ours.
                now = time.monotonic()
                rows = []
                if now - self._busy_since > self._long_s:
                    rows = self._rows(now, WAIT_S)
                elif now > connect_at and self._leads():
                    connect_at = now + _CONNECT_S
                    rows = self._rows(now, 0.0)
                if reachable := [row for row in rows if not node_transport.trouble(row[0])]:
                    peer.send(BUSY, *reachable)
                await asyncio.sleep(self._long_s)
