"""The mailbox of a node: a queue of received messages that wait for a tick."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator

from bloompy.engine.rows.tick_types import PlainRow


class Mailbox:
    """A first-in, first-out queue of messages. It stores them in chunks, each a list of rows of one channel.

    Attributes:
        size: the number of rows in all chunks.
        taken: the number of rows that have left the mailbox.
    """

    def __init__(self) -> None:
        self.size = 0
        self.taken = 0
        self._chunks: deque[tuple[str, list[PlainRow]]] = deque()

    def __iter__(self) -> Iterator[tuple[str, list[PlainRow]]]:
        """Iterate over the waiting (channel, rows) chunks, oldest first, without removing them."""
        return iter(self._chunks)

    def put(self, channel: str, rows: list[PlainRow]) -> None:
        """Add rows of one channel."""
        self._chunks.append((channel, rows))
        self.size += len(rows)

    def take(self, limit: int) -> dict[str, list[PlainRow]]:
        """Remove up to `limit` of the oldest rows, and return them by channel."""
        rows_by_channel: dict[str, list[PlainRow]] = {}
        room = limit
        while self._chunks and room:
            channel, rows = self._chunks.popleft()
            if len(rows) > room:
                # Cut the remaining rows into chunks of `limit` rows now. Otherwise every later call would copy all remaining rows again.
                starts = range(room, len(rows), limit)
                self._chunks.extendleft((channel, rows[start : start + limit]) for start in reversed(starts))
                rows = rows[:room]
            rows_by_channel.setdefault(channel, []).extend(rows)
            room -= len(rows)
        count = limit - room
        self.size -= count
        self.taken += count
        return rows_by_channel
