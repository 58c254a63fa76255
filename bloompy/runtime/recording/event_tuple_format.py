"""The format of notes, which are the entries of a node's recording.

A node writes a note for each tick, for each frame of messages, and for each wait for the disk or the garbage collector.
The notes are in the order of these events.

Notes are plain tuples, because nothing is cheaper to create. They are also stored as plain tuples, so these positions are the file format:

    (TICK, step, start, end, cpu_s, now, rand, events, changes, moved, carried, sent)
    (FAILED, step, start, end, error, now, rand, events, changes)
    (FRAME_RECEIVED, time, peer, number, [(channel, rows), ...])
    (FRAME_SENT, time, peer, number, channel names)
    (WAIT, start, end, "disk" or "garbage")
    (ENDED, time, error or "")
    (LEADS, time, step, whether the node is the leader from now on)

`start`, `end` and `time` come from the node's monotonic clock, and an `error` is a string. `FAILED` is a tick that was rolled back.
`records.py` explains most other fields. These fields of a `TICK` note need more explanation:

- `step`, `now`, `rand`, `events` and `changes` are the tick's input, as in `TickBatch`. `changes` is in the form of `plain_changes`, or
  None.
- `moved` is `{table: {key: row}}` for the keys that the tick wrote. The row is the key's row after the tick, or None if the key was
  deleted.
- `carried` has the rows of the scratches that `<+` fills, or is None if there are no such rows.

Sometimes a node records only times, and no rows. Then `TICK` and `FAILED` notes have only their first five positions.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bloompy.engine.rows.staged_changes import StagedChanges
from bloompy.engine.rows.tick_types import Expiry, KeyChange, TickBatch
from bloompy.schema import Key

# The tags. Their numbers are stored in files.
TICK, FRAME_RECEIVED, FRAME_SENT, WAIT, FAILED, ENDED, LEADS = range(7)

TAG = 0
"""The position of the tag in every note."""

# The positions in a `TICK` note, for code that reads only one field. A `FAILED` note has the same positions, up to `CHANGES`.
STEP = 1
START = 2
NOW = 5
RAND = 6
EVENTS = 7
CHANGES = 8
MOVED = 9
CARRIED = 10
SENT = 11

TIMES_ONLY_LENGTH = 5
"""The length of a `TICK` or `FAILED` note without rows."""

type Note = tuple[Any, ...]
type Changes = Mapping[str, Mapping[Key, KeyChange]]
"""The inserts, deletes and upserts that were staged for a tick, by table and key."""


def without_rows(note: Note) -> Note:
    """Return the note without its rows. A received frame keeps the names of its channels."""
    if note[TAG] in (TICK, FAILED):
        return note[:TIMES_ONLY_LENGTH]
    if note[TAG] == FRAME_RECEIVED:
        tag, time, peer, number, messages = note
        return tag, time, peer, number, [(channel, []) for channel, _ in messages]
    return note


def batch_of(note: Note) -> TickBatch:
    """Return the input of a `TICK` or `FAILED` note that has been read from a file, and has rows."""
    events = {name: tuple(rows) for name, rows in note[EVENTS].items()}  # A `RowBatch` comes back as a list.
    return TickBatch(note[STEP], note[NOW], note[RAND], changes_from_plain(note[CHANGES]), events)


def plain_changes(changes: Changes) -> dict[str, Any]:
    """Convert staged changes to built-in types, as `{table: (inserts, other changes)}`. `_plain_table_changes` describes the pair."""
    return {
        table: _plain_table_changes(staged.inserts, staged.changes)
        if isinstance(staged, StagedChanges)
        else _plain_table_changes({}, staged)
        for table, staged in changes.items()
    }


def _plain_table_changes(inserts: Mapping[Key, Any], changes: Mapping[Key, KeyChange]) -> Any:
    """Return the pair `(inserts, [(key, operations, lost), ...])` for one table.

    `inserts` maps keys to rows, for the keys whose only change is an insert. The list describes the other keys.
    `lost` is a copy of `Expiry.lost`, or None if the change is not an `Expiry`.
    """
    return inserts, [(key, change.operations, dict(change.lost) if isinstance(change, Expiry) else None) for key, change in changes.items()]


def changes_from_plain(plain: Mapping[str, Any] | None) -> Changes:
    """Rebuild the staged changes from the result of `plain_changes`. None stands for no changes."""
    staged_by_table = {}
    for table, (inserts, changes) in (plain or {}).items():
        staged = staged_by_table[table] = StagedChanges()
        staged.inserts = inserts
        staged.changes = {key: KeyChange(operations) if lost is None else Expiry(operations, lost) for key, operations, lost in changes}
    return staged_by_table
