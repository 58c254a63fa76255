"""Finds the leaders of a run, for programs that name their leader collection in `__leader__`."""

from __future__ import annotations

from bloompy.engine.rows.tick_types import PlainRow
from bloompy.ui.run.page_json_structs import Leadership
from bloompy.ui.run.run_history import RunHistory


def leadership_changes(past: RunHistory) -> list[Leadership]:
    """Return each change in the set of leaders. A node leads if it is up, and its leader collection has a row with its own address."""
    leader_rows: dict[str, dict[PlainRow, None]] = {}
    changes: list[Leadership] = []
    for event in past.events if past.leaders else ():
        name = past.leaders.get(event.node)
        if event.kind in ("crash", "stop"):
            leader_rows.pop(event.node, None)
        elif name is not None and event.tick is not None:
            rows = leader_rows.setdefault(event.node, {})
            for row in event.tick.deleted.get(name, ()):
                rows.pop(row, None)
            rows.update((row, None) for row in event.tick.inserted.get(name, ()))
        leaders = [node for node, rows in leader_rows.items() if any(node in row for row in rows)]
        if leaders != (changes[-1].nodes if changes else []):
            changes.append(Leadership(event.time, leaders))
    return changes
