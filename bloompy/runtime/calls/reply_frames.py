"""Spreads a server's large replies to one client over several frames.

The replies of a tick often share their values with a table, so they cost no memory until they are encoded. But a frame is copied several
times on its way to the socket, and the send budget counts only the last copy. With full frames of 16 MiB, the other copies and the holes
that they leave in the heap would take more memory than all queues together.
"""

from __future__ import annotations

from collections.abc import Iterator

from bloompy.base.row_sizes import text_bytes
from bloompy.schema import PlainRow

REPLY_FRAME_BYTES = 1_000_000
"""Replies share a frame up to about this size."""


def cut_between_replies(rows_by_channel: dict[str, list[PlainRow]], reply_channel: str) -> Iterator[dict[str, list[PlainRow]]]:
    """Yield the rows in order, in parts that have either a single reply or at most `REPLY_FRAME_BYTES` of them."""
    part: dict[str, list[PlainRow]] = {}
    for channel, rows in rows_by_channel.items():
        start = 0
        if channel == reply_channel:
            part_bytes = 0
            for index, row_bytes in enumerate(map(text_bytes, rows)):
                if index > start and part_bytes + row_bytes > REPLY_FRAME_BYTES:
                    yield part | {channel: rows[start:index]}
                    part = {}
                    start = index
                    part_bytes = 0
                part_bytes += row_bytes
        part[channel] = rows[start:]
    yield part
