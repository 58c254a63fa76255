"""Reconstructs the tables of a node after any recorded tick. It applies the recorded changes to a checkpoint, and runs no rule."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from bloompy.engine.rows.table_change_applier import Moved
from bloompy.runtime.explainer.tick_index import TickIndex, Unreadable
from bloompy.runtime.recording.event_tuple_format import EVENTS, FAILED, SENT, STEP, TAG, TICK, Note
from bloompy.runtime.recording.reader import RecordingFile
from bloompy.runtime.recording.records import TickRecord
from bloompy.runtime.recording.window import Tables
from bloompy.schema import Key, PlainRow

_MAX_SNAPSHOTS = 400
"""At most this many snapshots are cached."""
_MAX_CACHED_ROWS = 3_000_000
"""The limit for the rows in all cached snapshots. A table that several snapshots share counts once."""
_BLOCKS_BETWEEN_SNAPSHOTS = 8
"""While we apply the changes of many blocks, we cache one snapshot per this many blocks.

The recording stores a *note* (a record) for each tick, and groups the notes in blocks.
"""


class TableSnapshot(NamedTuple):
    """The tables after tick `step`. `given` names the collections that had received input by then (see `RecordingHeader.given`).

    Never change the tables: a table that has not changed is shared between snapshots.
    """

    step: int
    tables: Tables
    given: frozenset[str]


class TableSnapshots:
    """Computes and caches snapshots. A new snapshot starts from the nearest earlier snapshot in the cache, or from a checkpoint."""

    def __init__(self, index: TickIndex) -> None:
        self._index = index
        self._cache: dict[int, TableSnapshot] = {}  # by tick, least recently used first

    def after(self, step: int) -> TableSnapshot:
        """Return the snapshot after a tick. `step` must be at least `TickIndex.base`."""
        if (cached := self._cache.pop(step, None)) is not None:
            self._cache[step] = cached
            return cached
        snapshot = self._starting_point(step)
        if step > snapshot.step:
            # Cache some snapshots on the way, because provers go on to ask about earlier ticks.
            # We choose these points by counting back from the last block. The first block is never chosen.
            block_starts = [position.before for position in self._index.blocks_between(snapshot.step, step)]
            for stop in reversed(block_starts[:0:-_BLOCKS_BETWEEN_SNAPSHOTS]):
                snapshot = self._add_to_cache(self._advance(snapshot, stop))
        return self._add_to_cache(self._advance(snapshot, step))

    def tick_records(self, after: int, until: int) -> Iterator[TickRecord]:
        """Yield the records of the ticks from `after + 1` to `until`, with the rows that each tick inserted, deleted and sent."""
        tables = self.after(after).tables
        # The snapshot must not change, so the changes so far are kept here, by (table, key).
        overlay = dict[tuple[str, Key], PlainRow | None]()
        for step in range(after + 1, until + 1):
            note = self._index.note(step)
            time = self._index.time(step)
            inserted = dict[str, list[PlainRow]]()
            deleted = dict[str, list[PlainRow]]()
            for name, moved in self._index.moved(note).items():
                for key, new_row in moved.items():
                    old_row = overlay.get((name, key), tables[name].get(key))
                    if new_row != old_row:
                        overlay[name, key] = new_row
                        if new_row is not None:
                            inserted.setdefault(name, []).append(new_row)
                        if old_row is not None:
                            deleted.setdefault(name, []).append(old_row)
            yield TickRecord(self._index.batch(step), time, time, 0.0, inserted, deleted, sent=note[SENT])

    def _starting_point(self, step: int) -> TableSnapshot:
        """Return the snapshot from which `step` is cheapest to reach.

        That is the latest cached snapshot up to `step`, or the latest checkpoint.

        If the cached snapshot is older than the checkpoint, we compare the bytes to read. We use the checkpoint only if it is smaller than
        the recorded changes between the two.
        """
        checkpoint_file = next(file for file in reversed(self._index.files) if file.complete and file.header.step <= step)
        cached_step = max((cached for cached in self._cache if self._index.base <= cached <= step), default=None)
        if cached_step is not None:
            notes_bytes = sum(position.block.size for position in self._index.blocks_between(cached_step, checkpoint_file.header.step))
            checkpoint_bytes = sum(piece.size for piece in checkpoint_file.pieces)
            if notes_bytes <= checkpoint_bytes:
                return self.after(cached_step)
        return self._add_to_cache(self._read_checkpoint(checkpoint_file))

    def _read_checkpoint(self, file: RecordingFile) -> TableSnapshot:
        """Return the checkpoint of a file as a snapshot. Raise Unreadable if the file is damaged."""
        if (tables := file.checkpoint()) is None:
            raise Unreadable(f"{file.path} is damaged", hint="ask about another moment")
        for name, rows in tables.items():
            if name in self._index.lattices:
                tables[name] = dict(zip(rows, self._index.with_lattices(name, rows.values()), strict=True))
        return TableSnapshot(file.header.step, tables, file.header.given)

    def _advance(self, snapshot: TableSnapshot, step: int) -> TableSnapshot:
        """Return the snapshot after `step`, by applying the recorded changes to an earlier snapshot."""
        tables = dict(snapshot.tables)
        given = set(snapshot.given)
        for note in self._tick_notes(snapshot.step, step):
            # A failed tick changes no table, but its input still counts as received.
            given.update(note[EVENTS])
            if note[TAG] != TICK:
                continue
            for name, moved in self._index.moved(note).items():
                # Copy on write: only a table that changes is copied, and only once.
                if tables[name] is snapshot.tables[name]:
                    tables[name] = tables[name].copy()
                _apply_changes(tables[name], moved)
        return TableSnapshot(step, tables, frozenset(given))

    def _tick_notes(self, after: int, until: int) -> Iterable[Note]:
        """Return the notes of the committed and the failed ticks from `after + 1` to `until`."""
        notes = (note for position in self._index.blocks_between(after, until) for note in self._index.notes(position))
        return (note for note in notes if note[TAG] in (TICK, FAILED) and after < note[STEP] <= until)

    def _add_to_cache(self, snapshot: TableSnapshot) -> TableSnapshot:
        """Cache a snapshot and return it. If the cache is over a limit, evict its least recently used quarter."""
        self._cache[snapshot.step] = snapshot
        if len(self._cache) > 4 and (len(self._cache) > _MAX_SNAPSHOTS or self._cached_rows() > _MAX_CACHED_ROWS):
            for step in list(self._cache)[: len(self._cache) // 4]:
                del self._cache[step]
        return snapshot

    def _cached_rows(self) -> int:
        """Estimate the number of rows in the cache. A shared table counts once."""
        newest = next(reversed(self._cache.values()))
        # To save time, we skip small tables. A table is small if a copy in every snapshot would take at most a tenth of the limit.
        large_tables = [name for name, rows in newest.tables.items() if len(rows) * _MAX_SNAPSHOTS > _MAX_CACHED_ROWS / 10]
        sizes_by_id = {id(snapshot.tables[name]): len(snapshot.tables[name]) for snapshot in self._cache.values() for name in large_tables}
        return sum(sizes_by_id.values())


def _apply_changes(table: dict[Key, PlainRow], moved: Moved) -> None:
    """Apply one tick's changes to a table. `moved` maps each key to its new row, or to None for a deletion."""
    for key, row in moved.items():
        if table.get(key) != row:
            # Removing the key first puts a new row at the end. Provers then see the rows in the order of their insertion.
            table.pop(key, None)
            if row is not None:
                table[key] = row
