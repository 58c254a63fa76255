"""Replays only those recorded ticks that a "why" question needs, and checks each of them against its record.

A `Window` is divided into *stretches* of `STRETCH_TICKS` ticks.
Each stretch is replayed on its own, from the recorded tables.
"""

from __future__ import annotations

from bloompy.engine.provenance.replay import Replay, ReplayedFacts
from bloompy.engine.provenance.timeline import CollectionTimeline
from bloompy.errors import UsageError
from bloompy.program import Bloom
from bloompy.runtime.recording.replay import compare_tick, replay_of
from bloompy.runtime.recording.window import Window

STRETCH_TICKS = 1_000
"""The length of a stretch. A stretch begins by recomputing all views, which costs as much as a few hundred ticks."""


class _CheckedTickRange:
    """The replay of a window, or of one stretch of it. Each tick is compared with its record before its rows are used."""

    def __init__(self, window: Window, program: Bloom) -> None:
        self._window = window
        self.replay = replay_of(window, program)
        self._tables = {name for name, shape in window.header.shapes.items() if shape.kind == "table"}
        self._last_checked = self.replay.first  # all ticks up to this one match their records
        self._has_diverged = False  # whether the tick after `_last_checked` differs from its record

    def at(self, tick: int) -> ReplayedFacts:
        """Return the rows at the end of a tick. Raise UsageError if this tick or an earlier one differs from its record."""
        while self._last_checked < tick and not self._has_diverged:
            step = self._last_checked + 1
            try:
                mismatch = compare_tick(self._window.tick(step), self.replay.tick(step), self._tables, self._window.header)
                self._has_diverged = mismatch is not None
            except Exception:  # rules may raise anything, but the recorded tick raised nothing
                self._has_diverged = True
            if not self._has_diverged:
                self._last_checked = step
        if self._last_checked < tick:
            diverged = self._last_checked + 1
            raise UsageError(
                f"today's program does not repeat tick {diverged} of {self._window.header.address}, so it cannot explain this",
                hint="a function that the rules call has changed, or is not pure. Open the incident with the version that recorded it",
            )
        return self.replay.at(tick)


class LazyWindowReplay(Replay):
    """Provides the rows of any tick in a window.

    A *timeline* says in which ticks each row of a collection was present. The timelines of tables are read from the records.
    For all other rows, the stretch that contains the tick is replayed.

    Raises:
        UsageError: the window has no rows. The methods also raise it if the program does not repeat what the node did.
    """

    def __init__(self, window: Window, program: Bloom) -> None:
        full = replay_of(window, program)
        super().__init__(full.program, full.environment, full.restored, full.batches, resumed=bool(full.first))
        self._window = window
        self._instance = program
        self._stretches: dict[int, _CheckedTickRange] = {}  # by their number in the window, from 0
        self._full_replay: _CheckedTickRange | None = None  # created only for the timeline of a view
        self._tables = {collection.name for collection in self.program.collections if collection.kind == "table"}
        # If the replay resumes after the first tick, the restored tables already include that tick's changes.
        for tick in window.ticks[1:] if self.first else window.ticks:
            for name in tick.inserted.keys() | tick.deleted.keys():
                self.timelines[name].record_changes(tick.step, tick.inserted.get(name, ()), tick.deleted.get(name, ()))

    @property
    def progress(self) -> tuple[int, int]:
        """The pair `(ticks replayed so far, ticks in total)`, counting only the stretches that questions have touched."""
        replays = [stretch.replay for stretch in (*list(self._stretches.values()), self._full_replay) if stretch is not None]
        return sum(len(replay.ticks) for replay in replays), sum(len(replay.batches) for replay in replays)

    def at(self, tick: int) -> ReplayedFacts:
        """Return the rows that held at the end of a tick, by collection."""
        number = max(0, tick - self.first - 1) // STRETCH_TICKS
        if number not in self._stretches:
            start = self.first + number * STRETCH_TICKS
            self._stretches[number] = _CheckedTickRange(self._window.part(start, start + STRETCH_TICKS), self._instance)
        return self._stretches[number].at(tick)

    def timeline(self, collection: str) -> CollectionTimeline:
        """Return the timeline of a collection over the whole window. For anything but a table, all ticks must be replayed."""
        if collection in self._tables:
            return self.timelines[collection]
        if self.last - self.first <= STRETCH_TICKS:
            return self.at(self.last).replay.timelines[collection]
        self._full_replay = self._full_replay or _CheckedTickRange(self._window, self._instance)
        return self._full_replay.at(self.last).replay.timelines[collection]
