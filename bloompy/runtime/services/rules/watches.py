"""The rules that give a watcher a snapshot of some rows, and then each change once and in order.

All watchers of the same rows share a *selection*. The service keeps a copy of these rows as they were in the last tick, and appends each
difference to a numbered log. A watcher asks for the changes after the last one that it has, which also acknowledges that one. All this
is in tables, so it survives whatever the user's tables survive.

A snapshot comes in pages, in the order of the rows' bytes. Each answer also has all changes since the answer before. A client that applies
these changes to its earlier pages therefore has the exact rows of one tick when the last page arrives.

A change is identified by its number and its *stamp*, the time of its tick. A restored service may use a number again, but not both.

A rule that reads the time or an input is evaluated from scratch in every tick. Such rules therefore never loop over all watchers.

`collection_rules.py` fills the inputs of `Watches`.
"""

from __future__ import annotations

from hashlib import blake2b

from bloompy import agg
from bloompy.language.compiler.rule_decorators import rule
from bloompy.language.declarations import channel, interface, scratch, table
from bloompy.program import Bloom
from bloompy.runtime.services.news import PAGE_ROWS, change_data, joined, page_data
from bloompy.runtime.services.protocol import FULL, LOST, OK, OPENING, RESPONSE_SCHEMA
from bloompy.runtime.services.rules.call_records import ROW_BYTES

WATCH_S = 60.0
"""A watch ends if its client hasn't asked for this long."""
MAX_WATCHER_BYTES = 16_000_000
"""The watchers have at most this size in all."""
MAX_CHANGE_BYTES = 16_000_000
"""The changes that some watcher still needs have at most this size in all."""
BATCH = 1_000
"""An answer has at most this many changes."""


def selection_of(collection: str, values: bytes) -> bytes:
    """Return the short name of a selection."""
    return blake2b(values, digest_size=16, key=blake2b(collection.encode()).digest()).digest()


