"""Keeps the votes of one history apart from those of any other, and from those of a replica that has lost its store.

A restored or newly founded group may use the addresses of an earlier one, and then also its ballots. So each frame of the log begins with a
*stamp*, and a replica checks that stamp before its log sees any row. The handshake of a connection would be too early for that, because a
new group has no history until its first entry.

A history is named by its origin and by the time of that entry. A replica that does not know one of them yet has nothing that could differ.
"""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import blake2b
from struct import Struct
from typing import NamedTuple

from bloompy.runtime.interfaces import Codec, Letters, Refuse, Unsendable
from bloompy.schema import PlainRow
from bloompy_paxos.rules.sequencer import LOG

_MARK = b"\xc1"
"""MessagePack never uses this byte, so no other frame begins with it."""
_STAMP = Struct(">cQdd")

HARMLESS = frozenset(f"{LOG}.{name}" for name in ("order", "fetch", "more", "piece", "busy"))
"""The log's channels that need no stamp. They decide nothing, and operators use them too."""
WHILE_MUTED = HARMLESS | {f"{LOG}.relay", f"{LOG}.status"}
"""The channels on which a joining store may send before the group has admitted it."""
_FOR_OPERATORS = frozenset(f"{LOG}.{name}" for name in ("status", "piece"))

NOT_ADMITTED = "not admitted"
"""A replica adds this item to `Route.started` while its store is muted."""


def creation_mark(now: float, joins: bool) -> float:
    """Return the value `created` for a new store. It is the time, and is negative if the store joins a running group."""
    return -abs(now) - 1 if joins else abs(now)


def has_joined(created: float) -> bool:
    """Return whether a store was made to join a running group. Such a store votes only after the group has admitted it."""
    return created < 0


class Stamp(NamedTuple):
    """Says who sends a frame.

    Attributes:
        origin: a hash of `Progress.origin`, or 0 at a replica that waits for its first snapshot.
        founded: the time of the log's first entry, or 0 if the replica has not applied it yet.
        created: the `creation_mark` of the replica's store.
    """

    origin: int = 0
    founded: float = 0.0
    created: float = 0.0

    @classmethod
    def of(cls, origin: str | None, founded: float, created: float) -> Stamp:
        """Return the stamp of a replica. `origin` is None if it is not known."""
        return cls(0 if origin is None else int.from_bytes(blake2b(origin.encode(), digest_size=8).digest()), founded, created)

    @property
    def history(self) -> str:
        """A short name of the history for people, or "" if it is not known yet."""
        return blake2b(repr(self[:2]).encode(), digest_size=4).hexdigest() if self.origin and self.founded else ""

    def has_other_history(self, other: Stamp) -> bool:
        """Return whether two replicas certainly have different histories."""
        return self[:2] != other[:2] and any(own and theirs and own != theirs for own, theirs in zip(self[:2], other[:2], strict=True))


def stamp_of(frame: bytes) -> Stamp | None:
    """Return the stamp of a frame, or None if it has none."""
    return Stamp._make(_STAMP.unpack_from(frame)[1:]) if frame[:1] == _MARK and len(frame) > _STAMP.size else None


class StampingCodec:
    """The `Codec` of a replica's log. It puts `stamp` before each frame that another replica needs it for.

    Attributes:
        is_muted: whether to drop all rows but those of the channels `WHILE_MUTED`.
    """

    def __init__(self, codec: Codec) -> None:
        self.stamp = Stamp()
        self.is_muted = False
        self._codec = codec

    def encode(self, letters: Letters, frame_bytes: int, unsendable: Unsendable) -> Iterator[bytes]:
        """Encode rows into frames."""
        if self.is_muted:
            letters = {channel: rows for channel, rows in letters.items() if channel in WHILE_MUTED}
            if not letters:
                return iter(())
        prefix = b"" if _FOR_OPERATORS.issuperset(letters) else _STAMP.pack(_MARK, *self.stamp)
        return map(prefix.__add__, self._codec.encode(letters, frame_bytes - _STAMP.size, unsendable))

    def decode(self, frame: bytes, refuse: Refuse) -> list[tuple[str, list[PlainRow]]]:
        """Decode a frame, with or without a stamp."""
        return self._codec.decode(frame[_STAMP.size :] if frame[:1] == _MARK else frame, refuse)
