"""Encodes and loads the snapshot of a large state a slice at a time. Between the slices, the replica goes on."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bloompy.schema import PlainRow
from bloompy_paxos.common.snapshot_chunks import rows_of
from bloompy_paxos.replication.state.checkpoints import CHECKPOINT, ROWS, decoded_state, progress_from
from bloompy_paxos.replication.state.committed import CommittedState
from bloompy_paxos.replication.state.entries import Change, encode
from bloompy_paxos.replication.state.snapshots import Snapshot, joined
from bloompy_paxos.replication.state.table_codecs import array_header


class SnapshotEncoding:
    """Makes the snapshot that a state has when you create this object.

    The chunks of `ROWS` join to one list of changes, as in any snapshot. But each slice begins a new chunk, and skips a number before it.
    So a receiver can decode the slices one by one, or the whole snapshot at once.
    """

    def __init__(self, state: CommittedState, chunk_bytes: int) -> None:
        self.slot = state.progress.slot
        self._chunk_bytes = chunk_bytes
        self._slices = state.frozen_slices()
        self._slice_count = 0
        self._head = self._chunks(state.progress.encoded(), 0)
        self._rows = [(len(self._head), b"")]  # The first chunk will have the length of the list.

    def step(self) -> Snapshot | None:
        """Encode a slice. If none is left, return the snapshot."""
        if (change := next(self._slices, None)) is not None:
            last_number, _ = self._rows[-1]
            self._rows += self._chunks(encode(change), last_number + 2)
            self._slice_count += 1
            return None
        self._rows[0] = (len(self._head), array_header(self._slice_count))
        return (CHECKPOINT, self._head), (ROWS, tuple(self._rows))

    def _chunks(self, data: bytes, first_number: int) -> tuple[tuple[int, bytes], ...]:
        size = self._chunk_bytes
        chunks = tuple(enumerate((data[start : start + size] for start in range(0, len(data), size)), first_number))
        hash(chunks)  # Bytes remember their hash. Otherwise the tick that gets the snapshot would compute all of them.
        return chunks


class SnapshotLoading:
    """Loads the result of a `SnapshotEncoding` into a state that nobody reads yet.

    Args:
        state: an empty state.
        pieces: the data of the pieces in which the snapshot has come, in order.
    """

    def __init__(self, state: CommittedState, pieces: Iterable[bytes]) -> None:
        self.state = state
        self._slices = _runs_of((number, name, data) for piece in pieces for name, rows in rows_of(piece) for number, data in rows)

    def step(self) -> list[PlainRow]:
        """Load a slice, and return its chunks as (number, name, data). Return none if the state is complete."""
        chunks = next(self._slices, [])
        if head := joined(chunks, CHECKPOINT):
            self.state.replace(progress_from(head), ())
        elif chunks:
            self.state.add_slice(decoded_state(joined(chunks, ROWS), Change))
        return chunks


def _runs_of(chunks: Iterable[PlainRow]) -> Iterator[list[PlainRow]]:
    """Split chunks wherever their numbers skip one."""
    run: list[PlainRow] = []
    for chunk in chunks:
        if run and chunk[0] != run[-1][0] + 1:
            yield run
            run = []
        run.append(chunk)
    yield run