class Watches(Bloom):
    """Keeps the watches of all public collections."""

    # A watcher has the changes up to (after, stamp). It wants the page after `position`, or if that is None, the next change.
    polled = interface.input("watch, no, client -> after, stamp, position, closes, collection, values")
    # Somebody watches the rows of a collection that have these packed values.
    selected = interface.output("selection -> collection, values")
    # This version of the program can evaluate the selection.
    understood = interface.input("selection")
    # This packed row belongs to the selection now.
    shown = interface.input("selection, row")
    # The answer to a client's request.
    response = channel(RESPONSE_SCHEMA)

    # The client of this watch has recently asked.
    watcher = table("watch: str -> selection: bytes, collection: str, values: bytes", ttl_s=WATCH_S)
    # The latest poll of a watcher.
    poll = table(
        "watch: str -> no: int, client: str, collection: str, after: int, stamp: float, position: bytes | None",
        default=(0, "", "", OPENING, 0.0, None),
    )
    # The poll with this number has had its answer, and no copy of it has come since.
    answered = table("watch: str -> no: int")
    # This row belonged to the selection after its `last_change`.
    told = table("selection: bytes, row: bytes")
    # A change that some watcher may still need.
    change = table("selection: bytes, number: int -> stamp: float, data: bytes")
    # The latest change of a selection. A new one starts with the number 0.
    last_change = table("selection: bytes -> number: int, stamp: float")
    # All watchers of the selection have this change and the earlier ones.
    trimmed = table("selection: bytes -> number: int, stamp: float")

    # The poll needs an answer.
    open_poll = scratch(poll.schema)
    # The selection has no log yet.
    unstarted = scratch("selection")
    # The size of all watchers.
    watcher_size = scratch("-> size_bytes", default=0)
    # The row has entered the selection since the last tick, or left it.
    moved = scratch("selection, row -> is_new")
    # All such rows of a selection that had watchers before.
    moves = scratch("selection -> rows")
    # The poll needs an answer, and the log has all that follows its last change.
    due = scratch("watch -> selection, after, position")
    # This is a part of the answer to the watcher's poll.
    part = scratch("watch, number -> data")
    # All parts of that answer.
    answer = scratch("watch -> parts")
    # Every watcher of the selection has the changes up to this number.
    slowest = scratch("selection -> after")
    # The size of a selection's changes.
    backlog = scratch("selection -> size_bytes")
    # The size of all changes.
    backlog_size = scratch("-> size_bytes")
    # The changes are too large, and this selection has most of them.
    overflowing = scratch("-> selection")

    @rule
    def take_polls(self) -> None:
        """Store each poll, unless it is a late copy of an earlier one. Only the first poll can create a watcher."""
        self.watcher_size <= ((agg.sum(3 * ROW_BYTES + len(w.watch) + len(w.values)),) for w in self.watcher)
        self.selected <= ((w.selection, w.collection, w.values) for w in self.watcher)
        for p in self.polled:
            if p.closes:
                self.watcher <- (p.watch,)
            elif p.no >= self.poll[p.watch].no:
                has_room = self.watcher_size.size_bytes + len(p.values) < MAX_WATCHER_BYTES
                if p.watch in self.watcher or (p.after == OPENING and has_room):
                    self.answered <- (p.watch,)
                    self.watcher <+- (p.watch, selection_of(p.collection, p.values), p.collection, p.values)
                    self.poll <+- (p.watch, p.no, p.client, p.collection, p.after, p.stamp, p.position)
                else:
                    self.response <~ (p.client, p.watch, p.no, p.collection, FULL if p.after == OPENING else LOST, b"")
        self.open_poll <= (p for p in self.poll if not self.answered(watch=p.watch, no=p.no))
        self.response <~ ((p.client, p.watch, p.no, p.collection, LOST, b"") for p in self.open_poll if p.watch not in self.watcher)
        self.poll <- (p for p in self.poll if p.watch not in self.watcher)
        self.answered <- (a for a in self.answered if a.watch not in self.watcher)

    @rule
    def log_changes(self) -> None:
        """Compare each selection with its copy. The first difference only fills the copy, so it is no change."""
        self.moved <= ((s.selection, s.row, True) for s in self.shown if (s.selection, s.row) not in self.told)
        self.moved <= ((t.selection, t.row, False) for t in self.told if (t.selection, t.row) not in self.shown)
        self.told <+ ((m.selection, m.row) for m in self.moved if m.is_new)
        self.told <- ((m.selection, m.row) for m in self.moved if not m.is_new)
        self.unstarted <= (u for u in self.understood if u.selection not in self.last_change)
        for u in self.unstarted:
            self.last_change <+ (u.selection, 0, self.now)
            self.trimmed <+ (u.selection, 0, self.now)
        self.moves <= (
            (m.selection, agg.collect((m.row, m.is_new)))
            for m in self.moved
            if m.selection in self.last_change and m.selection in self.understood
        )
        for m in self.moves:
            for last in self.last_change(selection=m.selection):
                self.change <+ (m.selection, last.number + 1, self.now, change_data(last.number + 1, self.now, m.rows))
                self.last_change <+- (m.selection, last.number + 1, self.now)

    @rule
    def answer_polls(self) -> None:
        """Send the changes that a watcher lacks, and then its next page. End a watch whose position the log doesn't have."""
        for p in self.open_poll:
            for w in self.watcher(watch=p.watch):
                if w.selection in self.understood and (
                    p.after == OPENING
                    or self.trimmed(selection=w.selection, number=p.after, stamp=p.stamp)
                    or self.change(selection=w.selection, number=p.after, stamp=p.stamp)
                ):
                    self.due <= (p.watch, w.selection, p.after, p.position)
                else:
                    self.watcher <- w
        for d in self.due:
            for last in self.last_change(selection=d.selection):
                if d.after != OPENING:
                    for number in range(d.after + 1, min(last.number, d.after + BATCH) + 1):
                        for c in self.change(selection=d.selection, number=number):
                            self.part <= (d.watch, number, c.data)
                if d.position is not None and (d.after == OPENING or last.number <= d.after + BATCH):
                    rows = sorted(t.row for t in self.told(selection=d.selection) if t.row > d.position)[:PAGE_ROWS]
                    self.part <= (d.watch, last.number + 1, page_data(last.number, last.stamp, rows))
        self.answer <= ((p.watch, agg.collect((p.number, p.data))) for p in self.part)
        for a in self.answer:
            for p in self.poll(watch=a.watch):
                self.response <~ (p.client, p.watch, p.no, p.collection, OK, joined(a.parts))
                self.answered <+- (p.watch, p.no)

    @rule
    def trim_log(self) -> None:
        """Delete the changes that nobody needs. If the rest is too large, end the watches that hold most of it."""
        self.slowest <= ((w.selection, agg.min(p.after)) for w in self.watcher for p in self.poll(watch=w.watch))
        for s in self.slowest:
            for newest in self.change(selection=s.selection, number=s.after):
                for t in self.trimmed(selection=s.selection):
                    self.trimmed <+- (s.selection, s.after, newest.stamp)
                    self.change <- ((s.selection, number) for number in range(t.number + 1, s.after + 1))
        self.change <- (c for c in self.change if c.selection not in self.understood)
        self.trimmed <- (t for t in self.trimmed if t.selection not in self.understood)
        self.last_change <- (last for last in self.last_change if last.selection not in self.understood)

        self.backlog <= ((c.selection, agg.sum(ROW_BYTES + len(c.data))) for c in self.change)
        self.backlog_size <= ((agg.sum(b.size_bytes),) for b in self.backlog)
        self.overflowing <= (
            (agg.argmax(b.selection, b.size_bytes),) for s in self.backlog_size if s.size_bytes > MAX_CHANGE_BYTES for b in self.backlog
        )
        for o in self.overflowing:
            for s in self.slowest(selection=o.selection):
                # If the slowest watcher has acknowledged a stored change, this tick trims the log, which may be enough.
                if (s.selection, s.after) not in self.change:
                    self.watcher <- (w for w in self.watcher(selection=o.selection) if self.poll(watch=w.watch, after=s.after))
