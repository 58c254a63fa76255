"""Reads the files of a recording, even while the node appends to them and deletes them.

Each file has a *checkpoint* (a copy of all tables), followed by *notes* (one tuple for each event, such as a tick or a frame of messages).
A *stretch* is a list of files whose ticks follow each other without a gap. The reader turns each stretch into one `Window`.
A damaged block splits the window.
"""

from __future__ import annotations

import math
import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from itertools import pairwise
from pathlib import Path
from typing import Any, BinaryIO

from attrs import Factory, define, field

from bloompy.base.os_compat import portable_os
from bloompy.errors import UsageError, WireError
from bloompy.runtime.recording.block_format import MAGIC, READABLE_MAGICS, BlockKind, RecordingBlock, read_blocks
from bloompy.runtime.recording.event_tuple_format import STEP, TAG, TICK
from bloompy.runtime.recording.file_ring import files_of
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.values import loads
from bloompy.runtime.recording.window import Tables, Window
from bloompy.runtime.recording.window_builder import WindowBuilder


class FileDeleted(Exception):
    """The node has deleted a file of its recording since the reader listed that file."""


@define(eq=False)
class RecordingFile:
    """One file of a recording: its header, and the positions of the blocks that have been found so far.

    `open` reads only the header. Call `scan_new_blocks` to find the other blocks, and again whenever the file may have grown.

    Attributes:
        end: the position after the last known block.
        pieces: the blocks of the checkpoint.
        notes: the blocks of notes.
        complete: whether the whole checkpoint has been written.
    """

    path: Path
    header: RecordingHeader
    end: int
    pieces: list[RecordingBlock] = Factory(list)
    notes: list[RecordingBlock] = Factory(list)
    complete: bool = False
    _open_file: BinaryIO | None = field(default=None, init=False, repr=False)

    @classmethod
    def open(cls, path: Path) -> RecordingFile | None:
        """Read the header of a file. Return None if the header is incomplete or damaged. Raise UsageError if the format is newer."""
        with path.open("rb") as file:
            line = file.read(len(MAGIC))
            # `MAGIC[:-2]` is the first line without its version number and its newline.
            if line not in READABLE_MAGICS and line.startswith(MAGIC[:-2]) and line.endswith(b"\n"):
                raise UsageError(f"{path} was recorded by a later version of bloompy", hint="read it with that version")
            first = next(read_blocks(file, len(MAGIC)), None) if line in READABLE_MAGICS else None
            content = first and first.content(file)
        return cls(path, RecordingHeader.from_plain(loads(content)), first.end) if first and content else None

    def scan_new_blocks(self) -> None:
        """Find the blocks that the node has appended since the last call."""
        with self.path.open("rb") as file:
            for block in read_blocks(file, self.end):
                if block.kind == BlockKind.ROWS:
                    self.pieces.append(block)
                elif block.kind == BlockKind.NOTES:
                    self.notes.append(block)
                self.complete |= block.kind == BlockKind.COMPLETE
                self.end = block.end

    @property
    def since(self) -> float:
        """The time of day at which the file's notes begin, or infinity if it has none."""
        return self.notes[0].since + self.header.offset_s if self.notes else math.inf

    @property
    def until(self) -> float:
        """The time of day at which the file's notes end, or minus infinity if it has none."""
        return self.notes[-1].until + self.header.offset_s if self.notes else -math.inf

    def follows(self, other: RecordingFile) -> bool:
        """Return whether this file continues `other`.

        This file must come from the same run of the node, begin at the next tick, and have the same `header.left_out`.
        """
        last_step = other.notes[-1].step if other.notes else other.header.step
        is_same_run_and_mode = (self.header.life, self.header.left_out) == (other.header.life, other.header.left_out)
        return is_same_run_and_mode and self.header.step == last_step

    @contextmanager
    def kept_open(self) -> Iterator[BinaryIO]:
        """Keep the file open during a `with` block, so that its blocks stay readable even if the node deletes it. Calls may be nested.

        Raises:
            FileDeleted: the file is already gone.
        """
        if self._open_file is not None:
            yield self._open_file
            return
        # The file is opened outside a `with` statement, so that a FileNotFoundError from the caller's block is not taken for ours.
        # On Windows, only `portable_os.open` lets the node delete a file that we have open.
        try:
            file = open(self.path, "rb", buffering=0, opener=portable_os.open)  # noqa: SIM115
        except FileNotFoundError:
            raise FileDeleted(self.path) from None
        try:
            self._open_file = file
            yield file
        finally:
            self._open_file = None
            file.close()

    def data(self, block: RecordingBlock) -> bytes | None:
        """Return the raw bytes of a block, or None if the block is damaged or the node has deleted the file."""
        try:
            with self.kept_open() as file:
                return block.content(file)
        except FileDeleted:
            return None

    def content(self, block: RecordingBlock) -> Any:
        """Return the decoded content of a block, or None if the block is damaged or the node has deleted the file."""
        try:
            return None if (data := self.data(block)) is None else loads(data)
        except WireError:
            return None

    def checkpoint(self) -> Tables | None:
        """Return the tables as they were before the file's first tick, or None if the checkpoint is incomplete or damaged.

        A file that records only times and no rows needs no checkpoint. For such a file, return an empty dict.
        """
        if self.header.left_out:
            return {}
        if not self.complete:
            return None
        tables: Tables = {name: {} for name, shape in self.header.shapes.items() if shape.kind == "table"}
        for block in self.pieces:
            if (piece := self.content(block)) is None:
                return None
            table, rows = piece
            keys = map(self.header.shapes[table].key_getter, rows)
            tables[table].update(zip(keys, rows, strict=True))
        return tables


