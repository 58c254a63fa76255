"""The whole state of a partition, for a replica that lags or for a backup. Its `Progress` has the catalog, so it names its own columns."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import count

from bloompy.schema import PlainRow
from bloompy_paxos.replication.state.checkpoints import CHECKPOINT, ROWS, Progress, decoded_state, progress_from
from bloompy_paxos.replication.state.entries import Change, encode

type Snapshot = tuple[tuple[str, tuple[tuple[int, bytes], ...]], ...]
"""The numbered chunks of the encoded `Progress`, under the name `CHECKPOINT`, and those of the encoded rows, under the name `ROWS`."""


def snapshot_of(progress: Progress, changes: list[Change], chunk_bytes: int) -> Snapshot:
    """Encode a state. `changes` write all its rows."""
    numbers = count()
    return tuple(
        (name, tuple((next(numbers), data[start : start + chunk_bytes]) for start in range(0, len(data), chunk_bytes)))
        for name, data in ((CHECKPOINT, progress.encoded()), (ROWS, encode(changes)))
    )


def joined(chunks: Iterable[PlainRow], wanted: str) -> bytes:
    """Return the bytes that a snapshot has under one name. Its chunks are given as (number, name, data)."""
    return b"".join(data for _, name, data in sorted(chunks) if name == wanted)


def state_in(chunks: list[PlainRow]) -> tuple[Progress, list[Change]]:
    """Undo `snapshot_of`."""
    return progress_from(joined(chunks, CHECKPOINT)), decoded_state(joined(chunks, ROWS), list[Change])
