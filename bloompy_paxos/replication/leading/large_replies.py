"""Keeps a leader from sending a large reply again while it may still be on its way. Its client repeats the request meanwhile."""

from __future__ import annotations

from collections.abc import Callable

LARGE_BYTES = 16_000
SLOWEST_BYTES_PER_S = 50_000
"""We allow for a link that is this slow. A reply that is lost with its connection leaves again at once."""
MAX_CLIENTS = 10_000


class LargeReplies:
    """The large replies that one leader has sent.

    Args:
        clock: returns the time.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        # By client: when all its replies will have arrived, and when each will have, by the number of its call.
        self._arrivals: dict[str, tuple[float, dict[int, float]]] = {}
        self._connections: dict[str, str] = {}  # by client

    def note_sent(self, client: str, number: int, size_bytes: int) -> None:
        """Take note of a reply of at least `LARGE_BYTES`."""
        now = self._clock()
        last_at, by_number = self._arrivals.pop(client, (now, {}))
        # On a fast link, the replies have long arrived. So only the two latest count towards the queue.
        queue_s = min(max(last_at - now, 0.0), 2 * size_bytes / SLOWEST_BYTES_PER_S)
        by_number.pop(number, None)
        by_number[number] = last_at = now + queue_s + size_bytes / SLOWEST_BYTES_PER_S
        while (oldest := next(iter(by_number))) != number and by_number[oldest] <= now:
            del by_number[oldest]
        self._arrivals[client] = last_at, by_number
        if len(self._arrivals) > MAX_CLIENTS:
            del self._arrivals[next(iter(self._arrivals))]

    def may_be_in_flight(self, client: str, number: int) -> bool:
        """Return whether the reply to a call may still be on its way."""
        return client in self._arrivals and self._clock() < self._arrivals[client][1].get(number, 0.0)

    def note_connection(self, client: str, peer: str) -> None:
        """Take note of the name of the connection on which a request has come. If it is new, the replies on the old one are lost."""
        if self._connections.get(client) != peer:
            if self._connections.pop(client, None) is not None:
                self._arrivals.pop(client, None)
            self._connections[client] = peer
            if len(self._connections) > MAX_CLIENTS:
                del self._connections[next(iter(self._connections))]
