"""Computes the views of a node after any recorded tick, with a single evaluator that jumps from tick to tick.

To jump, the evaluator gets the differences between its own tables and the recorded tables of the target tick.
It then updates its views incrementally. So the cost of a jump, forwards or backwards, depends only on how much the tables differ.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from attrs import evolve

from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.engine.machine import Machine
from bloompy.engine.planning.rule_lowering import START
from bloompy.engine.rows.missing_rows import Excuses
from bloompy.engine.rows.staged_changes import StagedChanges
from bloompy.engine.rows.tick_types import KeyChange, TickBatch
from bloompy.errors import UsageError
from bloompy.runtime.explainer.table_snapshots import TableSnapshot, TableSnapshots
from bloompy.runtime.explainer.tick_index import TickIndex
from bloompy.runtime.recording.event_tuple_format import CARRIED
from bloompy.runtime.recording.replay import TickMismatch, compare_tick
from bloompy.schema import Key, PlainRow

IMPURE = "a function that the rules call gives other results than it did, or the program has changed"
"""A hint for error messages. It lists the reasons why a replay may differ from the recording."""
_ROWS_PER_NOTE = 50
"""Reading the note (the compact record) of one tick takes about as long as comparing this many rows."""


class ViewReplayer:
    """Runs single ticks again to get their views, and compares each tick with its record.

    Args:
        machine: the `Machine` of a program instance with the node's address and params.
        index: the recorded ticks of the node.
        snapshots: provides the recorded tables after any tick.

    Attributes:
        differences: the replayed ticks that did not match their record, by number.
    """

    def __init__(self, machine: Machine, index: TickIndex, snapshots: TableSnapshots) -> None:
        self._machine = machine
        self._index = index
        self._snapshots = snapshots
        self._tables = {collection.name for collection in machine.program.collections if collection.kind == "table"}
        self._scratches = {rule.head for rule in machine.program.rules} - self._tables
        self._evaluator: IncrementalEvaluator | None = None
        # The snapshot that matches the evaluator's tables, or None if their content is unknown. It is set to None during a tick, in case
        # the tick fails.
        self._snapshot: TableSnapshot | None = None
        # The collections that have received input in any tick that the evaluator has run.
        self._given: set[str] = set()
        self.differences: dict[int, TickMismatch] = {}

    @property
    def started(self) -> bool:
        """Whether the evaluator has been started. Starting is the slow part, because it computes all views from scratch."""
        return self._evaluator is not None

    def at(self, step: int) -> IncrementalEvaluator:
        """Move the evaluator to the end of a tick, and return it. Raise UsageError if the rules fail on the recorded rows."""
        if self._snapshot is None or self._snapshot.step != step:
            try:
                # We jump straight to `step` in two cases. The first recorded tick cannot be run, because there is no earlier tick to start
                # from. And if a replayed tick differs from its record, the evaluator's tables are wrong, so the jump restores the recorded
                # tables.
                if step == self._index.base + 1 or not self._run_and_compare(step):
                    self._jump_to(step)
            except UsageError:
                raise
            except Exception as error:  # rules may raise anything
                raise UsageError(f"tick {step} fails when it runs again: {type(error).__name__}: {error}", hint=IMPURE) from None
        assert self._evaluator is not None
        return self._evaluator

    def _run_and_compare(self, step: int) -> bool:
        """Jump to the tick before `step`, and run `step` with its recorded input. Return whether the result matches the record."""
        if self._snapshot is None or self._snapshot.step != step - 1:
            self._jump_to(step - 1)
        assert self._evaluator is not None
        recorded = next(self._snapshots.tick_records(step - 1, step))
        snapshot = self._snapshots.after(step)
        batch = self._index.batch(step)
        self._snapshot = None
        tick = self._evaluator.tick(evolve(batch, events=self._events_for_program(batch.events)))
        self._given.update(batch.events)
        # What the evaluator sends depends on which views have ever received input. After a jump backwards, it still remembers input from
        # later ticks, which the node had not seen yet. It may then send different rows than the node did, so we do not compare the
        # messages.
        if (self._given - snapshot.given) & self._scratches:
            recorded.sent = tick.sent
        if (mismatch := compare_tick(recorded, tick, self._tables, self._index.header)) is not None:
            self.differences[step] = mismatch
            return False
        self._snapshot = snapshot
        return True

    def _jump_to(self, step: int) -> None:
        """Set the evaluator's tables to their recorded state after tick `step`, and let it compute the views."""
        snapshot = self._snapshots.after(step)
        batch = self._index.batch(step)
        carried = self._index.note(step)[CARRIED] or {}
        # Each collection in `given` is listed, even without rows, so that the evaluator knows that it has received input before.
        events = self._events_for_program({**dict.fromkeys(snapshot.given, ()), **batch.events, **carried})
        # `resume` does not trigger the bootstrap rules by itself.
        if step == 1:
            events[START] = ((1,),)
        changes = self._changes_to_reach(snapshot)
        self._snapshot = None
        assert self._evaluator is not None
        self._given.update(events)
        self._evaluator.resume(TickBatch(step, batch.now, batch.rand, changes, events))
        if all(len(self._evaluator.read(name)) == len(rows) for name, rows in snapshot.tables.items() if name in self._tables):
            self._snapshot = snapshot
        else:
            # The rules have changed a table, so the evaluator no longer matches the snapshot. A snapshot without tables forces the next
            # jump to compare all rows.
            self._snapshot = TableSnapshot(step, {}, snapshot.given)

    def _changes_to_reach(self, snapshot: TableSnapshot) -> dict[str, StagedChanges]:
        """Return the changes, by table, that turn the evaluator's tables into those of a snapshot.

        The first call starts the evaluator directly with the snapshot's tables, and returns no changes.
        """
        tables = {name: rows for name, rows in snapshot.tables.items() if name in self._tables}
        if self._evaluator is None:
            environment = evolve(self._machine.environment, debug=False, profile=False, excuses=Excuses("all"))
            self._evaluator = IncrementalEvaluator(self._machine.program, environment, brief=True, explains=True)
            # Ignore violated invariants. Every recorded tick has committed, so the node only logged its violations and carried on.
            self._evaluator.on_violation = lambda violation: None
            self._evaluator.restore({name: list(rows.values()) for name, rows in tables.items() if rows})
            return {}
        current_tables = self._snapshot.tables if self._snapshot is not None else {}
        # Snapshots share their unchanged tables, so `is` finds those without comparing rows.
        changed = [name for name, rows in tables.items() if rows is not current_tables.get(name)]
        touched = self._touched_keys(snapshot.step, sum(len(tables[name]) for name in changed)) if current_tables else None
        changes = {}
        for name in changed:
            keys = None if touched is None else touched.get(name, ())
            if staged := _table_difference(self._evaluator.read(name), tables[name], keys):
                changes[name] = staged
        return changes

    def _touched_keys(self, step: int, row_count: int) -> dict[str, dict[Key, Any]] | None:
        """Return, by table, the keys that were written between the evaluator's current tick and `step`.

        Return None if those ticks are no longer recorded, or if it is faster to compare `row_count` rows than to read the ticks.
        """
        assert self._snapshot is not None
        first, last = sorted((self._snapshot.step, step))
        if first < self._index.base or (last - first) * _ROWS_PER_NOTE > row_count:
            return None
        keys_by_table: dict[str, dict[Key, Any]] = {}
        for tick in range(first + 1, last + 1):
            for name, moved in self._index.moved(self._index.note(tick)).items():
                keys_by_table.setdefault(name, {}).update(moved)
        return keys_by_table

    def _events_for_program(self, events: Mapping[str, Iterable[PlainRow]]) -> dict[str, Any]:
        """Adapt recorded input to the current program.

        Collections that the program no longer has are dropped. Values in lattice columns are converted back to lattices.
        """
        schemas = self._machine.program.schemas
        return {name: tuple(self._index.with_lattices(name, rows)) for name, rows in events.items() if name in schemas}


def _table_difference(old: Mapping[Key, PlainRow], new: dict[Key, PlainRow], keys: Iterable[Key] | None) -> StagedChanges:
    """Return the deletes and upserts that turn the table `old` into `new`. Only `keys` are compared, or all keys if `keys` is None."""
    staged = StagedChanges()
    old_row_of = old.get
    if keys is None:
        keys = [*(key for key in old if key not in new), *(key for key, row in new.items() if old_row_of(key) != row)]
    new_rows = ((key, new.get(key)) for key in keys)
    staged.changes = {key: KeyChange([("delete" if row is None else "upsert", row)]) for key, row in new_rows if row != old_row_of(key)}
    return staged
