"""The hashes by which a notice names a row. The row itself may be large, and its columns may be in another order at the receiver."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from bloompy.errors import UsageError
from bloompy.schema import PlainRow, Schema

_MAX_HASHED_LENGTH = 10_000
"""A longer value is not an id, so we do not hash it to find a call."""

type Digests = tuple[tuple[str, int], ...]
"""The name and the hash of the value for each small column of a row."""


def digests_of(schema: Schema, row: PlainRow, max_length: float = _MAX_HASHED_LENGTH) -> Digests:
    """Return the digests of a row. Recordings keep a notice, so they leave out private values."""
    values = [(column.name, value) for column, value in zip(schema.columns, row, strict=True) if not column.private]
    return tuple((name, digest) for name, value in values if (digest := digest_of(value, max_length)) is not None)


def are_same_columns(ours: Digests, theirs: Digests) -> bool:
    """Return whether two rows agree. Two declarations of a channel may have other names, or the same names in another order."""
    if dict(ours).keys() == dict(theirs).keys():
        return dict(ours) == dict(theirs)
    return [digest for _, digest in ours] == [digest for _, digest in theirs]


def unordered(digests: Digests) -> frozenset[int]:
    """Return a key for an index, which is the same for any two rows that `are_same_columns`."""
    return frozenset(digest for _, digest in digests)


def digest_of(value: Any, max_length: float = _MAX_HASHED_LENGTH) -> int | None:
    """Return a hash that is the same in all processes, or None if the value is too long, or has none."""
    from bloompy.values.partition_hash import partition_of  # imported late, because few processes ever need it

    if not isinstance(value, str | bytes | tuple | frozenset) or len(value) <= max_length:
        with suppress(UsageError, RecursionError, ValueError):
            return partition_of(value, 2**62)
    return None
