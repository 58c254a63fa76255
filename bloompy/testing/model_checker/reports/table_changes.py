"""Says how each step of a run changes the tables of its node.

A change by `<+`, `<-` or `<+-` is shown beside the step that causes it, where it is marked as pending, and not again when it takes effect.
"""

from __future__ import annotations

from bloompy.base.markup.row_format import row_changes
from bloompy.base.markup.value_format import value_text
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.language.ir.nodes import Collection
from bloompy.runtime.recording.trace_events import shown
from bloompy.testing.model_checker.semantics.state import Action, State
from bloompy.testing.model_checker.semantics.state_space import StateSpace


class TableChanges:
    """Describes the changes in one run. Pass its steps to `describe` in order."""

    def __init__(self, space: StateSpace) -> None:
        self._space = space
        self._described: set[int] = set()  # The nodes whose pending changes an earlier step has shown.

    def describe(self, action: Action, before: State | None, after: State | None) -> list[str]:
        """Return a text such as "-holder(name=ann) +holder(name=bob)" for each table that a step changes. Starts and crashes have none."""
        if before is None or after is None or action.outcome is None or action.outcome.error is not None:
            return []
        node = action.node
        old, new = (self._space.local(state, node) for state in (before, after))
        if not (old.up and new.up):
            self._described.discard(node)
            return []
        immediate = []
        pending = []
        for table in self._space.automata[node].program.collections:
            if table.kind == "table" and not table.served:
                name, key_of = table.name, table.schema.key_of
                known = old.program_state.settled_rows(name, key_of) if node in self._described else old.rows[name]
                immediate.append(_changes_text(table, known, new.rows[name]))
                pending.append(_changes_text(table, new.rows[name], new.program_state.settled_rows(name, key_of)))
        self._described.add(node)
        return [*filter(None, immediate), *(f"pending {text}" for text in pending if text)]


def _changes_text(table: Collection, old: frozenset[PlainRow], new: frozenset[PlainRow]) -> str:
    deleted, inserted = sorted(old - new, key=shown), sorted(new - old, key=shown)
    changes = row_changes(table.name, table.schema.names, table.schema.key_indexes, deleted, inserted)
    return " ".join(change.text(value_text) for change in changes)
