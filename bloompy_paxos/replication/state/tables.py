"""The committed rows of a replica in memory, in the columns of its own version.

`PlainTables` has them in dictionaries. `MachineTables` has the program's tables in its evaluator, so that a follower keeps its views up to
date, and can take over at once. At a leader, the evaluator is ahead of the log. The deltas of its uncommitted ticks then serve twice:
they hide those ticks from readers, and they undo them if the leader is deposed.
"""

from __future__ import annotations

import logging
import marshal
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from typing import Any, Self, cast

from bloompy.base.human_readable_text import printable
from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.engine.incremental.tick_delta import former_standing_rows
from bloompy.engine.machine import Machine
from bloompy.engine.rows.frozen_rows import frozen
from bloompy.engine.rows.tick_types import Tick, TickBatch
from bloompy.engine.soft_row_expiry import SoftRowLifetimes
from bloompy.errors import UsageError
from bloompy.runtime.shown_errors import ShownErrors
from bloompy.schema import Key, PlainRow
from bloompy.values.hashing import stable_hash
from bloompy_paxos.replication.state.catalog import lifetimes_of
from bloompy_paxos.replication.state.checkpoints import Progress
from bloompy_paxos.replication.state.table_codecs import Moves, move_rows

_LOG = logging.getLogger("bloompy.node")


def rand_of(seed: float, step: int) -> float:
    """Return `self.rand` for a tick of a group."""
    return (stable_hash((seed, step)) >> 11) / 2**53


class PlainTables:
    """Tables without any views."""

    def __init__(self) -> None:
        self._rows: dict[str, dict[Key, PlainRow]] = defaultdict(dict)

    def read(self, collection: str) -> Mapping[Key, PlainRow]:
        """Return the committed rows of a collection, by key."""
        return self._rows[collection]

    def move(self, moves: Moves, progress: Progress) -> None:
        """Apply the changes of a committed entry. `progress` is the state after that entry."""
        for name, moved in moves.items():
            move_rows(self._rows[name], moved)

    def clear(self) -> None:
        """Delete all rows."""
        self._rows.clear()

    def frozen(self, table: str) -> Iterator[PlainRow]:
        """Return an iterator over the committed rows of a table, which later changes do not affect."""
        return iter(frozen(self.read(table)))

    def add_slice(self, moves: Moves, progress: Progress) -> None:
        """Add some rows of a snapshot."""
        self.move(moves, progress)

    def take_over(self, other: Self) -> None:
        """Replace all rows by those of other tables, which nobody may use afterwards. The results of earlier reads stay as they are."""
        self._rows = other._rows


