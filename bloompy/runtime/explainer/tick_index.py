"""Random access to the ticks of a recording, by number, by time, or by the values in their rows.

A recording stores a *note* for each tick, and groups the notes in blocks. A full recording has about 300,000 ticks, so a block is decoded
only when a question needs it. A search by value first looks for the pickled values in the raw bytes of a block, and skips the block if a
value is missing. Notes are plain tuples: `recording/event_tuple_format.py` lists their positions.
"""

from __future__ import annotations

import pickle
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any, NamedTuple

from attrs import evolve

from bloompy.engine.rows.table_change_applier import Moved
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.errors import UsageError
from bloompy.runtime.recording.block_format import RecordingBlock
from bloompy.runtime.recording.event_tuple_format import MOVED, START, STEP, TAG, TICK, Note, batch_of
from bloompy.runtime.recording.reader import RecordingFile
from bloompy.runtime.recording.records import FrameRecord
from bloompy.runtime.recording.values import BATCH_KIND, loads
from bloompy.runtime.recording.window_builder import WindowBuilder
from bloompy.schema import PlainRow, Schema

_CACHED_BLOCKS = 64
"""This many decoded blocks are cached."""


class BlockPosition(NamedTuple):
    """A block of notes in its file. `before` is the number of the last tick before the block."""

    file: RecordingFile
    block: RecordingBlock
    before: int


class Unreadable(UsageError):
    """A block that the question needs is damaged."""


