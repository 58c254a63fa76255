"""Timeouts in a model without time. A moving clock would make every state new, so the clock stays at `NOW_S`, and a row grows old instead.

A soft row expires. A deadline in a table or in an arriving message gets an earlier time, which the rules then notice by themselves.
`description/deadlines.py` finds the deadlines, and `aged_times.py` says which times they can get.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property, partial
from itertools import product
from typing import NamedTuple, cast

from attrs import evolve

from bloompy.base.human_readable_text import NOW_S
from bloompy.base.memo_dict import Memo
from bloompy.engine.evaluator_protocols import LookaheadEvaluator
from bloompy.engine.machine import Machine
from bloompy.engine.rows.tick_types import Expiry, PlainRow, TickBatch
from bloompy.schema import Key
from bloompy.testing.model_checker.description.collection_view import sorted_rows
from bloompy.testing.model_checker.description.deadlines import ClockUse, Copy, clock_use, copied_times
from bloompy.testing.model_checker.description.time_terms import Place
from bloompy.testing.model_checker.semantics.aged_times import earlier_times, is_number, value_at, with_value
from bloompy.testing.model_checker.semantics.program_states import ProgramState
from bloompy.testing.model_checker.semantics.timing import lifetimes_s

_DUE_S = 0.0
_NOT_DUE_S = 2 * NOW_S

_MOMENT_S = 2.0**-9
"""A step that runs so much later passes no further deadline, but writes other times, even in whole milliseconds."""


class Wait(NamedTuple):
    """A timeout that has not ended.

    Attributes:
        table: the name of the table, or of the channel of an arriving message.
        key: the key of the row. For a message, it is the whole row.
        column: the position of the deadline, or None for the lifetime of a soft row.
        path: the further positions of a deadline inside nested tuples.
    """

    table: str
    key: Key
    column: int | None
    path: tuple[int, ...] = ()

    @property
    def place(self) -> Place:
        """The place of the deadline."""
        assert self.column is not None
        return Place(self.table, (self.column, *self.path))


type Endings = tuple[tuple[Wait, float | None], ...]
"""The timeouts that end in a step. A deadline comes with its new time."""

type AgedRows = Mapping[tuple[str, Key], PlainRow | None]
"""The new row of each table and key that ageing changes. A deadline in a key moves its row, and leaves None."""


class RowTimeouts:
    """The timeouts of one node. Only those in the collections `chosen` can end. The clock starts at `now_s`.

    Attributes:
        copied_times: for each place, the places whose times the node's rules write into it.
    """

    def __init__(self, instance: Machine, chosen: Collection[str], now_s: float) -> None:
        self._instance = instance
        self._declared = instance.program.by_name
        self._waits: dict[tuple[ProgramState, str], list[Wait]] = {}
        self._now_s = now_s
        self.chosen = chosen
        self.copied_times = Memo(partial(copied_times, instance))

    @cached_property
    def clock_use(self) -> ClockUse:
        """How the node's rules use the time."""
        return clock_use(self._instance)

    @cached_property
    def tables(self) -> list[str]:
        """The names of all collections with timeouts."""
        return list(dict.fromkeys([*self._soft, *self.clock_use.columns]))

    @cached_property
    def _soft(self) -> Collection[str]:
        return lifetimes_s(self._instance)

    @cached_property
    def has_timer(self) -> bool:
        """Whether the node ticks from time to time by itself. A deadline alone does not wake it."""
        return bool(self._instance.timetable.periods())

    # -- which timeouts can end

    def waits(self, state: ProgramState, table: str) -> list[Wait]:
        """Return the timeouts that a table has after its pending changes, in the same order on each machine."""
        if (state, table) not in self._waits:
            rows = self._settled_rows(state, table).items()
            self._waits[state, table] = [wait for key, row in rows for wait, _ in self._timeouts_of(table, key, row)]
        return self._waits[state, table]

    def may_end(self, state: ProgramState, table: str) -> bool:
        """Return whether a timeout of a table can end in the next tick."""
        return any(self._endings_of_row(table, key, row)[1:] for key, row in self._steady_rows(state, table).items())

    def endings(
        self, state: ProgramState, tables: Sequence[str], messages: Sequence[tuple[str, PlainRow]], allowed: Collection[str]
    ) -> list[Endings]:
        """Return what may end in a tick: at least one timeout in each of these tables, and any deadlines in these messages.

        The stored deadlines of a node that is down may also pass before its first tick. All this needs a collection in `allowed`.
        """
        parts = [self._endings_of_row(channel, row, row) for channel, row in dict.fromkeys(messages) if channel in allowed]
        for table in allowed if state.origin is None else ():
            parts += [self._endings_of_row(table, key, row, may_expire=False) for key, row in self._settled_rows(state, table).items()]
        for table in dict.fromkeys(tables):
            by_row = [self._endings_of_row(table, key, row) for key, row in self._steady_rows(state, table).items()]
            parts.append(_combinations(by_row)[1:])
        return _combinations(parts)

    def _endings_of_row(self, name: str, key: Key, row: PlainRow, may_expire: bool = True) -> list[Endings]:
        """Return what may end in a row. The first option ends nothing. The deadlines of a row that expires no longer matter."""
        timeouts = list(self._timeouts_of(name, key, row))
        expiries: list[Endings] = [((wait, None),) for wait, _ in timeouts if wait.column is None and may_expire]
        return _combinations([[(), *(((wait, time),) for time in times)] for wait, times in timeouts]) + expiries

    def _timeouts_of(self, name: str, key: Key, row: PlainRow) -> Iterator[tuple[Wait, list[float]]]:
        """Yield the timeouts of a row, each with the times that it can get."""
        if name in self._soft:
            yield Wait(name, key, None), []
        for (collection, path), deadline in self.clock_use.deadlines.items():
            if collection == name and (times := earlier_times(deadline, row, path, self._now_s)):
                yield Wait(name, key, path[0], path[1:]), times

    def _settled_rows(self, state: ProgramState, table: str) -> dict[Key, PlainRow]:
        """Return the rows of a table after its pending changes, sorted."""
        declared = self._declared[table]
        rows = state.settled_rows(table, declared.schema.key_of) if declared.kind == "table" else frozenset()
        return {declared.schema.key_of(row): row for row in sorted_rows(rows)}

    def _steady_rows(self, state: ProgramState, table: str) -> dict[Key, PlainRow]:
        """Return the rows that can time out now. A pending change of a row, or of a copy, comes first."""
        for copy in self.clock_use.copies:
            pair = {copy.source.collection, copy.target.collection}
            if table in pair and any(row not in state.rows[name] for name in pair for row in self._settled_rows(state, name).values()):
                return {}
        return {key: row for key, row in self._settled_rows(state, table).items() if row in state.rows[table]}

    # -- ending them

    def expire(self, machine: Machine, endings: Endings, now: float) -> None:
        """Let these soft rows, and no others, expire in the machine's next tick."""
        if self._soft:
            dues = {name: dict.fromkeys(machine.evaluator.read(name), _NOT_DUE_S) for name in self._soft}
            for wait, time in endings:
                if time is None:
                    dues[wait.table][wait.key] = _DUE_S
            machine.timetable.restore_lifetimes(dues, now)

    def aged_rows(self, state: ProgramState, endings: Endings) -> AgedRows:
        """Return the changes of tables that let some deadlines pass. A time and its copies grow old together."""
        aged: dict[tuple[str, Key], PlainRow] = {}
        queue = [(wait.place, wait.key, time) for wait, time in endings if time is not None and self._declared[wait.table].kind == "table"]
        for place, key, time in queue:
            held = self._settled_rows(state, place.collection)[key]
            row = aged.get((place.collection, key), held)
            if time < value_at(row, place.path):
                aged[place.collection, key] = with_value(row, place.path, time)
                for copy, other_key, other in self._copies_of(state, place, held):
                    if value_at(other, copy.target.path) == value_at(held, place.path) + copy.offset:
                        queue.append((copy.target, other_key, time + copy.offset))
        return {**dict.fromkeys(aged), **{(table, self._declared[table].schema.key_of(row)): row for (table, _), row in aged.items()}}

    def _copies_of(self, state: ProgramState, place: Place, row: PlainRow) -> Iterator[tuple[Copy, Key, PlainRow]]:
        """Yield the stored rows to which, or from which, a rule copies the time of a row. Each `Copy` has `place` as its source."""
        for copy in (*self.clock_use.copies, *(copy.backwards() for copy in self.clock_use.copies)):
            for key, other in self._settled_rows(state, copy.target.collection).items() if copy.source == place else ():
                if all(value_at(row, path) == value_at(other, other_path) for path, other_path in copy.shared):
                    yield copy, key, other

    def as_arrived(self, state: ProgramState, endings: Endings, aged: AgedRows, channel: str, sent: PlainRow, is_later: bool) -> PlainRow:
        """Return a message with the times that its receiver sees. With `is_later`, it was sent a moment later. Other events stay."""
        if not channel or self._declared[channel].kind != "channel":
            return sent
        row = sent
        for place in self.clock_use.received if is_later else ():
            if place.collection == channel and is_number(time := value_at(row, place.path)) and time >= NOW_S:
                row = with_value(row, place.path, time + (1 if isinstance(time, int) else _MOMENT_S))
        for wait, time in endings:
            if (wait.table, wait.key) == (channel, sent):
                row = with_value(row, wait.place.path, time)
        # A duplicate is as old as the row that the first message has left.
        for place in dict.fromkeys(copy.source for copy in self.clock_use.copies if copy.source.collection == channel):
            for copy, key, stored in self._copies_of(state, place, sent):
                stored = aged.get((copy.target.collection, key)) or stored
                time = value_at(sent, place.path)
                kept = value_at(stored, copy.target.path)
                if is_number(time) and is_number(kept) and (kept == time + copy.offset or min(kept - copy.offset, time) < NOW_S):
                    row = with_value(row, place.path, kept - copy.offset)
        return row

    # -- renewals; the rows do not show them, since no time passes

    def refreshed(self, machine: Machine) -> Iterator[Wait]:
        """Yield the lifetimes that have started again since `expire`."""
        for table, dues in machine.timetable.dues().items():
            yield from (Wait(table, key, None) for key, due in dues.items() if due not in (_DUE_S, _NOT_DUE_S))

    def rewritten(self, machine: Machine, before: ProgramState) -> Iterator[Wait]:
        """Yield the deadlines of a state whose rows the machine's last tick may have written, with a new time or with the old one."""
        pending = cast(LookaheadEvaluator, machine.evaluator).waiting()
        for table in self.chosen:
            for wait in self.waits(before, table):
                if wait.column is not None and (wait.key in pending.get(table, ()) or self._declared[table].schema.lattices):
                    yield wait

    def shifts_s(self, waits: Collection[Wait]) -> list[float]:
        """Return by how much to shift a step in time, to see whether it writes the clock into these deadlines."""
        if not self.clock_use.is_rounded:
            return [_MOMENT_S]
        # A whole second later, deadlines could pass. But a maximum ignores an earlier time.
        return [_MOMENT_S, 1 if all(self._declared[wait.table].schema.lattices for wait in waits) else -1]

    def shifted(self, batch: TickBatch, shift_s: float) -> TickBatch:
        """Return the input of the same tick at another time."""
        events = dict(batch.events)
        for name, rows in events.items():
            if self._declared[name].kind == "periodic":
                events[name] = tuple((no + shift_s if no == NOW_S else no, time + shift_s) for no, time in rows)
        return evolve(batch, now=batch.now + shift_s, events=events)

    def is_postponed(self, wait: Wait, machine: Machine, before: ProgramState) -> bool:
        """Return whether a shifted step has given a deadline another time than it had in the state `before`."""
        change = cast(LookaheadEvaluator, machine.evaluator).waiting().get(wait.table, {}).get(wait.key)
        row = machine.evaluator.read(wait.table).get(wait.key) if change is None else change.after
        if row is None:
            return wait.column in self._declared[wait.table].schema.key_indexes
        time = value_at(row, wait.place.path)
        return is_number(time) and time != value_at(self._settled_rows(before, wait.table)[wait.key], wait.place.path)


def with_aged_rows(batch: TickBatch, aged: AgedRows) -> TickBatch:
    """Return a batch that first gives some rows their earlier times."""
    changes = {table: dict(by_key) for table, by_key in batch.changes.items()}
    for (table, key), row in aged.items():
        staged = changes.setdefault(table, {}).get(key)
        if not isinstance(staged, Expiry):
            # A pending upsert of the unchanged row is work that is as good as done. Only an `Expiry` does not conflict with it.
            changes[table][key] = Expiry([("delete" if row is None else "upsert", row), *(staged.operations if staged else ())])
    return evolve(batch, changes=changes)


def _combinations(parts: Sequence[Sequence[Endings]]) -> list[Endings]:
    """Return all ways to take one option from each part, the shortest first."""
    return sorted((tuple(ending for option in options for ending in option) for options in product(*parts)), key=len)
