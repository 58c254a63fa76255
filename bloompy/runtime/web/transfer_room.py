"""`TransferRoom`: lets large uploads and streamed responses take turns, so that their buffers are bounded for the server as a whole.

A transfer keeps its room until it ends, because its handler holds on to buffers between two pieces, too.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from bloompy.runtime.transports.connections.receive_budget import ReceiveBudget
from bloompy.runtime.web.request_body import HELD_BYTES

DOWNLOAD_BYTES = 1024 * 1024
"""The room for a streamed response, whose handler should keep its pieces within this size."""
UPLOAD_BYTES = HELD_BYTES + 1024 * 1024
"""The room for an upload: the part of the body that its handler hasn't read, and what the handler collects."""


class TransferRoom:
    """One connection's place in the budget of its server.

    Args:
        budget: the server's budget.
        progress: returns a count that grows as the client sends or reads, or None while the server isn't waiting for the client.
        on_room: called when a transfer that had to wait has got room.
        on_stall: called if the client has paused for long while other transfers wait.

    Attributes:
        is_wanted: whether the current transfer has room, or waits for it.
    """

    def __init__(
        self, budget: ReceiveBudget, progress: Callable[[], int | None], on_room: Callable[[], None], on_stall: Callable[[], None]
    ) -> None:
        self._budget = budget
        self._progress = progress
        self._on_room = on_room
        self.end_stalled_frame = on_stall
        self.is_wanted = False
        self._turn: asyncio.Event | None = None  # exists while the transfer waits

    @property
    def is_waiting(self) -> bool:
        """Whether the current transfer waits for room."""
        return self._turn is not None

    def ask(self, size_bytes: int) -> None:
        """Ask for room, unless the current transfer has done so already."""
        if not self.is_wanted:
            self.is_wanted = True
            self._budget.begin(self, size_bytes)

    async def take(self, size_bytes: int) -> None:
        """Ask for room, and wait until the transfer has it or `leave` is called."""
        self.ask(size_bytes)
        if self._turn is not None:
            await self._turn.wait()

    def leave(self) -> None:
        """Pass the room on, or stop waiting for it."""
        if self.is_wanted:
            self.is_wanted = False
            self._budget.end(self)
            self.wait_for_room(False)

    # -- for the budget

    @property
    def progress(self) -> int | None:
        """See the argument of this name."""
        return self._progress()

    def wait_for_room(self, must_wait: bool) -> None:
        """Make the transfer wait, or let it go on."""
        if must_wait:
            self._turn = asyncio.Event()
        elif self._turn is not None:
            self._turn.set()
            self._turn = None
            self._on_room()
