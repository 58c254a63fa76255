"""Applies changes to a table when a tick begins, and computes what to write to the store when the tick ends.

*Staged* changes come from callers. *Pending* changes come from `<+`, `<-` and `<+-` in the previous tick.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from bloompy.engine.rows.pending_changes import ExactChanges, PendingChanges
from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.staged_changes import StagedChanges
from bloompy.engine.rows.tick_types import KeyChange, PlainRow
from bloompy.language.analysis.exact_tables import are_alike
from bloompy.schema import Key

type Moved = Mapping[Key, PlainRow | None]
"""Changes of a table: the new row of each changed key, or None if the key's row is deleted."""


def apply_changes(relation: Relation, changes: Mapping[Key, KeyChange], pending: PendingChanges, touch: Callable[[Relation], None]) -> None:
    """Apply staged and pending changes to a table.

    Args:
        relation: the table.
        changes: the operations that callers have staged, by key.
        pending: the changes that rules requested in the previous tick.
        touch: a callback that registers the table as changed. It is called before the change.

    Raises:
        KeyConflict: a key would get two different rows.
    """
    rows = relation.rows
    # Fast path: if nothing is pending, apply all plain inserts of new keys at once. The loop below handles the other keys.
    if not pending and isinstance(changes, StagedChanges):
        inserts = changes.inserts
        if inserts and rows.keys().isdisjoint(inserts.keys()):
            touch(relation)
            new_rows = list(inserts.values())
            relation.inserted += new_rows
            rows.update(inserts)
            relation.index_new(new_rows)
            changes = changes.changes
        elif not inserts:
            changes = changes.changes
    moved: dict[Key, PlainRow | None] = {}
    # Without pending changes and without lattices, a single upsert simply replaces the row.
    upsert_replaces = not pending and not pending.merges
    # Pending changes that have no effect by themselves can only matter for the staged keys.
    keys = dict.fromkeys([*changes, *pending.affected()]) if pending.moved else changes
    for key in keys:
        old_row = rows.get(key)
        staged = changes.get(key)
        # Each operation is a pair of its name and its row.
        if upsert_replaces and staged is not None and len(staged.operations) == 1 and staged.operations[0][0] == "upsert":
            row = staged.operations[0][1]
        else:
            row = pending.after(key, old_row, staged)
        if row is not old_row and (row is None or row != old_row or (type(pending) is ExactChanges and key in pending.moved)):
            moved[key] = row
    if moved:
        touch(relation)
        relation.move(moved)


def durable_changes(relation: Relation, moved: Moved, stored: Moved, is_exact: bool = False) -> dict[Key, PlainRow | None]:
    """Return what the store must write for a table: the new row of each changed key, or None to delete the key.

    The store is one step ahead of the table: each commit already includes the pending changes for the next tick.

    Args:
        relation: the table, with the delta of this tick.
        moved: the pending changes that this tick has requested. The result includes them.
        stored: the pending changes of the previous tick, which the store already has.
        is_exact: whether a pending change may replace a row by an equal one.
    """
    # First find what the store has now, for each key that changed in this tick.
    in_store: dict[Key, PlainRow | None] = dict.fromkeys(map(relation.key, relation.inserted))
    in_store |= {relation.key(row): row for row in relation.deleted}
    in_store |= stored
    rows = relation.rows
    changes: dict[Key, PlainRow | None] = {}
    for key, stored_row in in_store.items():
        row = moved[key] if key in moved else rows.get(key)
        if row != stored_row or (is_exact and not are_alike(row, stored_row)):
            changes[key] = row
    # For all other keys, the store agrees with the table, so every pending change is a change of the store.
    changes.update((key, row) for key, row in moved.items() if key not in in_store)
    return changes
