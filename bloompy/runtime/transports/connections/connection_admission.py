"""Admission control for a listening port: which connections may stay when there are too many.

A new connection is unauthenticated until its peer has proved that it knows the secret. When the port is full, the oldest
unauthenticated connection is closed. So an attacker cannot lock out real peers just by opening connections.
Some slots are reserved for servers, so that clients cannot lock out servers either.

`descriptor_budget.py` has the limits that all ports of a process share.
"""

from __future__ import annotations

import threading
from collections.abc import Callable

from bloompy.runtime.transports.descriptor_budget import BUDGET


class AdmissionControl:
    """Counts the connections of one port. If there is one too many, it closes the oldest unauthenticated one.

    Several threads may use it. It has no timeouts: the port itself must close connections that take too long to authenticate.

    Args:
        most: the maximum number of connections.
        for_servers: how many of these connections are reserved for servers.
        spare: how many unauthenticated connections a full port keeps, so that it can tell their peers why it rejects them.
    """

    def __init__(self, most: int, for_servers: int = 0, spare: int = 0) -> None:
        self._spare = spare
        self.most = most
        self._for_servers = for_servers
        self._lock = threading.Lock()
        # These dicts serve as ordered sets, oldest first.
        self._slots: dict[ConnectionSlot, None] = {}  # all connections
        self._unauthenticated: dict[ConnectionSlot, None] = {}  # the connections that have not been admitted yet

    def enter(self, send_away: Callable[[], object]) -> ConnectionSlot:
        """Register a new, unauthenticated connection, and return its slot.

        Args:
            send_away: a function that closes the connection without blocking. It may be called even before `enter` returns.
                That happens if the port is full and all other connections are authenticated.
        """
        slot = ConnectionSlot(self, send_away)
        with self._lock:
            self._slots[slot] = None
            self._unauthenticated[slot] = None
            BUDGET.change(strangers=1)
            strangers = len(self._unauthenticated)
            is_full = (len(self._slots) > self.most and strangers > self._spare) or BUDGET.is_crowded(strangers)
            evicted = next(iter(self._unauthenticated)) if is_full else None
            if evicted is not None:
                self._forget(evicted)
        # The callback runs outside the lock, because it may call `ConnectionSlot.left`.
        if evicted is not None:
            evicted.send_away()
        return slot

    def lack(self, is_server: bool = False, descriptors: int = 1) -> str:
        """Return the reason to reject a new peer, or "" if there is room for it.

        `descriptors` is the number of file descriptors that the peer needs. The reason is written for the peer to read.
        """
        admitted_count = len(self._slots) - len(self._unauthenticated)
        if admitted_count >= self.most - (0 if is_server else self._for_servers):
            return f"{admitted_count:,} peers are connected"
        if not BUDGET.has_room(descriptors, is_server):
            return f"it may open only {BUDGET.limit:,} files and connections (ulimit -n)"
        return ""

    def _forget(self, slot: ConnectionSlot) -> None:
        """Remove a connection from all counts, if it is still in them. The caller must hold the lock."""
        if slot in self._unauthenticated:
            BUDGET.change(strangers=-1)
        elif slot in self._slots:
            BUDGET.change(connections=-1)
        self._slots.pop(slot, None)
        self._unauthenticated.pop(slot, None)


class ConnectionSlot:
    """The entry for one connection in an `AdmissionControl`. Call `proved` or `admit` after the handshake, and `left` at the end.

    Args:
        door: the admission control of the connection's port.
        send_away: a function that closes the connection.
    """

    def __init__(self, door: AdmissionControl, send_away: Callable[[], object]) -> None:
        self._admission = door
        self.send_away = send_away

    def proved(self) -> None:
        """Admit a peer that has just authenticated, which protects its connection from eviction.

        The peer counts as a client. If there is no room for another client, it is not admitted, and can still be evicted.
        """
        if self in self._admission._unauthenticated and not self._admission.lack():
            self.admit()

    def admit(self) -> None:
        """Protect the connection from eviction. The caller must have checked with `AdmissionControl.lack` that there is room."""
        with self._admission._lock:
            if self in self._admission._unauthenticated:
                del self._admission._unauthenticated[self]
                BUDGET.change(strangers=-1, connections=1)

    def left(self) -> None:
        """Free the slot, because the connection has ended."""
        with self._admission._lock:
            self._admission._forget(self)
