"""Reruns a node's recorded ticks with today's rules, and stops at the first tick that differs from its record.

"Today's rules" are the rules in the current code. Ticks that failed in the recording are rerun too.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from attrs import Factory, evolve, frozen

from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.engine.rows.tick_types import TickBatch
from bloompy.errors import InvariantViolation
from bloompy.program import Bloom, machine_of
from bloompy.runtime.recording.program_lookup import rule_changes_since
from bloompy.runtime.recording.records import FailedTickRecord, Rows, TickRecord
from bloompy.runtime.recording.replay import compare_tick, start_of
from bloompy.runtime.recording.window import Window

_DISK_ERRORS = ("StoreError", "OSError")
"""A tick that failed with one of these errors is not replayed, because the failure came from the disk, not from the rules."""


@frozen
class Deviation:
    """How a replayed tick differs from its record.

    If `extra_rows` and `unguarded_lookups` are empty and `error` is None, then the tick failed in the recording and succeeds today.

    Attributes:
        recorded: the record of the tick.
        extra_rows: the rows that today's rules send or leave in a table, but the recorded tick did not.
        missing_rows: the rows that the recorded tick sent or left in a table, but today's rules do not.
        error: the error that the tick raises today, if any.
    """

    recorded: TickRecord | FailedTickRecord
    extra_rows: Rows = Factory(dict)
    missing_rows: Rows = Factory(dict)
    error: Exception | None = None


class WindowRerun:
    """The result of running one window again. The constructor does the whole replay.

    Args:
        window: the recorded window.
        program: an instance of today's class.
        ignore: the collections whose rows are not compared.

    Attributes:
        changes: how today's rules differ from the recorded rules.
        ticks: the number of ticks that were compared.
        failed: the ticks that failed in the recording, and fail with the same class of error today.
        deviation: the first difference, or None if there is none.

    Raises:
        UsageError: the window has no rows.
    """

    def __init__(self, window: Window, program: Bloom, ignore: Collection[str]) -> None:
        machine = machine_of(program)
        self._window = window
        self._ignore = ignore
        self.changes = rule_changes_since(window.header, type(program))
        self._tables = {collection.name for collection in machine.program.collections if collection.kind == "table"}.difference(ignore)
        self._evaluator = IncrementalEvaluator(machine.program, evolve(machine.environment, debug=False, profile=False))
        self._evaluator.on_violation = self._on_violation
        # An invariant is a rule without a head. The trailing space keeps a label from matching a longer one in `startswith`.
        self._new_invariants = tuple(f"{rule.label} " for rule in self.changes.only_current if not rule.head)
        self.ticks = 0
        self.failed = list[FailedTickRecord]()
        if window.ticks or window.header.step:
            tables, first = start_of(window, machine)
        else:
            # The node never committed a tick, but its failed ticks can still be replayed.
            tables = _rows_by_table(window)
            first = None
        self._evaluator.restore(tables)
        self.deviation = next(filter(None, self._deviations(first)), None)

    def _deviations(self, first: TickBatch | None) -> Iterator[Deviation | None]:
        """Run the ticks one at a time, and yield the deviation of each, or None. `first` is the batch to resume from, if any."""
        window = self._window
        failures = [failure for failure in window.failures if not failure.error.startswith(_DISK_ERRORS)]
        if first is not None:
            yield self._resume(first)
        records: list[TickRecord | FailedTickRecord] = [*failures, *window.ticks]
        # The sort is stable, so the failed attempts at a tick come before the tick that committed.
        for record in sorted(records, key=lambda record: record.batch.step):
            if first is None or record.batch.step > first.step:
                self.ticks += 1
                yield self._run(record)

    def _resume(self, first: TickBatch) -> Deviation | None:
        """Resume after the window's first tick, and return its deviation, if any.

        We know only the state after this tick, so we cannot rerun the tick and compare it in full. But we can still detect that today's
        rules raise an error in that state, or add rows to tables.
        """
        tick = self._window.ticks[0]
        recorded_tables = self._window.tables_after(first.step)
        try:
            self._evaluator.resume(first)
        except Exception as error:  # rules may raise anything, and the report shows the error
            return Deviation(tick, error=error)
        tables = {name: self._evaluator.read(name) for name in sorted(self._tables)}
        extra = {name: [row for key, row in rows.items() if key not in recorded_tables[name]] for name, rows in tables.items()}
        return self._deviation_unless_ignored(tick, extra, {})

    def _run(self, recorded: TickRecord | FailedTickRecord) -> Deviation | None:
        """Run one tick with its recorded input. Return how it differs from the record, or None if it does not."""
        has_failed = isinstance(recorded, FailedTickRecord)
        # A node may have refused a tick for the state that it would leave. But a committed tick must commit again, because release 0.3.0
        # did not look ahead. If today's rules cannot bear its rows, the next tick shows that.
        self._evaluator.look_ahead(has_failed)
        self._evaluator.on_violation = None if has_failed else self._on_violation
        excuses = self._evaluator.environment.excuses
        lacked_row = isinstance(recorded, FailedTickRecord) and recorded.error.startswith("MissingRow:")
        try:
            with excuses.ignoring("nothing" if lacked_row else excuses.ignored):
                tick = self._evaluator.tick(recorded.batch)
        except Exception as error:  # rules may raise anything, and the report shows the error
            if isinstance(recorded, FailedTickRecord) and recorded.error.startswith(f"{type(error).__name__}:"):
                self.failed.append(recorded)
                return None
            return Deviation(recorded, error=error)
        if isinstance(recorded, FailedTickRecord):
            return Deviation(recorded)
        mismatch = compare_tick(recorded, tick, self._tables, self._window.header)
        return None if mismatch is None else self._deviation_unless_ignored(recorded, mismatch.extra_rows, mismatch.missing_rows)

    def _deviation_unless_ignored(self, tick: TickRecord, extra: Rows, missing: Rows) -> Deviation | None:
        """Return a deviation with the extra and missing rows outside the ignored collections, or None if there are no such rows."""
        extra = {name: rows for name, rows in extra.items() if rows and name not in self._ignore}
        missing = {name: rows for name, rows in missing.items() if rows and name not in self._ignore}
        return Deviation(tick, extra, missing) if extra or missing else None

    def _on_violation(self, violation: InvariantViolation) -> None:
        """Handle a violation in a tick that committed in the recording. The tick fails if the invariant is new or changed.

        In all other cases, the recorded tick violated the same invariant and still committed. The node only logged the violation, so the
        replay continues too.
        """
        if f"{violation.rule} ".startswith(self._new_invariants):
            raise violation


def _rows_by_table(window: Window) -> dict[str, list[tuple[object, ...]]]:
    return {name: list(rows.values()) for name, rows in window.tables.items()}
