"""The data in the answers to a watcher: changes, and pages of a snapshot."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate
from typing import NamedTuple

import msgspec

PAGE_ROWS = 5_000
PAGE_BYTES = 4_000_000
"""A page has at most `PAGE_ROWS` rows, and about this size."""
UNSENDABLE_ROW = b"\0\0\0\0"
"""A packed row begins with this if it holds the reason why the row cannot be sent."""


class News(NamedTuple):
    """A change, or a page of a snapshot. Its rows are packed.

    Attributes:
        number, stamp: identify the change, or for a page, the last change that it includes.
        has_more: None for a change, and otherwise whether another page follows.
    """

    number: int
    stamp: float
    inserted: list[bytes]
    deleted: list[bytes]
    has_more: bool | None

    def encoded(self) -> bytes:
        """Return bytes that begin with their length, so that an answer can simply join several."""
        data = msgspec.msgpack.encode(self)
        return len(data).to_bytes(8) + data


def news_in(data: bytes) -> Iterator[News]:
    """Yield the parts of an answer."""
    rest = memoryview(data)
    while rest:
        end = 8 + int.from_bytes(rest[:8])
        yield msgspec.msgpack.decode(rest[8:end], type=News)
        rest = rest[end:]


def change_data(number: int, stamp: float, moves: Sequence[tuple[bytes, bool]]) -> bytes:
    """Encode a change. `moves` has its rows, each with whether it is new."""
    return News(number, stamp, [row for row, is_new in moves if is_new], [row for row, is_new in moves if not is_new], None).encoded()


def page_data(number: int, stamp: float, rows: Sequence[bytes]) -> bytes:
    """Encode a page with as many of these rows as fit, and at least one. They are all that remain, unless they fill `PAGE_ROWS`."""
    count = 1 + sum(size_bytes < PAGE_BYTES for size_bytes in accumulate(map(len, rows)))
    return News(number, stamp, list(rows[:count]), [], count < len(rows) or len(rows) == PAGE_ROWS).encoded()


def joined(parts: Iterable[tuple[int, bytes]]) -> bytes:
    """Join numbered data in their order. A single part is not copied, so all watchers that wait for a change share it."""
    return b"".join([data for _, data in sorted(parts)])
