"""Defines `Recorder`, which a running node calls for each tick, each frame of messages, and each wait for the disk.

The recorder turns each call into a note: a plain tuple, as `event_tuple_format.py` describes. After each tick, the `RecordingWriter`
encodes the new notes into a buffer. A timer appends that buffer to the file four times a second. Each file begins with a checkpoint, which
is a copy of all tables.

We encode after each tick, because encoding many notes at once later would cost twice as much. By then the rows have left the processor's
cache, and the garbage collector has traversed each of them.
"""

from __future__ import annotations

import logging
import math
import os
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from time import monotonic
from typing import Any
from zlib import crc32

from bloompy.base.limits import Limits
from bloompy.base.os_compat import thread_time
from bloompy.base.resource_errors import described, is_shortage
from bloompy.base.throttled_failure_log import only_watches
from bloompy.engine.rows.tick_types import PlainRow, Tick, TickBatch
from bloompy.program import Bloom, machine_of
from bloompy.runtime.interfaces import Clock, Timer
from bloompy.runtime.recording.event_tuple_format import (
    ENDED,
    FAILED,
    FRAME_RECEIVED,
    FRAME_SENT,
    LEADS,
    TAG,
    TICK,
    WAIT,
    Note,
    plain_changes,
)
from bloompy.runtime.recording.file_ring import OPEN_SHARE, FileRing, NoRoom
from bloompy.runtime.recording.gc_pauses import GC_PAUSES
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.redaction import redactor_for
from bloompy.runtime.recording.writer import NO_ROOM, RecordingWriter
from bloompy.schema import Key

FLUSH_S = 0.25
"""A note is written to the file at most this long after its event. A node that is killed loses its unwritten notes."""
CPU_S = 0.002
"""The processor time is read at most once in this interval, because reading it takes a system call."""
IDLE_NOTES = 100
"""An idle node keeps at most this many notes about garbage collections in its process."""
WAITING_BYTES = 8_000_000
"""At a replica, the notes that aren't encoded yet keep the rows of received frames up to this size."""
TRIM_S = 1.0
"""The recorder checks the free disk space and the age of its files at this interval, even while its node is idle."""
RETRY_S = 10.0
"""After a shortage of disk space, memory or file descriptors, the recorder tries again after this time."""

_LOG = logging.getLogger("bloompy.node")


