"""Timeouts in a model without time. The clock stays where it is, and a row grows old instead.

A soft row expires. A time that the rules compare with the clock becomes `LONG_AGO_S`. So a deadline that has passed stays so until a rule
writes a new one, and each deadline has only two states.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator
from itertools import combinations
from typing import NamedTuple, cast

from bloompy.analysis.time_columns import time_columns
from bloompy.base.human_readable_text import LONG_AGO_S
from bloompy.checker.description.collection_view import sorted_rows
from bloompy.checker.semantics.program_states import ProgramState
from bloompy.checker.semantics.step_ticks import SplitChoices
from bloompy.checker.semantics.timing import lifetimes_s
from bloompy.engine.evaluator_protocols import LookaheadEvaluator
from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.schema import Key


class Wait(NamedTuple):
    """A timeout that has not ended. `column` has the position of its time, or None for the lifetime of a soft row."""

    table: str
    key: Key
    column: int | None


class RowTimeouts:
    """The timeouts of one node. Only those in the tables `chosen` can end."""

    def __init__(self, instance: Machine, chosen: Collection[str]) -> None:
        self._schemas = instance.program.schemas
        self._soft = lifetimes_s(instance)
        self._columns = time_columns(instance.program)
        self.tables = [*{**self._soft, **self._columns}]
        self.chosen = chosen

    def waits(self, state: ProgramState, table: str) -> list[Wait]:
        """Return the timeouts of a table, in the same order on each machine. A row that is about to change has none."""
        changing = {change[1] for change in state.pending if change[0] == table} if state.has_pending else ()
        waits = []
        for row in sorted_rows(state.rows.get(table, frozenset())):
            if (key := self._schemas[table].key_of(row)) not in changing:
                waits += [Wait(table, key, None)] if table in self._soft else []
                waits += [Wait(table, key, column) for column in self._columns.get(table, ()) if _is_recent(row[column])]
        return waits

    def choose(self, state: ProgramState, tables: Collection[str], choices: SplitChoices) -> list[Wait]:
        """Choose the timeouts that end in a tick: at least one in each of these tables."""
        ending: list[Wait] = []
        for table in tables:
            waits = self.waits(state, table)
            ending += choices.choose([some for size in range(len(waits)) for some in combinations(waits, size + 1)])
        return ending

    def end(self, machine: Machine, ending: Collection[Wait], now: float) -> dict[tuple[str, Key], PlainRow]:
        """Let these soft rows, and no others, expire in the machine's next tick. Return the rows that this tick must upsert."""
        read = machine.evaluator.read
        if self._soft:
            dues = {name: {key: LONG_AGO_S if (name, key, None) in ending else -LONG_AGO_S for key in read(name)} for name in self._soft}
            machine.timetable.restore_lifetimes(dues, now)
        aged: dict[tuple[str, Key], PlainRow] = {}
        for table, key, column in ending:
            if column is not None and (table, key, None) not in ending:
                row = aged.get((table, key), read(table)[key])
                aged[table, key] = (*row[:column], type(row[column])(LONG_AGO_S), *row[column + 1 :])
        return aged

    def renewed(self, machine: Machine) -> Iterator[Wait]:
        """Yield the timeouts that the machine's last tick may have started again. The rows do not show that, since no time passes."""
        for table, dues in machine.timetable.dues().items():
            yield from (Wait(table, key, None) for key, due in dues.items() if abs(due) != -LONG_AGO_S)
        for table, changes in cast(LookaheadEvaluator, machine.evaluator).waiting().items():
            for column in self._columns.get(table, ()):
                yield from (Wait(table, key, column) for key, change in changes.items() if change.upsert or change.after != change.held)


def _is_recent(value: object) -> bool:
    return isinstance(value, int | float) and LONG_AGO_S / 2 < value < math.inf