class MachineTables(PlainTables):
    """The tables and views of a running replica. It is the `RowSource` of its machine. Hold the machine's lock for each call.

    The tables are *cold* at first, and after a view has failed: they are then plain dictionaries, and the evaluator is empty.

    Attributes:
        lifetimes: the expiry times that the machine's ticks use, or None.
    """

    def __init__(self, machine: Machine, draws: bool) -> None:
        super().__init__()
        self.lifetimes: SoftRowLifetimes | None = None
        self._machine = machine
        self._draws = draws  # whether a rule reads `self.rand`
        self._collections = machine.program.by_name
        self._tables = [name for name, collection in self._collections.items() if collection.kind == "table"]
        self._soft_tables = {name: lifetimes_of(name) for name in self._tables if self._collections[name].ttl_s is not None}
        self._progress = Progress()
        self._is_warm = False
        self._view_error: BaseException | None = None  # why the current rows have no views
        self._has_warned = False
        self._staged_views: list[str] = []  # those of `TickState` with which the evaluator has been built
        # While the replica leads:
        self._leads = False
        self._uncommitted: list[Tick] = []
        self._renewed: dict[str, dict[Key, float | None]] = {}  # the lifetimes that these ticks have changed
        self._transient_rows: Mapping[str, Iterable[PlainRow]] = {}  # those of the last committed tick
        self._earlier_rows: Moves = {}  # the cache of `_earlier`

    @property
    def evaluator(self) -> IncrementalEvaluator:
        """The evaluator of the machine."""
        return cast(IncrementalEvaluator, self._machine.evaluator)

    # -- reading

    def read(self, collection: str) -> Mapping[Key, PlainRow]:
        """Return the committed rows of a collection, by key. Raise UsageError for a view that this replica cannot derive."""
        declared = self._collections.get(collection)
        if declared is None or (not self._is_warm and (declared.kind == "table" or not self._progress.ticks.step)):
            return self._rows[collection]
        if not self.warm_up():
            message = f"{self._machine.member} cannot show {collection}, because a rule has failed there: {self._view_error!r:.300}"
            raise UsageError(message, hint="read it at the leader; the tables of this replica are complete") from self._view_error
        rows = self.evaluator.read(collection)
        return _Overlay(rows, earlier) if self._uncommitted and (earlier := self._earlier(collection)) else rows

    def indexed(self, collection: str, columns: tuple[int, ...]) -> Mapping[Any, Iterable[PlainRow]] | None:
        """Return the evaluator's index of a collection, if it has one that shows only committed rows."""
        is_committed = self._is_warm and not (self._uncommitted and self._earlier(collection))
        return self.evaluator.indexed(collection, columns) if is_committed else None

    def _earlier(self, collection: str) -> dict[Key, PlainRow | None]:
        """Return the committed row of each key that the uncommitted ticks have changed, or None if it had none."""
        if collection not in self._earlier_rows:
            key_of = self._collections[collection].schema.key_of
            earlier: dict[Key, PlainRow | None] = {}
            for tick in reversed(self._uncommitted):
                inserted, deleted = tick.changes_of((collection,))
                earlier.update(dict.fromkeys(map(key_of, inserted.get(collection, ()))))
                earlier.update((key_of(row), row) for row in deleted.get(collection, ()))
                earlier.update((key_of(row), row) for row in former_standing_rows(tick.relations, collection))
            # A transient row counts as inserted in each tick that has it, even if the tick before had it too.
            earlier.update((key_of(row), row) for row in self._transient_rows.get(collection, ()))
            self._earlier_rows[collection] = earlier
        return self._earlier_rows[collection]

    # -- following

    def move(self, moves: Moves, progress: Progress) -> None:
        """Apply the changes of a committed entry. If this replica leads, it is its own entry, and the evaluator has the rows already."""
        self._progress = progress
        self._view_error = None
        super().move({name: moved for name, moved in moves.items() if name not in self._collections}, progress)
        if self._leads:
            self._forget_ticks()
            self._staged_views = progress.ticks.staged_views
            return
        self._follow({name: moved for name, moved in moves.items() if name in self._collections})
        self._restore_lifetimes({name: moves[internal] for name, internal in self._soft_tables.items() if internal in moves})

    def clear(self) -> None:
        """Delete all rows. The tables are cold afterwards."""
        self.cool_down()
        super().clear()

    def _follow(self, moves: Moves) -> None:
        """Change the program's tables. The views follow if they can."""
        ticks = self._progress.ticks
        machine = self._machine
        machine.step = ticks.step
        machine.now = ticks.now if ticks.step else 0.0
        if self._is_warm and ticks.staged_views != self._staged_views:
            # To compile the program anew, a warm evaluator would run all its rules, also those that fill tables.
            self.cool_down()
            super().move(moves, self._progress)
            self.warm_up()
            return
        try:
            for step in self._real_changes(moves) if self._is_warm else ():
                batch = self._batch()
                tick = self.evaluator.follow(step, batch)
                if machine.on_tick is not None:
                    machine.on_tick(batch, tick)
        except Exception as error:  # The rules of a view may raise anything. The leader's version may differ, so that must not stop us.
            self._give_up_views(error)
        if not self._is_warm:
            super().move(moves, self._progress)

    def _real_changes(self, moves: Moves) -> list[Moves]:
        """Drop the changes that change nothing, as the evaluator demands. Return the others in one or two steps.

        A row may have been replaced by an equal one with other types, such as 1 by True. A step of its own then deletes the old row.
        """
        real: Moves = {}
        replaced: Moves = {}
        for name, moved in moves.items():
            held = self.evaluator.read(name).get
            real[name] = changed = {key: row for key, row in moved.items() if held(key) != row}
            equal = [key for key in moved if key not in changed] if len(changed) < len(moved) else ()
            if equal and not _are_surely_identical([*map(held, equal)], [*map(moved.get, equal)]):
                for key in [key for key in equal if repr(held(key)) != repr(moved[key])]:
                    replaced.setdefault(name, {})[key] = None
                    changed[key] = moved[key]
        return [replaced, real] if replaced else [real]

    def _batch(self) -> TickBatch:
        step = self._machine.step
        return TickBatch(step, self._machine.now, rand_of(self._progress.seed, step) if self._draws else 0.0)

    def _restore_lifetimes(self, keys_by_table: Mapping[str, Iterable[Key]]) -> None:
        """Give some keys of soft tables their committed lifetimes."""
        if self.lifetimes is not None:
            for name, keys in keys_by_table.items():
                rows = self._rows[self._soft_tables[name]]
                self.lifetimes.assign(name, ((key, rows[key][-1] if key in rows else None) for key in keys))

    # -- large snapshots

    def frozen(self, table: str) -> Iterator[PlainRow]:
        """Return an iterator over the committed rows of a table, which later changes do not affect."""
        if not isinstance(self.read(table), _Overlay):
            return super().frozen(table)
        key_of = self._collections[table].schema.key_of
        earlier = self._earlier(table)
        return chain((row for row in frozen(self.evaluator.read(table)) if key_of(row) not in earlier), filter(None, earlier.values()))

    def twin(self) -> MachineTables:
        """Return empty tables with an evaluator of their own, which no reader sees."""
        twin = MachineTables(self._machine.twin(), self._draws)
        twin._has_warned = True  # A view may well fail on a part of a snapshot.
        return twin

    def add_slice(self, moves: Moves, progress: Progress) -> None:
        """Add some rows of a snapshot, and update the views. If a view fails, all of them wait for the whole state."""
        if progress.version:
            self.warm_up()
        earlier_error = self._view_error
        self.move(moves, progress)
        self._view_error = self._view_error or earlier_error

    def take_over(self, other: Self) -> None:
        """Replace all rows and views by those of a `twin`. The replica must not lead."""
        super().take_over(other)
        self._machine.take_rows_of(other._machine)
        self.lifetimes = other.lifetimes
        self._progress = other._progress
        self._is_warm = other._is_warm
        self._staged_views = other._staged_views
        self._view_error = None

    # -- warm and cold

    def warm_up(self) -> bool:
        """Derive the views, unless that is done, or has failed for these very rows. Return whether there are views."""
        if not self._is_warm and self._view_error is None and self._progress.ticks.step:
            self._fill_evaluator()
            batch = self._batch()
            batch.events = self.staged_view_events()
            try:
                self.evaluator.follow({}, batch)
            except Exception as error:  # As in `_follow`.
                self._give_up_views(error)
        return self._is_warm

    def staged_view_events(self) -> dict[str, tuple[PlainRow, ...]]:
        """Return the input that tells a new evaluator into which views callers have inserted rows."""
        names = self._progress.ticks.staged_views
        return {name: () for name in names if name in self._collections and name not in self._tables}

    def _fill_evaluator(self) -> None:
        self.evaluator.restore({name: list(self._rows.pop(name, {}).values()) for name in self._tables})
        self._is_warm = True
        self._staged_views = self._progress.ticks.staged_views
        self.lifetimes = self._machine.timetable.replicate_lifetimes()
        self._restore_lifetimes({name: self._rows[internal] for name, internal in self._soft_tables.items()})

    def cool_down(self) -> None:
        """Drop the views, and take the tables out of the evaluator."""
        if self._is_warm:
            self._rows.update({name: dict(self.evaluator.read(name)) for name in self._tables})
            self._machine.forget()
            self._is_warm = False
            self.lifetimes = None

    def _give_up_views(self, error: Exception) -> None:
        self.cool_down()
        self._view_error = ShownErrors.of(self._machine)(error)
        if not self._has_warned:
            self._has_warned = True
            text = printable(f"{self._view_error!r:.300}")
            _LOG.warning("%s keeps its tables, but no longer its views, because a rule has failed: %s", self._machine.member, text)

    # -- leading

    def lead(self, pending: Moves, carried: Mapping[str, list[PlainRow]]) -> None:
        """Let the machine run ticks from now on. The arguments are those of `IncrementalEvaluator.lead`."""
        if not (self._progress.version and self.warm_up()) and not self._is_warm:
            self._fill_evaluator()  # The first tick derives the views. Its migrations may be just what they lack.
        self._leads = True
        self._forget_ticks()
        self.evaluator.lead(pending, carried)

    def prepare_tick(self, batch: TickBatch) -> None:
        """Save the committed rows of all views if the next tick compiles the program anew.

        That turns standing rows into transient ones, and no delta says so.
        """
        views = self.evaluator.standing_views
        if not views.isdisjoint(batch.events):
            scratches = [name for name in self._collections if name in views or f"{name}!" in views]
            self._transient_rows = {**self._transient_rows, **{name: list(self.read(name).values()) for name in scratches}}

    def note_tick(self, tick: Tick) -> None:
        """Hide a tick from readers until the next `move`."""
        self._uncommitted.append(tick)
        self._earlier_rows = {}

    def renewed_lifetimes(self) -> Moves:
        """Return the changes that the uncommitted ticks make to the tables of lifetimes. Call this once for each entry."""
        if self.lifetimes is None:
            return {}
        self._renewed = self.lifetimes.take_changes()
        return {
            self._soft_tables[name]: lifetime_rows(self._collections[name].schema.key_indexes, dues) for name, dues in self._renewed.items()
        }

    def roll_back(self) -> None:
        """Undo the uncommitted ticks, and follow from now on."""
        if not self._leads:
            return
        undo = {name: earlier for name in self._tables if (earlier := self._earlier(name))}
        renewed = self._renewed
        self._leads = False
        self._forget_ticks()
        if not self._progress.ticks.step or not self.evaluator.staged_views.issubset(self._staged_views):
            self.cool_down()
        self._follow(undo)
        self._restore_lifetimes(renewed)
        self.warm_up()

    def _forget_ticks(self) -> None:
        self._uncommitted = []
        self._renewed = {}
        self._earlier_rows = {}
        self._transient_rows = self.evaluator.transient_rows()


