"""The interfaces that carry messages: a codec turns rows into frames, and a transport delivers the frames."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Protocol

from bloompy.schema import PlainRow

type Letters = Mapping[str, list[PlainRow]]
"""The rows for one receiver, by channel."""

type Refuse = Callable[[str, Exception], None]
"""A function that is called with (reason, error) for each part of a frame that was rejected."""

type Unsendable = Callable[[str, PlainRow, Exception], None]
"""A function that is called with (channel, row, error) for each row that cannot be put into a frame."""

PROGRESS_S = 0.025
"""A `FlowTransport` reports the progress of a slow transfer at about this interval. It is well below any useful election timeout."""


class Codec(Protocol):
    """Converts rows to frames, and back."""

    def encode(self, letters: Letters, frame_bytes: int, unsendable: Unsendable) -> Iterator[bytes]:
        """Put the rows into frames of at most `frame_bytes` each. Call `unsendable` for each row that has to be left out."""

    def decode(self, frame: bytes, refuse: Refuse) -> list[tuple[str, list[PlainRow]]]:
        """Return the rows of a frame as pairs of (channel, rows). Call `refuse` for each invalid part of the frame, and never raise."""


class Receiver(Protocol):
    """The callbacks through which a transport passes incoming data to the node. Neither method raises."""

    def receive(self, peer: str, frame: bytes) -> None:
        """Accept a frame. `peer` is the transport's best guess at the sender."""

    def refuse(self, peer: str, reason: str, error: Exception) -> None:
        """Count and log a rejection: the transport has rejected a connection or data from `peer`."""


class Transport(Protocol):
    """Carries frames between nodes. It may lose, repeat, delay and reorder them.

    A node calls `open` first, then `start`, and `close` at the end.

    Attributes:
        frame_bytes: the maximum size of a frame.
        dropped: the number of frames that the transport has dropped, because a queue was full or the peer did not answer.
    """

    frame_bytes: int
    dropped: int

    async def open(self) -> str:
        """Start listening, and return the address at which peers can reach this node. Return "" if peers cannot reach this node.

        Raises:
            TransportError: the address cannot be opened.
            AuthenticationError: anybody could connect to the address without authentication.
        """

    async def start(self, receiver: Receiver) -> None:
        """Begin to pass received frames to the receiver."""

    def send(self, address: str, frame: bytes) -> None:
        """Send a frame, or drop it if the queue for its address is full. This never waits and never raises."""

    def pause(self) -> None:
        """Stop reading, so that peers have to wait. The node calls this when it cannot hold more messages."""

    def resume(self) -> None:
        """Continue reading after a `pause`."""

    async def close(self) -> None:
        """Wait briefly for the queued frames to be sent, then close all connections."""


class FlowTransport(Transport, Protocol):
    """A transport that also knows which frames are still on their way."""

    def watch_transfers(self, on_progress: Callable[[str], object]) -> None:
        """Call a function with the address of a peer whenever a slow transfer with that peer, in either direction, makes progress.

        Call this before the first frame leaves. It works only with peers whose transports watch their transfers too.
        """

    def track_last_frame(self, address: str) -> Callable[[], bool] | None:
        """Return a function that says whether the last frame for an address is still in flight. A lost frame is not.

        Return None if that frame is not worth tracking, because few bytes are in flight, or if the transport cannot track it.
        """
