"""Tells the other replicas to wait while this one is busy with a long tick, a large entry or a snapshot.

Such work blocks the event loop, and with it the heartbeats. The leader would be deposed, and the next leader would meet the same work.
So a thread watches the work, and sends notices over connections of its own. It asks for a long wait, because the work may hold the GIL
from then on. A connection that closes still starts an election at once. `rules/wings/excuses.py` takes the notices.

Work that holds the GIL from its start leaves the thread no chance. So a replica can also announce work that it has reason to distrust.
A wait for the disk is never excused, because another member may have a better disk.
"""

from __future__ import annotations

import asyncio
import math
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from attrs import evolve

from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.driver import Driver
from bloompy.runtime.interfaces import Transport
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy.schema import PlainRow

_CONNECT_S = 2.0
"""A leader's thread opens its missing connections this often, so that they are open when it needs them."""
_LONGEST_SLEEP_S = 0.25
"""The thread ends at most this long after its node."""


class ExcuseTerms(NamedTuple):
    """How one kind of replica excuses its work.

    Attributes:
        channel: the log's channel for the notices.
        wait_s: the others wait this long after each notice of the thread.
        hung_after_s: the thread sends no more notices for work that has lasted this long.
    """

    channel: str
    wait_s: float
    hung_after_s: float


GROUP_TERMS = ExcuseTerms("busy", wait_s=15.0, hung_after_s=math.inf)
"""The leader of a group runs a tick before its commit. So a limit would keep a longer tick from ever being committed."""
SERVER_TERMS = ExcuseTerms("busy_notice", wait_s=2.0, hung_after_s=8.0)
"""The store and the NameNodes apply an entry after its commit, so an election loses no work."""


def keep_alive_for(driver: Driver, log: str, pulse_s: float, terms: ExcuseTerms, transport: Transport | None) -> KeepAlive | None:
    """Let a `KeepAlive` with these arguments watch a driver, and return it. Return None in a simulation whose work takes no time."""
    if not driver.times_ticks and driver.simulated_work is None:
        return None
    keep_alive = driver.work_watcher = KeepAlive(driver, log, pulse_s, terms, transport)
    return keep_alive


class KeepAlive:
    """Watches the work of one replica until its driver stops. It is the `WorkWatcher` of that driver.

    Args:
        driver: runs the replica's log.
        log: the name of the log's module.
        pulse_s: the time between two heartbeats.
        terms: those for this kind of replica.
        transport: the replica's transport. Only real TCP gets a thread.
    """

    def __init__(self, driver: Driver, log: str, pulse_s: float, terms: ExcuseTerms, transport: Transport | None) -> None:
        self._driver = driver
        self._log = log
        self._terms = terms
        self._channel = f"{log}.{terms.channel}"
        self._me = driver.machine.me
        self._long_s = pulse_s / 2
        self._simulated = driver.simulated_work
        self._now = time.monotonic if self._simulated is None else self._simulated.free_at_s
        self._busy_since = math.inf
        self._last_sent = -math.inf
        # The thread cannot read the log's tables during a tick, so it gets copies.
        self._others: list[str] = []
        self._leads = False
        self._copy_at = -math.inf
        if self._simulated is None and isinstance(tcp := transport, TcpTransport):
            threading.Thread(target=lambda: asyncio.run(self._watch(tcp)), name=f"bloompy keep-alive {self._me}", daemon=True).start()

    def begin(self) -> None:
        """Take note that work begins."""
        self._busy_since = self._now()

    def is_long(self) -> bool:
        """Return whether the current work needs an excuse."""
        return self._now() - self._busy_since > self._long_s

    def end(self, was_announced: bool = False) -> None:
        """Take note that the work is over. If the others wait for it, tell them how much longer they must."""
        began, self._busy_since = self._busy_since, math.inf
        now = self._now()
        if now > self._copy_at:
            self._copy_at = now + self._long_s
            read = self._driver.machine.read
            self._others = sorted(node for (node,) in read(f"{self._log}.member").values() if node != self._me)
            self._leads = bool(read(f"{self._log}.leading"))
        if was_announced or now - began > self._long_s:
            self._simulate_thread(began, now)
            # Frames have piled up meanwhile, in both directions. So nobody may be suspected yet, and that includes the other members.
            wait_s = min(now - began + 2 * self._long_s, self._terms.wait_s)
            self._tell(wait_s)
            self._driver.take_in([(self._channel, [(self._me, self._me, self._last_sent, wait_s)])], self._me)

    @contextmanager
    def working(self, announce: bool) -> Iterator[None]:
        """Wrap work outside the ticks of the log. With `announce`, tell the others before it begins."""
        if announce:
            self._tell(self._terms.wait_s)
        self.begin()
        yield
        self.end(announce)  # An error needs no such call, because it stops the driver.

    def _notices(self, sent: float, wait_s: float) -> list[PlainRow]:
        return [(member, self._me, sent, wait_s) for member in self._others]

    def _tell(self, wait_s: float) -> None:
        # A notice must replace the one before, even if the clock has not moved.
        self._last_sent = max(self._now(), math.nextafter(self._last_sent, math.inf))
        self._driver.outbox.transmit({row[0]: {self._channel: [row]} for row in self._notices(self._last_sent, wait_s)})

    def _simulate_thread(self, began: float, ended: float) -> None:
        """In a simulation, schedule the notices that the thread would send during this work."""
        sent = began + self._long_s
        while self._simulated is not None and sent < min(ended, began + self._terms.hung_after_s):
            self._simulated.send_during_work(sent, self._channel, self._notices(sent, self._terms.wait_s))
            sent += self._long_s

    async def _watch(self, node_transport: TcpTransport) -> None:
        channels = {self._channel: str(self._driver.machine.program.schemas[self._channel])}
        transport = TcpTransport(secret=node_transport.credentials, limits=node_transport.limits)
        connect_at = 0.0
        async with ProtocolPeer(channels, transport) as peer:
            while not self._driver.stopped:
                # We read the clock first. If the work ends right now, its own notice has a later time, and counts instead of ours.
                now = time.monotonic()
                is_busy = self._long_s < now - self._busy_since < self._terms.hung_after_s
                if is_busy or (self._leads and now > connect_at):
                    connect_at = now + _CONNECT_S
                    # A restored group takes frames only from connections that name it.
                    transport.greeting = evolve(node_transport.greeting, takes_busy=True)
                    for notice in self._notices(now, self._terms.wait_s):
                        if not node_transport.trouble(notice[0]):
                            transport.connect(notice[0])
                            if is_busy:
                                peer.send(self._channel, notice)
                await asyncio.sleep(min(self._long_s, _LONGEST_SLEEP_S))