class RecordingReader:
    """Reads the recording in a directory. The files may come from several runs of the node, if the node has restarted.

    Example:

        from bloompy.runtime.recording.reader import RecordingReader

        for window in RecordingReader("replica-db.recording").windows():
            print(window.header.address, len(window.ticks))
    """

    def __init__(self, directory: str | os.PathLike[str]) -> None:
        self.directory = Path(directory)
        self._files: dict[Path, RecordingFile] = {}

    def files(self) -> list[RecordingFile]:
        """Return the files as they are now, oldest first. Only the blocks that are new since the last call are scanned."""
        files_by_path = {}
        for path in files_of(self.directory):
            try:
                if (file := self._files.get(path) or RecordingFile.open(path)) is not None:
                    file.scan_new_blocks()
                    files_by_path[path] = file
            except FileNotFoundError:  # the node has deleted the file since we listed it
                continue
        self._files = files_by_path
        return list(files_by_path.values())

    def wait_for_checkpoint(self, timeout_s: float = 3.0) -> None:
        """Wait until the last stretch is readable, or until the timeout.

        A running node writes a checkpoint piece by piece. A stretch that records rows becomes readable once one of its checkpoints is
        complete.
        """
        deadline = time.monotonic() + timeout_s
        while time.monotonic() < deadline:
            stretches = self.stretches()
            if not stretches or any(file.complete or file.header.left_out for file in stretches[-1]):
                return
            time.sleep(0.02)

    def stretches(self) -> list[list[RecordingFile]]:
        """Group the files into stretches, oldest first.

        A new stretch begins when the node restarts, and when it stops or resumes recording rows.
        """
        files = self.files()
        stretches = [files[:1]] if files else []
        for previous, file in pairwise(files):
            if not file.follows(previous):
                stretches.append([])
            stretches[-1].append(file)
        return stretches

    def windows(self, since: float = -math.inf, until: float = math.inf) -> list[Window]:
        """Return what happened between two times of day. There is a window for each stretch that has notes in that period."""
        stretches = [files for files in self.stretches() if any(file.since <= until and file.until >= since for file in files)]
        windows = list[Window]()
        for files in stretches:
            with ExitStack() as open_files:
                for file in files:
                    with suppress(FileDeleted):  # The window then begins at the next checkpoint.
                        open_files.enter_context(file.kept_open())
                windows += windows_of(files, since, until)
        return windows


def windows_of(files: list[RecordingFile], since: float, until: float) -> Iterator[Window]:
    """Yield the part of a stretch that lies between two times of day, as a window.

    A damaged block ends the window. Another window then begins at the next checkpoint.
    """
    builder = None
    for file in files[_first_file_needed(files, since) :]:
        if builder is None and file.since <= until and (tables := file.checkpoint()) is not None:
            builder = WindowBuilder(file.header, tables, since, until)
        if builder is not None and not _feed(builder, file, until):
            yield from _unless_empty(builder.window(), since)
            builder = None
    if builder is not None:
        builder.window().goes_on = any(file.until > until for file in files)
        yield from _unless_empty(builder.window(), since)


def _first_file_needed(files: list[RecordingFile], since: float) -> int:
    """Return the index of the last file that has a complete checkpoint and a tick before `since`, or 0 if there is none.

    A window needs the last tick before `since`, because a replay starts from that tick.
    """
    first_needed = 0
    for index, file in enumerate(files):
        first_with_tick = next((block for block in file.notes if block.step > file.header.step), None)
        if file.complete and first_with_tick is not None and first_with_tick.until + file.header.offset_s < since:
            first_needed = index
    return first_needed


def _feed(builder: WindowBuilder, file: RecordingFile, until: float) -> bool:
    """Pass a file's notes to the builder, up to a time of day. Return False if a block is damaged or a tick is missing."""
    for block in file.notes:
        if block.since + file.header.offset_s > until:
            break
        notes = file.content(block)
        if notes is None:
            return False
        first_step = next((note[STEP] for note in notes if note[TAG] == TICK), None)
        if first_step is not None and first_step != builder.step + 1:
            return False
        builder.take(notes)
    return True


def _unless_empty(window: Window, since: float) -> list[Window]:
    """Return a list with the window, or an empty list if nothing happened in it."""
    # A follower of a group has no ticks, but passes messages on. An incident needs these frames to trace a message to its sender.
    has_frames = any(frame.time >= since for frame in (*window.received, *window.sent))
    return [window] if window.ticks or window.failures or window.ended or has_frames else []
