"""The in-memory log of a node's notable events in the last day. A web page that you open later can still show these events.

Each event is a note: a dict with a `kind`, a serial number `no`, and the times `at` and `until` by the node's clock.
`until` is None while the event lasts.

| kind | what happened | further keys |
|---|---|---|
| started | the node started | |
| crashed | the node's previous process was killed; `at` is the time of its last record | |
| leads | the node was the leader | |
| rows | a collection in `__stories__` had rows | `collection`, `text`, `rank`, `rows`, `most`, `ended` |
| elections | the leader changed often; `until` is the latest change | `count`, `cause` (the likely cause, or "") |
| still | the node's event loop did not run | `cpu_s`, `disk_s` (processor time and fsync time in that period) |
| slow | requests took a second or more | `slowest` (as `TimedRequest.as_json` returns it) |
| hung up | a known node closed its connection | `address`, `identity`, `of` (its kind), `led` (whether it was the leader) |
| missed | a node was in a `__silent__` collection | `address`, `identity`, `of`, `seen` (when it last responded) |

In a "rows" note, `rank` is the position in `__stories__`, `rows` is the current number of rows, and `most` is the peak.
`ended` stays False if the node could not see the problem end. That happens when the node loses the leadership, or when the program's
`__unsure__` collection gets rows, which marks the other collections as unreliable.
"""

from __future__ import annotations

from typing import Any

type Note = dict[str, Any]

KEPT_S = 86_400.0
"""A note is dropped this many seconds after its event has ended."""
MOST = 100
"""The maximum number of notes of one kind. The limit is per kind, so that many slow requests cannot push out a change of leader."""


class EventLog:
    """The notes of one node. Observers poll it with `notes_since`, and get only the notes that have changed.

    Attributes:
        version: a counter that grows with each change. Each note carries the version of its own last change.
    """

    def __init__(self) -> None:
        self._notes: dict[str, list[Note]] = {}
        self._count = 0  # how many notes were ever added
        self.version = 0

    def add(self, kind: str, at: float, until: float | None, **details: Any) -> Note:
        """Add a note, and return it.

        If there are now too many notes of its kind, drop the oldest note that has ended. If none has ended, drop the oldest note.
        """
        self._count += 1
        note = {"kind": kind, "no": self._count, "at": at}
        self.change(note, until=until, **details)
        notes = self._notes.setdefault(kind, [])
        notes.append(note)
        if len(notes) > MOST:
            oldest_ended = (old_note for old_note in notes if old_note["until"] is not None)
            notes.remove(next(oldest_ended, notes[0]))
        return note

    def change(self, note: Note, **values: Any) -> None:
        """Update a note and give it a new version, so that observers get it again."""
        self.version += 1
        note.update(values, version=self.version)

    def notes_since(self, after: int, now: float) -> dict[str, Any]:
        """Return the current `version`, and the `notes` that changed after the version `after`, oldest first. Drop expired notes first."""
        if after == self.version:
            return {"version": after, "notes": []}
        for notes in self._notes.values():
            notes[:] = [note for note in notes if note["until"] is None or now - note["until"] < KEPT_S]
        changed = (note for notes in self._notes.values() for note in notes if note["version"] > after)
        return {"version": self.version, "notes": sorted(changed, key=lambda note: note["no"])}