class TickIndex:
    """Finds ticks by their number, their time, or the values in their rows.

    Args:
        files: consecutive files of the recording. They must contain the rows of their ticks, and not just the times.
            The first file must have a complete checkpoint. If the node is still running, use the index within `RecordingFile.kept_open`.
        lattices: the schemas of the collections that have lattice columns. They are needed because a file stores lattice values without
            their lattice type.

    Attributes:
        header: the header of the first file.
        base: the number of the last tick before the recording, or 0 if the recording has the node's first tick.
        last: the number of the last recorded tick.
        notes, ticks, frames: cached functions that take a `BlockPosition`. `notes` returns all notes of the block, `ticks` its `TICK`
            notes, and `frames` its received network frames.
    """

    def __init__(self, files: Sequence[RecordingFile], lattices: Mapping[str, Schema]) -> None:
        self.lattices = lattices
        self.notes = lru_cache(_CACHED_BLOCKS)(self._notes)
        self.ticks = lru_cache(_CACHED_BLOCKS)(self._ticks)
        self.frames = lru_cache(_CACHED_BLOCKS)(self._frames)
        # Maps (file, pickled collection name) to the offsets of the blocks that are known not to contain that name.
        self._blocks_without: dict[tuple[RecordingFile, bytes], set[int]] = {}
        self.follow(files)

    def follow(self, files: Sequence[RecordingFile]) -> None:
        """Update the index to the current list of files. The node appends to the last file, and deletes the first files."""
        self.files = list(files)
        self.header = files[0].header
        self.base = self.header.step
        self._blocks = [
            BlockPosition(file, block, before)
            for file in files
            for block, before in zip(file.notes, [file.header.step, *(previous.step for previous in file.notes)], strict=False)
        ]
        self._last_steps = [position.block.step for position in self._blocks]  # for each block, the last tick up to its end
        self.last = self._last_steps[-1] if self._last_steps else self.base
        self._blocks_without = {(file, name): offsets for (file, name), offsets in self._blocks_without.items() if file in self.files}

    # -- Lookup by number and by time

    def block_of(self, step: int) -> BlockPosition:
        """Return the block that contains a tick."""
        return self._blocks[bisect_left(self._last_steps, step)]

    def blocks_between(self, after: int, until: int) -> list[BlockPosition]:
        """Return the blocks that contain the ticks from `after + 1` to `until`."""
        if after >= until:
            return []
        return self._blocks[bisect_right(self._last_steps, after) : bisect_left(self._last_steps, until) + 1]

    def note(self, step: int) -> Note:
        """Return the note of a tick."""
        position = self.block_of(step)
        return self.ticks(position)[step - position.before - 1]

    def batch(self, step: int) -> TickBatch:
        """Return the input of a tick."""
        return batch_of(self.note(step))

    def time(self, step: int) -> float:
        """Return the time of day at which a tick began."""
        start: float = self.note(step)[START]
        return start + self.block_of(step).file.header.offset_s

    def step_at(self, time: float) -> int:
        """Return the last tick that began at or before a time of day, or `base` if there is no such recorded tick."""
        # Each block's header has the time at which the block ends. So the search finds the block first, and decodes only that block.
        block_index = bisect_left(self._blocks, time, key=lambda position: position.block.until + position.file.header.offset_s)
        if block_index == len(self._blocks):
            return self.last
        steps = range(self.base + 1, self.last + 1)
        low = self._blocks[block_index].before - self.base
        high = self._last_steps[block_index] - self.base
        return self.base + bisect_right(steps, time, low, high, key=self.time)

    # -- Rows

    def with_lattices(self, collection: str, rows: Iterable[PlainRow]) -> Iterable[PlainRow]:
        """Return recorded rows with the values in lattice columns converted back to their lattices."""
        schema = self.lattices.get(collection)
        return rows if schema is None else [schema.lifted(collection, row) for row in rows]

    def moved(self, note: Note) -> Mapping[str, Moved]:
        """Return what a tick wrote to tables, by table and key. Each value is the row after the tick, or None if the key was deleted.

        A write need not be a change: the table may already have had the same row.
        """
        moved: Mapping[str, Moved] = note[MOVED]
        if not self.lattices:
            return moved
        converted = {
            name: {key: row and schema.lifted(name, row) for key, row in moved[name].items()}
            for name, schema in self.lattices.items()
            if name in moved
        }
        return {**moved, **converted}

    # -- Search by value. These methods may also yield results that do not match, so the caller must check each result.

    def backwards(self, collection: str, values: Iterable[Any], until: int, after: int = 0) -> Iterator[Note]:
        """Yield the notes of the ticks that may mention this collection and these values, from tick `until` down to `after + 1`."""
        needles = _needles(collection, values)
        for position in reversed(self.blocks_between(max(after, self.base), until)):
            if self._contains_all(position.file, position.block, needles):
                yield from (note for note in reversed(self.ticks(position)) if after < note[STEP] <= until)

    def forwards(self, collection: str, values: Iterable[Any], after: int) -> Iterator[Note]:
        """Yield the notes of the ticks that may mention this collection and these values, from tick `after + 1` up to the last tick."""
        needles = _needles(collection, values)
        for position in self.blocks_between(after, self.last):
            if self._contains_all(position.file, position.block, needles):
                yield from (note for note in self.ticks(position) if note[STEP] > after)

    def checkpoint_rows(self, table: str, values: Iterable[Any]) -> Iterator[PlainRow]:
        """Yield rows that a table had before the first recorded tick. All rows with these values are among them."""
        file = self.files[0]
        needles = _needles(table, values)
        for block in file.pieces:
            if self._contains_all(file, block, needles):
                piece_table, rows = loads(_read_block(file, block))
                if piece_table == table:
                    yield from self.with_lattices(table, rows)

    def _contains_all(self, file: RecordingFile, block: RecordingBlock, needles: Sequence[bytes]) -> bool:
        """Return whether the raw bytes of a block contain all `needles`, the byte strings to search for.

        The first needle is the name of a collection. Most tables rarely change, so the blocks without that name are remembered.
        """
        name, *values = needles
        blocks_without_name = self._blocks_without.setdefault((file, name), set())
        if block.at in blocks_without_name:
            return False
        data = _read_block(file, block)
        if name not in data:
            blocks_without_name.add(block.at)
            return False
        # A batch frame encodes its values differently, so a block with one may have any of them.
        return all(value in data for value in values) or _pickled(BATCH_KIND) in data

    # -- Decoding blocks

    def _notes(self, position: BlockPosition) -> list[Note]:
        notes: list[Note] = loads(_read_block(position.file, position.block))
        return notes

    def _ticks(self, position: BlockPosition) -> list[Note]:
        return [note for note in self.notes(position) if note[TAG] == TICK]

    def _frames(self, position: BlockPosition) -> list[FrameRecord]:
        """Return the received frames that the ticks of a block may have processed, each with the tick that processed it.

        Such a frame may have arrived before the block began. So we start reading at the block that contains the previous tick.
        """
        last = bisect_left(self._last_steps, position.block.step)
        first = bisect_left(self._last_steps, position.before)
        header = evolve(position.file.header, step=self._blocks[first].before)
        # Only the frames are needed, so the builder can start with empty tables.
        builder = WindowBuilder(header, {name: {} for name in header.shapes}, float("-inf"), float("inf"))
        for block_position in self._blocks[first : last + 1]:
            builder.take(self.notes(block_position))
        return builder.window().received


def _read_block(file: RecordingFile, block: RecordingBlock) -> bytes:
    """Return the raw bytes of a block. Raise Unreadable if the block is damaged."""
    if (data := file.data(block)) is None:
        raise Unreadable(f"{file.path} is damaged", hint="ask about another moment")
    return data


def _needles(collection: str, values: Iterable[Any]) -> list[bytes]:
    """Return byte strings that occur in every block that mentions this collection and these values. The collection comes first.

    This works because a pickle stores each string and each integer in one piece.
    Only strings, bytes, and integers with an absolute value above 255 are used. A smaller integer would be found in almost any block.
    """
    searchable = [value for value in values if type(value) in (str, bytes) or (type(value) is int and abs(value) > 255)]
    return [_pickled(value) for value in (collection, *searchable)]


def _pickled(value: str | bytes | int) -> bytes:
    """Return bytes that every pickle with this value contains."""
    if isinstance(value, int):
        # Cut off the two bytes that name the protocol, and the final STOP opcode.
        return pickle.dumps(value, 3)[2:-1]
    data = value.encode(errors="surrogatepass") if isinstance(value, str) else value
    # A pickle stores a short string or bytes value as one length byte, followed by the data.
    return bytes([len(data)]) + data if len(data) < 256 else data
