"""Computes what a power cut leaves of a file with unsynced writes.

A disk writes each sector atomically, but the sectors in any order. So each sector, and the file's size, keeps the state of some moment
since the last sync.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache
from random import Random
from typing import NamedTuple

SECTOR_BYTES = 512


class ByteChange(NamedTuple):
    """A write or a truncation that has not been synced.

    Attributes:
        serial: its place in the order of all changes of the disk.
        offset, length: the range that it wrote or cut off.
        old: the bytes that the file had in that range. They are fewer if the file grew.
        old_size, new_size: the size of the file before and after.
    """

    serial: int
    offset: int
    length: int
    old: bytes
    old_size: int
    new_size: int


def after_power_cut(content: bytes, changes: Sequence[ByteChange], draw: Random) -> bytes:
    """Return what remains of a file that has `content` after these changes. It loses nothing, all of them, a suffix, or any sectors."""
    sizes = [changes[0].old_size, *(change.new_size for change in changes)]
    match draw.choice(("nothing", "all", "suffix", "sectors")):
        case "nothing":
            return content
        case "all":
            return _rebuilt(content, changes, lambda sector: 0, sizes[0])
        case "suffix":
            complete = draw.randrange(len(changes))
            torn = changes[complete]
            first_lost = draw.randint(torn.offset, torn.offset + torn.length) // SECTOR_BYTES
            size = max(torn.old_size, min(torn.new_size, first_lost * SECTOR_BYTES))
            return _rebuilt(content, changes, lambda sector: complete + (sector < first_lost), size)
        case _:
            return _rebuilt(content, changes, cache(lambda sector: draw.randint(0, len(changes))), draw.choice(sizes))


def _rebuilt(content: bytes, changes: Sequence[ByteChange], kept_changes: Callable[[int], int], size: int) -> bytes:
    """Return `size` bytes in which each sector has only the first `kept_changes(sector)` changes. The later ones are undone."""
    image = bytearray(content.ljust(max(max(change.old_size, change.new_size) for change in changes), b"\0"))
    for index, change in reversed(list(enumerate(changes))):
        old = change.old.ljust(change.length, b"\0")
        end = change.offset + len(old)
        for sector in range(change.offset // SECTOR_BYTES, -(-end // SECTOR_BYTES)):
            if index >= kept_changes(sector):
                start = max(change.offset, sector * SECTOR_BYTES)
                stop = min(end, (sector + 1) * SECTOR_BYTES)
                image[start:stop] = old[start - change.offset : stop - change.offset]
    return bytes(image[:size])
