"""Builds a `Window` from a checkpoint and the notes that follow it.

A checkpoint is a copy of all tables. A note is a tuple that records one event, such as a tick or a frame of messages.
Notes before the window only bring the tables up to date.
Notes inside the window become records. The note of a frame does not say which tick sent or processed the frame's rows.
The builder finds that tick by looking at the rows of the ticks. `event_tuple_format.py` lists the fields of each kind of note.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Any

from attrs import evolve

from bloompy.engine.rows.tick_types import TickBatch
from bloompy.runtime.groups.addresses import layout_of
from bloompy.runtime.groups.routing_channels import ROUTING_CHANNELS
from bloompy.runtime.recording.event_tuple_format import (
    ENDED,
    EVENTS,
    FAILED,
    FRAME_RECEIVED,
    FRAME_SENT,
    LEADS,
    MOVED,
    STEP,
    TAG,
    TICK,
    TIMES_ONLY_LENGTH,
    WAIT,
    Note,
    batch_of,
)
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.records import FailedTickRecord, FrameRecord, TickRecord, WaitRecord
from bloompy.runtime.recording.window import Tables, Window
from bloompy.schema import PlainRow

_MAX_WAITING_TICKS = 1_000
"""If no tick processes the rows of a received frame within this many ticks, the builder assumes that they became dead letters."""


class WindowBuilder:
    """Builds one window. Pass the notes of one run of a node to `take`, in order and without a gap, and then call `window`.

    Args:
        header: the header of the file in which the notes begin.
        tables: the checkpoint of that file. The builder changes these tables in place.
        since, until: the times of day at which the window begins and ends.
            The window also gets the last tick before `since`, because a replay starts from that tick.

    Attributes:
        step: the number of the last tick that `take` has seen.
    """

    def __init__(self, header: RecordingHeader, tables: Tables, since: float, until: float) -> None:
        self._header = header
        self._tables = tables
        self._since = since
        self._until = until
        self.step = header.step
        self._given = set(header.given)
        self._leads = header.leads
        self._window: Window | None = None  # None while all notes are from before `since`
        # The latest tick before `since`, and the notes after it. They go into the window, unless a later tick before `since` replaces them.
        self._held_back: list[Note] = []
        # Outgoing rows that we have not seen in a frame yet, as {(peer, channel): (last tick that added rows, rows)}.
        self._unsent: dict[tuple[str, str], tuple[int, list[PlainRow]]] = {}
        # The received frames that no tick has processed yet, each with the last tick before its arrival.
        self._unprocessed: list[tuple[FrameRecord, int]] = []

    def take(self, notes: list[Note]) -> None:
        """Process the next notes. Notes after `until` only advance `step`."""
        for note in notes:
            if note[TAG] in (TICK, FAILED):
                tag, step, time = note[:3]
                if tag == TICK:
                    self.step = step
            else:
                _, time = note[:2]
            time_of_day = time + self._header.offset_s
            if time_of_day > self._until:
                continue
            if self._window is None and time_of_day < self._since:
                self._hold_back(note)
            else:
                self._add(self._window or self._begin_window(), note)

    def window(self) -> Window:
        """Return the window so far. If all notes were from before `since`, the window has only the last tick."""
        return self._window or self._begin_window()

    def _hold_back(self, note: Note) -> None:
        """Keep a note from before `since`.

        If the note is a tick, first apply the effects of the notes that were kept so far, and then drop those notes.
        """
        if note[TAG] == TICK:
            for earlier in self._held_back:
                if earlier[TAG] == TICK and len(earlier) > TIMES_ONLY_LENGTH:
                    self._given.update(earlier[EVENTS])
                    self._apply(earlier[MOVED])
                elif earlier[TAG] == LEADS:
                    _time, _step, self._leads = earlier[1:4]
            self._held_back.clear()
        self._held_back.append(note)

    def _begin_window(self) -> Window:
        """Create the window with a copy of the current tables, and add the notes that were held back."""
        step_before = next((note[STEP] - 1 for note in self._held_back if note[TAG] == TICK), self._header.step)
        header = evolve(self._header, step=step_before, given=frozenset(self._given), leads=self._leads)
        self._window = Window(header, {name: dict(rows) for name, rows in self._tables.items()})
        for note in self._held_back:
            self._add(self._window, note)
        return self._window

    def _add(self, window: Window, note: Note) -> None:
        """Convert a note to a record with times of day, and add the record to the window."""
        tag = note[TAG]
        offset_s = self._header.offset_s
        if tag == TICK:
            window.ticks.append(self._tick_record(note))
        elif tag == FRAME_RECEIVED:
            time, peer, number, messages = note[1:]
            if not _only_routes([channel for channel, _ in messages]):
                of_program = [(channel, rows) for channel, rows in messages if channel not in ROUTING_CHANNELS]
                window.received.append(self._received_frame(time, peer, number, of_program))
        elif tag == FRAME_SENT:
            time, peer, number, channels = note[1:]
            if not _only_routes(channels):
                window.sent.append(self._sent_frame(time, peer, number, [name for name in channels if name not in ROUTING_CHANNELS]))
        elif tag == WAIT:
            start, end, cause = note[1:4]
            window.waits.append(WaitRecord(start + offset_s, end + offset_s, cause))
        elif tag == FAILED:
            _step, start, end, error = note[1:5]
            window.failures.append(FailedTickRecord(self._batch(note), start + offset_s, end + offset_s, error))
        elif tag == ENDED:
            time, error = note[1:3]
            window.ended = time + offset_s, error
        elif tag == LEADS:
            _time, step, leads = note[1:4]
            window.reigns.append((step, leads))
            if leads and self._header.group:
                # Only the leader of a group sends. So the rows of the ticks before never leave this replica.
                self._unsent.clear()

    # -- Ticks

    def _batch(self, note: Note) -> TickBatch:
        """Return the input of a `TICK` or `FAILED` note. If the note has only times, the tick's start stands in for `now`."""
        step, start = note[1:3]
        if len(note) == TIMES_ONLY_LENGTH:
            return TickBatch(step, start + self._header.offset_s)
        return batch_of(note)

    def _tick_record(self, note: Note) -> TickRecord:
        """Convert a `TICK` note to a record. Also apply the tick to the tables, and match it with frames."""
        _step, start, end, cpu_s = note[1:5]
        offset_s = self._header.offset_s
        tick = TickRecord(self._batch(note), start + offset_s, end + offset_s, cpu_s)
        if len(note) > TIMES_ONLY_LENGTH:
            moved, carried, sent = note[9:12]
            tick.inserted, tick.deleted = self._apply(moved)
            tick.carried = carried or {}
            tick.sent = sent
            self._match_received_frames(tick.batch)
            self._queue_sent_rows(tick)
        return tick

    def _apply(self, moved: Any) -> tuple[dict[str, list[PlainRow]], dict[str, list[PlainRow]]]:
        """Apply the field `moved` of a tick to the tables, and return `(inserted rows, deleted rows)`, each by table.

        A row that the tick deleted and inserted again is in neither result.
        """
        inserted = {}
        deleted = {}
        for name, rows_after in moved.items():
            table = self._tables[name]
            changed = [(key, table.get(key), new_row) for key, new_row in rows_after.items() if table.get(key) != new_row]
            for key, _, new_row in changed:
                if new_row is None:
                    del table[key]
                else:
                    table[key] = new_row
            if new_rows := [new_row for _, _, new_row in changed if new_row is not None]:
                inserted[name] = new_rows
            if old_rows := [old_row for _, old_row, _ in changed if old_row is not None]:
                deleted[name] = old_rows
        return inserted, deleted

    # -- Frames

    def _received_frame(self, time: float, peer: str, number: int, messages: Any) -> FrameRecord:
        """Return the record of a received frame. `_match_received_frames` sets its `step` later."""
        # The TCP transport names a peer that listens as "address (connection)". Only the address is kept.
        address, _, connection = peer.partition(" (")
        frame = FrameRecord(time + self._header.offset_s, address if connection else peer, number, dict(messages))
        self._unprocessed.append((frame, self.step))
        return frame

    def _match_received_frames(self, batch: TickBatch) -> None:
        """Assign this tick to the received frames that it processed.

        The tick processed a frame if the frame's first row is in the tick's input. The node's mailbox is first in, first out.
        So if several frames have the same row, the row belongs to the oldest frame.
        """
        unmatched = {channel: Counter(rows) for channel, rows in batch.events.items()} if self._unprocessed else {}
        waiting, self._unprocessed = self._unprocessed, []
        for frame, arrival_step in waiting:
            channel, rows = next(iter(frame.rows.items()), ("", []))
            if self._header.group:
                # A partition passes on the rows that it does not own, so the frame's first row may never be in a tick.
                taken = ((name, [row for row in frame.rows[name] if unmatched[name][row] > 0]) for name in frame.rows if name in unmatched)
                channel, rows = next(((name, own_rows) for name, own_rows in taken if own_rows), (channel, rows))
            if rows and channel in unmatched and unmatched[channel][rows[0]] > 0:
                frame.step = batch.step
                unmatched[channel].subtract(rows)
            elif rows and batch.step <= arrival_step + _MAX_WAITING_TICKS:
                self._unprocessed.append((frame, arrival_step))

    def _queue_sent_rows(self, tick: TickRecord) -> None:
        """Remember the rows that a tick sent to other nodes, until `_sent_frame` sees the frame that carried them."""
        for channel, rows in tick.sent.items():
            address_column = self._header.shapes[channel].address
            if address_column is None:  # a loopback or stdio
                continue
            for row in rows:
                peer = row[address_column]
                if peer != self._header.address:
                    _, queued = self._unsent.get((peer, channel), (0, []))
                    queued.append(row)
                    self._unsent[peer, channel] = tick.step, queued

    def _sent_frame(self, time: float, peer: str, number: int, channels: Any) -> FrameRecord:
        """Return the record of a sent frame. The note names only channels, so the frame gets the rows that were queued for them."""
        queued = {channel: self._take_queued(peer, channel) for channel in channels}
        rows_by_channel = {channel: rows for channel, (_, rows) in queued.items()}
        last_step = max((step for step, _ in queued.values()), default=0)
        return FrameRecord(time + self._header.offset_s, peer, number, rows_by_channel, last_step)

    def _take_queued(self, peer: str, channel: str) -> tuple[int, list[PlainRow]]:
        """Return the last tick that sent rows to a peer or its group, and remove the rows that surely went to this peer.

        The recording does not say which partition got which row. So with several partitions, only the receiver's record has the rows.
        The tick stays known, because another partition may get a frame from the same tick, or a new leader may get the frame again.
        """
        if (peer, channel) in self._unsent:
            return self._unsent.pop((peer, channel))
        for (address, name), (step, rows) in self._unsent.items():
            layout = layout_of(address) if name == channel and isinstance(address, str) else None
            if layout is not None and any(peer in members for members in layout):
                self._unsent[address, name] = step, []
                return step, rows if len(layout) == 1 and address != self._header.group else []
        return 0, []


def _only_routes(channels: Collection[str]) -> bool:
    """Return whether a frame has only messages with which a sender finds the right member of a group. No rule sees those."""
    return bool(channels) and all(channel in ROUTING_CHANNELS for channel in channels)
