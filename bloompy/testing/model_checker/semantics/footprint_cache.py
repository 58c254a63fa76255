"""Caches an atomic step by the rows in its footprint (`footprints.py`), instead of by the whole local state.

The handler of a vote reads only the votes for the same value, so thousands of local states can share one evaluation of its ticks.

The footprint of a step is that of its message and of all messages that the node sends to itself during the step. If another local state
has the same rows in it, then the first tick does the same there, and so sends the same messages to itself. By induction, all its ticks do.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from attrs import evolve

from bloompy.base.memo_dict import Memo
from bloompy.engine.rows.tick_types import PlainRow, TickBatch
from bloompy.testing.model_checker.semantics.footprints import Pattern
from bloompy.testing.model_checker.semantics.local_state import Event, LocalState, TickTransition
from bloompy.testing.model_checker.semantics.local_state_numbering import LocalStateNumbering
from bloompy.testing.model_checker.semantics.program_states import ProgramState, ProgramStates

type _Rows = int
"""A set of rows, with a bit for each."""


class _Result(NamedTuple):
    """A step that was evaluated, with the rows that it has inserted or deleted, and the input of each of its ticks."""

    outcome: TickTransition
    changed: _Rows
    batches: tuple[TickBatch, ...]


class FootprintCache:
    """The steps of one node that take a single message.

    Args:
        footprints: the footprint of each channel.
        tables: the names of the node's tables, which must be all its visible collections.
        program_states, numbering: the states of the node so far.
    """

    def __init__(
        self, footprints: Mapping[str, list[Pattern]], tables: Sequence[str], program_states: ProgramStates, numbering: LocalStateNumbering
    ) -> None:
        self._footprints = footprints
        self._tables = tables
        self._program_states = program_states
        self._numbering = numbering
        self._rows: list[Event] = []  # By the position of their bits.
        self._bits = Memo(self._new_bit)
        self._rows_of = Memo(self._encode)
        self._states: dict[_Rows, ProgramState] = {}
        # The rows so far in the footprint of some messages. A row that is added later was in none of the states that we have seen.
        self._masks: dict[frozenset[Event], _Rows] = {}
        # By the number of the message, by all messages of the step, and by the rows in their footprint.
        self._results: defaultdict[int, dict[frozenset[Event], dict[_Rows, _Result]]] = defaultdict(dict)

    def find(self, local: LocalState, message: int) -> TickTransition | None:
        """Return the step in which a message arrives, or None if it must be evaluated."""
        if not _is_just_tables(local):
            return None
        rows = self._rows_of[local.program_state]
        for events, results in self._results[message].items():
            if (result := results.get(rows & self._masks[events])) is not None:
                after = self._states.get(rows ^ result.changed) or self._new_state(local.program_state, result)
                return evolve(result.outcome, local=self._numbering.intern(after, (), local.left, local.time, local.progress))
        return None

    def note(self, local: LocalState, message: int, outcome: TickTransition, batches: Sequence[TickBatch]) -> None:
        """Keep a step that was evaluated, and that had no other way to go."""
        after = self._numbering.states[outcome.local]
        if not (_is_just_tables(local) and _is_just_tables(after)) or any(batch.changes for batch in batches):
            return
        rows = self._rows_of[local.program_state]
        changed = rows ^ self._rows_of[after.program_state]
        events = frozenset((channel, row) for batch in batches for channel, arrived in batch.events.items() for row in arrived)
        if events not in self._masks:
            self._masks[events] = sum(1 << position for position, row in enumerate(self._rows) if self._is_covered(row, events))
        if not changed & ~self._masks[events]:
            self._results[message].setdefault(events, {})[rows & self._masks[events]] = _Result(outcome, changed, tuple(batches))

    def _is_covered(self, table_row: Event, events: frozenset[Event]) -> bool:
        table, row = table_row
        patterns = ((pattern, message) for channel, message in events for pattern in self._footprints.get(channel, ()))
        return any(pattern.table == table and pattern.covers(row, message) for pattern, message in patterns)

    def _new_bit(self, table_row: Event) -> _Rows:
        bit = 1 << len(self._rows)
        self._rows.append(table_row)
        for events in self._masks:
            if self._is_covered(table_row, events):
                self._masks[events] |= bit
        return bit

    def _encode(self, state: ProgramState) -> _Rows:
        rows = sum([self._bits[table, row] for table in self._tables for row in state.rows[table]])
        self._states[rows] = state
        return rows

    def _new_state(self, before: ProgramState, result: _Result) -> ProgramState:
        changes: defaultdict[str, set[PlainRow]] = defaultdict(set)
        for position in range(result.changed.bit_length()):
            if result.changed >> position & 1:
                table, row = self._rows[position]
                changes[table].add(row)
        tables = tuple([before.rows[table] ^ changes[table] if table in changes else before.rows[table] for table in self._tables])
        after = self._program_states.with_tables(before, tables, result.batches)
        self._states[self._rows_of[after]] = after
        return after


def _is_just_tables(local: LocalState) -> bool:
    """Return whether a node is running and idle, and has only values of the plainest forms, so that equal rows are the same."""
    state = local.program_state
    return local.up and not (local.busy or state.pending or state.forms or state.filled_scratches)
