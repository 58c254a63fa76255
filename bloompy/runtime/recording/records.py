"""The records that a reader gets from a recording: ticks, frames and waits. All times are seconds since 1970, by the node's own clock."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from attrs import Factory, define

from bloompy.engine.rows.tick_types import TickBatch
from bloompy.schema import PlainRow

type Rows = Mapping[str, Sequence[PlainRow]]
"""Rows by collection."""


@define
class TickRecord:
    """A tick that committed.

    Attributes:
        batch: the tick's input. If the node recorded only times, the batch has only the step and the time.
        start, end: when the tick ran.
        cpu_s: the total processor time of the node's thread at the end of the tick. The reading may be up to 2 ms old.
        inserted, deleted: the rows that the tick inserted into tables, and deleted from them.
        carried: the rows of the scratches that `<+` fills. A replay needs these rows, the input and the tables to recompute the tick's
            other scratches.
        sent: the messages that the tick sent, by channel.
    """

    batch: TickBatch
    start: float
    end: float
    cpu_s: float
    inserted: Rows = Factory(dict)
    deleted: Rows = Factory(dict)
    carried: Rows = Factory(dict)
    sent: Rows = Factory(dict)

    @property
    def step(self) -> int:
        """The number of the tick."""
        return self.batch.step


@define
class FrameRecord:
    """A frame that the node sent or received. A frame holds the messages that one node sends to another at once.

    Attributes:
        time: when the frame left or arrived.
        peer: the address of the other end. For a client that does not listen, this is the address of its connection.
        number: a number that is the same at both ends. Over TCP it is positive and unique.
            Other transports do not count frames. With them, the number is a negative checksum, so equal frames have the same number.
            The number is 0 if the node dropped the frame, or the peer is in the same process.
        rows: the frame's messages, by channel. A list is empty if the node recorded only times, or if no recorded tick sent the rows.
        step: for a sent frame, the last tick that put rows into it. For a received frame, the first tick that processed its rows.
            It is 0 if there is no such tick.
    """

    time: float
    peer: str
    number: int
    rows: dict[str, list[PlainRow]]
    step: int = 0


@define
class WaitRecord:
    """A period in which the node could not work. `what` is "disk" for a wait for the disk, or "garbage" for a garbage collection."""

    start: float
    end: float
    what: str


@define
class FailedTickRecord:
    """A tick that raised an error and was rolled back: its input, when it ran, and the text of the error."""

    batch: TickBatch
    start: float
    end: float
    error: str
