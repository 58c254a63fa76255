"""Decides which rows of `<~` statements a node sends."""

from __future__ import annotations

from collections.abc import Mapping

from bloompy.engine.planning.rule_lowering import LoweredProgram
from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.tick_types import PlainRow

type SendParts = tuple[Relation | None, Relation | None]
"""The two relations of one `<~` statement: its standing rows and its transient rows. Either may be None."""


def new_messages(parts: list[SendParts]) -> dict[PlainRow, None]:
    """Return the messages that this tick sends on one channel, as an ordered set. `parts` has an item for each rule of the channel.

    A standing row is sent once, in the tick in which it appears. A transient row is sent in every tick that derives it.
    """
    rows: dict[PlainRow, None] = {}
    standing_relations = [standing for standing, _ in parts if standing is not None]
    for relation in standing_relations:
        relation.net()
        # If another rule derived the same standing row in an earlier tick, the row has already been sent.
        others = [other for other in standing_relations if other is not relation]
        rows.update((row, None) for row in relation.inserted if not any(_had_row(other, row) for other in others))
    for standing, transient in parts:
        if transient is not None and transient.rows:
            if standing is None:
                rows.update(dict.fromkeys(transient.rows.values()))
            else:
                # A row that the same rule also derives from tables alone counts as standing.
                standing_rows = standing.rows
                key_of = transient.key
                rows.update((row, None) for row in transient.rows.values() if key_of(row) not in standing_rows)
    return rows


def standing_messages(lowered: LoweredProgram, relations: Mapping[str, Relation]) -> dict[str, list[PlainRow]]:
    """Return the standing rows of all `<~` statements, by channel."""
    messages = {}
    for channel, name_pairs in lowered.sends.items():
        sinks = [relations[standing] for standing, _ in name_pairs if standing and standing in relations]
        if rows := list(dict.fromkeys(row for relation in sinks for row in relation.rows.values())):
            messages[channel] = rows
    return messages


def _had_row(relation: Relation, row: PlainRow) -> bool:
    """Return whether a standing relation had this row when the tick began. The relation's key must consist of all its columns."""
    return (relation.key(row) in relation.rows and row not in relation.inserted) or row in relation.deleted