def _are_surely_identical(rows: list[PlainRow | None], others: list[PlainRow | None]) -> bool:
    """Return True if two lists have the same plain values with the same types. This is much faster than comparing each `repr`."""
    try:
        # Later versions of the format also say which values are one object.
        return marshal.dumps(rows, 2) == marshal.dumps(others, 2)
    except ValueError:  # A value is not of a built-in type.
        return False


def lifetime_rows(key_indexes: tuple[int, ...], dues: Mapping[Key, float | None]) -> dict[Key, PlainRow | None]:
    """Return expiry times as changes of a table of lifetimes. `key_indexes` are those of the soft table."""
    if len(key_indexes) == 1:
        return {key: None if due is None else (key, due) for key, due in dues.items()}
    return {key: None if due is None else (*key, due) for key, due in dues.items()}


class _Overlay(Mapping[Key, PlainRow]):
    """Rows as they were before some changes. `earlier` has the row of each changed key, or None if it had none."""

    def __init__(self, rows: Mapping[Key, PlainRow], earlier: Mapping[Key, PlainRow | None]) -> None:
        self._rows = rows
        self._earlier = earlier

    def __getitem__(self, key: Key) -> PlainRow:
        row = self._earlier[key] if key in self._earlier else self._rows[key]
        if row is None:
            raise KeyError(key)
        return row

    def __iter__(self) -> Iterator[Key]:
        yield from (key for key in self._rows if key not in self._earlier)
        yield from (key for key, row in self._earlier.items() if row is not None)

    def __len__(self) -> int:
        return len(self._rows) + sum((row is not None) - (key in self._rows) for key, row in self._earlier.items())