class Recorder:
    """Records one run of a node, from its first tick until `close`.

    No method raises an error: if anything goes wrong, the recorder stops and the node keeps running.
    If the cause is a shortage, such as a full disk, the recorder begins a new file once the resource is available again.

    Args:
        program: the node's instance, which already has its address and its durable rows.
        directory: where the files go. With None, they go into a temporary directory that `close` deletes.
        limits: the limits for the size and age of the files, and for the processor time of recording.
        clock: runs the recorder's timers, in the node's thread and between ticks.
        transport: the node's transport. Its `frame_no`, if it has one, is the number of the frame that it last sent or received.
            Its `secret`, if it has one, is the key for the hashes of private values.
        name: the node's name.

    Attributes:
        life: identifies this run of the node. It equals `RecordingHeader.life` in the files of this run.
        kept_s: notes stay in the files for at least this long, unless the size limit forces them out earlier.
        on_failure: a callback that gets the error of each failed tick.
    """

    def __init__(
        self, program: Bloom, directory: str | os.PathLike[str] | None, limits: Limits, clock: Clock, transport: Any = None, name: str = ""
    ) -> None:
        self._machine = machine = machine_of(program)
        self._clock = clock
        self._counting_transport = transport if hasattr(transport, "frame_no") else None
        self._ring = FileRing(directory, limits.recorded_bytes, limits.recorded_s)
        header = RecordingHeader.of(program, name)
        redactor = redactor_for(type(program), transport)
        self.life = header.life
        self.kept_s = (1 - OPEN_SHARE) * limits.recorded_s
        self._writer = RecordingWriter(machine, header, self._ring, limits.recorded_share, redactor)
        self._given = self._writer.given
        collections = machine.program.collections
        rules = machine.program.rules
        self._key_functions = {table.name: table.schema.key_of for table in collections if table.kind == "table"}
        table_names = set(self._key_functions)
        # The tables that `<=` fills. They can change during a tick, and not only at its start.
        self._derived_tables = {rule.head for rule in rules if rule.operator == "<="} & table_names
        # The scratches that `<+` or `<+-` fill. A replay that starts at a tick cannot derive their rows, so those rows are recorded.
        self._carried_scratches = sorted({rule.head for rule in rules if rule.operator in ("<+", "<+-")} - table_names)
        # Two kinds of program always need the slow path of `ticked`. The fast path would miss the rows that `<=` inserts into tables.
        # It would also miss the rule counts that the stage `traced` adds to a tick's input.
        self._needs_slow_path = bool(self._derived_tables) or any(collection.counts for collection in collections)
        self._may_refuse_calls = machine.refuse_call is not None  # A refusal becomes a part of its tick's input.
        self._notes: list[Note] = []  # the notes that the writer has not encoded yet
        self._held_from: int | None = None  # between `hold` and `release`, how many notes came before
        self._waiting_bytes = 0  # the size of the frames that `came_to_replica` has added to the notes with their rows
        self._is_flush_due = False  # a flush waits for `release`
        self._cpu_s = 0.0  # the thread's processor time at the last reading
        self._next_cpu_reading = 0.0  # by the monotonic clock
        self._flush_timer: Timer | None = None
        self._stopped = ""  # the reason why the recorder is stopped, or "" while it records
        self._retry_at = math.inf  # by the monotonic clock; finite only during a shortage
        self.on_failure: Callable[[BaseException], None] = lambda error: None
        self._attempt(self._begin)
        self._trim_timer = clock.call_at(clock.now() + TRIM_S, self.trim)
        GC_PAUSES.listen(self._garbage_collected)

    @property
    def directory(self) -> Path | None:
        """The directory of the files. It is None if another node has locked it, or if a temporary directory has not been created yet."""
        return self._ring.directory

    def state(self) -> dict[str, Any]:
        """Return the state for monitoring.

        The key "on" says whether rows are recorded now, and "why" has the reason if they are not. "gaps" is `RecordingWriter.gaps`.
        """
        why = self._stopped or self._writer.left_out
        return {"on": not why, "why": why, "gaps": list(self._writer.gaps)}

    # -- Taking notes. These methods run for every tick or frame, so they avoid calls and allocations.

    def ticked(self, batch: TickBatch, tick: Tick, start: float) -> None:
        """Record a tick that has just ended. It began at `start`, by the monotonic clock."""
        try:
            end = monotonic()
            if end > self._next_cpu_reading:
                self._cpu_s = thread_time()
                self._next_cpu_reading = end + CPU_S
            if self._flush_timer is None:
                self._schedule_flush()
            self._given.update(batch.events)
            # If `left_out` is set, only times are recorded, and no rows. It is also set while the recorder is stopped.
            if self._writer.left_out:
                self._notes.append((TICK, batch.step, start, end, self._cpu_s))
                return
            if self._may_refuse_calls:
                batch = self._machine.with_refusal(batch)
            # Fast path: usually the only changes to tables are those that the previous tick left pending. They are in `tick.ahead`.
            moved = tick.ahead
            changes = None
            carried = None
            if batch.changes or self._needs_slow_path or moved is None:
                batch = self._machine.with_counts(batch)
                moved = self._table_changes(batch, tick)
                changes = plain_changes(batch.changes)
                self._given.update(batch.events)
            evaluator = self._machine.evaluator
            for name in self._carried_scratches:
                if rows := evaluator.read(name):
                    carried = {**(carried or {}), name: (*rows.values(),)}
            events = batch.events
            notes, self._notes = self._notes, []
            notes.append((TICK, batch.step, start, end, self._cpu_s, batch.now, batch.rand, events, changes, moved, carried, tick.sent))
            if self._held_from is not None:
                self._notes = notes
            elif not self._stopped and self._writer.add(notes):
                # The buffer is full. The write is deferred, so that the messages of this tick leave first.
                self._clock.call_soon(self.flush)
        except Exception as error:  # the recorder only watches, so its failure ends the recording and not the node
            self._stop(error)

    def came(self, peer: str, frame: bytes | None, letters: list[tuple[str, list[PlainRow]]]) -> None:
        """Record a frame that has arrived, with its `(channel, rows)` pairs. `frame` is None if the peer is in this process."""
        try:
            # Both ends compute the same number for a frame, so that a reader can match the sent frame with the received one.
            # See `FrameRecord.number`.
            if frame is None:
                number = 0
            elif self._counting_transport:
                number = self._counting_transport.frame_no
            else:
                number = ~crc32(frame)
            if self._writer.left_out and not self._writer.keeps_received_rows:
                letters = [(channel, []) for channel, _ in letters]
            self._notes.append((FRAME_RECEIVED, monotonic(), peer, number, letters))
            # The note must be written even if no tick follows.
            if self._flush_timer is None:
                self._schedule_flush()
        except Exception as error:  # the recorder only watches, so its failure ends the recording and not the node
            self._stop(error)

    def went(self, time: float, peer: str, frame: bytes | None, channels: Iterable[str]) -> None:
        """Record a frame that has just been sent. `frame` is None if the peer is in this process.

        The caller reads `time` before sending, because the peer may receive the frame before this call.
        The rows are not recorded again: a reader finds them in the ticks that sent them.
        """
        try:
            # This repeats the lines in `came`, to save a call for each frame.
            if frame is None:
                number = 0
            elif self._counting_transport:
                number = self._counting_transport.frame_no
            else:
                number = ~crc32(frame)
            self._notes.append((FRAME_SENT, time, peer, number, (*channels,)))
            if self._flush_timer is None:
                self._schedule_flush()
        except Exception as error:  # the recorder only watches, so its failure ends the recording and not the node
            self._stop(error)

    def synced(self, start: float) -> None:
        """Record a wait for the disk that began at `start` and has just ended."""
        try:
            self._notes.append((WAIT, start, monotonic(), "disk"))
        except Exception as error:  # the recorder only watches, so its failure ends the recording and not the node
            self._stop(error)

    @only_watches
    def failed(self, batch: TickBatch, error: BaseException, start: float) -> None:
        """Record a tick that raised an error and was rolled back. Then call `on_failure`."""
        tick_input = batch.now, batch.rand, batch.events, plain_changes(batch.changes)
        self._notes.append((FAILED, batch.step, start, monotonic(), _error_text(error), *tick_input))
        if self._flush_timer is None:
            self._schedule_flush()
        self.on_failure(error)

    @only_watches
    def led(self, leads: bool) -> None:
        """Record that the node has become the leader (True), or is no longer the leader (False)."""
        self._writer.leads = leads
        self._notes.append((LEADS, monotonic(), self._machine.step, leads))
        if self._flush_timer is None:
            self._schedule_flush()

    def _table_changes(self, batch: TickBatch, tick: Tick) -> dict[str, Mapping[Key, PlainRow | None]]:
        """Return a tick's changes as `{table: {key: new row}}`, for the field `moved` of its note. A deleted key maps to None.

        This is the slow path. It also covers changes that callers staged, and rows that `<=` inserted.
        """
        if tick.ahead is None:  # only the default evaluator provides `ahead`
            moved = {}
            deltas = [(name, tick.inserted.get(name, ()), tick.deleted.get(name, ())) for name in self._key_functions]
        else:
            # `tick.ahead` has all changes, except for the tables in `incomplete`.
            incomplete = self._derived_tables.union(batch.changes)
            moved = {name: rows for name, rows in tick.ahead.items() if name not in incomplete}
            deltas = [(relation.name, inserted, deleted) for relation, inserted, deleted in tick.relations if relation.name in incomplete]
        for name, inserted, deleted in deltas:
            if inserted or deleted:
                key_of = self._key_functions[name]
                # The inserted rows come last, so that a key whose row was replaced maps to its new row.
                moved[name] = {**dict.fromkeys(map(key_of, deleted)), **dict(zip(map(key_of, inserted), inserted, strict=True))}
        return moved

    def _garbage_collected(self, start: float, end: float) -> None:
        """Record a long pause of the garbage collector."""
        # Any thread may call this method, so it cannot schedule a flush. An idle node has no flush scheduled, so we limit the number of its
        # notes.
        if self._flush_timer is not None or len(self._notes) < IDLE_NOTES:
            self._notes.append((WAIT, start, end, "garbage"))

    # -- Writing

    def _schedule_flush(self) -> None:
        self._flush_timer = self._clock.call_at(self._clock.now() + FLUSH_S, self.flush)

    def flush(self) -> None:
        """Write all notes so far, and begin a new file if one is due. Call this only between ticks."""
        if self._flush_timer is not None:
            self._flush_timer.cancel()
        self._flush_timer = None
        self._is_flush_due = self._held_from is not None
        # While ticks are held back, the tables have rows that no checkpoint may copy.
        self._attempt(self._writer.write if self._is_flush_due else self._write_and_rotate)
        self._write_checkpoint()

    def _write_and_rotate(self) -> None:
        self._write_notes()
        self._writer.rotate_if_due(monotonic())

    def _write_notes(self) -> None:
        self._waiting_bytes = 0
        notes, self._notes = self._notes, []
        if notes:
            self._writer.add(notes)
        self._writer.write()

    def _write_checkpoint(self) -> None:
        """Write one piece of the checkpoint, and schedule the next piece. Ticks can run between the pieces."""
        if self._attempt(self._writer.write_piece):
            self._clock.call_soon(self._write_checkpoint)

    def _attempt(self, work: Callable[..., bool | None], *arguments: Any) -> bool | None:
        """Call `work` and return its result. If it raises an error, stop the recorder. Return None if the recorder is stopped."""
        if self._stopped:
            self._notes = []
            return None
        try:
            return work(*arguments)
        except Exception as error:  # neither a full disk nor a value that cannot be encoded may stop the node
            self._stop(error)
            return None

    # -- Replicas

    def came_to_replica(self, peer: str, frame: bytes | None, letters: list[tuple[str, list[PlainRow]]]) -> None:
        """Do the same as `came`, but leave out the rows beyond `WAITING_BYTES`.

        On a single node, the next tick encodes the notes. Here they may wait for a commit, and would keep even the rows that were dropped.
        """
        waiting_bytes = self._waiting_bytes + len(frame or b"")
        if waiting_bytes <= WAITING_BYTES:
            self._waiting_bytes = waiting_bytes
        else:
            letters = [(channel, []) for channel, _ in letters]
        self.came(peer, frame, letters)

    def hold(self) -> None:
        """Keep the next ticks out of the files until `release`. A leader's ticks count only when its group has committed them."""
        self._held_from = len(self._notes)

    def release(self, is_committed: bool) -> None:
        """End `hold`. Record the ticks since then if they are committed, and drop them otherwise."""
        held_from, self._held_from = self._held_from, None
        if held_from is None:
            return
        if not is_committed:
            self._notes[held_from:] = [note for note in self._notes[held_from:] if note[TAG] not in (TICK, FAILED)]
            return
        self._waiting_bytes = 0
        notes, self._notes = self._notes, []
        if (notes and self._attempt(self._writer.add, notes)) or self._is_flush_due:
            self.flush()

    def pause(self, why: str) -> None:
        """Record only frames and times from now on, because the tables change without ticks. With "", record rows again."""
        if why != self._writer.paused:
            self._attempt(self._write_last)
            self._writer.paused = why
            self._attempt(self._writer.begin)
            if self._flush_timer is None:
                self._schedule_flush()

    # -- Errors and shortages

    @only_watches
    def _stop(self, error: Exception) -> None:
        """Drop the unwritten notes and stop recording. After a shortage, `trim` retries later. After any other error, the stop is final."""
        self._notes = []
        if self._stopped:
            return
        is_first_failure = self._retry_at == math.inf
        self._stopped = NO_ROOM if isinstance(error, NoRoom) else f"it could not write: {_error_text(error)}"
        self._retry_at = monotonic() + RETRY_S if is_shortage(error) else math.inf
        self._writer.interrupt(self._stopped)
        if is_first_failure:
            retry_text = " It will try again." if is_shortage(error) else ""
            _LOG.warning("%s no longer records: %s.%s", self._machine.me, self._stopped, retry_text)

    def _begin(self) -> None:
        self._ring.take_over()
        self._writer.begin()

    @only_watches
    def trim(self) -> None:
        """Delete the files that are too old or exceed the disk quota, and resume recording after a shortage.

        A timer calls this method every `TRIM_S` seconds, between ticks.
        """
        self._trim_timer.cancel()
        self._trim_timer = self._clock.call_at(self._clock.now() + TRIM_S, self.trim)
        was_open = self._ring.is_open
        try:
            self._ring.trim()
        except OSError as error:
            self._stop(error)
        lost_open_file = was_open and not self._ring.is_open
        if lost_open_file or not self._ring.allowed_bytes:
            self._stop(NoRoom())
        if monotonic() >= self._retry_at and self._held_from is None:
            self._retry()
        elif not self._stopped and self._writer.is_overdue:
            # An idle node does not flush by itself, but its file must still be closed before the notes in it get too old.
            self.flush()

    def _retry(self) -> None:
        """Try to record again after a shortage.

        `_retry_at` stays finite until a flush has succeeded. That way `_stop` logs only one warning for a long shortage.
        """
        self._stopped = ""
        self._notes = []
        self._attempt(self._begin)
        self.flush()
        if not self._stopped:
            self._retry_at = math.inf
            _LOG.info("%s records again", self._machine.me)

    # -- Closing

    @only_watches
    def close(self, error: BaseException | None = None) -> None:
        """Write the remaining notes, and stop recording.

        `error` is the error that stopped the node, if any. Without an error, a temporary directory is deleted.
        """
        GC_PAUSES.forget(self._garbage_collected)
        # The ticks before an error explain it, even if the group has not committed them.
        self.release(is_committed=error is not None)
        self._trim_timer.cancel()
        if self._flush_timer is not None:
            self._flush_timer.cancel()
        if error is not None or not self._ring.temporary:
            self._notes.append((ENDED, monotonic(), "" if error is None else _error_text(error)))
            self._attempt(self._write_last)
        self._stopped = self._stopped or "the node has stopped"
        self._retry_at = math.inf
        self._ring.close()
        if error is None:
            self._ring.delete_if_temporary()
        elif self.directory is not None:
            _LOG.error("%s has recorded its last minutes in %s", self._machine.me, self.directory)

    def _write_last(self) -> None:
        """Write the remaining notes, and the whole rest of the checkpoint."""
        self._write_notes()
        while self._writer.write_piece():
            pass


def _error_text(error: BaseException) -> str:
    """Describe an error in at most 2,000 characters."""
    return described(error)[:2_000]
