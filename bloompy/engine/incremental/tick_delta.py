"""Computes `Tick.inserted` and `Tick.deleted` from the changes that the default evaluator recorded during a tick.

This code runs only if a caller reads one of the two attributes, or calls `Tick.changes_of`. A *transient* row lasts for one tick, and a
*standing* row is kept between ticks.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from bloompy.engine.rows.relation import Difference, Relation
from bloompy.engine.rows.tick_types import PlainRow, RowChanges
from bloompy.schema import Key

Rows = dict[Key, PlainRow]

type VariableRows = Mapping[str, Rows]
"""The transient rows that the generated tick function kept in its local variables, by the name of their relation."""

type Emptied = tuple[Relation, Rows | None]
"""A relation whose transient rows a tick has dropped, and the rows that it had.

The second item is None if the relation also has standing rows. In that case, the relation's `Difference` already lists the dropped rows.
"""


def row_changes(
    deltas: list[Difference],
    emptied: Sequence[Emptied],
    previous_rows: VariableRows,
    current_rows: VariableRows,
    relations: Mapping[str, Relation],
    positions: Mapping[str, int],
    collections: Collection[str] | None = None,
    needs_deleted: bool = True,
) -> RowChanges:
    """Return the rows that a tick has inserted, and the rows that it has deleted, each by collection.

    Args:
        deltas: the changes of each relation that the tick has touched.
        emptied: the relations that had transient rows in the previous tick.
        previous_rows: the rows that the generated tick function kept in its local variables in the previous tick.
        current_rows: the rows that it kept in its local variables in this tick.
        relations: all relations, by name.
        positions: for each relation that is a collection, its position in the program. All other relations are internal.
        collections: the names of the wanted collections, or None for all.
        needs_deleted: if False, the deleted rows may be incomplete, which saves comparing this tick's transient rows with the last one's.
    """
    # Callbacks and cluster invariants ask after each tick, but most ticks touch none of their collections.
    if collections is not None and current_rows.keys().isdisjoint(collections) and previous_rows.keys().isdisjoint(collections):
        for entry in (*deltas, *emptied):
            if entry[0].name in collections:  # type: ignore[union-attr]  # each entry begins with its relation
                break
        else:
            return {}, {}
    wanted = positions if collections is None else collections

    # `changes` has the inserted and the deleted rows of each relation.
    changes: dict[str, tuple[Sequence[PlainRow], Sequence[PlainRow]]] = {}
    transient_rows: dict[str, Rows] = {}
    for relation, new, gone in deltas:
        if relation.name in wanted:
            # The delta of a transient relation has no list of deleted rows. It has a dictionary with all current rows instead.
            if isinstance(gone, dict):
                changes[relation.name] = new, ()
                transient_rows[relation.name] = gone
            else:
                changes[relation.name] = _net(new, gone)
    # Treat rows in variables like the rows of transient relations.
    for name, rows in current_rows.items():
        if name in wanted:
            changes[name] = list(rows.values()), ()
            transient_rows[name] = rows

    # A transient row of the previous tick counts as deleted, unless this tick has it again.
    old_rows_by_name = {relation.name: rows for relation, rows in emptied if rows is not None} if emptied else {}
    old_rows_by_name.update(previous_rows)
    for name, old_rows in old_rows_by_name.items():
        if needs_deleted and name in wanted:
            new_rows, _ = changes.get(name, ((), ()))
            rows_now = transient_rows.get(name) or dict(zip(map(relations[name].key, new_rows), new_rows, strict=True))
            changes[name] = new_rows, [row for key, row in old_rows.items() if rows_now.get(key) != row]

    inserted: dict[str, list[PlainRow]] = {}
    deleted: dict[str, list[PlainRow]] = {}
    if changes:
        # Follow the order of the program's relations, so that the result is the same with and without the generated tick function.
        for name in sorted(changes, key=positions.__getitem__):
            new_rows, deleted_rows = changes[name]
            if new_rows:
                inserted[name] = new_rows if isinstance(new_rows, list) else list(new_rows)
            if deleted_rows:
                deleted[name] = list(deleted_rows)
    return inserted, deleted


def former_standing_rows(deltas: Sequence[Difference], scratch: str) -> Sequence[PlainRow]:
    """Return the rows that have stopped standing in a tick, for a scratch with both standing and transient rows.

    If the tick's input derives such a row too, it counts as inserted and not as deleted. So `row_changes` cannot show that it was there.
    """
    for relation, new, gone in deltas:
        if relation.name == f"{scratch}!" and isinstance(gone, list):
            return _net(new, gone)[1]
    return ()


def _net(inserted: Sequence[PlainRow], deleted: Sequence[PlainRow]) -> tuple[Sequence[PlainRow], Sequence[PlainRow]]:
    """Return the inserted and the deleted rows, without the rows that are in both."""
    in_both = set(inserted).intersection(deleted) if inserted and deleted else ()
    if not in_both:
        return inserted, deleted
    return [row for row in inserted if row not in in_both], [row for row in deleted if row not in in_both]
